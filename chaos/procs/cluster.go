// Package procs runs clusters of real processes for tests and benchmarks. A [Cluster] is "chasqui up" of the built
// binary: the package finds its processes in cluster.json, kills them without warning, and asks "chasqui status" who
// leads. [Machines] run "chasqui serve".
package procs

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"chasqui/node"
	"chasqui/node/localcluster"
	"chasqui/node/nodetest/panics"
	"chasqui/node/nodetest/ports"
	"chasqui/node/real"
)

// Options describe a cluster to start.
type Options struct {
	Binary string   // the built chasqui
	Dir    string   // data folder; an existing one is started again. The supervisor's log is beside it
	Listen string   // the endpoint; "" picks a free port of 127.0.0.1
	Flags  []string // further flags of "chasqui up"
	Auth   string   // "on" if it shall ask for signatures; "" is "off"
}

// Cluster is a running cluster. Its methods may be called concurrently.
type Cluster struct {
	Endpoint string // "host:port"
	Dir      string
	Key      [2]string // id and secret of an access key

	binary string
	host   node.Host
	up     *Process
}

// readyLine is what "chasqui up" prints once its endpoint answers.
const readyLine = "chasqui is ready at"

// startTimeout bounds the start of a cluster on a busy machine.
const startTimeout = 5 * time.Minute

// Start starts a cluster and returns when its endpoint answers.
func Start(o Options) (*Cluster, error) {
	if o.Listen == "" {
		var err error
		if o.Listen, err = ports.Reserve(); err != nil {
			return nil, fmt.Errorf("find a free port: %w", err)
		}
	}
	host, err := real.New(real.Options{Name: "procs", DataDir: o.Dir, LogLevel: slog.LevelError})
	if err != nil {
		return nil, err
	}
	c := &Cluster{Endpoint: o.Listen, Dir: o.Dir, binary: o.Binary, host: host}
	command := exec.Command(o.Binary, append([]string{"up", "--data", o.Dir, "--listen", o.Listen, "--admin",
		"127.0.0.1:0"}, o.Flags...)...)
	command.Env = append(os.Environ(), "CHASQUI_AUTH="+cmp.Or(o.Auth, "off"),
		"CHASQUI_CONTEXTS="+filepath.Join(o.Dir, "contexts"))
	if c.up, err = Run(command, o.Dir+".log"); err != nil {
		return nil, err
	}
	err = c.up.Await(startTimeout, func() error {
		if !strings.Contains(c.up.Output(), readyLine) {
			return errors.New("the cluster does not say that it is ready")
		}
		return nil
	})
	if err != nil {
		return nil, errors.Join(err, c.up.End(syscall.SIGKILL))
	}
	return c, c.readKey(o.Auth)
}

// readKey sets Key to the first access key, or to any if the cluster takes any.
func (c *Cluster) readKey(auth string) (err error) {
	if auth != "on" {
		c.Key = [2]string{"load", "load"}
		return nil
	}
	if c.Key, err = readRootKey(c.Dir); err != nil {
		return errors.Join(err, c.Stop())
	}
	return nil
}

// readRootKey returns the id and the secret of the key in a data folder.
func readRootKey(dir string) (key [2]string, err error) {
	text, err := os.ReadFile(filepath.Join(dir, "root-key"))
	if err != nil {
		return key, fmt.Errorf("read the access key: %w", err)
	}
	for i, line := range strings.SplitN(strings.TrimSpace(string(text)), "\n", len(key)) {
		_, key[i], _ = strings.Cut(line, "=")
	}
	return key, nil
}

// Stop ends the cluster in order, as Ctrl-C does, and waits for it.
// A panic in the log of a host is an error too.
func (c *Cluster) Stop() error {
	late := time.AfterFunc(startTimeout, func() { _ = c.up.End(syscall.SIGKILL) }) // which returns no error
	defer late.Stop()
	defer c.host.Tasks.Stop()
	if err := c.up.End(syscall.SIGINT); err != nil {
		return fmt.Errorf("%w; its last words:\n%s", err, c.up.Words())
	}
	return errors.Join(panics.Check(c.up.Output()), panics.CheckFolder(filepath.Join(c.Dir, "logs")))
}

// File returns the cluster as its supervisor sees it.
func (c *Cluster) File() (*localcluster.File, error) { return localcluster.Load(c.host.Disk) }

// Inside returns host with a network that reaches the internal addresses of the cluster.
func (c *Cluster) Inside(host node.Host) (node.Host, error) {
	f, err := c.File()
	if err != nil {
		return node.Host{}, err
	}
	host.Network, err = f.Network(host, c.host.Disk)
	return host, err
}

