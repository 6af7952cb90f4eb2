package queue

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"chasqui/node/msgpack"
)

// A segment is a batch of messages that is stored on disk instead of in memory (spill.go). Each message is encoded as
// one record, in the same format as in a snapshot. A segment is active while messages are appended to it. Then it is
// closed: it gets a number and a checksum, and its records never change again.

const (
	// SegmentMessagesMax is the largest number of messages in a segment.
	SegmentMessagesMax = 512
	// segmentBytesMax is the size at which a segment is full. A single message may be larger. Including its overhead, a
	// segment fits into one entry of the small journal that tests use (256 KiB).
	segmentBytesMax = 192 << 10
	// growBuffer estimates a segment's final size from the average size of its messages, and adds segmentSlackBytes. That
	// average needs a sample, so growBuffer is called only once the segment has segmentSampleMessages messages.
	segmentSampleMessages = 8
	segmentSlackBytes     = 8 << 10
	// recordOverheadBytes is about what a record takes besides the body and the attributes.
	recordOverheadBytes = 96
)

// activeSegment is the number of any segment that is not closed yet.
const activeSegment = 0

// SegmentID identifies a segment within a slot. It is never reused.
type SegmentID struct {
	Partition PartitionID
	Number    uint64
}

// Segment is a closed segment in the form in which the state hands it to the slot, which stores it on disk.
type Segment struct {
	ID SegmentID
	// Size is the length of Records, and Sum their xxhash.
	Size int
	Sum  uint64
	// Records are the encoded messages. It is nil if they are only on disk.
	Records []byte
	// Position orders the segments of a partition. The same segment may have another position on another replica.
	Position int64
	// Messages is the number of messages in the segment that have not been removed. OldestMs and NewestMs are the earliest
	// and the latest time from which the retention of a message counts. The state sets these three fields; they are not
	// stored with the segment.
	Messages           int
	OldestMs, NewestMs int64
}

// RecordReader reads the records of a segment from the disk. Callers provide it, because this package does no I/O.
type RecordReader = func(*Segment) ([]byte, error)

// segment is what the state keeps of a segment. Its messages have never been received, unless it is a body segment (see
// segmentDetails) or has kept messages (kept.go).
type segment struct {
	// position orders the segments of a partition. Only the order matters, and the values may differ between replicas.
	position int64
	// number identifies the segment in its partition, and is never reused. It is activeSegment until the segment is
	// closed.
	number uint64
	// messages counts the messages that have not been removed, and bytes is the size of their bodies and attributes.
	messages int
	bytes    int64
	// seqs is the range of the sequence numbers, and removed marks the removed messages; see spill_removed.go.
	seqs    seqRange
	removed *removedRecords
	// oldestMs and newestMs are the earliest and the latest time from which the retention of one of the messages counts.
	oldestMs, newestMs int64
	// sum is the checksum of records, and size their length. records is set to nil once the slot has stored them on disk.
	sum     uint64
	size    int
	records []byte
	// details is nil for most segments.
	details *segmentDetails
}

func compareSegments(a, b *segment) int { return cmp.Compare(a.position, b.position) }

// isActive reports whether the segment still grows. It then has no checksum, and is only in memory.
func (seg *segment) isActive() bool { return seg.number == activeSegment }

// segmentDetails are the fields that only some segments need. Once the segment is closed, they are replaced and never
// changed in place.
type segmentDetails struct {
	// isBodySegment is true if the segment stores only the bodies of messages whose other fields are elsewhere
	// (spill_evict.go). segment.messages and segment.bytes then count the bodies that are still in use.
	isBodySegment bool
	// If all messages belong to one message group, tenant may be set to the name of that group (spill_tenants.go). first
	// is then the index key of the message that is delivered first.
	tenant string
	first  timeKey
	// pins count the references from this segment's messages to bodies in body segments. A message that was spilled after
	// its body had been evicted has such a reference.
	pins []pin
	// division is set in the main backlog of a FIFO partition that is about to be split (split_divide.go).
	division *division
	// purge is set if a purge has handed the segment over to the kept messages (kept.go).
	purge *purgeDetails
}

// bodySegmentDetails is shared by all body segments.
var bodySegmentDetails = &segmentDetails{isBodySegment: true}

