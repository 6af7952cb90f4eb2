package queue

import (
	"fmt"
	"math"

	"chasqui/backend/queue/sorted"
)

// PartitionID names one partition of one queue. Queue ids come from the catalog, which never reuses them.
type PartitionID struct {
	Queue     uint64
	Partition uint16
}

// String returns "queue/partition", for errors and scripts.
func (id PartitionID) String() string { return fmt.Sprintf("%d/%d", id.Queue, id.Partition) }

// Reserved numbers for the single partition of a leaderless queue (package backend/leaderless). So a PartitionID alone
// shows the replication mode.
const (
	// Leaderless is for queues that acknowledge what two hosts have on disk, Asynchronous for those that acknowledge what
	// one host has.
	Leaderless   = 1<<16 - 1
	Asynchronous = 1<<16 - 2
)

// HasLeader reports whether a leader executes the partition's commands.
func (id PartitionID) HasLeader() bool { return id.Partition < Asynchronous }

// RequiredCopies returns how many hosts must have a command on disk before it is acknowledged, if no leader decides.
func (id PartitionID) RequiredCopies() int {
	if id.Partition == Asynchronous {
		return 1
	}
	return 2
}

// Compare orders partitions, so that results do not depend on the order of a map.
func (id PartitionID) Compare(other PartitionID) int {
	switch {
	case id.Queue < other.Queue, id.Queue == other.Queue && id.Partition < other.Partition:
		return -1
	case id == other:
		return 0
	default:
		return 1
	}
}

// partition is the part of one queue's messages that one slot stores.
//
// A snapshot contains its partitionState. The other fields are indexes, which only make queries fast. Restore builds
// them again, and the partition then behaves as if it had always had them.
//
//	              messages, by seq:   1  2  3  4  5  6 ...
//
//	standard      ready, in order:     every visible message          hidden, by time: every message in flight or delayed
//	                                  without a group, and every
//	                                  group's first
//	FIFO          ready, by time:     every group's first message,   hidden: the same
//	                                  if it is visible
type partition struct {
	partitionState
	ready  *sorted.Set[timeKey]
	hidden *sorted.Set[timeKey]
	// aged holds the messages of a standard queue that moved here from another queue, by the time of their original
	// send. They are older than their sequence numbers suggest.
	aged *sorted.Set[timeKey]
	// delayed counts the delayed messages in hidden; the others are in flight.
	delayed int
	// fresh counts the visible messages of a standard queue that no consumer has received and that have no group.
	fresh int
	// unread counts the visible messages of a standard queue that no consumer has received, with or without a group.
	unread int
	// bytes is the size of all content data.
	bytes int64
	evictionIndex
	reliefHints
	backlogs tenantBacklogs
	// digest is the sum of all messages' digests; see State.Digest.
	digest uint64
	// groups holds the groups that have messages (FIFO only). tenants holds the groups that have visible messages
	// (standard only; nil before the first).
	groups        map[string]*messageGroup
	sourceWaiters sourceWaiters
	tenants       map[string]*tenant
	// extents are the partition's parts of the log entries whose memory its messages use, and extent is the latest.
	extents *sorted.Set[*extent]
	extent  *extent
	memory  *entryMemories
	// closedSegments are the segments that the present command has closed.
	closedSegments []Segment
	// lastSender is the sender ID of the latest send, shared by all consecutive messages of one sender.
	lastSender string
	// monitoredInterval is the latest monitoring round in which the partition got a command; see changes.go.
	monitoredInterval uint64
	// deadLetters counts the messages that have begun to move to the dead-letter queue since this replica has the
	// partition.
	deadLetters uint64
	// countsAllExpiries says that the slot has feature.AllExpiries. Each command sets it first (State.advance).
	countsAllExpiries bool
	// level is the level of the slot, and is set in the same way.
	level int
	// remembersSettings is the same for feature.SpilledSettings.
	remembersSettings bool
}

// partitionState is the part of a partition that a snapshot contains.
type partitionState struct {
	id       PartitionID
	settings Settings
	// dropAtMs is when the data of a deleted queue is dropped, 0 if the queue is not deleted. See drop.go.
	dropAtMs int64
	// lastSeq is the latest sequence number assigned.
	lastSeq uint64
	// stableOrderFromMs is the time from which received messages keep their position when they become visible again; see
	// index.go.
	stableOrderFromMs int64
	// advancedMs is the partition's clock: the time for which ready and hidden are correct. It never decreases.
	advancedMs int64
	tiers
	// dedup is used only by queues that deduplicate, and attempts only by FIFO queues.
	dedup     dedupTable
	attempts  attemptTable
	sourceIDs fetchedTable
	// lastMove is the latest move number assigned, and moves holds the messages that are marked for a move. These stay in
	// messages, because their retention continues, and are in no other index.
	lastMove uint64
	moves    *sorted.Set[move]
	// tasks are the message move tasks, the newest first. The slice is never changed in place.
	tasks []TaskState
	// lastMoveByOrigin has the latest move that arrived from each partition of another queue.
	lastMoveByOrigin map[PartitionID]arrival
	// payers has the usage counters of each paying account; see counters.go.
	payers []payer
	// lastSegment is the latest number that a segment was given.
	lastSegment uint64
	// lastMigration is the number of the latest migration that has ended here, so that its late commands are rejected; see
	// migrate.go.
	lastMigration uint64
	splitState
	// schedules are by seq. The slice is never changed in place.
	schedules []schedule
	expiryStats
	outcomes Outcomes
	// rateClockUs is the state of the rate limiter: the time at which the deliveries so far are paid for; see flow.go.
	rateClockUs int64
	// fairness is for standard queues. FIFO queues use only its number of messages in flight. See fair.go.
	fairness fairness
}

