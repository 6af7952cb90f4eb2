package replication

import (
	"context"

	"github.com/hashicorp/raft"

	"chasqui/node"
)

// Each replica has one background task for its periodic work. This file has the loop of that task. The individual steps
// are in the files of their features.

// housekeeping runs every Config.CheckInterval until ctx is done or the state machine has failed. It checks the
// followers and their clocks, requests state digests, raises the group's level (protocol version), and takes snapshots.
func (r *Replica) housekeeping(ctx context.Context) {
	clock := r.groups.host.Clock
	timer := clock.NewTimer(node.UntilAligned(clock, r.cfg.CheckInterval))
	defer timer.Stop()
	// A replica that is not preferred starts with longer timeouts, so that the preferred replica wins the first election.
	longTimeouts := !r.cfg.Preferred
	firstTerm := r.walGroup.HardState().Term
	var followers []FollowerStatus
	for round := 1; ; round++ {
		if !r.awaitCheck(ctx, timer) || r.fsm.halted.Load() {
			return
		}

		// The long timeouts end when there is a leader, or when any election has begun. It is not enough to wait for a
		// leader, because a candidate with a slow disk may lose one election after another. Each time that this replica votes
		// for that candidate, its own long timeout starts over, so it might never campaign itself.
		_, hasLeader := r.Leader()
		if longTimeouts && (hasLeader || r.walGroup.HardState().Term > firstTerm) {
			longTimeouts = false
			r.endLongTimeouts()
		}

		followers = r.watchFollowers(followers)
		r.watchClocks()
		r.recordFirstTime(ctx)
		r.recordTime(ctx)
		r.requestDigest(ctx)
		r.raiseLevel(ctx)
		// Without a data directory no file can be written. disk_lostfiles.go reports that.
		if !r.groups.directoryDeleted.Load() {
			r.freeDiskSpace()
			r.snapshotIfNeeded(ctx, round)
		}
		timer.Reset(node.UntilAligned(clock, r.cfg.CheckInterval))
	}
}

// awaitCheck waits for the timer of the next regular check, and returns false if ctx is done first. Under heavy load
// the log can outgrow its limit before then, so awaitCheck also takes snapshots while it waits.
func (r *Replica) awaitCheck(ctx context.Context, timer node.Timer) bool {
	for {
		select {
		case <-timer.C():
			return true
		case <-ctx.Done():
			return false
		case <-r.fsm.logGrown: // another Config.SnapshotBytes of entries have been applied
		}
		canSnapshot := !r.fsm.halted.Load() && !r.groups.directoryDeleted.Load()
		if !canSnapshot || !r.snapshotDue() {
			continue
		}
		if err := r.Snapshot(); err != nil {
			return ctx.Err() == nil // the regular check retries the snapshot, and reports the error
		}
	}
}

// endLongTimeouts restores the normal timeouts of a replica that has started with longer ones.
func (r *Replica) endLongTimeouts() {
	err := r.configure(r.currentRaft().raft, func(conf *raft.ReloadableConfig) {
		// If the two timeouts differ, adaptElections has extended the election timeout for slow disks. Keep that value.
		if conf.ElectionTimeout == conf.HeartbeatTimeout {
			conf.ElectionTimeout = r.cfg.HeartbeatTimeout
		}
		conf.HeartbeatTimeout = r.cfg.HeartbeatTimeout
	})
	if err != nil {
		r.groups.host.Log.Error("cannot set the heartbeat timeout", "group", r.cfg.Name, "error", err)
	}
}
