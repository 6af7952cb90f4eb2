package queue

import (
	"maps"
	"math"
	"slices"

	"chasqui/node/msgpack"
)

// A backup does not copy the Raft snapshot of a slot. It takes a capture, which is a snapshot in memory, and reads each
// partition's messages from it in parts of about 1 MiB. A restore stores the messages with KindTransfer, the command
// that moves messages between queues (move.go). So every captured message is a PendingMove, although most are not
// moving.
//
// A partition's messages are resident (in memory), or in segments (batches on disk; see spill.go). The caller reads the
// segments from disk when Read asks for them.

// Capture is the state of a slot at the moment when a backup captured it. It never changes, and may be read while the
// State applies further commands.
type Capture struct {
	snapshot   *Snapshot
	partitions map[PartitionID]*partitionState
	logs       map[PartitionID]*messageLog
	readers    map[PartitionID][]*partitionState // the partitions that read each message log
}

// Capture captures the slot for the backup with the given ID. It returns nil unless that backup has paused moves
// between queues; see backup_pause.go.
func (s *State) Capture(backup uint64) *Capture {
	if backup == 0 || s.movePause.backup != backup {
		return nil
	}
	return s.CaptureStopped()
}

// CaptureStopped captures the slot without checking for a pause. It is for the data of a stopped host, where no message
// can move.
func (s *State) CaptureStopped() *Capture {
	snapshot, _ := s.Snapshot() // never fails
	c := &Capture{
		snapshot: snapshot, partitions: make(map[PartitionID]*partitionState, len(snapshot.partitions)),
		logs: map[PartitionID]*messageLog{}, readers: map[PartitionID][]*partitionState{},
	}
	for i := range snapshot.partitions {
		p := &snapshot.partitions[i]
		c.partitions[p.id] = p
		if p.settings.Log.Queue != 0 {
			logID := p.settings.migrationUnit(p.id) // for a reader, that is the partition of the log's owner
			c.readers[logID] = append(c.readers[logID], p)
		}
	}
	for i := range snapshot.logs {
		c.logs[snapshot.logs[i].id] = &snapshot.logs[i]
	}
	return c
}

// Segments returns the closed segments that the capture contains or refers to.
func (c *Capture) Segments() SegmentLists { return c.snapshot.Segments() }

// BodySegment returns the segment that a BodyRef names, or false if there is none. The caller needs it for those
// messages from Read whose bodies are still on disk.
func (c *Capture) BodySegment(id SegmentID) (Segment, bool) {
	seg, ok := c.partitions[id.Partition].bodySegment(id.Number)
	return seg.export(id.Partition), ok
}

// CapturedPart is one part of a captured partition, as Read returns it.
type CapturedPart struct {
	// Messages keep the order of each message group. For a message that was moving to another queue, Target is that queue
	// and Moved.Number is the number of the move. Moved.DelayMs is the remaining delay, or SourceWaitMs if the message
	// waits for an import (source_wait.go).
	Messages []PendingMove
	// Lost counts the messages that are left out because their segment cannot be read. EncodeTo does not write it.
	Lost int
	// Next is where the next part begins, or nil after the last part.
	Next *CaptureCursor
	// LastSeq is the latest sequence number of the partition. It is set only in the first part.
	LastSeq uint64
	// Arrivals is set only in the first part. Each key is an origin: a partition that has moved messages here. The value
	// is the number of the latest move that has arrived from it. The origin's capture may still have messages whose move
	// has that number or a lower one. Those are duplicates.
	//
	// For a message log, the map has another meaning; see ReaderPositions.
	Arrivals map[PartitionID]uint64
	// Removed is for a message log. It says which of Messages its readers have deleted without loading them.
	Removed []RemovedInLog
}

// RemovedInLog says that a reader of a log has deleted the message with an index in CapturedPart.Messages.
type RemovedInLog struct {
	Queue uint64
	Index int
}

// ReaderPositions is for the first part of a message log (LogPart). Each key is a partition that reads the log. The
// value is how many of the log's messages that reader has already loaded or skipped.
func (part *CapturedPart) ReaderPositions() map[PartitionID]uint64 { return part.Arrivals }

