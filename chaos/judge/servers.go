package judge

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"chasqui/chaos/procs"
	"chasqui/chaos/proxy"
	"chasqui/node/nodetest/ports"
	"chasqui/sim/outcome"
)

const (
	// hostsMax bounds the hosts, each of which has a connection to every other one.
	hostsMax = 7
	// restartAfter is when a server that has ended is started again.
	restartAfter = 500 * time.Millisecond
	// startTime bounds the first start, which may compile the server, and lets hosts find one another.
	startTime = 2 * time.Minute
)

// servers are the hosts of a service that the judge has started, each a process group with a folder of its own.
type servers struct {
	command string
	hosts   []*server
	claims  []*ports.Claim // of the ports of hosts and proxies
	network *proxy.Network
	tasks   sync.WaitGroup
	leaders leaders

	mu     sync.Mutex // guards the fields below, and those of the hosts
	over   bool
	story  []event
	ends   int // of processes
	leader int // the value of LEADER for hosts that start now, or 0
}

// server is one host.
type server struct {
	name    string // host-1 and so on
	address string
	folder  string
	log     string
	env     []string

	process *procs.Process // nil while none runs
	killed  bool           // the judge has ended it
	held    bool           // it is not to be started
}

// event is something that happened to a host. broken says that it should not have.
type event struct {
	at     time.Time
	moment outcome.Moment
	broken bool
}

// newServers gives hosts their addresses, folders and ways to one another, and starts them.
func newServers(command, dir string, number, port int, appointed leaders) (*servers, error) {
	dialFrom := map[string]string{}
	for i := range number {
		dialFrom[hostName(i)] = ownIP(i)
	}
	s := &servers{command: command, network: proxy.New(dialFrom), leaders: appointed, leader: appointed.first}
	next := func() (string, error) {
		for ; port < 1<<16; port++ {
			claim, err := ports.ClaimPort(uint16(port))
			if errors.Is(err, syscall.EADDRINUSE) {
				continue
			}
			if err != nil {
				return "", err
			}
			s.claims = append(s.claims, claim)
			return claim.Address(), nil
		}
		return "", errors.New("there is no free port")
	}
	for i := range number {
		h := &server{name: hostName(i)}
		h.folder, h.log = filepath.Join(dir, h.name), filepath.Join(dir, h.name+".log")
		var err error
		if h.address, err = next(); err == nil {
			err = os.MkdirAll(h.folder, 0o755)
		}
		if err != nil {
			s.stop()
			return nil, fmt.Errorf("create %s: %w", h.name, err)
		}
		s.hosts = append(s.hosts, h)
	}
	for i, h := range s.hosts {
		var peers []string
		for _, other := range s.hosts {
			if other == h {
				continue
			}
			address, err := next()
			if err == nil {
				_, err = s.network.ServeFrom(
					h.name, address, func(string) (string, string, bool) { return other.name, other.address, true },
				)
			}
			if err != nil {
				s.stop()
				return nil, fmt.Errorf("connect %s to %s: %w", h.name, other.name, err)
			}
			peers = append(peers, address)
		}
		h.env = []string{
			"ADDRESS=" + h.address, "DATA=" + h.folder, fmt.Sprintf("HOST=%d", i+1),
			"PEERS=" + strings.Join(peers, ","),
		}
	}
	if number > 1 {
		address, err := next()
		if err != nil {
			s.stop()
			return nil, err
		}
		s.nameHosts(address)
	}
	for _, h := range s.hosts {
		s.start(h)
	}
	return s, nil
}

func hostName(i int) string { return fmt.Sprintf("host-%d", i+1) }

// Addresses for services whose hosts know each other by one address each, as chasqui's do: ownIP is where a host
// listens and dials from, and sharedIP where all others reach it through the proxies.
func ownIP(i int) string    { return fmt.Sprintf("127.0.77.%d", i+1) }
func sharedIP(i int) string { return fmt.Sprintf("127.0.78.%d", i+1) }

