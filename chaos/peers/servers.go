package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"chasqui/chaos/procs"
	"chasqui/node/nodetest/ports"
)

const (
	// hosts is the number of servers of a peer that replicates.
	hosts = 3
	// readyTimeout bounds the start of a peer.
	readyTimeout = 2 * time.Minute
	// requestTimeout bounds a request.
	requestTimeout = 10 * time.Second
	// receiveWait is how long a client waits for a first message.
	receiveWait = time.Second
)

// servers are the processes of a peer.
type servers struct {
	dir      string // for their data and logs
	running  []*procs.Process
	internal []string
	// environment and command are those of the latest process.
	environment, command []string
}

// addresses returns free addresses of 127.0.0.1.
func addresses(count int) ([]string, error) {
	var all []string
	for range count {
		address, err := ports.Reserve()
		if err != nil {
			return nil, err
		}
		all = append(all, address)
	}
	return all, nil
}

// start starts a process with further environment variables.
func (s *servers) start(environment []string, command ...string) error {
	s.environment, s.command = environment, command
	c := exec.Command(command[0], command[1:]...)
	c.Dir, c.Env = s.dir, append(os.Environ(), environment...)
	process, err := procs.Run(c, filepath.Join(s.dir, fmt.Sprintf("process-%d.log", len(s.running))))
	if err == nil {
		s.running = append(s.running, process)
	}
	return err
}

// Kill implements bench.Recoverer.
func (s *servers) Kill() {
	last := len(s.running) - 1
	_ = s.running[last].End(syscall.SIGKILL) // which returns no error
	s.running = s.running[:last]
}

// Return implements bench.Recoverer.
func (s *servers) Return(bool) error { return s.start(s.environment, s.command...) }

// awaitReady tries something until it succeeds. If it does not in time, the error shows the log of the last process.
func (s *servers) awaitReady(try func() error) error {
	return s.running[len(s.running)-1].Await(readyTimeout, try)
}

// Internal implements bench.Service.
func (s *servers) Internal() []string { return s.internal }

// PIDs implements bench.Service.
func (s *servers) PIDs() []int {
	var all []int
	for _, p := range s.running {
		all = append(all, p.PID)
	}
	return all
}

// Stop implements bench.Service.
func (s *servers) Stop() {
	for _, p := range s.running {
		_ = p.End(syscall.SIGKILL) // which returns no error
	}
}
