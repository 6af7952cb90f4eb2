package queue

import (
	"encoding/binary"
	"math/bits"
	"slices"

	"github.com/cespare/xxhash/v2"

	"chasqui/node/msgpack"
)

// The records of a closed segment never change (spill_segment.go), but an operator may scan and take its messages
// (inspect_scan.go, inspect_take.go). This file has what the state remembers of a segment for that: the range of its
// sequence numbers, and a bitmap of the records whose messages have been removed. Whoever decodes the segment skips
// these records. Their bytes stay on disk until the whole segment is deleted.

// removedRecords has a bit for each record of a segment, which is set if the message has been removed. nil stands for
// no bit. Snapshots share a bitmap, so it is never changed in place.
type removedRecords [SegmentMessagesMax / 8]byte

func (r *removedRecords) has(index int) bool {
	return r != nil && index < SegmentMessagesMax && r[index/8]&(1<<(index%8)) != 0
}

// toggled returns a copy in which one bit has changed.
func (r *removedRecords) toggled(index int) *removedRecords {
	var changed removedRecords
	if r != nil {
		changed = *r
	}
	changed[index/8] ^= 1 << (index % 8)
	if changed == (removedRecords{}) {
		return nil
	}
	return &changed
}

// union returns a bitmap with the bits of both.
func (r *removedRecords) union(other *removedRecords) *removedRecords {
	both := *other
	if r != nil {
		for i := range both {
			both[i] |= r[i]
		}
	}
	if both == (removedRecords{}) {
		return nil
	}
	return &both
}

func (r *removedRecords) count() (n int) {
	if r == nil {
		return 0
	}
	for word := range slices.Chunk(r[:], 8) {
		n += bits.OnesCount64(binary.LittleEndian.Uint64(word))
	}
	return n
}

// hash returns the bitmap's contribution to State.Digest.
func (r *removedRecords) hash() uint64 {
	if r == nil {
		return 0
	}
	return xxhash.Sum64(r[:])
}

// recordCount returns the number of records in a segment of messages, removed or not.
func (seg *segment) recordCount() int { return seg.messages + seg.removed.count() }

// seqRange has the lowest and the highest message.assignedSeq in a segment. It is zero if they are unknown.
type seqRange struct {
	first, last uint64
	// replicated is true if all replicas know the range, so that snapshots can have it. Earlier releases stored no ranges.
	// A replica learns those of their segments when a scan reads them.
	replicated bool
}

func (r *seqRange) known() bool { return r.first != 0 }

func (r *seqRange) add(seq uint64) {
	if !r.known() {
		r.first = seq
	}
	r.first = min(r.first, seq)
	r.last = max(r.last, seq)
}

// seqRangeOf returns the range of a segment's records.
func seqRangeOf(records []byte) (seqs seqRange, err error) {
	var scratch partition // decoding needs a partition only to intern sender IDs
	err = scratch.eachRecord(records, func(_ int, m *message) { seqs.add(m.assignedSeq()) })
	return seqs, err
}

// eachRecord calls visit with the index and the message of each record, removed or not. The messages share memory with
// records.
func (p *partition) eachRecord(records []byte, visit func(index int, m *message)) error {
	r := msgpack.NewReader(records)
	var m message
	for index := 0; r.Len() > 0; index++ {
		kind, values := readRecordStart(&r)
		m, _ = p.decodeShared(&r, kind, values)
		if r.Err() != nil {
			break
		}
		visit(index, &m)
	}
	return r.Finish()
}

// numberSegment closes a segment of messages under the partition's next segment number.
func (p *partition) numberSegment(seg *segment) {
	p.lastSegment++
	seg.close(p.lastSegment)
	seg.seqs.replicated = !p.old.noSegmentRanges
}

