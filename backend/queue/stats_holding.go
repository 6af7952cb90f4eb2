package queue

// A host divides its memory and its disk fairly among accounts and queues (package budget). This file measures what
// each partition uses. A resident message is one that is in memory. Its header is everything except the body and the
// attributes, which may be on disk.

// Holding says how much memory and disk space one partition uses.
type Holding struct {
	// Queue is the ID of the partition's queue. Log is the ID of the message log that the queue reads, or 0.
	Queue, Log    uint64
	Account, Name string
	// Deleted is true if the queue is deleted, but can still be restored.
	Deleted bool
	// Memory is the partition's part of Totals.Memory. Stored estimates how many bytes its messages take on disk.
	Memory, Stored int64
	// Window is the part of Memory that a FIFO partition needs to search for an unlocked message group; see
	// State.WindowMemory.
	Window int64
	// Locked is true if consumers find no new message in that window, while more messages are on disk.
	Locked bool
}

// AppendHoldings appends the holdings of all partitions to all, in any order. A message log counts for the queue that
// owns it, and not for its consumer groups.
func (s *State) AppendHoldings(all []Holding) []Holding {
	for _, p := range s.partitions {
		var totals Totals
		p.addTo(&totals)
		stored := totals.Encoded // the resident messages are on disk as part of a snapshot
		lists := p.segmentLists()
		if p.ownsLog() {
			totals.addLog(p.log)
			lists = append(lists, p.log.namedSegments())
		}
		for _, l := range lists {
			totals.addSegmentList(l.segmentList)
			stored += l.recordBytes
		}
		totals.add(totals.Segments, segmentCost, 0) // the fixed cost of each segment, with no further bytes

		window := p.windowMemory()
		lockedMessages := 0
		if window > 0 {
			lockedMessages, _ = s.LockedWindow(p.id)
		}
		all = append(all, Holding{
			Queue: p.id.Queue, Log: p.settings.Log.Queue, Account: p.settings.Account, Name: p.settings.Name,
			Deleted: p.softDeleted(), Memory: totals.Memory, Stored: stored, Window: window, Locked: lockedMessages > 0,
		})
	}
	return all
}

// ResidentMemory estimates how much memory the consumers of partition id can free. That is the memory of the resident
// messages, with two exceptions: messages that wait for an import from another system (sourceWaiters), and recurring
// messages (schedules).
func (s *State) ResidentMemory(id PartitionID) int64 {
	p := s.partition(id)
	if p == nil {
		return 0
	}
	bytes := p.residentMemory() - p.sourceWaiters.memory
	for _, sched := range p.schedules {
		bytes -= messageCost.memory + int64(p.mustGet(sched.seq).content.size())
	}
	return bytes
}

// WindowMemory returns the memory of a FIFO partition's window: the resident headers, among which receives search for
// an unlocked message group. It is 0 for a standard queue, and if the partition cannot keep bodies on disk.
func (s *State) WindowMemory(id PartitionID) int64 { return s.partition(id).windowMemory() }

func (p *partition) windowMemory() int64 {
	if p == nil || !p.settings.FIFO || !p.mayEvict() {
		return 0
	}
	// On a FIFO queue, stuckMessages counts all resident messages, except those that are moving to another queue or wait
	// for an import.
	return int64(p.stuckMessages()) * HeaderBytes
}

// ResidentMessages returns the number of resident messages in partition id, which must exist.
func (s *State) ResidentMessages(id PartitionID) int { return s.partition(id).messages.Len() }

// HeaderBytes is about how much memory a resident message takes without its body.
const HeaderBytes = 560

// residentMemory estimates the memory of all resident messages: the bodies in memory, a fixed cost for each message,
// and a reference for each body that is on disk.
func (p *partition) residentMemory() int64 {
	return p.residentBytes() + int64(p.messages.Len())*messageCost.memory + int64(p.evictedCount)*bodyRefCost.memory
}
