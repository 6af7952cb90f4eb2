package catalog

import (
	"slices"
	"strings"
)

// This file adds a partition to a queue that is in use, for more throughput. There are two ways:
//
//   - A plain standard queue spreads its messages freely. Its new partition starts empty, in any slot (a Raft group
//     that stores partitions of many queues).
//   - A FIFO or exactly-once queue chooses the partition of a message by a hash. Its new partition takes over a part of
//     the hash range of an existing partition. This split happens within one slot, and the new partition can migrate to
//     another slot afterwards.

// growQueue adds a partition to a queue. wanted.Partition is the partition to split, and wanted.To is the slot for the
// new partition of a plain standard queue.
func (c *Catalog) growQueue(wanted *Migration) *Result {
	q, ok := c.Queue(wanted.Account, wanted.Name)
	if !ok {
		return &Result{Code: NoSuchQueue}
	}
	// A split does not use wanted.To, so it need not be a valid slot.
	needsValidSlot := !q.GrowsBySplitting() || c.old.splitNeedsSlot
	switch {
	case c.old.noMigrations:
		return rejected(NotReady, "queues can get more partitions once all hosts run this version")
	case int(wanted.Partition) >= len(q.Slots) || (needsValidSlot && !c.hasSlot(wanted.To)):
		return rejected(BadCommand, "there is no partition %d of %s, or no slot %d", wanted.Partition, q.Name, wanted.To)
	case !q.canGrowIgnoringSource():
		return rejected(BadCommand, "%s keeps its %d partitions: it has as many as a queue can have, is a log or a consumer "+
			"group, has no leader, has %s, or deduplicates over all message groups", q.Name, len(q.Slots),
			strings.Join(q.Attributes.growthBlockers(), " or "))
	case c.migrations[q.ID] != nil:
		return rejected(Conflict, "partition %d of %s migrates", c.migrations[q.ID].Partition, q.Name)
	case !c.old.uncheckedSources && !q.CanGrow():
		return rejected(BadCommand, "%s keeps its partitions while it has a source, because it delivers exactly once", q.Name)
	}

	slot := wanted.To
	if q.GrowsBySplitting() {
		slot = q.Slots[wanted.Partition]
	} else if rejection := c.checkNotEvacuating(slot); rejection != nil {
		return rejection
	}

	next := *q
	next.Version = c.nextVersion()
	next.SequenceBases = q.sequenceBasesAfterSplit(c.nowMs)
	next.Slots = append(slices.Clone(q.Slots), slot)
	next.Grown = append(slices.Clone(q.Grown), wanted.Partition) // records the parent of each added partition
	c.addLoad([]uint16{slot}, 1)                                 // counts the new partition in its slot
	c.putQueue(&next)
	return &Result{Queue: &next}
}

// GrowsBySplitting reports whether a new partition of the queue must be split from an existing one, because the queue
// chooses partitions by a hash.
func (q *Queue) GrowsBySplitting() bool { return q.FIFO || q.Attributes.Delivery == DeliverExactlyOnce }

// CanGrow reports whether the queue can get another partition. A queue cannot if it:
//   - is a log or a consumer group of a log, or uses leaderless replication
//   - has an attribute that needs a single partition, such as a limit for all consumers together
//   - deduplicates across all its message groups
//   - has PartitionsMax partitions
//   - is being imported from a backup, or has had its SourceUrl suspended by an import
//   - delivers exactly once, and fetches messages from an external queue (its source)
func (q *Queue) CanGrow() bool {
	return q.canGrowIgnoringSource() && !q.Attributes.deduplicatesWithSource()
}

// canGrowIgnoringSource is CanGrow without its last rule, which earlier levels lack (oldRules.uncheckedSources).
func (q *Queue) canGrowIgnoringSource() bool {
	switch {
	case q.LogID != 0 || !q.HasLeader(): // LogID is set for logs and consumer groups
		return false
	case len(q.Attributes.singlePartitionAttributes()) > 0:
		return false
	case q.FIFO && !q.DedupPerGroup: // a partition could not recognize the duplicates in another
		return false
	case q.Restoring || q.SuspendedURLs.SourceUrl != "":
		return false
	}
	return len(q.Slots) < PartitionsMax
}