// nameHosts offers such addresses, with the port of the given one. Only Linux has them without further ado.
func (s *servers) nameHosts(address string) {
	_, port, _ := net.SplitHostPort(address) // it has a port
	var names []string
	for i, h := range s.hosts {
		names = append(names, sharedIP(i))
		_, err := s.network.Serve(net.JoinHostPort(sharedIP(i), port), func(string) (string, string, bool) {
			return h.name, net.JoinHostPort(ownIP(i), port), true
		})
		if err != nil {
			return
		}
	}
	for i, h := range s.hosts {
		h.env = append(h.env, "NAMES="+strings.Join(names, ","), "NAME="+names[i], "OWN="+ownIP(i), "PORT="+port)
	}
}

// start starts a host's process unless it runs, is held off, or all is over.
func (s *servers) start(h *server) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if h.process != nil || h.held || s.over {
		return
	}
	command := exec.Command("sh", "-c", s.command)
	command.Env = append(os.Environ(), h.env...)
	if s.leader > 0 {
		command.Env = append(command.Env, fmt.Sprintf("LEADER=%d", s.leader))
	}
	process, err := procs.Run(command, h.log)
	if err != nil {
		s.tellLocked(h, "exit", fmt.Sprintf("%s cannot be started: %v", h.name, err), true)
		return
	}
	h.process, h.killed = process, false
	s.tellLocked(h, "boot", h.name+" starts", false)
	s.tasks.Go(func() {
		err := process.Wait()
		s.ended(h, err)
	})
}

// ended notes the end of a process, and has the next one started.
func (s *servers) ended(h *server, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	process := h.process
	_ = process.End(syscall.SIGKILL) // what the shell has left behind, if anything
	h.process = nil
	s.ends++
	switch {
	case s.over:
		return
	case h.killed:
		s.tellLocked(h, "crash", h.name+" is killed", false)
	default:
		if err == nil {
			err = errors.New("exit status 0")
		}
		text := fmt.Sprintf("%s exited: %v", h.name, err)
		if words := process.Words(); words != "" {
			text += "; its last output: " + words
		}
		s.tellLocked(h, "exit", text, true)
	}
	time.AfterFunc(restartAfter, func() { s.start(h) })
}

func (s *servers) tellLocked(h *server, kind, text string, broken bool) {
	s.story = append(
		s.story, event{time.Now(), outcome.Moment{Kind: kind, Text: text, Hosts: []string{h.name}}, broken},
	)
}

// failure returns what a host said that ended itself, if one did.
func (s *servers) failure() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.story {
		if e.broken {
			return e.moment.Text
		}
	}
	return ""
}

// kill ends a host's process without a warning. hold keeps it from being started again.
func (s *servers) kill(h *server, hold bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	h.held = hold
	if h.process != nil {
		h.killed = true
		_ = h.process.End(syscall.SIGKILL) // if it has ended by itself, that is told
	}
}

// appointSuccessor changes LEADER for the hosts that start from now on, if the level has a successor.
func (s *servers) appointSuccessor() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.leaders.successor == 0 {
		return
	}
	s.leader = s.leaders.successor
	h := s.hosts[s.leader-1]
	s.tellLocked(h, "phase", fmt.Sprintf("%s is appointed: hosts now start with LEADER=%d", h.name, s.leader), false)
}

// release lets a host be started again.
func (s *servers) release(h *server) {
	s.mu.Lock()
	h.held = false
	s.mu.Unlock()
	s.start(h)
}

// await waits until each host takes connections.
func (s *servers) await(ctx context.Context) error {
	for end := time.Now().Add(startTime); ; {
		waits := ""
		for _, h := range s.hosts {
			conn, err := net.DialTimeout("tcp", h.address, time.Second)
			if err != nil {
				waits = fmt.Sprintf("%s does not listen on %s", h.name, h.address)
				break
			}
			_ = conn.Close() // nothing was sent
		}
		failed := s.failure()
		switch {
		case failed != "":
			return fmt.Errorf("%w: %s", errUnable, failed)
		case waits == "":
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case time.Now().After(end):
			return fmt.Errorf("%w: %s after %v", errUnable, waits, startTime)
		}
		time.Sleep(looksEvery)
	}
}

// stop ends all processes and the network.
func (s *servers) stop() {
	s.mu.Lock()
	s.over = true
	for _, h := range s.hosts {
		if h.process != nil {
			_ = h.process.End(syscall.SIGKILL) // if it has ended by itself, that is as good
		}
	}
	s.mu.Unlock()
	s.tasks.Wait()
	s.network.Close()
	for _, claim := range s.claims {
		claim.Release()
	}
}
