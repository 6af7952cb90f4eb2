package replication

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"

	"chasqui/node/health"
)

// A state machine that panics at an entry panics on every host of its group, and again after each restart. So only this
// replica stops, and the other groups of the host continue. No replica skips the entry: another version of the program
// may apply it, and the states would differ. A version that can apply it continues where this one stopped.

// errHalted is the result of entries after the one that failed.
var errHalted = errors.New("the state machine has failed at an earlier entry")

// applyOperations applies operations. It halts the group and returns errHalted if the state machine panics.
func (f *fsm) applyOperations(index uint64, operations [][]byte) (results []any, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			f.halt(index, cause)
			f.halted.Store(true) // only now: callers that see the replica stopped find the reason
			err = errHalted
		}
	}()
	return f.machine.Apply(f.lastTimeMs, operations), nil
}

// halt stops raft, which applies no further entry, takes no snapshot and leads no more. The host's status names the
// entry.
func (r *Replica) halt(index uint64, cause any) {
	r.groups.host.Log.Error("stops a replica whose state machine has failed", "group", r.cfg.Name, "index", index,
		"panic", fmt.Sprint(cause), "stack", string(debug.Stack()))
	r.groups.host.Problems.Set(health.GroupStopped, r.cfg.Name,
		fmt.Sprintf("entry %d of its log cannot be applied: %v", index, cause))
	r.startupTasks.Go(r.cfg.Name+" halt", func(context.Context) {
		r.restartMu.Lock() // raft may still be starting
		defer r.restartMu.Unlock()
		if err := r.stop(r.currentRaft()); err != nil {
			r.groups.host.Log.Error("raft did not stop in order", "group", r.cfg.Name, "error", err)
		}
	})
}