func newPartition(id PartitionID, settings Settings, nowMs int64, memory *entryMemories) *partition {
	settings.AsOf = 0 // only meaningful within a command
	return &partition{
		partitionState: partitionState{
			id: id, settings: settings, stableOrderFromMs: stableOrderNever, advancedMs: nowMs,
			tiers: tiers{messages: sorted.New(compareMessages)}, dedup: newDedupTable(), attempts: newAttemptTable(),
			moves: sorted.New(compareMoves), lastMoveByOrigin: map[PartitionID]arrival{}, fairness: newFairness(),
		},
		ready: sorted.New(compareTimeKeys), hidden: sorted.New(compareTimeKeys), aged: sorted.New(compareTimeKeys),
		groups: map[string]*messageGroup{}, extents: sorted.New(compareExtents), memory: memory,
	}
}

// advance does everything that is due by nowMs. Messages become visible when their delay or visibility timeout has
// ended, and whatever has expired is removed. Every command calls advance first, so it sees the partition as of its
// own time.
func (p *partition) advance(nowMs int64) {
	if nowMs <= p.advancedMs {
		return
	}
	p.advancedMs = nowMs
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

// stableOrderNever is the partition.stableOrderFromMs of a partition that has seen only commands of older releases. In
// those, every message that became visible again went to the end of the queue. Their log entries must still give the
// same results. Otherwise a replica that starts from an older snapshot would deliver and move other messages than the
// other replicas did.
const stableOrderNever = math.MaxInt64

// enableStableOrder lets messages that are received from now on keep their position in the queue.
func (p *partition) enableStableOrder() {
	if p.stableOrderFromMs != stableOrderNever {
		return
	}
	p.stableOrderFromMs = p.advancedMs
	if p.messages.Len() > 0 {
		p.stableOrderFromMs++ // an earlier entry of the same time may have received messages
	}
}

// makeVisible moves a message from hidden to ready.
func (p *partition) makeVisible(at timeKey) {
	m := p.mustGet(at.seq)
	p.unhide(at, m.content.group)
	switch {
	case m.deferred():
		p.releaseDeferred(m, 0)
	case p.settings.FIFO:
		p.reindexGroup(p.groups[m.content.group])
	default:
		p.addReady(p.orderKey(&m), m.content.group)
		p.countFresh(&m, 1)
	}
}

// expire removes the attempts that are AttemptMs old.
func (t *attemptTable) expire(nowMs int64) {
	for {
		oldest, ok := t.entries.Min()
		if !ok || oldest.receivedMs+AttemptMs > nowMs {
			return
		}
		t.remove(oldest)
	}
}

// expire removes the sends that are DedupMs old.
func (t *dedupTable) expire(nowMs int64) {
	for {
		oldest, ok := t.entries.Min()
		if !ok || oldest.sentMs+DedupMs > nowMs {
			return
		}
		t.remove(oldest)
	}
}

// expired reports whether m's retention is over at nowMs.
func (p *partition) expired(m *message, nowMs int64) bool {
	return p.retentionStartMs(m)+p.settings.RetentionMs <= nowMs
}

// retentionStartMs returns the time from which m's retention counts.
func (p *partition) retentionStartMs(m *message) int64 {
	switch {
	case m.deferred():
		return m.visibleAtMs
	case p.isAged(m):
		return m.originalSentMs()
	default:
		return m.sentMs
	}
}

// isAged reports whether m's retention counts from its send to another queue. On a FIFO queue it never does, because
// the messages of a group must expire in their order, nor does it for a message from a backup, or for a dead letter
// that was fetched: no consumer here has received that before.
func (p *partition) isAged(m *message) bool {
	from := m.content.previousQueue
	return !p.settings.FIFO && from != nil && from.sourceARN != "" && from.receives > 0
}

// agedKey returns m's key in aged.
func agedKey(m *message) timeKey { return timeKey{visibleAtMs: m.originalSentMs(), seq: m.seq} }
