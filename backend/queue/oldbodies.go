package queue

import "slices"

// oldBytesMin is the least size of a partition's old bodies that is worth a segment.
const oldBytesMin = 64 << 10

// WithOldBodies returns the partitions for which EvictOld has a command, in order.
func (m *State) WithOldBodies(beforeMs int64) (found []PartitionID) {
	for id := range m.partitions {
		if len(m.EvictOld(id, beforeMs, SegmentMessagesMax)) > 0 {
			found = append(found, id)
		}
	}
	slices.SortFunc(found, PartitionID.Compare)
	return found
}

// EvictOld returns a command that evicts one segment of bodies which were sent before a time, or none. It changes
// no replicated state.
//
// FIFO partitions keep their bodies, because they could not be split otherwise. So do the readers of a log, which load
// old messages only to deliver them.
func (m *State) EvictOld(id PartitionID, beforeMs int64, segment int) []Command {
	p := m.partitions[id]
	if p == nil || p.softDeleted() || p.settings.FIFO || p.log != nil || !p.evicts(m.Level) ||
		p.residentBytes() < max(oldBytesMin, 2*bodyRefCost.memory*int64(p.messages.Len()-p.evicted)) {
		return nil
	}
	old, bytes := 0, 0
	for _, next := range p.nextToEvict(segment) {
		if next.sentMs >= beforeMs {
			if bytes < oldBytesMin {
				return nil
			}
			break
		}
		old, bytes = old+1, bytes+next.content.size()
	}
	if old == 0 {
		return nil
	}
	return []Command{{Partition: id, Kind: KindEvict, Evict: &Evict{MaxMessages: old}}}
}
