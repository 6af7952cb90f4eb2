package queue

import (
	"fmt"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"

	"chasqui/node/msgpack"
)

// A message log keeps its messages until its retention ends, even if they have been received. Consumer groups read it
// at their own pace. Each is a queue of its own, and so is the log. Their partitions with the same number are in one
// slot:
//
//	partition 0 of the log      [seg 1][seg 2] ... [seg 7][seg 8][active segment] <- sends
//	                               ^      on the disk    |  in memory  ^   ^
//	partition 0 of "reports"  -----+                                   |   |
//	partition 0 of "billing"  -----------------------------------------+   |
//	partition 0 of the log's own queue ------------------------------------+
//
// These partitions are readers. A reader is like any other partition, and also has an offset: the position in the log
// of the next message that it will load. To load a message is to copy it from the log into the reader. The copy has the
// reader's own sequence number, visibility timeout and dead-letter queue, and its retention begins when it is loaded.
//
//   - The latest segments are in the memory of all replicas, so a receive loads messages from there (refillFromLog).
//   - Earlier segments may be on the disk. The slot's leader reads them before consumers reach them, and replicates
//     them with KindLoad.
//
// A receive loads only a little more than it delivers. So tenants (fair.go) whose messages are far apart in the log may
// wait for one another.
//
// Messages that reach a reader in other ways, such as from its dead-letter queue, belong to that reader alone, and come
// before the next messages of the log. That includes spilled messages (spill.go).

// LogSettings say that a partition reads a log.
type LogSettings struct {
	// Queue is the id of the log, 0 if there is none. The log's own queue has its own id.
	Queue uint64
	// StartMs is where a new partition begins: at the first message that was sent at that time or later, in milliseconds
	// since 1970. 0 is the oldest message. LogEnd, or a time after the last message, is the next one that comes.
	StartMs int64
	// RetentionMs and RetentionBytes are set only for the log's own queue. RetentionMs is how long the log keeps messages,
	// 1 to LogRetentionMsMax. RetentionBytes is about how many bytes a partition keeps, 0 for no limit.
	RetentionMs, RetentionBytes int64
}

// LogEnd is the position after the last message of a log. A reader that goes there gets only messages that are sent
// later.
const LogEnd = math.MaxInt64

// LogRetentionMsMax bounds how long a log keeps messages: a year and a day.
const LogRetentionMsMax = 366 * 24 * 60 * 60 * 1000

func (s *LogSettings) check(id uint64) error {
	if s.Queue == 0 {
		return nil
	}
	if err := checkRange("start", s.StartMs, 0, LogEnd); err != nil {
		return err
	}
	if err := checkRange("retention of a log", s.RetentionMs, 0, LogRetentionMsMax); err != nil {
		return err
	}
	if s.RetentionBytes < 0 || id == s.Queue && s.RetentionMs == 0 {
		return fmt.Errorf("a log keeps messages for %d ms, and %d bytes", s.RetentionMs, s.RetentionBytes)
	}
	return nil
}

// Seek is a command that takes a reader to another position in its log. It first removes all messages from the reader,
// also those in flight.
type Seek struct {
	// ToMs is the position, as in LogSettings.StartMs.
	ToMs int64
	// Version is the version of the queue's record that asked for the seek. A partition ignores a seek older than its
	// latest one.
	Version uint64
}

// Load is a command that loads a segment of the log for a reader. The leader has read the segment from its disk.
type Load struct {
	// Offset is the reader's offset, and Segment the number of the segment there, 0 if it is still active. If either
	// differs, the command does nothing.
	Offset  int64
	Segment uint64
	// Records are the segment's records. They are not needed if it is still active.
	Records []byte
}

// LogRange says which messages of the log a command has loaded: those with offsets from From up to, but not including,
// To. Messages from before the time of the latest seek are skipped, but are in the range. Only observers use it.
type LogRange struct{ From, To int64 }

const (
	// recentSegments is how many closed segments stay in memory.
	recentSegments = 2
	// logParts is into how many segments the time of a log's retention is divided at least. Only whole segments are
	// removed.
	logParts = 64
	// logSegments marks the ids of partitions in the ids of a log's segments, because the partition may have segments of
	// its own.
	logSegments = 1 << 15
	// loadAhead and loadAheadBytes are how many messages that no consumer has received, or how many bytes, a receive
	// leaves resident in a reader.
	loadAhead, loadAheadBytes = 256, 1 << 20
	// refillStep is how many messages a receive loads before it checks again whether it needs more. refillMax is about
	// its limit.
	refillStep, refillMax = 32, 1024
	// searchMax limits the resident messages up to which the receives of a FIFO reader look for a message group that is
	// not locked. Beyond it the leader loads segments, if memory allows.
	searchMax = 16_384
	// NotLoadedBit is a bit in the numbers that Peek gives to messages which are still only in the log. The other bits are
	// the offset.
	NotLoadedBit = 1 << 52
)

