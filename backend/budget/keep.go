package budget

import (
	"maps"
	"math"

	"chasqui/backend/queue"
)

// This file decides how much a partition may keep in memory, and when it may reload segments (batches of messages) from
// disk. A partition may always keep what it may reload. Otherwise spills and reloads would undo each other.
//
// A header is a message without its body, and "a few segments" means fewSegments. The headers that a FIFO partition has
// in memory are its window. If all message groups in the window are locked, the partition searches: it reloads more
// headers to find an unlocked group.
//
// A queue has a share of WaitingBytes, of the pool for keeping (messages that consumers may not need soon), and of the
// pool for draining (reloading for consumers). The rules get stricter as it exceeds these shares (limits.go):
//
//	the queue is                          its partition keeps               and reloads
//	within its share of WaitingBytes      everything                        two segments ahead, and for a search
//	within its share for keeping          half its share of WaitingBytes    two segments ahead, and for a search
//	within its share for draining         a few segments                    what consumers need now
//	  but above its share on a peer       the headers of a few segments     what consumers need now
//	above its share for draining          the headers that consumers need   while these fit into the share
//	without a share (host overdrawn)      the headers that consumers need   when it has a turn (Turns)
//
// A partition that searches is an exception. Windows have their own pool, which does not shrink with the free memory.
// Otherwise memory that cannot be spilled, such as the deduplication IDs of other queues, would stop all searches.

// Partition is the current state of a partition. It may be newer than the plan.
type Partition struct {
	ID queue.PartitionID
	// Resident is the memory that consumers can free by deleting messages.
	Resident int64
	// Window is the memory of a FIFO partition's window.
	Window int64
	// SegmentMessages is how many messages a segment may have.
	SegmentMessages int
	// HasConsumers is true if the partition has had receives recently.
	HasConsumers bool
	// Locked is true if receives find no unlocked message group in the window.
	Locked bool
	// Backlogged is true if the partition has segments, so that new messages go to disk too.
	Backlogged bool
}

// headersOf returns the memory that the headers of the given number of messages take.
func headersOf(messages int) int64 { return int64(messages) * queue.HeaderBytes }

// Keep says how much a partition may keep in memory. The zero value means as little as possible.
type Keep struct {
	// Messages bounds the number of waiting messages.
	Messages int
	// Bytes bounds the size of their bodies.
	Bytes int64
	// SearchNeedsMemory is true if the bodies must leave memory so that the window can have more headers.
	SearchNeedsMemory bool
}

// Keep returns how much a partition may keep in memory. limited is false if it may keep everything.
func (p *Plan) Keep(part Partition) (keep Keep, limited bool) {
	id := part.ID.Queue
	few := fewSegments * part.SegmentMessages
	// If memory is short, a FIFO partition that searches keeps its window, and gives up its bodies instead.
	onlyWindow := Keep{Messages: few, SearchNeedsMemory: true}

	if p.drain.share(id).isExceeded() {
		if part.HasConsumers && p.searchedWithinShare(part) {
			return onlyWindow, true
		}
		return Keep{}, true
	}

	switch {
	case p.HasSpareMemory(id, part.SegmentMessages):
		return p.keepWithSpareMemory(part)
	case part.HasConsumers && part.Locked:
		return onlyWindow, true
	case p.fullOnPeer(id):
		return Keep{Messages: few}, true
	default:
		return Keep{Messages: few, Bytes: min(fewBytes, p.keep.share(id).Max/2)}, true
	}
}

// keepWithSpareMemory is Keep for a partition that only its share of WaitingBytes limits.
func (p *Plan) keepWithSpareMemory(part Partition) (keep Keep, limited bool) {
	share := max(p.waiting.perPartition(part.ID.Queue), waitingBytesMin)
	if part.HasConsumers {
		share = max(share, flowingBytesMin)
	} else if part.Backlogged {
		share = min(share, headBytesMax)
	}
	if part.Resident <= share {
		return Keep{Messages: math.MaxInt32, Bytes: math.MaxInt64}, false
	}
	// Spill down to half of the share, so that each round of spills moves many messages.
	few := fewSegments * part.SegmentMessages
	return Keep{Messages: max(few, int(share/2/queue.HeaderBytes)), Bytes: share / 2}, true
}

// searchedWithinShare reports whether a search has enlarged a partition's window, and the window is within its share of
// the pool for windows.
func (p *Plan) searchedWithinShare(part Partition) bool {
	enlarged := part.Window > headersOf(2*part.SegmentMessages) // consumers keep two segments even without a search
	// The last reload may have taken the window one segment above its share.
	beforeLastReload := part.Window - headersOf(part.SegmentMessages)
	return enlarged && beforeLastReload <= p.search.perPartition(part.ID.Queue)
}