// CaptureCursor is a position in a captured partition. If Spilled is false, the next part has the resident messages
// with sequence numbers above At. Otherwise it has the first segment whose position is at least At. The zero value is
// the beginning.
type CaptureCursor struct {
	Spilled bool
	At      int64
}

// capturedBytesMax bounds the bodies and attributes in one part of resident messages. A part has its first message even
// if that is larger. A segment is always one part.
const capturedBytesMax = 1 << 20

// Read returns the part of partition id that begins at from. The part is empty if the slot did not have the partition.
// readRecords reads a segment that is not in memory. If it returns no bytes, the segment's messages count as Lost.
//
// The parts have the resident messages first, and then the segments. If the main backlog has segments, resident
// messages with long delays (deferred messages; see delay.go) come last, because they would be enqueued after it.
func (c *Capture) Read(id PartitionID, from CaptureCursor, readRecords RecordReader) (*CapturedPart, error) {
	// An ID with logPartitionBit stands for a message log (see LogPart). HasLeader excludes leaderless queues, whose
	// reserved partition numbers happen to have that bit too.
	if id.HasLeader() && id.Partition&logPartitionBit != 0 {
		owner := PartitionID{Queue: id.Queue, Partition: id.Partition &^ logPartitionBit}
		return c.readLog(owner, from, readRecords)
	}
	part := &CapturedPart{}
	p := c.partitions[id]
	if p == nil {
		return part, nil
	}
	if from == (CaptureCursor{}) {
		part.LastSeq = p.lastSeq
		part.Arrivals = make(map[PartitionID]uint64, len(p.lastMoveByOrigin))
		for origin, latest := range p.lastMoveByOrigin {
			part.Arrivals[origin] = latest.number
		}
	}

	// Decoding segments and checking retention are methods of a live partition. scratch is an empty one with the captured
	// settings and time.
	scratch := newPartition(id, p.settings, c.snapshot.nowMs, &bufferTracker{})
	scratch.lastSeq = p.lastSeq
	scratch.bodySegments = p.bodySegments
	scratch.gap = p.gap
	scratch.old = c.snapshot.old
	if from.Spilled && from.At >= keptPositionBit {
		return part, p.readKept(scratch, part, from.At, readRecords)
	}
	if from.Spilled {
		return part, p.readSpilled(scratch, part, from.At, readRecords)
	}
	c.readResident(p, scratch, part, from)
	return part, nil
}

// readResident fills part with the resident messages of p after the cursor, and sets part.Next.
func (c *Capture) readResident(p *partitionState, scratch *partition, part *CapturedPart, from CaptureCursor) {
	// If the main backlog has segments, the resident messages are read in two passes. The first pass stops at the first
	// deferred message. The second pass comes after the segments, and reads the deferred messages. It begins at the cursor
	// BeforeDeferred, which is just below their sequence numbers.
	afterSegments := p.spilledMain != nil && from.At >= BeforeDeferred
	size := 0
	lastSeq := uint64(from.At) // of the last message that has been read
	p.messages.AscendGreaterOrEqual(message{seq: lastSeq + 1}, func(m message) bool {
		if p.spilledMain != nil && m.deferred() && !afterSegments {
			return false // the segments come first
		}
		size += m.content.size()
		if len(part.Messages) > 0 && size > capturedBytesMax {
			part.Next = &CaptureCursor{At: int64(lastSeq)}
			return false
		}
		lastSeq = m.seq
		if scratch.expired(&m, scratch.clockMs) {
			return true
		}
		captured := p.toCaptured(&m, scratch.clockMs)
		// A message that waits for an import is marked with the special delay SourceWaitMs. Only newer releases understand
		// that marker, and only they set PauseMoves.All when they take a backup. So the marker is left out if All is not set.
		if p.waitsForSource(&m) && c.snapshot.movePause.all {
			captured.Moved.DelayMs = SourceWaitMs
		}
		part.Messages = append(part.Messages, captured)
		return true
	})
	if part.Next == nil && len(p.segmentLists()) > 0 && !afterSegments {
		part.Next = &CaptureCursor{Spilled: true, At: math.MinInt64}
	}
}

