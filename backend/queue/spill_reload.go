package queue

import "slices"

// Receives see only resident messages (those in memory). A long backlog is in segments on disk (spill.go), and so is
// the older part of a message log that a consumer group reads (log.go). The slot's leader must reload these segments
// before consumers run out of messages. This file has the queries with which package slot decides when to reload, and
// which segment. They change no replicated state.
//
// The main backlog (partition.spilledMain) has the spilled messages of a FIFO queue. On a standard queue, it has only
// those that are visible and have no message group. Delayed messages have their own query, DueSegments, and so do
// tenants (spill_tenants.go).

// waitingMessages estimates how many resident messages consumers can get before they need the spilled main backlog, as
// of the last command.
//
// On a FIFO queue it counts all messages except those that are in flight, are moving to another queue, or wait for an
// import (source_wait.go). That is too many if some are delayed or in a locked group. On a standard queue it counts
// only the messages that could be in the main backlog: those that are visible, have never been received, and have no
// message group.
func (p *partition) waitingMessages() int {
	if p.settings.FIFO {
		return p.notInFlight() - p.sourceWaiters.count
	}
	return p.ungroupedUnreadCount
}

const (
	// stuckMessagesMax keeps memory from filling with messages that consumers cannot get rid of. A partition with this
	// many reloads nothing more, until deletes, retention or the dead-letter queue have removed some. SQS, too, searches
	// only the first 120,000 messages of a FIFO queue for an unlocked message group.
	stuckMessagesMax = 120_000
	// headersAhead is the least number of messages that are kept ready for consumers if reloads bring only headers
	// (messages whose bodies stay on disk). Two segments of large messages would not be enough for many consumers.
	headersAhead = 64
	// reloadBytesMax bounds the size of the segments that are reloaded with one Raft entry.
	reloadBytesMax = 2 << 20
	// reloadCountedBytesMax bounds the size of their messages after expansion. A crowd of consumers may receive them all
	// at once, and frontends must then hold them.
	reloadCountedBytesMax = 2 * reloadBytesMax
	// groupsScanMax is how many unlocked FIFO groups lacksUsableMessages examines.
	groupsScanMax = 16
)

// NeedsReload reports whether the next segment of partition id should be reloaded now. segmentsAhead is how many
// segments' worth of messages should be resident: consumers work on one, and the others are the reserve. If
// segmentsAhead is 0, a segment is reloaded only when no message is left.
//
// If maySearch is true, it also asks for a reload when there are enough resident messages but none is usable; see
// lacksUsableMessages.
func (s *State) NeedsReload(id PartitionID, segmentsAhead int, maySearch bool) bool {
	p := s.partition(id)
	if p == nil || p.softDeleted() || p.stuckMessages() >= stuckMessagesMax {
		return false
	}
	if p.spilledMain == nil {
		return p.needsLogSegment(segmentsAhead, maySearch)
	}

	waiting := p.waitingMessages()
	reserveSegments := segmentsAhead - 1
	switch {
	case waiting == 0:
		return true
	case p.fillsFewerSegments(waiting, segmentsAhead):
		return true
	case waiting < BatchMax*reserveSegments:
		// Each reserve segment should be enough for one receive of BatchMax messages. A segment of large messages may hold
		// fewer than that.
		return true
	case segmentsAhead > 0 && waiting < headersAhead && p.mayEvict():
		return true // the bodies stay on disk, so more messages cost little memory
	default:
		return (maySearch && p.lacksUsableMessages()) || p.isAboutToBeOvertaken()
	}
}

// fillsFewerSegments reports whether the given number of resident messages is less than the given number of full
// segments of the main backlog. A segment is full when it reaches either its limit of messages or its limit of bytes.
func (p *partition) fillsFewerSegments(messages, segments int) bool {
	belowMessageLimit := messages < segments*p.spilledMain.maxMessages
	// The average resident message has p.bytes / p.messages.Len() bytes. To avoid that division, both sides of the
	// comparison are multiplied by p.messages.Len().
	belowByteLimit := int64(messages)*p.bytes < int64(segments*segmentBytesMax*p.messages.Len())
	return belowMessageLimit && belowByteLimit
}

