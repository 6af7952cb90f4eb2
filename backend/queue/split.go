package queue

import (
	"maps"
	"slices"

	"chasqui/node/level/feature"
)

// A queue can get more partitions while it is in use. For a plain standard queue that is simple, because any partition
// can take any message. FIFO queues and queues that deduplicate choose the partition by hashing a key: the message
// group, or the deduplication ID. Order and deduplication need all messages of one key in one place. So such a queue
// grows by splitting a partition, the parent:
//
//	partition 0: groups a b c d      ->      partition 0: a c      partition 1: b d
//
// The queue's new settings list the split (Settings.SplitFrom; see split_layout.go), and the parent splits itself when
// they arrive. Both halves are then in the same slot (Raft group), so one Raft entry moves everything: the
// deduplication IDs, and the messages of a FIFO queue with their sequence numbers and visibility timeouts. Messages of
// a standard queue stay where they are. From that entry on, the parent rejects senders with older settings, and
// messages that belong to the new partition. Later the new partition may migrate to another slot.
//
// If the parent has messages on disk, the settings alone do not split it. The slot's leader must have divided its
// segments (split_divide.go), normally before the catalog adds the partition, and then proposes KindSplit. A split also
// waits until no message is moving to another queue. While a split is pending, the new partition does not exist,
// receives return Misrouted, and no further moves start.

// splitShift determines the size of the ranges of sequence numbers that splits assign: each has 1<<splitShift numbers.
const splitShift = 40

// seqsAfterSplit returns the lastSeq of the parent and of the new partition (the child) after a split. splitCount is
// how many splits the queue has had, including this one.
//
// Split n gives range 2n to the parent, and range 2n+1 to the child. No other partition of the queue uses these ranges,
// and messages that go to the child keep their numbers. So a receipt handle from before the split cannot match a
// message that is sent after it.
func seqsAfterSplit(splitCount uint64) (parent, child uint64) {
	return (2 * splitCount) << splitShift, (2*splitCount + 1) << splitShift
}

// splitState is the part of a partition's state that concerns splits.
type splitState struct {
	// splitsProcessed is how many entries of Settings.SplitFrom the partition has processed, including the splits of other
	// partitions.
	splitsProcessed uint16
	// lastSeqAtSplit is the latest sequence number at the partition's last split. Messages up to it may now be in a
	// partition that was split from this one.
	lastSeqAtSplit uint64
}

// predatesSplit reports whether message seq is older than the partition's last split, and so may have left with it.
func (s *splitState) predatesSplit(seq uint64) bool { return seq <= s.lastSeqAtSplit }

// splitPending reports whether the settings list a split that the partition has not processed. Only FIFO queues and
// queues that deduplicate (exactlyOnce) have to process splits.
func (p *partition) splitPending() bool {
	return int(p.splitsProcessed) < len(p.settings.SplitFrom) && p.settings.exactlyOnce()
}

// applySplits processes the pending splits in order. It stops at a split of p itself that has to wait.
func (s *State) applySplits(p *partition) {
	for p.splitPending() {
		isParent := p.settings.SplitFrom[p.splitsProcessed] == p.id.Partition
		switch {
		case !isParent:
			p.splitsProcessed++
		case p.splitMustWait():
			return
		default:
			s.splitOff(p)
		}
	}
}

// splitMustWait reports whether the partition has messages that are moving to another queue or are on disk, so that
// new settings cannot split it at once.
func (p *partition) splitMustWait() bool {
	return p.moves.Len() > 0 || p.spilledMain != nil || p.splitWaitsForBodies()
}

func (p *partition) splitWaitsForLeader() bool { return p.splitPending() && !p.old.splitsInMemory }

// SplitWaitsForLeader reports whether partition id has a pending split, for which the leader must propose KindSplit.
func (s *State) SplitWaitsForLeader(id PartitionID) bool {
	p := s.partitions[id]
	return p != nil && p.splitWaitsForLeader()
}

