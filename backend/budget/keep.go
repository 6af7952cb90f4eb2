package budget

import (
	"maps"
	"math"

	"chasqui/backend/queue"
)

// This file says what a partition may keep in memory, and reload from the disk. A partition may always keep what it
// may reload, or spills and reloads would undo each other.
//
//	the queue is                        the partition keeps                   and reloads
//	within its share of WaitingBytes    everything                            two segments ahead, and for a search
//	within its share of 50 %            half of the first share               the same
//	above it                            a few segments                        what consumers need now
//	above its share of 75 %             the headers that consumers need       while these fit into the share
//	without a share (host overdrawn)    the same                              in turns
//
// The window of a FIFO queue has the headers among which it searches for a free group. Windows divide an allowance that
// does not shrink with the free memory. Otherwise memory that cannot spill, such as the deduplication IDs of other
// queues, would stop all searches.

// Partition is the present state of a partition. The plan may be older.
type Partition struct {
	ID queue.PartitionID
	// Resident is the memory that consumers can free, and Window the partition's queue.Holding.Window.
	Resident, Window int64
	// Segment is how many messages a segment may have.
	Segment int
	// Consumed says that the partition has consumers, and Locked that they find no free group in its window.
	Consumed, Locked bool
	// Backlogged says that new messages go to the disk.
	Backlogged bool
	// Splits says that a split waits for all segments.
	Splits bool
}

func headersOf(messages int) int64 { return int64(messages) * queue.HeaderBytes }

// Keep bounds the waiting messages and the bodies that a partition has in memory.
type Keep struct {
	Messages int
	Bytes    int64
	// ForSearch says that the bodies make room for headers.
	ForSearch bool
}

// Roomy reports whether a queue has room for the headers of so many messages that consumers may not need.
func (p *Plan) Roomy(queueID uint64, messages int) bool {
	return p.keep.share(queueID).Fits(headersOf(messages))
}

// Keep returns what a partition may keep, and whether that is less than everything.
func (p *Plan) Keep(part Partition) (keep Keep, limited bool) {
	id, few := part.ID.Queue, fewSegments*part.Segment
	drains := p.drain.share(id).Fits(0)
	// Consumers keep two segments anyway. The last reload may have taken a window one segment above its allowance.
	allowed := part.Window > headersOf(2*part.Segment) && part.Window-headersOf(part.Segment) <= p.search.perPartition(id)
	switch {
	case drains && p.Roomy(id, part.Segment):
		share := max(p.waiting.perPartition(id), waitingBytesMin)
		if part.Consumed {
			share = max(share, flowingBytesMin)
		}
		if part.Backlogged && !part.Consumed {
			share = min(share, headBytesMax)
		}
		if part.Resident <= share {
			return Keep{Messages: math.MaxInt32, Bytes: math.MaxInt64}, false
		}
		// Half of the share leaves room, so that each round moves many messages.
		return Keep{Messages: max(few, int(share/2/queue.HeaderBytes)), Bytes: share / 2}, true
	case part.Consumed && (drains && part.Locked || !drains && allowed):
		return Keep{Messages: few, ForSearch: true}, true
	case drains:
		return Keep{Messages: few, Bytes: min(fewBytes, p.keep.share(id).Most/2)}, true
	}
	return Keep{}, true
}

// ReloadAtOnce returns how many headers a partition may reload with one log entry, if a segment has up
// to so many messages. They take at most a quarter of its share.
func (p *Plan) ReloadAtOnce(queueID uint64, segment int) int {
	few := fewSegments * segment
	if !p.Roomy(queueID, few) {
		return 0
	}
	return int(min(int64(few), p.waiting.perPartition(queueID)/4/queue.HeaderBytes))
}

// MaySearch reports whether a partition may reload a segment to find messages that are not locked.
func (p *Plan) MaySearch(part Partition) bool {
	return p.Roomy(part.ID.Queue, part.Segment) || p.mayWiden(part)
}

// mayWiden reports whether a locked window has allowance left.
func (p *Plan) mayWiden(part Partition) bool {
	return part.Locked && part.Window > 0 && part.Resident < p.search.perPartition(part.ID.Queue) && !p.Overdrawn()
}

// MayInline reports whether a queue may bring bodies back to repack them: it could get as many by sends.
func (p *Plan) MayInline(queueID uint64) bool { return p.add.share(queueID).Fits(0) }

// Turns let a host drain that is too far above its limit for any share, as after a restart with a lower limit. They
// have the resident memory of a slot's partitions before their turns began.
type Turns map[queue.PartitionID]int64

// MayReload reports whether a partition has room for another segment, and may begin its turn. Above the queue's share
// only resident messages count, because consumers can free nothing else.
func (t Turns) MayReload(p *Plan, part Partition) bool {
	if most := p.drain.perPartition(part.ID.Queue); most > 0 || part.Splits {
		delete(t, part.ID)
		return p.drain.share(part.ID.Queue).Fits(1) || part.Resident < most || part.Splits || p.mayWiden(part)
	}
	if _, has := t[part.ID]; !has && len(t) < turnsMax {
		t[part.ID] = part.Resident
	}
	before, has := t[part.ID]
	return has && part.Resident < before+turnBytes
}

// MayFetch reports whether a partition has room for a fetch without which it cannot drain. Messages that wait for the
// source may have filled its share. A partition without consumers gets no turn, because it would never end the turn.
func (t Turns) MayFetch(p *Plan, part Partition) bool {
	return !p.Overdrawn() || part.Consumed && t.MayReload(p, part)
}

// EndDrained ends the turns of the partitions that have freed what they got.
func (t Turns) EndDrained(resident func(queue.PartitionID) int64) {
	maps.DeleteFunc(t, func(id queue.PartitionID, before int64) bool { return resident(id) <= before })
}
