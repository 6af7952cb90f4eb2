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

// heartbeat configures a periodic message from a host to every metadata host.
type heartbeat struct {
	host     node.Host
	tasks    *node.Tasks // run the senders; stopping the tasks stops the heartbeats
	caller   Caller
	hosts    Hosts
	method   rpc.Method
	interval time.Duration
	// info returns what to send, or nil for nothing. It may be called concurrently.
	info func() msgpack.Record
}

// startHeartbeats starts one task for each metadata host that sends heartbeats. The tasks call handle concurrently with
// each response or error. handle returns the pause before the next heartbeat, or 0 for the rest of the interval.
func startHeartbeats[T any, A msgpack.RecordOf[T]](
	h heartbeat, handle func(address string, answer A, err error) (pause time.Duration),
) {
	var mu sync.Mutex // guards running
	running := map[string]bool{}
	var startMissing func()
	sendLoop := func(ctx context.Context, address string) {
		var outage node.Outage
		for slices.Contains(h.hosts(), address) {
			pause := time.Duration(0)
			if info := h.info(); info != nil {
				answer := A(new(T))
				err := h.send(ctx, address, info, answer)
				if ctx.Err() != nil {
					return
				}
				outage.Record(
					h.host, err, "a metadata host does not answer heartbeats",
					"a metadata host answers heartbeats again", "address", address,
				)
				pause = handle(address, answer, err)
			}
			if pause == 0 {
				pause = node.UntilAligned(h.host.Clock, h.interval)
			}
			if node.Wait(ctx, h.host.Clock, pause) != nil {
				return
			}
			startMissing()
		}
		mu.Lock()
		delete(running, address)
		mu.Unlock()
		startMissing() // all may have been replaced at once
	}
	startMissing = func() {
		mu.Lock()
		defer mu.Unlock()
		for _, address := range h.hosts() { // one task each, so a hanging host does not delay the others
			if !running[address] {
				running[address] = h.tasks.Go("heartbeat to "+address, func(ctx context.Context) {
					sendLoop(ctx, address)
				})
			}
		}
	}
	startMissing()
}

func (h *heartbeat) send(ctx context.Context, address string, info, answer msgpack.Record) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	body, err := h.caller.Call(ctx, address, h.method, msgpack.Encode(info))
	if err != nil {
		return err
	}
	if err := msgpack.Decode(body, answer); err != nil {
		return fmt.Errorf("read the answer to a heartbeat: %w", err)
	}
	return nil
}