// messageLog is one partition's part of a log.
type messageLog struct {
	// id is the partition of the log's own queue.
	id PartitionID
	// segments has all messages. The position of a segment is the offset of its first message.
	segments *segmentList
	// closed is the offset after the last closed segment, and lastSegment the number of that segment.
	closed      int64
	lastSegment uint64
	// recent are the latest closed segments with their records, the oldest first.
	recent []segment
	// readers are the partitions that read the log, in order.
	readers []PartitionID
}

// segmentsID returns the partition in the ids of the log's segments.
func (l *messageLog) segmentsID() PartitionID { return LogPart(l.id) }

func (l *messageLog) named() namedSegmentList { return namedSegmentList{l.segmentsID(), l.segments} }

// Owner returns the partition that a segment belongs to. If that is a log's, it is the partition of the log's own
// queue.
func (id SegmentID) Owner() PartitionID {
	return PartitionID{Queue: id.Partition.Queue, Partition: id.Partition.Partition &^ logSegments}
}

// start returns the offset of the first message, and end the offset after the last one.
func (l *messageLog) start() int64 {
	if first, ok := l.segments.segments.Min(); ok {
		return first.position
	}
	return l.closed
}

func (l *messageLog) end() int64 { return l.closed + int64(l.segments.active.messages) }

// append adds a message, and returns the segment that this has closed, if any.
func (l *messageLog) append(m *message, s *LogSettings) (closed []Segment) {
	if g := &l.segments.active; !g.hasRoomFor(m, SegmentMessagesMax) || g.messages > 0 && g.oldestMs+s.RetentionMs/
		logParts < m.sentMs {
		closed = []Segment{l.close()}
	}
	g := &l.segments.active
	l.segments.count(g, -1)
	g.add(m, m.sentMs)
	l.segments.count(g, 1)
	l.expire(s, m.sentMs)
	return closed
}

// close closes the active segment.
func (l *messageLog) close() Segment {
	r := l.segments.active
	l.segments.count(&r, -1)
	l.segments.active = segment{}
	l.lastSegment++
	r.close(l.lastSegment)
	return l.add(r)
}

// add adds a closed segment that has its records.
func (l *messageLog) add(r segment) Segment {
	r.position = l.closed
	l.closed += int64(r.messages)
	l.segments.insert(r)
	// The copy releases the memory of earlier segments.
	l.recent = append(slices.Clone(l.recent[max(0, len(l.recent)-recentSegments+1):]), r)
	return r.export(l.segmentsID())
}

// expire removes the segments at the front that the log need not keep.
func (l *messageLog) expire(s *LogSettings, nowMs int64) {
	for l.segments.messages > 0 {
		first := l.segments.first()
		if first.newestMs+s.RetentionMs > nowMs &&
			(s.RetentionBytes == 0 || l.segments.bytes-first.bytes < s.RetentionBytes) {
			return
		}
		l.removeFirst()
	}
}

// trimTopicLog removes the segments at the front of a topic's log that all consumer groups have loaded. Only its
// subscriptions read the log of a topic.
func (m *State) trimTopicLog(l *messageLog) {
	opened := l.end()
	for _, id := range l.readers {
		if p := m.partitions[id]; id != l.id && !p.softDeleted() {
			opened = min(opened, p.next())
		}
	}
	for {
		if first, ok := l.segments.segments.Min(); !ok || first.position+int64(first.messages) > opened {
			return
		}
		l.removeFirst()
	}
}

func (l *messageLog) removeFirst() {
	if l.segments.segments.Len() == 0 {
		l.closed = l.end()
	}
	l.segments.removeFirst()
	l.recent = slices.DeleteFunc(slices.Clone(l.recent), func(r segment) bool { return r.position < l.start() })
}

