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
	// Kept does the same for the deleted messages that it keeps, which are not part of Stored.
	Kept int64
	// Window is the part of Memory that a FIFO partition needs to search for an unlocked message group; see
	// State.WindowMemory.
	Window int64
	// Locked is true if consumers find no new message in that window, while more messages are on disk.
	Locked bool
}

// TakeHoldings calls report for each partition that may have changed since the last call, in any order. The holding is
// nil if the partition no longer serves in this slot. After Restore it reports all partitions of the snapshot, but not
// those that are gone.
func (s *State) TakeHoldings(report func(PartitionID, *Holding)) {
	all := s.summarized()
	if len(all.unreported) == 0 {
		return
	}
	for id := range all.unreported {
		if p := s.partitions[id]; p != nil {
			report(id, new(s.holdingOf(p)))
		} else {
			report(id, nil)
		}
	}
	all.unreported = map[PartitionID]struct{}{}
}

// holdingOf measures p. A message log counts for the queue that owns it, and not for its consumer groups.
func (s *State) holdingOf(p *partition) Holding {
	var resident Totals
	p.addTo(&resident)
	stored := resident.Encoded // the resident messages are on disk as part of a snapshot
	totals, lists := p.totals()
	for _, l := range lists {
		stored += l.recordBytes
	}
	kept := p.keptDiskBytes()

	window := p.windowMemory()
	lockedMessages := 0
	if window > 0 {
		lockedMessages, _ = s.LockedWindow(p.id)
	}
	return Holding{
		Queue: p.id.Queue, Log: p.settings.Log.Queue, Account: p.settings.Account, Name: p.settings.Name,
		Deleted: p.softDeleted(), Memory: totals.Memory, Stored: stored - kept, Kept: kept, Window: window,
		Locked: lockedMessages > 0,
	}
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