// executeSplit handles KindSplit, which executes one pending split although messages are on disk. The result is
// Misrouted if no split is pending, or if it must still wait.
func (s *State) executeSplit(p *partition, _ *Command) *Result {
	// applySplits has just run, so a pending split is one of p itself. Moves cannot be handed over, because their numbers
	// belong to one partition.
	if !p.splitPending() || p.moves.Len() > 0 || p.undivided() > 0 {
		return &Result{Code: Misrouted}
	}
	s.splitOff(p)
	s.applySplits(p)
	return &Result{}
}

// hasMisroutedMessage reports whether c has a message that belongs to another partition since a split. That happens if
// the sender chose the partition before it learned of the split.
func (p *partition) hasMisroutedMessage(c *Command) bool {
	if len(p.settings.SplitFrom) == 0 || !p.settings.exactlyOnce() {
		return false
	}
	layout := p.settings.layout(len(p.settings.SplitFrom))
	for i := range c.Sends {
		if layout.Of(p.keyOf(c.Sends[i].Group, c.Sends[i].DedupID)) != p.id.Partition {
			return true
		}
	}
	// A transfer brings messages from another queue. These are not deduplicated, so any partition of a standard queue may
	// take them. On a FIFO queue, they must go to the partition of their group.
	if c.Transfer == nil || !p.settings.FIFO {
		return false
	}
	return slices.ContainsFunc(c.Transfer.Messages, func(m Moved) bool {
		return layout.Of(m.Group) != p.id.Partition
	})
}

// parentToSplit returns the number of the partition whose split must create c.Partition. ok is false if no split is
// needed: c has no settings, or the partition exists, or it does not come from a split.
//
// After a loss of Raft entries, the split may be over although the partition is missing (lostAfterSplit). ok is false
// then too, so that the caller creates the partition empty.
func (s *State) parentToSplit(c *Command) (parent uint16, ok bool) {
	settings := c.settings()
	if settings == nil || s.partitions[c.Partition] != nil {
		return 0, false
	}
	parent, ok = settings.splitParent(c.Partition.Partition)
	if !ok || s.lostAfterSplit(c.Partition, settings) {
		return 0, false
	}
	return parent, true
}

// applyToParent applies c to the parent of c.Partition. The settings in c make the parent split, which creates
// c.Partition, unless the split has to wait.
func (s *State) applyToParent(c *Command, parent uint16) {
	forParent := *c
	forParent.Partition.Partition = parent
	s.configureOrDrop(&forParent)
	s.trackWork(forParent.Partition)
}

// SplitParent returns the partition whose split c is waiting for. That is the nearest ancestor of c.Partition that
// exists in this slot. If none does, it is the oldest ancestor, one of the queue's original partitions. SplitParent
// returns c.Partition itself if that exists, or if c has no settings.
func (s *State) SplitParent(c *Command) PartitionID {
	id := c.Partition
	settings := c.settings()
	for settings != nil && s.partitions[id] == nil {
		parent, ok := settings.splitParent(id.Partition)
		if !ok {
			break
		}
		id.Partition = parent
	}
	return id
}

// keyOf returns the key by which the queue chooses the partition of a message.
func (p *partition) keyOf(group, dedupID string) string {
	if p.settings.FIFO {
		return group
	}
	return dedupID
}

// splitOff executes the next pending split, whose parent is p.
func (s *State) splitOff(p *partition) {
	layout := p.nextLayout()
	childID := PartitionID{Queue: p.id.Queue, Partition: layout.Partitions - 1}
	child := s.createPartition(childID, p.settings, p.clockMs)
	child.stableOrderFromMs = p.stableOrderFromMs
	child.dropAtMs = p.dropAtMs
	child.gap = p.gap
	child.lastMigration = p.lastMigration
	child.lastMoveByOrigin = maps.Clone(p.lastMoveByOrigin) // the retry of a transfer may now go to the child
	child.tasks = p.shareTasks()
	if p.settings.FIFO {
		p.splitMessages(child, layout)
	}
	p.splitDedup(child, layout)

	p.splitsProcessed++
	child.splitsProcessed = p.splitsProcessed
	parentSeq, childSeq := seqsAfterSplit(uint64(p.splitsProcessed))
	// If the slot has lost Raft entries, these may have used the first numbers of the ranges.
	p.lastSeq = parentSeq + s.skippedNumbers
	child.lastSeq = childSeq + s.skippedNumbers

	// After a loss of Raft entries (recovery_skip.go), p may be a stale copy of a partition that has migrated. The real
	// partition may have done this split already in its new slot, and the real child may then have migrated here. That
	// child must not be replaced, so the one that was just built from stale data is discarded.
	childExists := s.partitions[childID] != nil || s.migrants[childID] != nil
	if s.hasLostEntries() && childExists {
		return
	}
	s.partitions[childID] = child
	s.trackWork(childID)
}