// readSpilled fills part with the messages of the first segment whose position is at least from, and sets part.Next.
func (p *partitionState) readSpilled(scratch *partition, part *CapturedPart, from int64,
	readRecords RecordReader) error {
	list, seg, next := p.segmentFrom(from) // past the last segment, seg is empty and next is nil
	part.Next = next
	if next == nil && p.spilledMain != nil { // after the last segment, the deferred messages follow
		part.Next = &CaptureCursor{At: BeforeDeferred}
	}
	found, err := scratch.readSegment(&seg, p.id, readRecords)
	if err != nil {
		return err
	}
	part.Lost = seg.messages - len(found)

	for i := range found {
		m := &found[i]
		if scratch.spilledExpired(list, seg.number, m, scratch.clockMs) {
			continue
		}
		// A FIFO queue's delay may have changed since the spill. The list remembers such changes.
		list.pastSettings.applyDelays(m)
		// At older protocol levels, the list remembers no changes, so the queue's current delay is applied instead. That
		// delay does not apply while the queue imports from another system, nor to messages from a message log.
		hasQueueDelay := p.settings.FIFO && !p.settings.HasSource && m.content.fromLog() == nil
		if hasQueueDelay && scratch.old.noPastSettings {
			m.visibleAtMs = m.sentMs + p.settings.DelayMs
		}
		part.Messages = append(part.Messages, p.toCaptured(m, scratch.clockMs))
	}
	return nil
}

// LogPart returns the ID under which Read returns the message log that partition id owns (log.go). Under id itself,
// Read returns only the messages that the partition has loaded from the log, as for any other reader.
func LogPart(id PartitionID) PartitionID {
	return PartitionID{Queue: id.Queue, Partition: id.Partition | logPartitionBit}
}

// readLog is Read for the message log that partition id owns. Each part is one segment. The messages keep the times of
// their sends.
func (c *Capture) readLog(id PartitionID, from CaptureCursor, readRecords RecordReader) (*CapturedPart, error) {
	part := &CapturedPart{}
	l := c.logs[id]
	owner := c.partitions[id]
	if l == nil || owner == nil {
		return part, nil
	}
	scratch := newPartition(id, owner.settings, c.snapshot.nowMs, &bufferTracker{})
	scratch.lastSeq = owner.lastSeq

	if from == (CaptureCursor{}) {
		part.LastSeq = owner.lastSeq
		part.Arrivals = make(map[PartitionID]uint64, len(c.readers[id]))
		for _, p := range c.readers[id] {
			next, err := p.logReader.nextOffset(l, scratch, readRecords)
			if err != nil {
				return nil, err
			}
			part.Arrivals[p.id] = uint64(l.messagesBetween(l.start(), next))
		}
		from.At = l.start()
	}

	seg, _, ok := l.segmentAt(from.At)
	if !ok {
		return part, nil
	}
	found, err := scratch.readSegment(&seg, l.segmentPartitionID(), readRecords)
	if err != nil {
		return nil, err
	}
	part.Lost = seg.messages - len(found)
	for i := range found {
		captured := PendingMove{Partition: id, Moved: found[i].toMovedAsNew()}
		captured.Moved.SentMs = found[i].sentMs
		captured.Moved.DelayMs = max(0, found[i].visibleAtMs-c.snapshot.nowMs)
		part.Messages = append(part.Messages, captured)
	}
	for _, p := range c.readers[id] {
		for i := 0; i < len(found) && p.removedInLog != nil; i++ {
			if offset := seg.position + int64(i); offset >= p.logOffset && p.removedInLog.has(offset) {
				part.Removed = append(part.Removed, RemovedInLog{Queue: p.id.Queue, Index: i})
			}
		}
	}
	if next := seg.position + int64(seg.messages); next < l.end() {
		part.Next = &CaptureCursor{Spilled: true, At: next}
	}
	return part, nil
}