// at returns the segment that has the message with an offset. recent says that all replicas have its records in memory.
func (l *messageLog) at(offset int64) (found segment, recent, ok bool) {
	if offset < l.start() || offset >= l.end() {
		return segment{}, false, false
	}
	if offset >= l.closed {
		found = l.segments.active
		found.position = l.closed
		return found, true, true
	}
	for _, r := range l.recent {
		if r.position <= offset && offset < r.position+int64(r.messages) {
			return r, true, true
		}
	}
	l.segments.segments.AscendGreaterOrEqual(segment{position: offset - SegmentMessagesMax}, func(r segment) bool {
		found = r
		return r.position+int64(r.messages) <= offset
	})
	return found, false, true
}

// sentFrom returns the offset of the first segment with a message that was sent at a time or later.
func (l *messageLog) sentFrom(ms int64) int64 {
	if ms == LogEnd {
		return l.end()
	}
	offset := l.closed
	if g := &l.segments.active; g.messages > 0 && g.newestMs < ms {
		offset = l.end()
	}
	l.segments.segments.Ascend(func(r segment) bool {
		if r.newestMs < ms {
			return true
		}
		offset = r.position
		return false
	})
	return offset
}

// hash returns a hash of the log.
func (l *messageLog) hash() uint64 {
	return mix(mix(l.id.Queue, uint64(l.id.Partition)), mix(uint64(l.end()), l.segments.hash()))
}

// logReader is what a partition knows of the log that it reads.
type logReader struct {
	// log is nil if the partition reads none.
	log *messageLog
	// offset is the position of the next message to load. Messages that were sent before skipMs are skipped.
	offset, skipMs int64
	// missed counts the messages that the log has removed before the reader came to them.
	missed uint64
	// lastSeekVersion is the Version of the latest seek.
	lastSeekVersion uint64
	// cursor says where the next message is in a segment. It is no part of the state.
	cursor struct {
		place, offset int64
		at            int
	}
}

// attachToLog makes a partition read the log that its settings name.
func (m *State) attachToLog(p *partition) {
	if p.settings.Log.Queue == 0 {
		return
	}
	id := PartitionID{Queue: p.settings.Log.Queue, Partition: p.id.Partition}
	l := m.logs[id]
	if l == nil {
		l = &messageLog{id: id, segments: newSegmentList(SegmentMessagesMax, 0)}
		m.logs[id] = l
	}
	at, _ := slices.BinarySearchFunc(l.readers, p.id, PartitionID.Compare)
	l.readers = slices.Insert(l.readers, at, p.id)
	p.log = l
}

// undeleteLog restores the log's own partition if it still counts as deleted. A deleted log has no groups. So if one of
// them gets newer settings, the log was restored, and its own partition has not been told yet.
func (m *State) undeleteLog(p *partition) {
	if p.log == nil {
		return
	}
	if own := m.partitions[p.log.id]; own != nil && own.softDeleted() && own.settings.Version < p.settings.Version {
		own.dropAtMs = 0
	}
}

