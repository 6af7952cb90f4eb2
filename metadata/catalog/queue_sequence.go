package catalog

import (
	"slices"
	"time"
)

// Consumers of a FIFO queue may remember the last sequence number of each message group, and drop messages with lower
// numbers. The partitions of a restored queue count from 1 again, so frontends add a base to the numbers that clients
// see.
//
// The backup cannot supply that base: the lost cluster has issued numbers after it, and so may another cluster into
// which it was restored. So the base is the time in nanoseconds since 1970. No partition issues a number each
// nanosecond, so the numbers of all earlier clusters are below the current time.
//
// A split moves its two partitions to new ranges of numbers (backend/queue/split.go). Such a jump would overtake the
// time by many minutes. So each split gets its own base, which is added to the position within the range:
//
//	a partition's number:   flags 13 | splits of the queue so far 10 | parent or child 1 | position 40

const (
	sequencePositionBits = 40
	sequenceFlagsShift   = 51
	// sequenceBaseMin is above all numbers of a queue without bases, even if the clock shows 1970.
	sequenceBaseMin = 1 << 53
	// splitBaseGap is the least distance to the base of the previous split. It leaves numbers for the messages that arrive
	// between two splits that were requested together.
	splitBaseGap = 100_000_000
)

// SequenceNumber returns the number that clients see for a partition's sequence number. The record must be recent
// enough: see HasSequenceBase.
func (q *Queue) SequenceNumber(seq uint64) uint64 {
	if len(q.SequenceBases) == 0 {
		return seq
	}
	base := q.SequenceBases[min(splitsBefore(seq), len(q.SequenceBases)-1)]
	return base + seq%(1<<sequencePositionBits)
}

// HasSequenceBase is false if a partition has assigned seq after a split that this record does not have yet.
func (q *Queue) HasSequenceBase(seq uint64) bool {
	return len(q.SequenceBases) == 0 || splitsBefore(seq) < len(q.SequenceBases)
}

// LastSequenceBase returns the highest base of the queue, or 0 if it has none.
func (q *Queue) LastSequenceBase() uint64 {
	if len(q.SequenceBases) == 0 {
		return 0
	}
	return q.SequenceBases[len(q.SequenceBases)-1]
}

// splitsBefore returns the number of the split in whose ranges seq lies, or 0.
func splitsBefore(seq uint64) int {
	return int(seq % (1 << sequenceFlagsShift) >> (sequencePositionBits + 1))
}

// importedSequenceBases returns the bases of a FIFO queue that is imported now. The splits in the backup share one
// base, because they are repeated before the first message arrives.
func importedSequenceBases(imported *ImportedFields, nowMs int64) []uint64 {
	base := sequenceBaseAt(nowMs)
	if base <= imported.LastSequenceBase { // the clock of one of the two clusters is wrong
		base = imported.LastSequenceBase + 1<<sequencePositionBits
	}
	return slices.Repeat([]uint64{base}, 1+len(imported.Grown))
}

// sequenceBasesAfterSplit returns the bases of the queue with one more split.
func (q *Queue) sequenceBasesAfterSplit(nowMs int64) []uint64 {
	if len(q.SequenceBases) == 0 {
		return nil
	}
	return append(slices.Clone(q.SequenceBases), max(sequenceBaseAt(nowMs), q.LastSequenceBase()+splitBaseGap))
}

func sequenceBaseAt(nowMs int64) uint64 {
	return max(uint64(nowMs)*uint64(time.Millisecond), sequenceBaseMin)
}