// isAboutToBeOvertaken reports whether the next message that consumers would get was sent after the messages of the
// first spilled segment. Reloading that segment restores the order.
func (p *partition) isAboutToBeOvertaken() bool {
	next, ok := p.ready.Min()
	// Two kinds of messages do not count as overtaking: one that was received before, and one with a message group. On a
	// standard queue, the latter is not part of the main backlog. On a FIFO queue, all messages have groups, so nothing
	// overtakes.
	if !ok || !next.neverReceived || next.grouped {
		return false
	}
	m := p.mustGet(next.seq)
	return p.overtakes(&m)
}

// needsLogSegment is NeedsReload for a partition that reads a message log.
func (p *partition) needsLogSegment(segmentsAhead int, maySearch bool) bool {
	// lag counts the messages of the log that the partition has not loaded yet. canRefill says that the next receive can
	// load them itself, because they are still in memory.
	if p.lag() == 0 || p.canRefill() {
		return false
	}
	// The queue that owns the log of an SNS topic has no consumers. Messages that it loaded would stay until they expire.
	if p.ownsLog() && p.settings.BelongsToTopic {
		return false
	}

	waiting := p.unreadCount // visible, and never received
	if p.settings.FIFO {
		waiting = p.notInFlight()
	}
	reserveSegments := segmentsAhead - 1
	switch {
	case waiting < max(1, reserveSegments*BatchMax):
		return true // no message is left, or the reserve would not fill a receive
	case waiting < reserveSegments*SegmentMessagesMax && p.bytes < int64(segmentsAhead*segmentBytesMax):
		return true // the reserve is not full, and the resident messages are below the limit in bytes
	default:
		return maySearch && p.lacksUsableMessages()
	}
}

// stuckMessages estimates how many resident messages count towards stuckMessagesMax. On a standard queue, these are the
// visible messages without a group that were received before, and so have failed. On a FIFO queue any message may be
// stuck in a locked group, so all count, except those that are moving to another queue or wait for an import.
func (p *partition) stuckMessages() int {
	if p.settings.FIFO {
		return p.messages.Len() - p.moves.Len() - p.sourceWaiters.count
	}
	// ready has each visible message without a group, and one entry for each group (tenant). Subtract the messages that
	// were never received, and the entries of the groups.
	return p.ready.Len() - p.ungroupedUnreadCount - len(p.tenants)
}

// lacksUsableMessages reports whether usable messages can only be found by reloading more of the backlog. There are two
// cases:
//   - A move task (move_task.go) has no unfinished move, and finds no resident message that it can move.
//   - On a FIFO queue, every group that a receive would try is locked, or begins with a message that was received
//     before. Such a message has failed once, and may well fail again.
func (p *partition) lacksUsableMessages() bool {
	task := p.runningTask()
	if task != nil && p.moves.Len() == 0 && len(p.nextVisible(1, &ReceiveFilter{task: task})) == 0 {
		return true
	}
	if !p.settings.FIFO {
		return false
	}
	scanned := 0
	for key := range p.ready.Ascend { // the first message of each unlocked group
		if p.mustGet(key.seq).receives == 0 {
			return false
		}
		scanned++
		if scanned >= groupsScanMax {
			break
		}
	}
	return true
}

// ReceivableInMemory estimates how many messages receives can get from partition id at nowMs without a reload.
func (s *State) ReceivableInMemory(id PartitionID, nowMs int64) int {
	p := s.partition(id)
	if p == nil {
		return 0
	}
	later := p.lookAhead(max(nowMs, s.nowMs))
	receivable := later.receivable()
	if p.canRefill() { // a receive itself copies up to refillMax messages from the part of a log that is in memory
		receivable += min(p.lag(), refillMax)
	}
	return min(receivable, p.deliveryAllowance(later.nowMs)) // the queue may be paused, or have a rate limit
}