// nextOffset returns the offset in log l of the next message that the reader would load. After a seek, the reader skips
// the messages that were sent before skipBeforeMs, so finding the offset may need segments from the disk.
func (r *logReader) nextOffset(l *messageLog, scratch *partition, readRecords RecordReader) (int64, error) {
	next := max(r.logOffset, l.start())
	for {
		seg, _, ok := l.segmentAt(next)
		if !ok || seg.oldestMs >= r.skipBeforeMs {
			return next, nil // the end of the log, or a segment in which nothing is skipped
		}
		found, err := scratch.readSegment(&seg, l.segmentPartitionID(), readRecords)
		if err != nil {
			return 0, err
		}
		if len(found) == 0 && seg.newestMs >= r.skipBeforeMs {
			return next, nil // the segment is unreadable now, but a later read may succeed, so it must not be skipped
		}
		for i := range found {
			if offset := seg.position + int64(i); offset >= next && found[i].sentMs >= r.skipBeforeMs {
				return offset, nil
			}
		}
		next = seg.position + int64(seg.messages)
	}
}

// toCaptured returns m as a backup stores it at nowMs. A message in flight is stored as visible.
func (p *partitionState) toCaptured(m *message, nowMs int64) PendingMove {
	captured := PendingMove{Partition: p.id}
	if mv, ok := p.moves.Get(move{number: m.moveNumber}); ok { // it is moving to another queue
		captured.Target = mv.target
		captured.Moved = m.toMoved(&mv, nowMs)
		return captured
	}

	captured.Moved = m.toMovedWithHistory()
	// A message that waits for an import has no real delay. readResident marks it with SourceWaitMs instead.
	if m.receives == 0 && !p.waitsForSource(m) {
		captured.Moved.DelayMs = max(0, m.visibleAtMs-nowMs)
	}
	if at := scheduleIndex(p.schedules, m.seq); at >= 0 {
		captured.Moved.Schedule = p.schedules[at].rule
		if p.schedules[at].isParked() {
			captured.Moved.DelayMs = parkedDelayMs // this marker makes the restored queue compute the next time
		}
	}
	return captured
}

// EncodeTo writes the part as a sequence of msgpack values:
//
//	whether there is a Next, and if so its Spilled and At
//	LastSeq
//	Arrivals, as [[queue, partition, number], ...]
//	if Removed is not empty: nil, and then [[queue, index], ...]
//	each message, as PendingMove.Fields writes it
func (part *CapturedPart) EncodeTo(w *msgpack.Writer) {
	w.Bool(part.Next != nil)
	if part.Next != nil {
		w.Bool(part.Next.Spilled)
		w.Int64(part.Next.At)
	}
	w.Uint64(part.LastSeq)
	w.ArrayLen(len(part.Arrivals))
	for _, origin := range slices.SortedFunc(maps.Keys(part.Arrivals), PartitionID.Compare) {
		w.ArrayLen(3)
		origin.encode(w)
		w.Uint64(part.Arrivals[origin])
	}
	if len(part.Removed) > 0 {
		w.Nil()
		w.ArrayLen(len(part.Removed))
		for _, removed := range part.Removed {
			w.ArrayLen(2)
			w.Uint64(removed.Queue)
			w.Uint64(uint64(removed.Index))
		}
	}
	for i := range part.Messages {
		w.Value(&part.Messages[i])
	}
}

// DecodeFrom reads what EncodeTo wrote, up to the end of r. The messages share memory with what r reads.
func (part *CapturedPart) DecodeFrom(r *msgpack.Reader) {
	if r.Bool() {
		part.Next = &CaptureCursor{Spilled: r.Bool(), At: r.Int64()}
	}
	part.LastSeq = r.Uint64()
	part.Arrivals = map[PartitionID]uint64{}
	for range r.ArrayLen(OriginsMax) {
		r.ArrayExactly(3)
		origin := decodePartitionID(r)
		part.Arrivals[origin] = r.Uint64()
	}
	if r.Len() > 0 && r.Nil() {
		for range r.ArrayLen(r.Len()) {
			r.ArrayExactly(2)
			part.Removed = append(part.Removed, RemovedInLog{Queue: r.Uint64(), Index: int(r.UintMax(SegmentMessagesMax - 1))})
		}
	}
	for r.Len() > 0 && r.Err() == nil {
		var m PendingMove
		r.Value(&m)
		part.Messages = append(part.Messages, m)
	}
}

// Fields implements msgpack.Record. After decoding, bodies and attributes share memory with the input.
func (m *PendingMove) Fields(f *msgpack.Fields) {
	f.Begin(5)
	m.Partition.fields(f)
	m.Target.fields(f)
	f.Record(&m.Moved)
}
