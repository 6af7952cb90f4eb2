package queue

import (
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"chasqui/node/msgpack"
)

// A message log keeps its messages like a Kafka topic, in batches called segments (log.go). A reader is a partition
// that consumes such a log: a partition of a consumer group, or of the queue that owns the log. A reader has an offset
// in the log. It loads (copies) the messages from there shortly before consumers need them, and then treats them like
// any other messages.

// logReader is the part of a partition's state that concerns the log that it reads.
type logReader struct {
	// log is nil if the partition reads no log.
	log *messageLog
	// logOffset is the position in the log of the next message to load.
	logOffset int64
	// skipBeforeMs is the time that the latest seek asked for. A seek can only set logOffset to the start of a segment. So
	// the reader must still skip that segment's messages that were sent before skipBeforeMs.
	skipBeforeMs int64
	// missedInLog counts the messages that the log removed before the reader loaded them.
	missedInLog uint64
	// lastSeekVersion is the Version of the latest seek.
	lastSeekVersion uint64
	// removedInLog has the offsets of messages that a take has deleted before they were loaded (log_removed.go).
	removedInLog removedOffsets
	// decodeCursor caches where decoding has stopped in a segment. It is not part of the replicated state.
	decodeCursor struct {
		segmentStart int64 // the offset of the segment's first message
		offset       int64 // the offset of the next message to decode
		byteIndex    int   // where that message begins in the segment's records
	}
}

// attachToLog makes p a reader of the log that its settings name, if any. It creates the log if needed.
func (s *State) attachToLog(p *partition) {
	if p.settings.Log.Queue == 0 {
		return
	}
	id := PartitionID{Queue: p.settings.Log.Queue, Partition: p.id.Partition}
	l := s.logs[id]
	if l == nil {
		l = &messageLog{id: id, segments: newSegmentList(SegmentMessagesMax, noHorizon)}
		s.logs[id] = l
	}
	at, _ := slices.BinarySearchFunc(l.readers, p.id, PartitionID.Compare)
	l.readers = slices.Insert(l.readers, at, p.id)
	p.log = l
}

// undeleteLog restores the partition that owns p's log, if p's new settings show that the log has been restored.
//
// A log can be deleted and later restored, like any queue (drop.go). While it is deleted, it has no consumer groups. So
// if reader p has settings that are newer than the deletion, the log must have been restored. The owning partition has
// just not been told yet.
func (s *State) undeleteLog(p *partition) {
	if p.log == nil {
		return
	}
	owner := s.partitions[p.log.id]
	if owner != nil && owner.softDeleted() && owner.settings.Version < p.settings.Version {
		owner.dropAtMs = 0
		s.markChanged(owner.id)
	}
}

// detachFromLog removes the dropped partition p from the readers of its log. If p owns the log, the log's messages are
// discarded.
func (s *State) detachFromLog(p *partition) {
	l := p.log
	if l == nil {
		return
	}
	l.readers = slices.DeleteFunc(slices.Clone(l.readers), func(id PartitionID) bool { return id == p.id })
	if p.ownsLog() {
		l.closedEnd = l.end() // so that the offsets of the other readers stay valid
		l.segments = newSegmentList(SegmentMessagesMax, noHorizon)
		l.recent = nil
		for _, reader := range l.readers {
			s.markChanged(reader)
		}
		l.gaps = nil
	}
	if len(l.readers) == 0 {
		delete(s.logs, l.id)
	}
}

// executeSeek handles KindSeek. A seek that arrives after a newer one changes nothing.
func (p *partition) executeSeek(c *Command) *Result {
	if p.log == nil {
		return &Result{Code: BadCommand}
	}
	if c.Seek.Version >= p.lastSeekVersion {
		p.lastSeekVersion = c.Seek.Version
		p.seek(c.Seek.ToMs)
	}
	return &Result{}
}

// seek removes all messages from the reader, and continues at the first message of the log that was sent at toMs or
// later.
func (p *partition) seek(toMs int64) {
	p.purge()
	p.logOffset = p.log.offsetOfTime(toMs)
	// A reader at the end of the log skips nothing. It gets all future messages, even those that are sent before toMs.
	if p.logOffset < p.log.end() {
		p.skipBeforeMs = toMs
	}
}

// nextLogOffset returns the offset of the next message to load. It is above p.logOffset if the log has removed unread
// messages.
func (p *partition) nextLogOffset() int64 { return p.log.skipGap(max(p.logOffset, p.log.start())) }

// lag returns how many messages of the log the partition has not loaded.
func (p *partition) lag() int {
	if p.log == nil {
		return 0
	}
	return int(p.log.messagesBetween(p.nextLogOffset(), p.log.end()) - p.removedAhead())
}

// notInFlight returns how many messages in memory are visible or delayed: all except those that are moving to another
// queue or in flight.
func (p *partition) notInFlight() int { return p.messages.Len() - p.moves.Len() - p.inFlight() }

// canRefill reports whether the next receive may load messages from the log itself.
func (p *partition) canRefill() bool {
	if p.log == nil || p.spilledMain != nil { // the reader's own messages on disk come first
		return false
	}
	// If very many messages are waiting, they are stuck, for example in locked FIFO groups. Loading more would only fill
	// the memory.
	waiting := p.notInFlight()
	if waiting >= stuckMessagesMax || (p.settings.FIFO && waiting >= fifoSearchMax) {
		return false
	}
	_, inMemory, _ := p.log.segmentAt(p.nextLogOffset())
	return inMemory
}

