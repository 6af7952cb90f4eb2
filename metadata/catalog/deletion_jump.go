package catalog

import (
	"fmt"
	"time"
)

// A single machine cannot tell a clock that is ahead from a downtime, and nobody can restore a queue during either. So
// a jump of its time does not count toward the restore windows of deleted queues. Its slots keep their messages longer
// by the same jump (backend/queue/expiry_gap.go).

// jumpMargin is the part of a jump that does count. The catalog and each slot measure a jump from their own latest
// entry, and these are some minutes apart. A window must not grow by more than the slots keep the messages longer.
const jumpMargin = 10 * time.Minute

// TimeJump returns the command with which the first entry after a jump of the replicated time begins, or nil if the
// jump is too short to matter.
func TimeJump(jumpMs int64) *Command {
	if jumpMs <= jumpMargin.Milliseconds() {
		return nil
	}
	return &Command{Kind: KindTimeJump, JumpMs: jumpMs}
}

func (c *Command) validateTimeJump() error {
	if c.JumpMs <= jumpMargin.Milliseconds() {
		return fmt.Errorf("jump of %d ms, must be more than %d", c.JumpMs, jumpMargin.Milliseconds())
	}
	return nil
}

// beginsWithTimeJump reports whether the first of some encoded commands is a KindTimeJump.
func beginsWithTimeJump(operations [][]byte) bool {
	if len(operations) == 0 {
		return false
	}
	command, err := DecodeCommand(operations[0])
	return err == nil && command.Kind == KindTimeJump // applyEncoded reports the error
}

// extendRestoreWindows executes KindTimeJump. It leaves out leaderless queues, whose hosts remove the messages by their
// own clocks.
func (c *Catalog) extendRestoreWindows(command *Command) *Result {
	extensionMs := min(command.JumpMs-jumpMargin.Milliseconds(), RestoreMax.Milliseconds())
	for _, t := range c.Tombstones() {
		wasRestorable := t.Queue.RestoreMs > 0 && t.isRestorable(c.nowMs-command.JumpMs)
		if !wasRestorable || !t.Queue.HasLeader() {
			continue
		}
		extended := *t.Queue
		extended.RestoreMs = min(extended.RestoreMs+extensionMs, RestoreMax.Milliseconds())
		c.dropTombstone(t)
		c.addTombstone(&Tombstone{Queue: &extended, DeletedMs: t.DeletedMs})
	}
	c.forgetTombstones()
	return &Result{}
}
