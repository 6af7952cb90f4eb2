package queue

// PlanSpills (spill_plan.go) limits each partition, but lets it keep enough for its consumers. With thousands of
// partitions, these small amounts add up. So a slot also limits their sum, as a cache does: the partitions that have
// had no command for the longest time move all their messages to disk. The segments of a round share a Raft entry, a
// file and an fsync.
//
// A partition that gets a message now and then would end up with a segment for each, and each segment takes memory. So
// the leader merges them: it reloads all segments of a list, and spills their messages again.

const (
	// windowCountedMax bounds the headers of a FIFO partition that count as waiting. It has more than these only while it
	// searches for an unlocked message group, and that search has a budget of its own.
	windowCountedMax = 3 * SegmentMessagesMax
	// A list may have spareSegments, and one more for each bytesPerSpareSegment, before it is merged. So a merge rewrites
	// at most about that many bytes for each segment that it saves.
	spareSegments        = 4
	bytesPerSpareSegment = 32 << 10
)

// waitingMemory estimates how much memory spills and evictions could free in the partition. It leaves out the headers
// of messages in flight, which must stay.
func (p *partition) waitingMemory() int64 {
	headers := p.unreadCount + p.delayedCount
	if p.settings.FIFO {
		headers = min(max(0, p.waitingMessages()), windowCountedMax)
	}
	return int64(headers)*messageCost.memory + p.residentBytes() + p.activeBytes() + p.logBytes() + p.keptActiveBytes()
}

// IsSearching reports whether partition id belongs to a FIFO queue whose consumers must look past its first messages:
// none of its resident messages is usable, or a search for an unlocked message group has enlarged its window.
func (s *State) IsSearching(id PartitionID) bool {
	p := s.partition(id)
	if p == nil || !p.settings.FIFO {
		return false
	}
	return p.lacksUsableMessages() || p.stuckMessages() > windowCountedMax
}

// WaitingMemory returns how much memory PlanIdleSpills may be able to free.
func (s *State) WaitingMemory() int64 { return s.summarized().sum.waiting }

// IdleRound is one round of work that frees the memory of idle partitions.
type IdleRound struct {
	// Commands are spills and evictions.
	Commands []Command
	// Merges are the reloads for the partitions whose segments should be merged. When they are applied, the caller must
	// spill these partitions with PlanSpillsOf.
	Merges []PendingReload
}

// PlanIdleSpills returns a round that frees up to about the given number of bytes. It begins with the partition that
// has been idle longest, and leaves out those that have had a command after idleSinceMs. keep returns the limits of a
// partition, or false to leave it out too.
//
// If a partition can free nothing, PlanIdleSpills gives up on it until its next command, or until Reconsider. Its
// memory then does not count as waiting, so that it does not push all other partitions to disk.
func (s *State) PlanIdleSpills(bytes, idleSinceMs int64, keep func(PartitionID) (Keep, bool)) IdleRound {
	var round spillRound
	var merges []PendingReload
	var mergedBytes int64
	var unable []*partition
	for p := range s.listed(byLastCommand, idleSinceMs) {
		if bytes <= 0 || round.isFull() || len(merges) >= planCommandsMax || mergedBytes >= reloadBytesMax {
			break
		}
		limits, isIdle := keep(p.id)
		if !isIdle {
			continue
		}
		bytes -= p.waitingMemory()
		plan := planAll(p, limits)
		if len(plan.commands) == 0 {
			unable = append(unable, p)
			continue
		}

		var reloads []PendingReload
		if plan.commands[0].Kind == KindSpill { // spills come first
			reloads = p.reloadsForMerge(limits.SegmentMessages)
		}
		if last, ok := p.reopenableKept(); ok && plan.evictsKept() {
			reloads = append(reloads, PendingReload{Partition: p.id, Segment: last.export(p.id), Early: true})
		}
		if len(reloads) == 0 {
			round.add(plan)
		}
		for i := range reloads {
			mergedBytes += reloads[i].Memory()
		}
		merges = append(merges, reloads...)
	}
	for _, p := range unable {
		s.summaries.giveUpOn(p)
	}
	return IdleRound{Commands: round.commands, Merges: merges}
}

// reloadsForMerge returns the reloads, with bodies, of all segments in the lists that should be merged. segmentMessages
// is how many messages a segment may have.
func (p *partition) reloadsForMerge(segmentMessages int) (reloads []PendingReload) {
	for _, l := range [...]*segmentList{p.spilledMain, p.spilledDelayed, p.spilledTenants} {
		if l == nil {
			continue
		}
		bytes := max(l.recordBytes, l.bytes) // compressed messages fill a segment with their counted sizes
		if bytes > reloadBytesMax || l.closed.Len() > planCommandsMax {
			continue
		}
		needed := l.messages / segmentMessages
		if l == p.spilledTenants {
			needed += len(p.tenantBacklogs.byGroup) // tenants do not share segments
		}
		if l.closed.Len() <= 2*needed+spareSegments+int(bytes/bytesPerSpareSegment) {
			continue
		}
		for seg := range l.ascend {
			reload := PendingReload{Partition: p.id, Segment: seg.export(p.id), Early: true} // no consumer waits for it
			if seg.isActive() {
				reload.Segment = Segment{ID: SegmentID{Partition: p.id}}
			}
			reloads = append(reloads, reload)
		}
	}
	return reloads
}

// PlanSpillsOf returns the commands that take partition id towards its limits.
func (s *State) PlanSpillsOf(id PartitionID, limits Keep) []Command {
	p := s.partition(id)
	if p == nil || p.waitingMemory() == 0 {
		return nil
	}
	return planAll(p, limits).commands
}

// giveUpOn takes p out of byLastCommand, until it is summarized again.
func (all *summaries) giveUpOn(p *partition) {
	current := all.byID[p.id]
	all.sum.waiting -= current.waiting
	current.waiting = 0
	all.setKey(p.id, byLastCommand, notListed)

	// Messages with delays that are too short for a spill can be spilled once they are visible. Only a command makes them
	// visible, so ask for a KindExpire.
	if next, ok := p.hidden.Min(); ok && p.delayedCount > 0 {
		all.setKey(p.id, byExpiry, min(current.keys[byExpiry], next.visibleAtMs))
	}
}

// Reconsider lets PlanIdleSpills try partition id again, because its limits have become stricter.
func (s *State) Reconsider(id PartitionID) {
	if p := s.partition(id); p != nil && p.waitingMemory() > 0 { // most idle partitions are already on disk
		s.markChanged(id)
	}
}