// splitDedup moves the deduplication IDs that belong to the new partition there.
func (p *partition) splitDedup(child *partition, layout *Layout) {
	p.dedup, child.dedup = p.dedup.split(func(key dedupKey) (stays, leaves bool) {
		if p.settings.FIFO && key.group == "" && p.level >= feature.ScopeChanges {
			return true, true // the queue has just changed its scope, and the group may be in either partition
		}
		leaves = layout.Of(p.keyOf(key.group, key.id)) == child.id.Partition
		return !leaves, leaves
	})
}

// splitMessages moves the message groups that belong to the new partition there.
func (p *partition) splitMessages(child *partition, layout *Layout) {
	var leaving []message
	for m := range p.messages.Ascend {
		if layout.Of(m.content.Group) == child.id.Partition {
			leaving = append(leaving, m)
		}
	}
	for _, m := range leaving {
		p.removeResident(m)
		copied := *m.content
		copied.detach() // only the parent tracks the Raft entry's buffer that the body may point into
		if ref := copied.evicted; ref != nil {
			p.handOverBodies(child, ref.pin())
			copied.evicted = new(*ref)
			copied.evicted.Segment.Partition = child.id
		}
		m.content = &copied
		child.add(&m)
	}
	p.splitSegments(child)
	if len(child.segmentLists()) > 0 {
		child.lastSegment = p.lastSegment // the inherited segments keep their numbers
		child.storeInherited()
	}
	p.splitAttempts(child)
	p.lastSeqAtSplit = p.lastSeq
}

// splitAttempts moves the receive attempts (attempt.go) whose messages have all gone to the new partition. An attempt
// with messages in both partitions is forgotten.
func (p *partition) splitAttempts(child *partition) {
	for _, a := range slices.Collect(p.attempts.entries.Ascend) {
		inChild := 0
		for _, handle := range a.delivered {
			if _, ok := child.get(handle.Seq); ok {
				inChild++
			}
		}
		if inChild > 0 {
			p.attempts.remove(a)
		}
		if inChild == len(a.delivered) {
			child.attempts.add(a)
		}
	}
}

// findAcrossSplits returns message seq of p, even if it has gone to a partition that was split from p, as long as that
// partition is still in this slot.
func (s *State) findAcrossSplits(p *partition, seq uint64) (message, bool) {
	if m, ok := p.get(seq); ok || !p.predatesSplit(seq) {
		return m, ok
	}
	// Each split has added one partition at the end. So entry i of SplitFrom is the parent of partition firstAdded+i.
	firstAdded := p.settings.Partitions - uint16(len(p.settings.SplitFrom))
	for i, parent := range p.settings.SplitFrom {
		child := s.partitions[PartitionID{Queue: p.id.Queue, Partition: firstAdded + uint16(i)}]
		if parent != p.id.Partition || child == nil {
			continue
		}
		s.advance(child)
		if m, ok := s.findAcrossSplits(child, seq); ok {
			return m, true
		}
	}
	return message{}, false
}

// shareTasks returns the move tasks for a partition that is split from p. Each of the two partitions gets half of a
// task's rate, and p keeps the counts.
func (p *partition) shareTasks() []TaskState {
	p.tasks = slices.Clone(p.tasks)
	shared := slices.Clone(p.tasks)
	for i := range shared {
		shared[i].ToMove = 0
		shared[i].Moved = 0
		if rate := shared[i].RateMilli; rate > 1 { // neither half may become 0, which means no limit
			shared[i].RateMilli = rate / 2
			p.tasks[i].RateMilli = rate - rate/2
		}
	}
	return shared
}

// SplitDedupMax bounds the deduplication IDs of a partition that is split, so that the split blocks its slot for at
// most a second. A partition has that many if it gets about 17,000 messages per second.
const SplitDedupMax = 5_000_000