// LockedWindow describes the window of a FIFO partition: the resident messages, among which receives search for an
// unlocked message group. The whole window counts as locked if that search finds no new message, while more messages
// are on disk.
//
// messages is the size of the window if it is locked, and otherwise 0. full is true if a locked window has reached
// stuckMessagesMax, and so cannot grow any more.
func (s *State) LockedWindow(id PartitionID) (messages int, full bool) {
	p := s.partition(id)
	if !s.HasMessagesToReload(id) || !p.settings.FIFO {
		return 0, false
	}
	hasVisible := p.notInFlight() > p.delayedCount // otherwise no message waits for a locked group
	if !hasVisible || !p.lacksUsableMessages() {
		return 0, false
	}
	return p.stuckMessages(), p.stuckMessages() >= stuckMessagesMax
}

// HasMessagesToReload reports whether partition id has visible messages that only a command of the leader can make
// resident: spilled messages, or unread messages of a log that a receive cannot load itself.
func (s *State) HasMessagesToReload(id PartitionID) bool {
	p := s.partition(id)
	if p == nil {
		return false
	}
	return p.spilledVisible() > 0 || (p.lag() > 0 && !p.canRefill())
}

// PendingReload is a segment that the leader should reload. The leader reads the segment's records, and proposes the
// command that the method Command returns.
type PendingReload struct {
	Partition PartitionID
	Segment   Segment
	// isLogSegment is true if the segment belongs to a message log. offset is then the partition's offset in that log.
	isLogSegment bool
	offset       int64
	// headersOnly is true if only the headers are reloaded, and the bodies stay in the segment.
	headersOnly bool
	// Early is true if other segments of the partition come first. The reload has no effect unless these are reloaded
	// before it; see EarlyReloads.
	Early bool
}

func (s *State) pendingReload(p *partition, seg *segment) PendingReload {
	return PendingReload{Partition: p.id, Segment: seg.export(p.id), headersOnly: p.mayEvict()}
}

// Memory estimates how many bytes of memory the reloaded messages take.
func (r *PendingReload) Memory() int64 {
	bytes := r.Segment.Messages * HeaderBytes
	if !r.headersOnly {
		bytes += r.Segment.Size
	}
	return int64(bytes)
}

// NextReload returns the next segment of partition id's main backlog, or else of its message log. It returns false if
// there is none. An active segment (one that still grows) has number 0.
func (s *State) NextReload(id PartitionID) (PendingReload, bool) {
	p := s.partition(id)
	if first, ok := s.FirstSegment(id); ok {
		// The bodies of an active segment are not on disk, so it is always reloaded with them.
		leaveBodies := first.ID.Number != activeSegment && p.mayEvict()
		return PendingReload{Partition: id, Segment: first, headersOnly: leaveBodies}, true
	}
	if p == nil || p.lag() == 0 {
		return PendingReload{}, false
	}
	seg, _, _ := p.log.segmentAt(p.nextLogOffset())
	exported := seg.export(p.log.segmentPartitionID())
	return PendingReload{Partition: id, Segment: exported, isLogSegment: true, offset: p.nextLogOffset()}, true
}

// EarlyReloads returns further segments to reload in the same Raft entry as the segment that NextReload returns. With
// one entry per segment, consumers would get only one segment per Raft round trip. All segments together have about
// messagesMax messages. That limit does not apply while a split is pending, because the split needs all segments and
// blocks the partition's clients meanwhile.
func (s *State) EarlyReloads(id PartitionID, messagesMax int) []PendingReload {
	return s.earlyReloads(id, max(messagesMax, headersAhead))
}

// EarlyReloadsForOneReceive is EarlyReloads for a partition that may not load ahead of its consumers. It adds segments
// only if they are so small that several fit into one receive. Otherwise each would cost three Raft entries: its
// reload, a nearly empty receive, and a delete.
func (s *State) EarlyReloadsForOneReceive(id PartitionID) []PendingReload {
	return s.earlyReloads(id, BatchMax)
}

func (s *State) earlyReloads(id PartitionID, messagesMax int) (early []PendingReload) {
	p := s.partition(id)
	if p == nil || p.spilledMain == nil {
		return nil
	}
	// If the bodies may not stay on disk (mayEvict), early reloads would fill the memory with them.
	if !p.mayEvict() {
		return nil
	}

	first := p.spilledMain.first().number
	var messages, bytes int
	var countedBytes int64
	for seg := range p.spilledMain.closed.Ascend {
		messages += seg.messages
		bytes += seg.size
		if len(seg.pins()) == 0 { // otherwise seg.bytes includes bodies in other segments
			countedBytes += seg.bytes
		}
		if messages > messagesMax || bytes > reloadBytesMax || countedBytes > reloadCountedBytesMax {
			break
		}
		if seg.number != first { // NextReload returns the first
			reload := s.pendingReload(p, &seg)
			reload.Early = true
			early = append(early, reload)
		}
	}
	return early
}