// Fields implements msgpack.Record.
func (d *segmentDetails) Fields(f *msgpack.Fields) {
	optional := f.Begin(5, d.division != nil, d.purge != nil)
	f.Bool(&d.isBodySegment)
	f.String(&d.tenant, NameBytesMax)
	f.Int64(&d.first.visibleAtMs)
	f.Uint64(&d.first.seq)
	pinsField(f, &d.pins)
	if optional > 0 {
		f.Optional(&d.division)
	}
	if optional > 1 {
		f.Pointer(&d.purge)
	}
}

func pinsField(f *msgpack.Fields, pins *[]pin) {
	f.List(pins, SegmentMessagesMax, func(f *msgpack.Fields, p *pin) {
		f.Begin(3)
		f.Uint64(&p.segment)
		f.Number(&p.messages, SegmentMessagesMax)
		f.Int64(&p.bytes)
	})
}

func (seg *segment) pins() []pin {
	if seg.details == nil {
		return nil
	}
	return seg.details.pins
}

// addPin records one message's reference to a body segment.
//
// It changes the details in place. No snapshot can share them yet, because a segment with pins (one whose messages have
// evicted bodies) is filled and closed within one command.
func (seg *segment) addPin(added pin) {
	if seg.details == nil {
		seg.details = &segmentDetails{}
	}
	pins := seg.details.pins
	if last := len(pins) - 1; last >= 0 && pins[last].segment == added.segment {
		pins[last].messages++
		pins[last].bytes += added.bytes
	} else {
		seg.details.pins = append(pins, added)
	}
}

// hasSpaceFor reports whether m fits into the segment, which may have up to limit messages.
func (seg *segment) hasSpaceFor(m *message, limit int) bool {
	if seg.messages == 0 {
		return true
	}
	used := len(seg.records)
	if m.content.Compressed && m.content.evicted == nil { // a reload must not bring more than that into the budget
		used = max(used, int(seg.bytes))
	}
	return seg.messages < limit && used+m.content.size() <= segmentBytesMax
}

// add appends a message whose retention counts from retentionStartMs. It does not change the existing records, which a
// snapshot may share.
func (seg *segment) add(m *message, retentionStartMs int64) {
	if seg.messages >= segmentSampleMessages && len(seg.records)+m.content.storedSize() > cap(seg.records) {
		seg.growBuffer()
	}
	var w msgpack.Writer
	w.Reset(seg.records)
	w.ArrayLen(m.form().values + 1) // the first value is the record's kind
	w.Uint64(m.recordKind())
	m.encode(&w)
	if m.content.evicted != nil {
		seg.addPin(m.content.evicted.pin())
	}
	seg.records = w.Body()
	seg.size = len(seg.records)

	if seg.messages == 0 {
		seg.oldestMs = retentionStartMs
		seg.newestMs = retentionStartMs
	}
	seg.oldestMs = min(seg.oldestMs, retentionStartMs)
	seg.newestMs = max(seg.newestMs, retentionStartMs)
	seg.seqs.add(m.assignedSeq())
	seg.messages++
	seg.bytes += int64(m.content.size())
}

// growBuffer grows the buffer of the records towards the estimated size of the full segment. It at most doubles the
// size, because thousands of queues may each have only a few messages in an active segment.
func (seg *segment) growBuffer() {
	used := len(seg.records)
	fullBytes := min(used/seg.messages*SegmentMessagesMax, segmentBytesMax) + segmentSlackBytes
	extra := min(fullBytes-used, used)
	seg.records = slices.Grow(seg.records, max(extra, 0))
}

// close gives the segment its number and checksum. It also frees the buffer's spare capacity if that exceeds an eighth.
func (seg *segment) close(number uint64) {
	seg.number = number
	seg.sum = xxhash.Sum64(seg.records)
	if cap(seg.records) > len(seg.records)/8*9 {
		seg.records = bytes.Clone(seg.records)
	}
}

// export returns the segment in its exported form. id is the partition that it belongs to.
func (seg *segment) export(id PartitionID) Segment {
	return Segment{
		ID: SegmentID{Partition: id, Number: seg.number}, Size: seg.size, Sum: seg.sum, Records: seg.records,
		Position: seg.position, Messages: seg.messages, OldestMs: seg.oldestMs, NewestMs: seg.newestMs,
	}
}