// findSpilled returns the closed segment of messages with the given number, and the list that has it.
func (t *tiers) findSpilled(number uint64) (*segmentList, segment, bool) {
	if seg, ok := t.spilledTenants.atPosition(tenantPositionBit | int64(number)); ok {
		return t.spilledTenants, seg, true
	}
	if seg, ok := t.spilledMain.byNumber(number); ok {
		return t.spilledMain, seg, true
	}
	seg, ok := t.spilledDelayed.byNumber(number)
	return t.spilledDelayed, seg, ok
}

// spilledRecord describes one record of a segment, as far as the segment's totals count it.
type spilledRecord struct {
	index int
	// bytes is the size of the message's body and attributes.
	bytes int64
	// body is set if the record is a header, whose body is in a body segment.
	body *BodyRef
}

// removeRecord marks a record of seg, which is in list l, as removed. The caller becomes the owner of the record's
// reference to a body segment. The segment stays in the list even if it is then empty; see dropIfEmpty.
func (p *partition) removeRecord(l *segmentList, seg *segment, record spilledRecord) {
	p.countRecord(l, seg, record, -1)
}

// restoreRecord undoes removeRecord.
func (p *partition) restoreRecord(l *segmentList, seg *segment, record spilledRecord) {
	p.countRecord(l, seg, record, 1)
}

func (p *partition) countRecord(l *segmentList, seg *segment, record spilledRecord, delta int) {
	l.subtractFromTotals(seg)
	seg.removed = seg.removed.toggled(record.index)
	seg.messages += delta
	seg.bytes += int64(delta) * record.bytes
	if seg.details != nil {
		seg.details = seg.details.withRecordCounted(record, delta)
	}
	if l == p.spilledTenants {
		p.tenantBacklogs.byGroup[seg.details.tenant].messages += delta
	}
	l.insert(*seg)
}

// withRecordCounted returns a copy of the details that counts one record more (delta 1) or fewer (delta -1).
func (d *segmentDetails) withRecordCounted(record spilledRecord, delta int) *segmentDetails {
	changed := *d
	if record.body != nil {
		changed.pins = addPins(d.pins, delta, record.body.pin())
	}
	if d.division != nil && d.division.leaving.has(record.index) {
		changed.division = new(*d.division)
		changed.division.count(record, delta)
	}
	return &changed
}

// dropIfEmpty removes a segment all of whose messages have been removed.
//
// On a FIFO queue, an empty segment stays while one of its messages is moving to another queue, and earlier segments
// are waiting. If that move is cancelled, the message must return to its place after them (cancelTakenMove).
func (p *partition) dropIfEmpty(l *segmentList, seg *segment) {
	if seg.messages > 0 {
		return
	}
	if p.settings.FIFO && l.first().number != seg.number {
		for mv := range p.moves.Ascend {
			if mv.taken != nil && mv.taken.segment == seg.number {
				return
			}
		}
	}
	p.removeSegment(l, seg)
}

// writeContents adds a snapshot record with the range and the bitmap, if the segment has either.
func (seg *segment) writeContents(out *chunkWriter) {
	if !seg.seqs.replicated && seg.removed == nil {
		return
	}
	var seqs seqRange
	if seg.seqs.replicated {
		seqs = seg.seqs
	}
	var bitmap []byte
	if seg.removed != nil {
		bitmap = seg.removed[:]
	}
	out.encode(recordSegmentContents, 3, func(w *msgpack.Writer) {
		w.Uint64(seqs.first)
		w.Uint64(seqs.last)
		w.Bytes(bitmap)
	})
}

// readSegmentContents reads a record of writeContents, which belongs to the next segment.
func (rs *restorer) readSegmentContents(r *msgpack.Reader) {
	seqs := seqRange{first: r.Uint64(), last: r.Uint64()}
	seqs.replicated = seqs.known()
	rs.next.seqs = seqs
	switch bitmap := r.Bytes(len(removedRecords{})); len(bitmap) {
	case 0:
	case len(removedRecords{}):
		rs.next.removed = new(removedRecords(bitmap))
	default:
		r.Fail("a bitmap of %d bytes", len(bitmap))
	}
}
