package queue

import (
	"cmp"
	"fmt"
	"maps"

	"chasqui/backend/queue/sorted"
)

// A queue's messages are divided among one or more partitions, and each partition is stored in one slot (a Raft group).
// This file defines a partition and what the passage of time does to it. There are no timers: each command first
// advances the partition to the command's timestamp.

// PartitionID identifies one partition of one queue. Queue IDs come from the catalog (the replicated table of all
// queues), which never reuses them.
type PartitionID struct {
	Queue     uint64
	Partition uint16
}

// String returns "queue/partition", for errors and scripts.
func (id PartitionID) String() string { return fmt.Sprintf("%d/%d", id.Queue, id.Partition) }

// A leaderless queue is replicated without Raft (package backend/leaderless), and has a single partition. That
// partition has one of these reserved numbers, so a PartitionID alone shows the replication mode.
const (
	// Leaderless queues acknowledge a command when two hosts have it on disk.
	Leaderless = 1<<16 - 1
	// Asynchronous queues acknowledge a command when one host has it on disk.
	Asynchronous = 1<<16 - 2
)

// HasLeader reports whether the partition is replicated with Raft.
func (id PartitionID) HasLeader() bool { return id.Partition < Asynchronous }

// RequiredCopies returns how many hosts must have a command of a leaderless queue on disk before it is acknowledged.
func (id PartitionID) RequiredCopies() int {
	if id.Partition == Asynchronous {
		return 1
	}
	return 2
}

// Compare orders IDs by queue, and then by partition number. It returns -1, 0 or 1. Code that iterates over a map of
// partitions sorts with it, so that results are deterministic.
func (id PartitionID) Compare(other PartitionID) int {
	if id.Queue != other.Queue {
		return cmp.Compare(id.Queue, other.Queue)
	}
	return cmp.Compare(id.Partition, other.Partition)
}

// partition is the part of one queue's messages that one slot stores.
//
// A snapshot contains only the embedded partitionState. The other fields are indexes and caches, which Restore
// rebuilds.
//
// The messages in memory (the resident ones) are in partitionState.messages, ordered by sequence number. Two indexes
// order them by time:
//
//	          ready: where a receive looks                          hidden
//	standard  each visible message without a message group, and     each message that is in flight or delayed
//	          the first visible message of each group
//	FIFO      the first message of each group, if it is visible     the same
type partition struct {
	partitionState
	ready  sorted.Set[timeKey]
	hidden sorted.Set[timeKey]
	// deadLettersByAge indexes the dead letters of a standard queue by the time of their original send. Their retention
	// counts from that time, so they may expire before messages with lower sequence numbers. See keepsOriginalAge.
	deadLettersByAge sorted.Set[ageKey]
	// delayedCount counts the delayed messages in hidden; the others are in flight.
	delayedCount int
	// unreadCount counts the visible messages of a standard queue that have never been received.
	unreadCount int
	// ungroupedUnreadCount counts those of them that have no message group.
	ungroupedUnreadCount int
	// bytes is the size of the bodies and attributes of all resident messages.
	bytes int64
	// digest is the sum of the digests of all resident messages; see State.Digest.
	digest uint64
	// groups holds the message groups of a FIFO queue that have resident messages. It may be nil.
	groups map[string]*messageGroup
	// tenants holds the message groups of a standard queue that have visible messages (fair.go). It may be nil.
	tenants map[string]*tenant
	// Message bodies may point into the buffers of Raft entries (entrymemory.go). An extent tracks this partition's use of
	// one such buffer. memory points to State.memory, which tracks the buffers for the whole slot.
	extents      sorted.Set[*extent]
	newestExtent *extent
	memory       *bufferTracker
	// lastSender is the sender ID of the latest send. Consecutive messages of one sender share this string.
	lastSender string
	// lastTrail is the latest result of internTrail.
	lastTrail *Trail
	// level and old are copies of the State's fields. State.advance updates them before each command, and State.SetLevel
	// for reads.
	level int
	old   oldRules

	// The remaining fields belong to features beyond the classic queue.

	evictionIndex                 // spill_evict.go
	planHints                     // spill_plan.go
	tenantBacklogs tenantBacklogs // spill_tenants.go
	sourceWaiters  sourceWaiters  // source_wait.go
	// closedSegments are the segments (batches of messages for the disk) that the current command has completed.
	closedSegments []Segment
	// baselineRound is the latest monitoring round in which the partition's counts were saved; see stats_changes.go.
	baselineRound uint64
	// deadLetterMoves counts the moves to the dead-letter queue that have begun since this replica loaded the partition.
	deadLetterMoves uint64
}