// detachFromLog removes a dropped partition from its log. Without its own queue the log has no messages.
func (m *State) detachFromLog(p *partition) {
	l := p.log
	if l == nil {
		return
	}
	l.readers = slices.DeleteFunc(slices.Clone(l.readers), func(id PartitionID) bool { return id == p.id })
	if p.ownsLog() {
		l.closed, l.segments, l.recent = l.end(), newSegmentList(SegmentMessagesMax, 0), nil
	}
	if len(l.readers) == 0 {
		delete(m.logs, l.id)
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

// seek takes all messages out of the reader, and goes to another position in the log.
func (p *partition) seek(toMs int64) {
	p.purge()
	if p.offset = p.log.sentFrom(toMs); p.offset < p.log.end() {
		p.skipMs = toMs
	}
}

// next returns the offset of the next message. The log may have removed some since.
func (p *partition) next() int64 { return max(p.offset, p.log.start()) }

// lag returns how many messages of the log the partition has not loaded.
func (p *partition) lag() int {
	if p.log == nil {
		return 0
	}
	return int(p.log.end() - p.next())
}

// idle returns how many resident messages are not in flight.
func (p *partition) idle() int { return p.messages.Len() - p.moves.Len() - p.fairness.inFlight }

// canRefill reports whether the next receive may load messages.
func (p *partition) canRefill() bool {
	if p.log == nil || p.spilled != nil || p.idle() >= failedMax || p.settings.FIFO && p.idle() >= searchMax {
		return false
	}
	_, recent, _ := p.log.at(p.next())
	return recent
}

// refillFromLog loads messages for a receive of at most that many. It stops at the first segment that is not in the
// memory of all replicas.
func (p *partition) refillFromLog(most int) *LogRange {
	if p.log == nil {
		return nil
	}
	from := p.next()
	for p.needsRefill(most) && p.offset-from < refillMax && p.canRefill() {
		r, _, _ := p.log.at(p.next())
		if err := p.loadFromLog(&r, refillStep); err != nil {
			panic(fmt.Sprintf("partition %v: run %d of its log, which is in memory: %v", p.id, r.number, err))
		}
	}
	if p.offset <= from {
		return nil
	}
	return &LogRange{from, p.offset}
}

// needsRefill reports whether a receive of at most that many messages should load more of the log. On a standard queue,
// messages that were received before do not count, because consumers may never be able to process them.
func (p *partition) needsRefill(most int) bool {
	if p.settings.FIFO {
		return p.idle() < loadAhead && p.bytes < loadAheadBytes || p.isSearching()
	}
	return p.unread < most || p.unread < loadAhead && p.bytes < loadAheadBytes
}

// load loads all messages of a segment.
func (p *partition) load(c *Load) *Result {
	if p.log == nil || p.spilled != nil || p.next() != c.Offset {
		return &Result{}
	}
	r, _, ok := p.log.at(c.Offset)
	switch {
	case !ok || r.number != c.Segment:
		return &Result{}
	case c.Segment != 0 && r.sum != xxhash.Sum64(c.Records):
		return &Result{Code: BadCommand}
	case c.Segment != 0:
		r.records = c.Records
	}
	if err := p.loadFromLog(&r, r.messages); err != nil {
		return &Result{Code: BadCommand}
	}
	return &Result{LoadedFromLog: &LogRange{c.Offset, p.offset}}
}

// loadFromLog loads the next messages, up to the limit, from the segment that has them.
func (p *partition) loadFromLog(from *segment, most int) error {
	p.skipRemoved()
	if p.cursor.place != from.position || p.cursor.offset > p.offset {
		p.cursor.place, p.cursor.offset, p.cursor.at = from.position, from.position, 0
	}
	r := msgpack.NewReader(from.records[p.cursor.at:])
	for ; r.Len() > 0 && most > 0; p.cursor.offset++ {
		values := r.ArrayLen(recordValuesMax)
		m := p.decodeMessage(&r, r.Uint64(), values-1)
		if r.Err() != nil {
			return r.Err()
		}
		if p.cursor.offset < p.offset {
			continue
		}
		p.offset++
		most--
		if m.sentMs >= p.skipMs {
			p.take(&m)
		}
	}
	p.cursor.at = len(from.records) - r.Len()
	return nil
}

// skipRemoved moves the offset past messages that the log has removed, and counts them as missed.
func (p *partition) skipRemoved() {
	next := p.next()
	if next > p.offset && p.countsExpiries() {
		p.lastExpiryMs = p.advancedMs
	}
	p.missed += uint64(next - p.offset)
	p.offset = next
}

// take makes a message of the log one of the partition's own.
func (p *partition) take(m *message) {
	m.content.fromLog = &logOrigin{seq: m.seq, sentMs: m.sentMs}
	p.lastSeq++
	m.seq, m.sentMs, m.visibleAtMs = p.lastSeq, p.advancedMs, max(m.visibleAtMs, p.advancedMs)
	p.put(m)
}

// logOrigin is what a reader's message remembers of the log.
type logOrigin struct {
	// seq is the number that the producer was told.
	seq    uint64
	sentMs int64
}

// lagStats returns estimated counts of the messages that the partition has not loaded. All of them count as visible,
// also delayed ones.
func (p *partition) lagStats() Stats {
	lag, missed := p.lag(), p.missed+uint64(p.next()-p.offset)
	if lag == 0 {
		return Stats{Missed: missed}
	}
	first, _, _ := p.log.at(p.next())
	sentMs := first.oldestMs // an estimate: as if the messages of a segment were sent at even intervals
	if first.messages > 1 {
		sentMs += (first.newestMs - first.oldestMs) * (p.next() - first.position) / int64(first.messages-1)
	}
	if p.ownsLog() && p.counters().Received == 0 {
		sentMs = 0 // no consumer waits for them: the log is only for its groups
	}
	return Stats{Missed: missed, Visible: lag, OldestSentMs: sentMs}
}

// peekNext calls add with the next messages of the log, or with those behind a number that it gave one, until add
// returns false. It stops at a segment that is neither in memory nor the one that was read, and returns that.
func (p *partition) peekNext(after uint64, read *Segment, add func(m *message, handle Handle) bool) (missing *Segment) {
	offset := p.next()
	if after >= NotLoadedBit {
		offset = max(offset, int64(after-NotLoadedBit)+1)
	}
	if read != nil {
		offset = max(offset, read.Position)
	}
	for {
		r, recent, ok := p.log.at(offset)
		if !ok {
			return nil
		}
		if !recent {
			of := r.export(p.log.segmentsID())
			if read == nil || read.ID != of.ID {
				return &of
			}
			r.records = read.Records
		}
		records := msgpack.NewReader(r.records)
		for at := r.position; records.Len() > 0; at++ {
			values := records.ArrayLen(recordValuesMax)
			m := p.decodeMessage(&records, records.Uint64(), values-1)
			if records.Err() != nil {
				return nil
			}
			if at < offset || m.sentMs < p.skipMs {
				continue
			}
			m.content.fromLog = &logOrigin{seq: m.seq, sentMs: m.sentMs}
			if m.seq = NotLoadedBit | uint64(at); !add(&m, Handle{m.seq, AnyReceipt}) {
				return nil
			}
		}
		offset = r.position + int64(r.messages)
	}
}

// capture returns a copy for a snapshot. It does not change, and has no readers.
func (l *messageLog) capture() messageLog {
	return messageLog{id: l.id, segments: l.segments.clone(), closed: l.closed, lastSegment: l.lastSegment,
		recent: slices.Clone(l.recent)}
}

// write adds the log to a snapshot, with the records of the recent segments.
func (l *messageLog) write(out *chunkWriter, stored bool) {
	out.encode(recordLog, 4, func(w *msgpack.Writer) {
		l.id.encode(w)
		w.Int64(l.start())
		w.Uint64(l.lastSegment)
	})
	l.segments.ascend(func(r segment) bool {
		i := slices.IndexFunc(l.recent, func(recent segment) bool { return recent.number == r.number && r.number != 0 })
		if i >= 0 {
			r = l.recent[i]
			r.write(out, false)
		} else {
			r.write(out, stored && r.number != 0)
		}
		return true
	})
}

// readLog reads the beginning of a log. Its segments follow.
func (l *restorer) readLog(r *msgpack.Reader) {
	id, start, lastSegment := decodePartitionID(r), r.Int64(), r.Uint64()
	switch {
	case r.Err() != nil:
	case l.partition != nil || l.state.logs[id] != nil || start < 0:
		r.Fail("log %v at %d comes twice, or behind a partition", id, start)
	default:
		l.log = &messageLog{id: id, segments: newSegmentList(SegmentMessagesMax, 0), closed: start, lastSegment: lastSegment}
		l.state.logs[id] = l.log
	}
}

// addSegment adds a segment to the log that is being restored. What the slot stores is on its disk, also if a recent
// segment has its records here.
func (l *restorer) addSegment(r segment) {
	if r.number == 0 {
		l.log.segments.count(&r, 1)
		l.log.segments.active = r
		return
	}
	whole := r
	if l.state.SegmentsOnDisk {
		r.records = nil
	}
	r.position, whole.position = l.log.closed, l.log.closed
	l.log.closed += int64(r.messages)
	l.log.segments.insert(r)
	if whole.records != nil {
		l.log.recent = append(l.log.recent, whole)
		l.log.recent = l.log.recent[max(0, len(l.log.recent)-recentSegments):]
	}
}

func (l *restorer) readReading(r *msgpack.Reader) {
	offset, skipMs, missed, sought := r.Int64(), r.Int64(), r.Uint64(), r.Uint64()
	if r.Err() == nil && (l.partition == nil || l.partition.log == nil) {
		r.Fail("a place in a log without a reader")
		return
	}
	if r.Err() == nil {
		l.partition.offset, l.partition.skipMs = offset, skipMs
		l.partition.missed, l.partition.lastSeekVersion = missed, sought
	}
}

// segmentListsOf returns the segment lists that may have the segments of an id.
func (m *State) segmentListsOf(id PartitionID) (found SegmentLists) {
	if p := m.partitions[id]; p != nil {
		return p.segmentLists()
	}
	if l := m.logs[SegmentID{Partition: id}.Owner()]; l != nil && id == l.segmentsID() {
		return SegmentLists{l.named()}
	}
	for _, away := range m.migrants {
		found = append(found, away.ownSegmentLists()...)
	}
	return slices.DeleteFunc(found, func(l namedSegmentList) bool { return l.id != id })
}
