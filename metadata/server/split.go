package server

import (
	"context"
	"fmt"

	"chasqui/metadata/catalog"
)

// This file gives a busy queue another partition. A standard queue simply gets a new, empty partition. A queue that
// assigns messages to partitions by a hash, such as a FIFO queue, must split an existing partition instead. Its
// consumers wait from the change of the catalog until the split. So the partition's slot (its Raft group of backend
// hosts) is first asked to prepare the split, which takes as long as reading the backlog once.
//
// The functions take a catalog.Migration, which here only names the queue, its busy partition, and the slot for the new
// one.

// SplitProgress says whether a partition is ready for a split, as its slot reports it. It is zero if so.
type SplitProgress struct {
	// SegmentsLeft is how many of the partition's Segments (batches of messages on disk) the slot has yet to read.
	SegmentsLeft, Segments int
	// Blocker says why the partition cannot be split now, or is "".
	Blocker string
}

// growQueue proposes another partition for a queue. Failures are only logged. If the split is still being prepared,
// the balancer's next attempt finds it ready.
func (cs *catalogService) growQueue(ctx context.Context, m *catalog.Migration) {
	if rejection := cs.prepareSplit(ctx, m); rejection != nil {
		cs.host.Log.Info("cannot add a partition to a queue yet",
			"queue", m.Name, "partition", m.Partition, "reason", rejection.Detail)
		return
	}
	defer cs.notifyGrowth(m) // after the proposal
	cs.proposeAndLog(ctx, &catalog.Command{Kind: catalog.KindGrowQueue, Migration: *m}, "adding a partition to a queue",
		"queue", m.Name, "partition", m.Partition, "to", m.To, "reason", m.Reason)
}

// prepareSplit makes a partition prepare its split. It returns nil if nothing prevents the queue's growth now.
func (cs *catalogService) prepareSplit(ctx context.Context, m *catalog.Migration) (rejection *catalog.Result) {
	q := cs.queueOfPartition(m)
	// Some queues grow without a split. And if the queue does not exist or cannot grow, or this host is not the leader,
	// the proposal fails anyway.
	if q == nil || !q.GrowsBySplitting() || !q.CanGrow() || !cs.replica.IsLeader() {
		return nil
	}
	reject := func(code catalog.Code, state string) *catalog.Result {
		return &catalog.Result{Code: code, Detail: fmt.Sprintf("partition %d of %s %s", m.Partition, q.Name, state)}
	}
	progress, err := cs.askToPrepareSplit(ctx, q, m.Partition)
	switch {
	case err != nil:
		return reject(catalog.Conflict, "is not responding: "+err.Error())
	case progress.Blocker != "":
		return reject(catalog.Conflict, "cannot be split now: "+progress.Blocker)
	case progress.SegmentsLeft > 0:
		percent := 100 * (progress.Segments - progress.SegmentsLeft) / max(progress.Segments, 1)
		return reject(catalog.Preparing, fmt.Sprintf("is preparing its split, and has read %d%% of its backlog", percent))
	}
	return nil
}

// askToPrepareSplit calls the leader of the partition's slot.
func (cs *catalogService) askToPrepareSplit(ctx context.Context, q *catalog.Queue,
	partition uint16) (progress SplitProgress, err error) {
	address, err := cs.slotLeaderAddress(q.Slots[partition])
	if err != nil {
		return progress, err
	}
	ctx, cancel := context.WithTimeout(ctx, askMigrateTimeout)
	defer cancel()
	return cs.cfg.PrepareSplit(ctx, address, q, partition)
}

// notifyGrowth tells the busy partition, in the background, that its queue has another partition. If the partition must
// be split, that happens now. Consumers that are long-polling it wake up, and look for the new partition too.
//
// A failed notification does no harm, because the next client command for the partition has the same effect.
func (cs *catalogService) notifyGrowth(m *catalog.Migration) {
	cs.server.tasks.Go("tell a partition that its queue has grown", func(ctx context.Context) {
		q := cs.queueOfPartition(m)
		if q == nil {
			return
		}
		if err := cs.refreshPartition(ctx, q, m.Partition); err != nil {
			cs.host.Log.Info("a partition does not know yet that its queue has grown",
				"queue", q.Name, "partition", m.Partition, "error", err)
		}
	})
}

// queueOfPartition returns the record of m's queue. It returns nil if the queue or the partition does not exist, or if
// this host cannot call backend hosts (Config.RefreshPartition is nil).
func (cs *catalogService) queueOfPartition(m *catalog.Migration) (q *catalog.Queue) {
	cs.machine.read(func(c *catalog.Catalog) { q, _ = c.Queue(m.Account, m.Name) })
	if cs.cfg.RefreshPartition == nil || q == nil || int(m.Partition) >= len(q.Slots) {
		return nil
	}
	return q
}

// refreshPartition makes a partition apply the latest settings of its queue.
func (cs *catalogService) refreshPartition(ctx context.Context, q *catalog.Queue, partition uint16) error {
	address, err := cs.slotLeaderAddress(q.Slots[partition])
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, askMigrateTimeout)
	defer cancel()
	return cs.cfg.RefreshPartition(ctx, address, q, partition)
}
