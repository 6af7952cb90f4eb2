package queue

import (
	"fmt"
	"math"
	"slices"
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