// DueTimes has one time for messages with long delays, and one for those with ordinary delays.
type DueTimes struct{ LongMs, ShortMs int64 }

// firstDueMs returns the earliest due time in a list of delayed messages, rounded down to a whole second.
func (l *segmentList) firstDueMs() int64 { return l.first().oldestMs / 1000 * 1000 }

// DueSegments returns up to limit delayed segments that the leader should reload now. The partitions take turns: the
// result has the first segment of each partition, then the second, and so on.
//
// The callback dueBy returns a time for each partition, and messages that are due by that time should be resident. That
// time is at most latest.ShortMs if the partition may have spilled ordinary delays, and otherwise latest.LongMs. A
// partition is left out if the callback hasMemory returns false.
func (s *State) DueSegments(latest DueTimes, dueBy func(id PartitionID, hasShortDelays bool) int64,
	hasMemory func(PartitionID) bool, limit int) []PendingReload {
	ids := slices.Concat(s.listedIDs(byLongDelay, latest.LongMs), s.listedIDs(byShortDelay, latest.ShortMs))
	slices.SortFunc(ids, PartitionID.Compare)

	var turns [][]PendingReload // turns[i] has segment i of each partition
	for _, id := range ids {
		if len(turns) > 0 && len(turns[0]) == limit {
			break // the first segments of the partitions so far fill the result
		}
		p := s.partitions[id]
		byMs := dueBy(id, p.spilledDelayed.hasShortDelays)
		turn := 0
		for seg := range p.spilledDelayed.closed.Ascend {
			if seg.oldestMs/1000 > byMs/1000 || turn == limit { // segments are ordered only by whole seconds
				break
			}
			if turn == 0 && !hasMemory(id) { // asked only once, and only if a segment is due
				break
			}
			if turn == len(turns) {
				turns = append(turns, nil)
			}
			turns[turn] = append(turns[turn], s.pendingReload(p, &seg))
			turn++
		}
	}
	due := slices.Concat(turns...)
	return due[:min(len(due), limit)]
}

// Command returns the command that reloads the segment. records are the segment's records, or nil if it is active.
func (r *PendingReload) Command(records []byte) Command {
	if r.isLogSegment {
		load := &Load{Offset: r.offset, Segment: r.Segment.ID.Number, Records: records}
		return Command{Partition: r.Partition, Kind: KindLoad, Load: load}
	}
	c := r.Segment.ReloadCommand(records)
	// A command that has only headers carries the segment's checksum in Reload.Sum. The value 0 there means that the
	// records are complete. So a segment whose checksum happens to be 0 is reloaded with its bodies.
	if r.headersOnly && r.Segment.Sum != 0 {
		// If the records cannot be decoded, they stay in the command, and the state machine rejects them.
		if headers, err := headersOf(r.Segment.ID, records); err == nil {
			c.Reload.Records = headers
			c.Reload.Sum = r.Segment.Sum
		}
	}
	return c
}

// FirstSegment returns the first segment of partition id's main backlog, or false if none of it is spilled. An active
// segment has number 0.
func (s *State) FirstSegment(id PartitionID) (Segment, bool) {
	p := s.partition(id)
	if p == nil || p.spilledMain == nil {
		return Segment{}, false
	}
	first := p.spilledMain.first()
	if first.isActive() {
		return Segment{ID: SegmentID{Partition: id}}, true
	}
	return first.export(id), true
}

// ReloadCommand returns the command that reloads the segment with its bodies. records are the segment's records, or nil
// if it is active.
func (seg *Segment) ReloadCommand(records []byte) Command {
	reload := &Reload{Segment: seg.ID.Number, Records: records}
	return Command{Partition: seg.ID.Partition, Kind: KindReload, Reload: reload}
}