// estimateSentUntil estimates how many of the messages began their retention at or before ms. It assumes that their
// times are evenly spread.
func (seg *segment) estimateSentUntil(ms int64) int {
	switch {
	case ms < seg.oldestMs:
		return 0
	case ms >= seg.newestMs:
		return seg.messages
	default:
		return int(int64(seg.messages) * (ms - seg.oldestMs + 1) / (seg.newestMs - seg.oldestMs + 1))
	}
}

// write adds the segment to a snapshot. If referenceOnly is true, it leaves out the encoded messages, which are on
// disk.
func (seg *segment) write(out *chunkWriter, referenceOnly bool) {
	if seg.details != nil {
		out.encode(recordSegmentDetails, 1, func(w *msgpack.Writer) { w.Value(seg.details) })
	}
	seg.writeContents(out)
	values := segmentRecordValues
	if referenceOnly {
		values--
	}
	out.encode(recordSegment, values, func(w *msgpack.Writer) {
		w.Uint64(seg.number)
		w.Uint64(uint64(seg.messages))
		w.Int64(seg.bytes)
		w.Int64(seg.oldestMs)
		w.Int64(seg.newestMs)
		w.Uint64(seg.sum)
		w.Uint64(uint64(seg.size))
		if !referenceOnly {
			w.Bytes(seg.records)
		}
	})
}

// decodeSegment decodes the records of a segment, except the removed ones. Each message gets its own copy of its bytes.
// It returns an error if the records are damaged, or if a message could not become resident in p.
func (p *partition) decodeSegment(records []byte, removed *removedRecords) ([]message, error) {
	r := msgpack.NewReader(records)
	var found []message
	var previousSeq uint64
	for index := 0; r.Len() > 0 && r.Err() == nil; index++ {
		m := p.decodeRecord(&r)
		if removed.has(index) {
			continue
		}
		// The record is invalid if m cannot have been spilled, or if m is already resident.
		if r.Err() == nil && (!p.couldBeSpilled(&m, previousSeq) || p.messages.Has(m)) {
			r.Fail("message %d after %d in a segment, the last seq is %d", m.seq, previousSeq, p.lastSeq)
		}
		previousSeq = m.seq
		found = append(found, m)
	}
	if err := r.Finish(); err != nil {
		return nil, fmt.Errorf("decoding a segment: %w", err)
	}
	return found, nil
}

// couldBeSpilled reports whether a decoded message is plausible in a segment of p. previousSeq is the sequence number
// of the message before it. m must have a higher number, p must have assigned that number, and m must never have been
// received.
func (p *partition) couldBeSpilled(m *message, previousSeq uint64) bool {
	return m.seq > previousSeq && m.assignedSeq() <= p.lastSeq && m.receives == 0
}

// readSegment returns the messages of seg. If its records are not in memory, it gets them from readRecords. id is the
// partition in the segment's ID, which differs from p.id for the segments of a message log.
func (p *partition) readSegment(seg *segment, id PartitionID, readRecords RecordReader) ([]message, error) {
	records := seg.records
	if records == nil && seg.messages > 0 {
		exported := seg.export(id)
		var err error
		records, err = readRecords(&exported)
		if err != nil {
			return nil, err
		}
	}
	found, err := p.decodeSegment(records, seg.removed)
	if err != nil {
		return nil, fmt.Errorf("segment %d of partition %v: %w", seg.number, p.id, err)
	}
	return found, nil
}

// selection collects the messages for one segment: at most limit, and about segmentBytesMax.
type selection struct {
	limit, bytes int
	messages     []message
}

// offer adds m if it fits, and reports whether the selection has space for more. The first message fits, whatever its
// size.
func (s *selection) offer(m message) (wantsMore bool) {
	s.bytes += m.content.size()
	tooLarge := len(s.messages) > 0 && s.bytes > segmentBytesMax
	if len(s.messages) == s.limit || tooLarge {
		return false
	}
	s.messages = append(s.messages, m)
	return len(s.messages) < s.limit
}

func sortBySeq(messages []message) {
	slices.SortFunc(messages, func(a, b message) int { return cmp.Compare(a.seq, b.seq) })
}

// recordBytesOf estimates the encoded size of some messages.
func recordBytesOf(messages []message) int {
	bytes := len(messages) * recordOverheadBytes
	for i := range messages {
		if content := messages[i].content; content.evicted == nil {
			bytes += content.storedSize()
		}
	}
	return bytes
}