// refillFromLog loads messages for a receive of up to receiveMax messages. It stops at the first segment that is not in
// the memory of all replicas. It returns the loaded range, or nil if that is empty.
func (p *partition) refillFromLog(receiveMax int) *LogRange {
	if p.log == nil {
		return nil
	}
	from := p.nextLogOffset()
	for p.needsRefill(receiveMax) && p.logOffset-from < refillMax && p.canRefill() {
		seg, _, _ := p.log.segmentAt(p.nextLogOffset())
		if err := p.loadFromLog(&seg, refillStep); err != nil {
			panic(fmt.Sprintf("partition %v: segment %d of its log, which is in memory: %v", p.id, seg.number, err))
		}
	}
	if p.logOffset <= from {
		return nil
	}
	return &LogRange{From: from, To: p.logOffset}
}

// needsRefill reports whether a receive of up to receiveMax messages should load more of the log. The aim is to have
// loadAhead messages waiting, unless the reader's messages already take loadAheadBytes.
//
// A standard queue counts only the messages that were never received, because the others may be poison messages. A FIFO
// queue also loads more if no message group has a new message to deliver.
func (p *partition) needsRefill(receiveMax int) bool {
	belowByteLimit := p.bytes < loadAheadBytes
	if p.settings.FIFO {
		return (p.notInFlight() < loadAhead && belowByteLimit) || p.lacksUsableMessages()
	}
	// The current receive is filled in any case. Loading further ahead is limited by bytes.
	return p.unreadCount < receiveMax || (p.unreadCount < loadAhead && belowByteLimit)
}

// load handles KindLoad: it loads the rest of one segment. A command that comes late or twice does nothing.
func (p *partition) load(c *Load) *Result {
	if p.log == nil || p.spilledMain != nil || p.nextLogOffset() != c.Offset {
		return &Result{}
	}
	seg, _, ok := p.log.segmentAt(c.Offset)
	if !ok || seg.number != c.Segment {
		return &Result{}
	}
	if !seg.isActive() { // all replicas have the records of the active segment in memory
		if seg.sum != xxhash.Sum64(c.Records) {
			return &Result{Code: BadCommand}
		}
		seg.records = c.Records
	}
	if err := p.loadFromLog(&seg, seg.messages); err != nil {
		return &Result{Code: BadCommand}
	}
	return &Result{LoadedFromLog: &LogRange{From: c.Offset, To: p.logOffset}}
}

// loadFromLog loads up to limit messages from seg, the segment that contains the reader's offset.
func (p *partition) loadFromLog(seg *segment, limit int) error {
	p.skipRemoved()
	cursor := &p.decodeCursor
	if cursor.segmentStart != seg.position || cursor.offset > p.logOffset { // decode from the start of the segment
		cursor.segmentStart = seg.position
		cursor.offset = seg.position
		cursor.byteIndex = 0
	}

	r := msgpack.NewReader(seg.records[cursor.byteIndex:])
	for ; r.Len() > 0 && limit > 0; cursor.offset++ {
		m := p.decodeRecord(&r)
		if r.Err() != nil {
			return r.Err()
		}
		if cursor.offset < p.logOffset {
			continue // it was loaded before
		}
		p.logOffset++
		limit--
		if m.sentMs >= p.skipBeforeMs && !p.removedInLog.has(cursor.offset) {
			p.copyFromLog(&m)
		}
	}
	cursor.byteIndex = len(seg.records) - r.Len()
	p.skipTaken()
	return nil
}

// skipRemoved moves the offset past messages that the log has removed, and counts them as missed.
func (p *partition) skipRemoved() {
	missed := p.newlyMissed()
	if missed > 0 && p.countsExpiries() { // for monitoring, a missed message is one that has expired unread
		p.lastExpiryMs = p.clockMs
	}
	p.missedInLog += missed
	p.logOffset = p.nextLogOffset()
}

// newlyMissed returns how many messages the log has removed before the partition could load them, and that missedInLog
// does not count yet.
func (p *partition) newlyMissed() uint64 {
	next := p.nextLogOffset()
	return uint64(next - p.logOffset - p.removedInLog.between(p.logOffset, next))
}

// copyFromLog stores m, a message decoded from the log, as a new message of the partition. The copy gets the
// partition's next sequence number, and the partition's current time as its send time. The original values are kept in
// fromLog.
func (p *partition) copyFromLog(m *message) {
	m.content.setFromLog(logIdentity{seq: m.seq, sentMs: m.sentMs})
	p.lastSeq++
	m.seq = p.lastSeq
	m.sentMs = p.clockMs
	m.visibleAtMs = max(m.visibleAtMs, p.clockMs)
	p.put(m)
}

// logIdentity has the sequence number and the send time that a loaded message had in the log. Producers and consumers
// see these values.
type logIdentity struct {
	seq    uint64
	sentMs int64
}

// lagStats estimates the counts of the messages that the partition has not loaded. All of them count as visible, even
// delayed ones.
func (p *partition) lagStats() Stats {
	lag := p.lag()
	missed := p.missedInLog + p.newlyMissed()
	if lag == 0 {
		return Stats{Missed: missed}
	}

	// Estimate when the next message was sent, as if the messages of its segment were sent at even intervals.
	first, _, _ := p.log.segmentAt(p.nextLogOffset())
	sentMs := first.oldestMs
	if first.messages > 1 {
		sentMs += (first.newestMs - first.oldestMs) * (p.nextLogOffset() - first.position) / int64(first.messages-1)
	}
	if p.isUnusedLogOwner() {
		sentMs = 0 // its age would be a false alarm
	}
	return Stats{Missed: missed, Visible: lag, OldestSentMs: sentMs}
}
