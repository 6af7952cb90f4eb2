package metadata

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"chasqui/node"
	"chasqui/node/msgpack"
	"chasqui/node/rpc"
)

// This file has the loop that sends heartbeats and other periodic reports. A host sends them to every metadata host,
// and not only to the leader. So they need not be replicated by Raft, and a new leader already has them.

// heartbeatConfig configures a periodic message from a host to every metadata host.
type heartbeatConfig struct {
	host     node.Host
	tasks    *node.Tasks // run the senders; stopping the tasks stops the heartbeats
	caller   Caller
	hosts    Hosts
	method   rpc.Method
	interval time.Duration
	// message returns the message to send, or nil to skip this heartbeat. It may be called concurrently.
	message func() msgpack.Record
}

// regularInterval is the pause that means: wait for the next tick of heartbeatConfig.interval.
const regularInterval time.Duration = 0

// startHeartbeats starts one task (a goroutine) for each metadata host, so that a hanging host does not delay the
// heartbeats to the others. The set of tasks follows changes of config.hosts.
//
// T is the type of the response, and P is *T. The tasks call handle concurrently with each response or error. handle
// returns the pause before the next heartbeat to that address, or regularInterval.
func startHeartbeats[T any, P msgpack.RecordOf[T]](
	config heartbeatConfig, handle func(address string, response P, err error) (pause time.Duration),
) {
	s := &heartbeatSender[T, P]{heartbeatConfig: config, handle: handle, running: map[string]bool{}}
	s.startMissingTasks()
}

// startReports is startHeartbeats for a sender that ignores errors. Nothing is sent while report returns nil.
func startReports[R, T any, PR msgpack.RecordOf[R], P msgpack.RecordOf[T]](config heartbeatConfig, report func() PR,
	onResponse func(P)) {
	config.message = func() msgpack.Record {
		if r := report(); r != nil {
			return r
		}
		return nil // a nil interface, and not a nil pointer
	}
	startHeartbeats(config, func(_ string, response P, err error) (pause time.Duration) {
		if err == nil {
			onResponse(response)
		}
		return regularInterval
	})
}

// heartbeatSender is the state of the tasks that startHeartbeats starts.
type heartbeatSender[T any, P msgpack.RecordOf[T]] struct {
	heartbeatConfig
	handle func(address string, response P, err error) (pause time.Duration)

	mu      sync.Mutex      // guards running
	running map[string]bool // the addresses that have a task
}

// startMissingTasks starts a task for each metadata host that has none.
func (s *heartbeatSender[T, P]) startMissingTasks() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, address := range s.hosts() {
		if !s.running[address] {
			// Once the tasks are stopped, Go starts nothing and returns false.
			started := s.tasks.Go("heartbeat to "+address, func(ctx context.Context) { s.sendLoop(ctx, address) })
			s.running[address] = started
		}
	}
}

// sendLoop runs until its address is no longer that of a metadata host, or the tasks are stopped.
func (s *heartbeatSender[T, P]) sendLoop(ctx context.Context, address string) {
	var outage node.Outage // logs only the start and the end of a series of errors
	for slices.Contains(s.hosts(), address) {
		pause := regularInterval
		if message := s.message(); message != nil {
			response := P(new(T))
			err := s.send(ctx, address, message, response)
			if ctx.Err() != nil {
				return
			}
			outage.Record(s.host, err, "a metadata host is not responding to heartbeats",
				"a metadata host is responding to heartbeats again", "address", address)
			pause = s.handle(address, response, err)
		}
		if pause == regularInterval {
			pause = node.UntilAligned(s.host.Clock, s.interval)
		}
		if node.Wait(ctx, s.host.Clock, pause) != nil {
			return
		}
		s.startMissingTasks() // a metadata host may have been added
	}
	s.mu.Lock()
	delete(s.running, address)
	s.mu.Unlock()
	s.startMissingTasks() // if all metadata hosts were replaced at once, no other task is left to notice the new ones
}

func (h *heartbeatConfig) send(ctx context.Context, address string, message, response msgpack.Record) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	body, err := h.caller.Call(ctx, address, h.method, msgpack.Encode(message))
	if err != nil {
		return err
	}
	if err := msgpack.Decode(body, response); err != nil {
		return fmt.Errorf("read the response to a heartbeat: %w", err)
	}
	return nil
}
