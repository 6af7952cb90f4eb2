package moves

import (
	"maps"
	"slices"
	"time"

	"chasqui/backend/queue"
)

// A transfer to an unavailable target takes transferTimeout to fail. So the partitions of a slot transfer their batches
// concurrently (driver.go), and this file decides which of them may begin. It ensures that batches for unavailable
// targets leave capacity to the others. Each partition has one batch at a time, because its moves must arrive in order.

const (
	// batchesMax bounds the batches that a slot transfers at a time. Each has at most about 1 MiB.
	batchesMax = 128
	// batchesPerTargetMax bounds those for one queue, which may be the dead-letter queue of thousands of partitions.
	batchesPerTargetMax = 8
	// retriesMax bounds those of partitions whose previous batch has failed. The loss of one slot may make thousands of
	// targets unavailable.
	retriesMax = batchesMax / 2
)

// turns has the partitions that have pending moves, a running batch, or a backoff.
type turns map[queue.PartitionID]*turn

// turn is the state of one partition.
type turn struct {
	// target is that of the running batch, or of the next one.
	target  queue.Target
	running bool
	// waitingSince is the end of the previous batch, or when the first pending move was seen.
	waitingSince time.Time
	// failed is true if the previous batch has failed. reason then tells operators why, and may be "".
	failed bool
	reason string
}

func (t *turn) backsOff(now time.Time) bool {
	return t.failed && now.Sub(t.waitingSince) < failedInterval
}

// choose returns the partitions that may begin a batch now. Those that have waited longest come first. pending must
// have all partitions with pending moves.
func (all turns) choose(pending []queue.NextMove, now time.Time) (chosen []queue.PartitionID) {
	all.update(pending, now)
	var load batchLoad
	for _, t := range all {
		if t.running {
			load.add(t)
		}
	}
	var waiting []queue.PartitionID
	for _, next := range pending {
		if t := all[next.Partition]; !t.running && !t.backsOff(now) {
			waiting = append(waiting, next.Partition)
		}
	}
	slices.SortStableFunc(waiting, func(a, b queue.PartitionID) int {
		return all[a].waitingSince.Compare(all[b].waitingSince)
	})
	for _, id := range waiting {
		if load.allows(all[id]) {
			load.add(all[id])
			chosen = append(chosen, id)
		}
	}
	return chosen
}

// update adds the partitions that have got pending moves, and forgets those that need no turn any more.
func (all turns) update(pending []queue.NextMove, now time.Time) {
	isPending := make(map[queue.PartitionID]bool, len(pending))
	for _, next := range pending {
		isPending[next.Partition] = true
		if all[next.Partition] == nil {
			all[next.Partition] = &turn{waitingSince: now}
		}
		if t := all[next.Partition]; !t.running {
			t.target = next.Target
		}
	}
	maps.DeleteFunc(all, func(id queue.PartitionID, t *turn) bool {
		return !isPending[id] && !t.running && !t.backsOff(now)
	})
}

// begin records that a chosen partition has begun its batch.
func (all turns) begin(id queue.PartitionID) { all[id].running = true }

// succeed ends a partition's batch. The next one may begin at once.
func (all turns) succeed(id queue.PartitionID, now time.Time) { all[id] = &turn{waitingSince: now} }

// fail ends a partition's batch. The next one may begin after failedInterval.
func (all turns) fail(id queue.PartitionID, now time.Time, reason string) {
	all[id] = &turn{waitingSince: now, failed: true, reason: reason}
}

// waitReason tells operators why some of the pending moves cannot proceed, or is "". pending is as in the latest call
// of choose.
func (all turns) waitReason(pending []queue.NextMove) string {
	for _, next := range pending {
		if reason := all[next.Partition].reason; reason != "" {
			return reason
		}
	}
	return ""
}

// batchLoad counts batches.
type batchLoad struct {
	batches, retries int
	byTarget         map[queue.Target]int
}

func (l *batchLoad) add(t *turn) {
	if l.byTarget == nil {
		l.byTarget = map[queue.Target]int{}
	}
	l.batches++
	l.byTarget[t.target]++
	if t.failed {
		l.retries++
	}
}

// allows reports whether the limits allow another batch.
func (l *batchLoad) allows(t *turn) bool {
	if t.failed && l.retries >= retriesMax {
		return false
	}
	return l.batches < batchesMax && l.byTarget[t.target] < batchesPerTargetMax
}