// MetadataAddresses returns where the metadata hosts answer RPCs.
func (c *Cluster) MetadataAddresses() ([]string, error) {
	f, err := c.File()
	if err != nil {
		return nil, err
	}
	var addresses []string
	for _, p := range f.Of(localcluster.Metadata) {
		addresses = append(addresses, p.RPC)
	}
	return addresses, nil
}

// Kill ends processes with SIGKILL, all at once. The supervisor starts them again.
func (c *Cluster) Kill(ids ...string) error { return c.signal(syscall.SIGKILL, ids) }

// End asks processes to end in order. The supervisor starts them again.
func (c *Cluster) End(ids ...string) error { return c.signal(syscall.SIGTERM, ids) }

// TakeAway lets processes vanish, for example those of a data center: until back is called they live, but neither hear
// nor say anything. Balancers are killed instead, because the processes of one machine cannot take an address from one
// another. Nothing is started again meanwhile.
func (c *Cluster) TakeAway(vanishes func(p localcluster.Process) bool) (back func() error, err error) {
	f, err := c.File()
	if err != nil {
		return nil, err
	}
	var killed, stopped []string
	for _, p := range f.Processes {
		switch {
		case !vanishes(p):
		case p.Role == localcluster.Balancer:
			killed = append(killed, p.ID)
		default:
			stopped = append(stopped, p.ID)
		}
	}
	back = func() error {
		return errors.Join(c.signal(syscall.SIGCONT, stopped), syscall.Kill(c.up.PID, syscall.SIGCONT))
	}
	if err := errors.Join(syscall.Kill(c.up.PID, syscall.SIGSTOP), c.signal(syscall.SIGKILL, killed),
		c.signal(syscall.SIGSTOP, stopped)); err != nil {
		return nil, errors.Join(err, back())
	}
	return back, nil
}

func (c *Cluster) signal(signal syscall.Signal, ids []string) error {
	f, err := c.File()
	if err != nil {
		return err
	}
	var pids []int
	for _, id := range ids {
		p := f.Find(id)
		if p == nil || p.PID == 0 {
			return fmt.Errorf("%s is not running", id)
		}
		pids = append(pids, p.PID)
	}
	for _, pid := range pids {
		if err := syscall.Kill(pid, signal); err != nil {
			return fmt.Errorf("send %s to process %d: %w", signal, pid, err)
		}
	}
	return nil
}

// Log returns the log of one process.
func (c *Cluster) Log(id string) (string, error) {
	b, err := os.ReadFile(filepath.Join(c.Dir, "logs", id+".log"))
	return string(b), err
}

// Status is what "chasqui status -o json" prints, as far as tests need it.
type Status struct {
	Healthy bool `json:"healthy"`
	Level   int  `json:"level"`
	Hosts   []struct {
		Role    string `json:"role"`
		ID      string `json:"id"`
		PID     int    `json:"pid"`
		Healthy bool   `json:"healthy"`
		Detail  string `json:"detail"`
	} `json:"hosts"`
	Metadata []struct {
		ID   string `json:"id"`
		Role string `json:"role"`
	} `json:"metadata"`
	Slots []struct {
		Slot       uint16 `json:"slot"`
		Leader     string `json:"leader"`
		Term       uint64 `json:"term"`
		Partitions int    `json:"partitions"`
	} `json:"slots"`
}

// Status asks the cluster. A cluster that is not healthy is no error.
func (c *Cluster) Status(ctx context.Context) (*Status, error) {
	command := exec.CommandContext(ctx, c.binary, "status", "--data", c.Dir, "-o", "json")
	var out, errs bytes.Buffer
	command.Stdout, command.Stderr = &out, &errs
	err := command.Run()
	var s Status
	if decodeErr := json.Unmarshal(out.Bytes(), &s); decodeErr != nil {
		return nil, fmt.Errorf("chasqui status: %w (%w): %s", decodeErr, err, errs.String())
	}
	return &s, nil
}

// MetadataLeader returns the host that leads the catalog, "" if there is none.
func (s *Status) MetadataLeader() string {
	for _, m := range s.Metadata {
		if m.Role == "leader" {
			return m.ID
		}
	}
	return ""
}

// SlotLeader returns the host that leads a slot, "" if there is none.
func (s *Status) SlotLeader(slot uint16) string {
	for _, l := range s.Slots {
		if l.Slot == slot {
			return l.Leader
		}
	}
	return ""
}

// VIPHolder returns the balancer that holds the virtual IP, "" if there is none.
func (s *Status) VIPHolder() string {
	for _, h := range s.Hosts {
		if h.Role == localcluster.Balancer && strings.HasPrefix(h.Detail, "holds the VIP") {
			return h.ID
		}
	}
	return ""
}