// UnlimitedBytes returns an amount of resident memory up to which Keep limits no partition.
func (p *Plan) UnlimitedBytes() int64 {
	if p.Short() || p.PeerIsFull() {
		return 0
	}
	return waitingBytesMin
}

// HasSpareMemory reports whether a queue may load the headers of the given number of messages before its consumers need
// them.
func (p *Plan) HasSpareMemory(queueID uint64, messages int) bool {
	return p.keep.share(queueID).Fits(headersOf(messages)) && !p.fullOnPeer(queueID)
}

// fullOnPeer reports whether a queue exceeds its share of another host's memory. That host may be a follower that other
// slots have filled. It rejects the queue's sends, and only the leader can end that by spilling.
func (p *Plan) fullOnPeer(queueID uint64) bool {
	for _, r := range p.facts.Peers {
		if _, full := r.Full[queueID]; full {
			return true
		}
	}
	return false
}

// ReloadAtOnce returns how many headers a partition of the queue may reload with one Raft entry. They take at most a
// quarter of its share of WaitingBytes. segmentMessages is how many messages a segment may have.
func (p *Plan) ReloadAtOnce(queueID uint64, segmentMessages int) int {
	few := fewSegments * segmentMessages
	if !p.HasSpareMemory(queueID, few) {
		return 0
	}
	return int(min(int64(few), p.waiting.perPartition(queueID)/4/queue.HeaderBytes))
}

// MaySearch reports whether a partition may reload another segment in search of an unlocked message group.
func (p *Plan) MaySearch(part Partition) bool {
	return p.HasSpareMemory(part.ID.Queue, part.SegmentMessages) || p.mayWiden(part)
}

// mayWiden reports whether a partition's window is locked, and may grow within its share of the pool for windows.
func (p *Plan) mayWiden(part Partition) bool {
	isLocked := part.Locked && part.Window > 0
	return isLocked && part.Resident < p.search.perPartition(part.ID.Queue) && !p.Overdrawn()
}

// MayInline reports whether a queue may load bodies from disk in order to compact their segments. That is allowed
// whenever sends could add as much.
func (p *Plan) MayInline(queueID uint64) bool { return !p.add.share(queueID).isExceeded() }

// Turns lets consumers drain a host that is so far above its limit that all shares are zero, for example after a
// restart with a lower limit. A few partitions of each slot then get a turn, in which they may reload a little.
//
// The map has the partitions of one slot whose turn it is, with their resident memory at the start of the turn. It is
// not safe for concurrent use.
type Turns map[queue.PartitionID]int64

// MayReload reports whether a partition may reload another segment. If it has no share, MayReload tries to begin a turn
// for it.
func (t Turns) MayReload(p *Plan, part Partition) bool {
	share := p.drain.perPartition(part.ID.Queue)
	if share <= 0 {
		return t.take(part)
	}
	delete(t, part.ID) // it needs no turn
	queueShare := p.drain.share(part.ID.Queue)
	// A queue may exceed its share with memory that consumers cannot free, such as deduplication IDs. Its partition may
	// then still reload while its resident messages alone are below the share.
	return queueShare.Held < queueShare.Max || part.Resident < share || p.mayWiden(part)
}

// take begins a turn for a partition that has none, unless all turns are taken. It reports whether the partition has a
// turn in which it has reloaded less than turnBytes.
func (t Turns) take(part Partition) bool {
	if _, hasTurn := t[part.ID]; !hasTurn && len(t) < turnsMax {
		t[part.ID] = part.Resident
	}
	residentBefore, hasTurn := t[part.ID]
	return hasTurn && part.Resident < residentBefore+turnBytes
}

// MayFetch is for a partition whose consumers are blocked until more messages are imported from its source, a queue in
// another system. It reports whether that fetch is allowed. The partition's share does not apply, because the blocked
// messages may have filled it.
//
// On an overdrawn host the fetch needs a turn. A partition without consumers gets none, because it would never end it.
func (t Turns) MayFetch(p *Plan, part Partition) bool {
	if !p.Overdrawn() {
		return true
	}
	return part.HasConsumers && t.MayReload(p, part)
}

// EndDrained ends the turns of the partitions whose consumers have freed as much as was reloaded. resident returns the
// current Partition.Resident.
func (t Turns) EndDrained(resident func(queue.PartitionID) int64) {
	maps.DeleteFunc(t, func(id queue.PartitionID, before int64) bool { return resident(id) <= before })
}