// partitionState is the part of a partition that a snapshot contains.
type partitionState struct {
	id       PartitionID
	settings Settings
	// dropAtMs is 0 unless the queue is deleted but can still be restored. It is then the time at which the data is
	// removed for good. See drop.go.
	dropAtMs int64
	// lastSeq is the latest sequence number that was assigned to a message.
	lastSeq uint64
	// stableOrderFromMs is the time from which received messages keep their position when they become visible again; see
	// index.go.
	stableOrderFromMs int64
	// clockMs is the partition's clock: the time for which ready and hidden are correct. It never decreases.
	clockMs int64
	// tiers holds the messages, in memory and on disk.
	tiers
	// dedup has the recent deduplication IDs of sends, and attempts the recent attempt IDs of FIFO receives.
	dedup    dedupTable
	attempts attemptTable

	// The remaining fields belong to features beyond the classic queue.

	// sourceIDs has the IDs of messages that were imported from a queue in another system; see source_ids.go.
	sourceIDs fetchedTable
	// moves holds the pending moves of messages to other queues (move.go), and lastMove is the latest number that was
	// assigned to a move. A message that is marked for a move stays in messages, because its retention continues, but is
	// in neither ready nor hidden.
	lastMove uint64
	moves    sorted.Set[move]
	// tasks are the message move tasks, the newest first. Snapshots share the slice, so it is never changed in place.
	tasks []TaskState
	// lastMoveByOrigin has the latest move that arrived from each partition of another queue. It may be nil.
	lastMoveByOrigin map[PartitionID]arrival
	// payers has the usage counters of each paying account; see billing_counters.go.
	payers []payer
	// lastSegment is the latest number that was assigned to a segment; see spill.go.
	lastSegment uint64
	// lastMigration is the number of the latest migration that has ended in this slot. Late commands of that migration are
	// rejected; see migrate.go.
	lastMigration uint64
	// splitState records how far the partition has followed the splits with which its queue gains partitions.
	splitState
	// schedules describe the recurring messages, ordered by sequence number. The slice is never changed in place.
	schedules []schedule
	// reservation is nil unless the leader may deliver messages without waiting for a Raft entry; see reserve.go.
	reservation *reservation
	// gap is a jump of the time that does not count toward retention; see expiry_gap.go.
	gap timeGap
	// expiryStats counts the messages that expired unread.
	expiryStats
	outcomes Outcomes
	// rateClockUs is the state of the rate limiter; see flow.go.
	rateClockUs int64
	// fairness counts the messages in flight, and measures the load of each tenant of a standard queue; see fair.go.
	fairness fairness
}

// newPartition returns an empty partition whose clock is at nowMs.
func newPartition(id PartitionID, settings Settings, nowMs int64, memory *bufferTracker) *partition {
	return &partition{
		partitionState: partitionState{
			id:                id,
			settings:          settings.toStore(),
			stableOrderFromMs: stableOrderNever,
			clockMs:           nowMs,
			tiers:             tiers{messages: sorted.New(compareMessages)},
			dedup:             newDedupTable(),
			attempts:          newAttemptTable(),
			moves:             sorted.New(compareMoves),
			fairness:          newFairness(),
		},
		ready:            sorted.New(compareTimeKeys),
		hidden:           sorted.New(compareTimeKeys),
		deadLettersByAge: sorted.New(compareAgeKeys),
		extents:          sorted.New(compareExtents),
		memory:           memory,
	}
}

// smallMapEntries is how many entries fit into the smallest Go map.
const smallMapEntries = 8

// shrink frees the spare capacity of the partition's sets and maps, if they are nearly empty. A partition that once had
// a hundred messages in memory would otherwise keep several KiB for the last of them.
func (p *partition) shrink() {
	p.messages.Shrink()
	p.ready.Shrink()
	p.hidden.Shrink()
	p.extents.Shrink()
	p.dedup.entries.Shrink()
	for _, l := range [...]*segmentList{p.spilledMain, p.spilledDelayed, p.spilledTenants, p.bodySegments, p.kept.list()} {
		if l != nil {
			l.closed.Shrink()
		}
	}
	p.groups = shrunk(p.groups)
	p.tenants = shrunk(p.tenants)
	if p.messages.Len() == 0 {
		p.lastSender = ""
		p.lastTrail = nil
	}
	if p.extents.Len() == 0 { // it would keep the bookkeeping of a Raft entry in memory
		p.newestExtent = nil
	}
}

// shrunk returns a copy of a small map, or nil if it is empty, because a Go map never shrinks.
func shrunk[V any](m map[string]V) map[string]V {
	switch {
	case len(m) == 0:
		return nil
	case len(m) > smallMapEntries:
		return m
	}
	return maps.Collect(maps.All(m))
}

// inFlight returns the number of messages in flight.
func (p *partition) inFlight() int { return p.fairness.inFlight }

// advance does everything that is due by nowMs. Messages become visible when their delay or visibility timeout has
// ended, and expired messages and IDs are removed. Every command calls advance first, so it sees the partition as of
// its own timestamp.
func (p *partition) advance(nowMs int64) {
	if nowMs <= p.clockMs {
		return
	}
	p.clockMs = nowMs
	for {
		next, ok := p.hidden.Min()
		if !ok || next.visibleAtMs > nowMs {
			break
		}
		p.makeVisible(next)
	}
	p.expireMessages()
	p.dedup.expire(nowMs)
	p.attempts.expire(nowMs)
	p.sourceIDs.expire(nowMs)
}

// makeVisible moves the message with the given key from hidden to ready.
func (p *partition) makeVisible(key timeKey) {
	m := p.mustGet(key.seq)
	p.unhide(key, m.content.Group)
	switch {
	case m.deferred(): // a message with a long delay gets its place in the queue only now (delay.go)
		p.releaseDeferred(m, noDelay)
	case p.settings.FIFO:
		p.reindexGroup(p.groups[m.content.Group])
	default:
		p.addReady(p.orderKey(&m), m.content.Group)
		p.countUnread(&m, 1) // counts it only if it has never been received
	}
}
