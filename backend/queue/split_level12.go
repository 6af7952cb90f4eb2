package queue

// Below feature.SplitsOnDisk, a split waits until the leader has brought all messages and bodies of the partition back
// into memory. Meanwhile nothing goes to disk, and the leader holds back sends, because producers could add messages
// faster than they return. So a split is requested only if that wait will be short (Splittable).

// splitNeedsMemory reports whether a split is pending, and needs all messages in memory.
func (p *partition) splitNeedsMemory() bool { return p.splitPending() && !p.splitsOnDisk() }

// splitEntriesMax bounds the messages and deduplication IDs of a partition that is split, so that the split blocks its
// slot for at most a second.
const splitEntriesMax = 1_000_000

// Splittable reports whether partition id can be split at once, or after a short wait for its messages on disk. The
// wait counts as short if the partition has at most messagesMax messages and bytesMax bytes.
func (s *State) Splittable(id PartitionID, messagesMax int, bytesMax int64) bool {
	p := s.partitions[id]
	if p == nil || p.splitPending() || p.moves.Len() > 0 {
		return false
	}
	messages := p.messages.Len()
	bytes := p.bytes
	if p.spilledMain != nil {
		messages += p.spilledMain.messages
		bytes += p.spilledMain.bytes
	}
	if p.splitMustWait() && (messages > messagesMax || bytes > bytesMax) {
		return false
	}
	return messages+p.dedup.entries.Len() <= splitEntriesMax
}

// SplitWaitsForDisk reports whether the split of partition id waits for messages or bodies to return from disk.
func (s *State) SplitWaitsForDisk(id PartitionID) bool {
	p := s.partitions[id]
	return p != nil && p.splitWaitsForDisk()
}

func (p *partition) splitWaitsForDisk() bool {
	return p.splitNeedsMemory() && (p.spilledMain != nil || p.splitWaitsForBodies())
}
