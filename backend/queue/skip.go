package queue

// If an operator gives up most hosts of a slot, the end of its log may be lost. The numbers that these entries have
// given out are still in use elsewhere:
//
//   - Consumers have receipt handles. A handle names a message by its sequence number, and would delete a new message.
//   - Other queues remember the number of the latest move from here (redrive.go). They would take new moves for
//     repeats, and store nothing.
//
// So the log goes on with KindSkip, and all partitions leave out more numbers than the lost entries can have used.

// skipLength is how many numbers a KindSkip leaves out. The numbers after a split (splitShift) have room for 256 skips.
const skipLength = 1 << 32

// skip executes a KindSkip. Migrants skip too, because they may have served in the lost entries.
func (m *State) skip() *Result {
	m.skipped += skipLength
	for _, p := range m.partitions {
		p.skip(skipLength)
	}
	for _, migrating := range m.migrants {
		for _, p := range migrating.partitions {
			p.skip(skipLength)
		}
	}
	return &Result{}
}

func (p *partition) skip(numbers uint64) {
	p.lastSeq += numbers
	p.lastMove += numbers
}

// createPartition returns an empty partition. The lost entries may have made it before, so it skips as others did.
func (m *State) createPartition(id PartitionID, settings Settings, nowMs int64) *partition {
	p := newPartition(id, settings, nowMs, &m.memory)
	p.skip(m.skipped)
	return p
}
