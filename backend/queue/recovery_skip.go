package queue

import "slices"

// If most hosts of a slot (a Raft group) are lost for good, an operator can let it continue with the remaining replica.
// The end of its Raft log may then be lost. The numbers that the lost entries assigned are still in use elsewhere:
//
//   - Consumers have receipt handles. A handle names a message by its sequence number, and would delete a new message
//     that got the same number.
//   - Other queues remember the number of the latest move from here (move.go). They would take new moves for retries,
//     and store nothing.
//
// So the slot continues with a KindSkip, which makes all partitions skip more numbers than the lost entries can have
// used.
//
// A partition may also have migrated to another slot in the lost entries. Its stale copy here would accept sends from a
// frontend with an outdated queue record, and no consumer would ever find them. So all partitions are taken out of
// service. They become migrants in the state Unconfirmed. A migrant is a partition that the slot keeps apart, normally
// because it is migrating (migrate.go). Each serves again when the leader has checked with the catalog (the table of
// all queues) that it belongs here.
//
// An outdated queue record could also recreate a partition that has left. Normally the slot's version floor prevents
// that: a queue record from a catalog version below the floor cannot create a partition. But the lost entries may have
// raised the floor, so the remaining replica's floor may be too low. KindSkip therefore marks the floor as in doubt.
// While it is, new partitions start as Unconfirmed too. The first check with the catalog raises the floor, and ends the
// doubt.

// skipLength is how many numbers a KindSkip skips. A split gives a partition a range of 1<<splitShift sequence numbers,
// which is enough for 256 skips.
const skipLength = 1 << 32

// hasLostEntries reports whether the slot has ever continued with a KindSkip.
func (s *State) hasLostEntries() bool { return s.skippedNumbers > 0 }

// executeSkip handles KindSkip. Migrants skip numbers too, because they may have served in the lost entries.
func (s *State) executeSkip() *Result {
	s.skippedNumbers += skipLength
	for _, p := range s.partitions {
		p.skipNumbers(skipLength)
	}
	for _, migrating := range s.migrants {
		for _, p := range migrating.partitions {
			p.skipNumbers(skipLength)
		}
		if migrating.state != Arriving { // an incomplete copy cannot serve anyway
			migrating.state = Unconfirmed
			migrating.sinceMs = s.nowMs
		}
	}
	for _, p := range s.partitions {
		s.markUnconfirmed(p)
	}
	for shard := range s.versionFloors {
		s.versionFloors[shard] |= floorInDoubt
	}
	return &Result{}
}

// markUnconfirmed turns p into an Unconfirmed migrant, together with its consumer groups if it owns a message log. It
// reports whether it has done so.
func (s *State) markUnconfirmed(p *partition) bool {
	if p.settings.migrationUnit(p.id) != p.id {
		return false // a consumer group is handled together with its log
	}
	if p.settings.fromOlderRelease() {
		return false // a migration would have renewed the settings, so p has never migrated
	}
	// Commands name a migrant by the number of its migration, which must not be 0.
	s.detachUnit(p.id, &migrant{migration: max(1, p.lastMigration), state: Unconfirmed, sinceMs: s.nowMs})
	return true
}

// skipNumbers skips the given count of sequence numbers and of move numbers.
func (p *partition) skipNumbers(numbers uint64) {
	p.lastSeq += numbers
	p.lastMove += numbers
}

// createPartition returns an empty partition. The lost entries may have created the same partition before, and assigned
// numbers in it. So the new partition skips s.skippedNumbers, the total of all KindSkip commands so far.
func (s *State) createPartition(id PartitionID, settings Settings, nowMs int64) *partition {
	p := newPartition(id, settings, nowMs, &s.memory)
	s.copyLevelTo(p)
	p.gap = s.gap
	if _, ok := settings.splitParent(id.Partition); ok && s.hasLostEntries() {
		// The partition comes from a split. Each split gives the new partition its own range of sequence numbers, so start in
		// the range that State.splitOff would have given it.
		splits := uint64(settings.splitIndex(id.Partition) + 1) // the queue's splits up to and including this one
		_, p.lastSeq = seqsAfterSplit(splits)
	}
	p.skipNumbers(s.skippedNumbers)
	return p
}

// lostAfterSplit reports whether partition id is missing although the split that creates it (split.go) is over. The
// caller has found that the slot lacks the partition. lostAfterSplit finds its nearest ancestor in this slot, and
// checks whether that ancestor has already executed the split.
//
// If so, the split cannot create the partition again. The partition must have migrated here in the lost entries, and
// starts empty.
func (s *State) lostAfterSplit(id PartitionID, settings *Settings) bool {
	if !s.hasLostEntries() {
		return false
	}
	for {
		parent, ok := settings.splitParent(id.Partition)
		if !ok {
			return false
		}
		splitIndex := settings.splitIndex(id.Partition)
		id.Partition = parent
		p := s.partitions[id]
		if p == nil {
			p = s.migratingPartition(id)
		}
		if p != nil {
			return int(p.splitsProcessed) > splitIndex
		}
	}
}

// OwesSplit reports whether the settings in c call for a split of the migrant that it has not executed yet. The migrant
// then still has messages that belong to the new partition.
func (m *Migrant) OwesSplit(c *Command) bool {
	settings := c.settings()
	if !settings.exactlyOnce() {
		return false // only FIFO queues and queues that deduplicate split their partitions
	}
	pending := settings.SplitFrom[min(m.splitsProcessed, len(settings.SplitFrom)):]
	return slices.Contains(pending, m.Unit.Partition)
}
