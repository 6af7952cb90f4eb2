package replication

import (
	"fmt"

	"github.com/hashicorp/raft"

	"chasqui/node/wal"
)

// raft's leader writes an entry to its own disk, and only then sends it to the followers, which write it to theirs. So
// an entry takes two syncs, one after the other. The gate, a durability barrier, lets the disks work at the same time,
// without a change to raft. StoreLogs hands entries to the journal and returns at once. Instead, every acknowledgement
// of entries waits for the disk:
//
//	 frontend            leader of the slot                              follower
//	    |                        |                                           |
//	    |-- command ------------>| Server.execute, Replica.Submit            |
//	    |                        | batcher: one entry for all pending ops    |
//	    |                        | logStore.StoreLogs: hands it to the       |
//	    |                        |   journal and returns at once             |
//	    |                        |   |                                       |
//	    |                        |-- | -- transport.AppendEntries ---------->| Groups.handleAppend
//	    |                        |   |                                       | logStore.StoreLogs
//	    |                        |   | fsync                                 |   | fsync
//	    |                        |   |                                       |   |
//	    |                        |   |                                       | waitDurable: the follower's disk
//	    |                        |<- | -- acknowledgement -------------------|   has the entry
//	    |                        | waitDurable: the leader's disk has it too |
//	    |                        | raft counts the acknowledgement: majority |
//	    |                        | fsm.Apply -> Slot -> queue.State          |
//	    |<-- result -------------|                                           |
//	    | 200                    |                                           |
//
// The two waits are these:
//
//   - A follower's response to an append leaves the host only when everything that its log held at the time of the
//     response is durable (Groups.handleAppend).
//   - The leader's raft sees a follower's acknowledgement only when everything that the leader's own log held when it
//     sent the append is durable (transport.finishAppend).
//
// raft counts the leader's own copy as stored at once. That is harmless if a majority needs at least one other host.
// The acknowledgement of another host counts only when the leader's own copy is durable, so whatever is committed is
// durable on a majority. A group with a single voter is not gated, whatever learners it has, because that voter commits
// alone. It also commits alone the entry that adds a second voter, and the one that removes it. So an entry is gated
// only if there are several voters both before and after it.
//
// An acknowledgement also promises that the follower will not vote for a candidate that lacks the entry. The follower
// keeps this promise as long as its process lives, because raft compares candidates with all of its log, durable or
// not. If the process dies before the entry is durable, the acknowledgement is never sent.
//
// A new leader may replace the entry while the gate holds the acknowledgement back. Then the acknowledgement goes to
// the deposed leader, with the old term, and has no effect. The new leader was elected by a majority without that
// entry, so the entry cannot have been committed with this acknowledgement either.
//
// A pipeline (pipeline.go) changes neither wait. Each append takes its own note of the leader's log when it is sent,
// and raft sees the responses in the order of the appends, up to the first failure. So an append without entries
// confirms only entries whose acknowledgement has passed the gate. A follower may get an append again, or late, as on
// any network.
//
// Terms and votes are durable before raft continues, as without the gate. Two other steps wait for the log as well: a
// snapshot, which would otherwise end after the durable log and leave a gap (snapshotStore.Create), and the end of a
// rejoin (the catch-up after a lost disk), which relies on what the log holds (rejoin.go). A heartbeat acknowledges no
// entries and does not wait.
//
// A disk that hangs does not block raft, so only the journal's watchdog terminates such a host
// (wal.Config.WriteDeadline).

// acknowledgesEntries reports whether a follower's response says that it has stored entries.
func acknowledgesEntries(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) bool {
	return resp.Success && len(req.Entries) > 0
}

// waitDurable waits until an append and all earlier ones are durable. newest is nil if no append is pending.
func waitDurable(newest *wal.Pending) error {
	if newest == nil {
		return nil
	}
	if err := newest.Wait(); err != nil {
		return fmt.Errorf("entries that were acknowledged are not stored: %w", err)
	}
	return nil
}
