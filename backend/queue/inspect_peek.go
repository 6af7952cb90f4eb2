package queue

import (
	"math"

	"chasqui/node/msgpack"
)

// A peek lists the messages of a partition without receiving them, for operators and the web console. It is paged by a
// cursor: the sequence number of the last message seen. A message in memory is listed with its real sequence number.
// Any other message is listed with an artificial one, which encodes its place, so that the next page can continue
// there. The high bits tell the cases apart. In ascending order:
//
//	no high bit          real         in memory
//	deferredSeqBit       real         in memory, with a long delay (delay.go)
//	NotLoadedBit         artificial   only in a message log (log.go)
//	DelayedSegmentBits   artificial   delayed, in a segment on disk (spill_delayed.go)
//	SpilledBit           artificial   visible, in a segment on disk (spill.go)
//
// Paging passes through the first four cases in this order. The last case is listed only if the caller sets SpilledBit
// in the cursor.
//
// The state machine does no I/O. If a peek needs a segment from the disk, it returns the segment's description. The
// caller reads the segment and calls again.

// MessageState is the state of a message as a peek shows it.
type MessageState uint8

// The states of a message. The numbers are part of the wire format.
const (
	StateVisible MessageState = iota
	StateInFlight
	StateDelayed
	// StateMoving is the state of a message that is on its way to another queue.
	StateMoving
)

// String returns the state's name for operators.
func (s MessageState) String() string {
	return [...]string{"visible", "in flight", "delayed", "moving"}[s]
}

// Peeked is a stored message as a peek shows it.
type Peeked struct {
	// Message.Seq may be artificial. Message.Receive is the number of receives so far, which may be 0.
	Message
	// ToDelete is the handle that deletes the message. For a message in a segment, it has the real sequence number.
	ToDelete Handle
	State    MessageState
	// VisibleAtMs is the time from which the message is visible.
	VisibleAtMs int64
	// Schedule is Send.Schedule of a message that recurs.
	Schedule string
}

// Limits of one peek.
const (
	// PeekMax is the largest number of messages.
	PeekMax = 1000
	// peekBytesMax bounds the total size of the bodies and attributes. A peek returns its first message even if that is
	// larger.
	peekBytesMax = 1 << 20
)

// SkipDeferredBit can be added to Peek's cursor. Peek then leaves out the deferred messages, which are those with long
// delays.
const SkipDeferredBit = 1 << 63

// SpilledBit in Peek's cursor selects the visible messages that are in segments on disk, and no others. The sequence
// numbers of the returned messages have the bit too. Their handles should not be used, because a delete does not find
// these messages on disk. A host with an older release returns no messages for such a cursor.
const SpilledBit = 1 << 62

// IsSpilled reports whether a cursor, or the sequence number of a peeked message, has SpilledBit.
func IsSpilled(seq uint64) bool { return seq != Latest && seq&SpilledBit != 0 }

// Latest is the cursor with which Peek returns only the newest message.
const Latest = math.MaxUint64

// peekVisitor gets each message that a peek finds, with the handle that deletes it. It returns false to end the peek.
type peekVisitor func(m *message, handle Handle) bool

// Peek returns one page of the messages of partition id, as they are at nowMs. afterSeq is the cursor. A page has at
// most limit messages and 1 MiB. Peek has no effect on consumers. The result shares memory with the state.
//
// The oldest messages come first, although a standard queue may deliver them in another order. Peek stops at a segment
// that is only on disk; see PeekStored.
func (s *State) Peek(id PartitionID, afterSeq uint64, limit int, nowMs int64) []Peeked {
	found, _ := s.PeekStored(id, afterSeq, limit, nowMs, nil)
	return found
}

// PeekStored is Peek for a caller that can read segments from disk. In the first call, fromDisk is nil. If PeekStored
// finds no message but needs a segment from the disk, it returns that segment as its second result. The caller then
// fills in the segment's Records, and calls again with fromDisk set to that segment.
func (s *State) PeekStored(id PartitionID, afterSeq uint64, limit int, nowMs int64,
	fromDisk *Segment) (found []Peeked, missing *Segment) {
	p := s.inspectablePartition(id) // also finds a partition that is migrating
	if p == nil || p.softDeleted() {
		return nil, nil
	}
	nowMs = max(nowMs, s.nowMs)

	size := 0
	add := func(m *message, handle Handle) bool {
		size += m.content.size()
		tooLarge := len(found) > 0 && size > peekBytesMax
		if len(found) == limit || tooLarge {
			return false
		}
		peeked := m.toPeeked(nowMs)
		peeked.ToDelete = handle
		if at := scheduleIndex(p.schedules, m.seq); at >= 0 {
			peeked.Schedule = p.schedules[at].rule
		}
		found = append(found, peeked)
		return true
	}
	if IsSpilled(afterSeq) {
		missing = p.peekSegments(afterSeq, nowMs, fromDisk, add)
	} else {
		missing = p.peek(afterSeq, nowMs, fromDisk, add)
	}

	if len(found) > 0 {
		missing = nil // the call for the next page asks for the segment
	}
	return found, missing
}

// spilledPeekSeq returns the artificial sequence number for the message at the given index of a segment. From high to
// low bits, it consists of SpilledBit, the segment's position, and the index.
//
// A position may be negative, so positionBias is added to it.
func spilledPeekSeq(position int64, index int) uint64 {
	const positionBias = 1 << 42
	return SpilledBit | uint64(positionBias+position)<<segmentIndexBits | uint64(index)
}

// peekSegments implements PeekStored for a cursor with SpilledBit. It calls add with the spilled visible messages.
func (p *partition) peekSegments(afterSeq uint64, nowMs int64, fromDisk *Segment, add peekVisitor) (missing *Segment) {
	nextSeq := afterSeq + 1
	if fromDisk != nil { // the previous call found nothing before this segment
		nextSeq = max(nextSeq, spilledPeekSeq(fromDisk.Position, 0))
	}

	var nextPosition int64
	for l := range p.visibleLists { // the main backlog, and then the tenants
		for seg := range l.ascend {
			if seg.isActive() { // it gets this position when it is closed
				seg.position = nextPosition
			}
			nextPosition = seg.position + 1
			if spilledPeekSeq(seg.position, seg.messages-1) < nextSeq {
				continue // even its last message was on an earlier page
			}
			stored, toRead := p.peekSegment(&seg, fromDisk)
			if stored == nil {
				return toRead // nil if the segment is damaged, which ends the peek
			}
			for i, m := range stored {
				l.pastSettings.applyDelays(&m)                    // the queue's delay may have changed since the spill
				handle := Handle{Seq: m.seq, Receive: AnyReceipt} // made before seq becomes artificial
				expired := p.spilledExpired(l, seg.number, &m, nowMs)
				m.seq = spilledPeekSeq(seg.position, i)
				if m.seq < nextSeq || expired {
					continue
				}
				if !add(&m, handle) {
					return nil
				}
			}
		}
	}
	return nil
}

// peekSegment returns the messages of seg if its records are in memory, or if the caller has loaded them from disk.
// Otherwise it returns the segment as its second result. If the records cannot be decoded, both results are nil.
func (p *partition) peekSegment(seg *segment, fromDisk *Segment) (stored []message, missing *Segment) {
	exported := seg.export(p.id)
	if exported.Records == nil && fromDisk != nil && fromDisk.ID == exported.ID {
		exported.Records = fromDisk.Records
	}
	if exported.Records == nil {
		return nil, &exported
	}
	stored, err := p.decodeSegment(exported.Records, seg.removed)
	if err != nil {
		return nil, nil
	}
	return stored, nil
}

// An encoded Peeked is an array of length peekedValues. A recurring message adds one value, and a message in a segment
// adds handleValues. No message adds both, because recurring messages are never written to segments.
const (
	peekedValues = 3
	handleValues = 2
)

// EncodeTo writes the state, the time from which the message is visible, and the message as in a Result. A recurring
// message is followed by its schedule. A message in a segment is followed by its handle, because the decoder cannot
// derive that from an artificial sequence number.
func (p *Peeked) EncodeTo(w *msgpack.Writer) {
	inSegment := p.Seq >= DelayedSegmentBits // also true with SpilledBit, which is higher
	values := peekedValues
	if p.Schedule != "" {
		values++
	}
	if inSegment {
		values += handleValues
	}
	w.ArrayLen(values)
	w.Uint64(uint64(p.State))
	w.Int64(p.VisibleAtMs)
	p.Message.encode(w)
	if p.Schedule != "" {
		w.String(p.Schedule)
	}
	if inSegment {
		p.ToDelete.encode(w)
	}
}

// DecodeFrom reads what EncodeTo wrote. The message shares memory with what r reads.
func (p *Peeked) DecodeFrom(r *msgpack.Reader) {
	values := r.ArrayLen(peekedValues + handleValues)
	p.State = MessageState(r.UintMax(uint64(StateMoving)))
	p.VisibleAtMs = r.Int64()
	p.Message.decode(r)
	p.Schedule = ""
	p.ToDelete = Handle{Seq: p.Seq, Receive: AnyReceipt}
	switch values {
	case peekedValues + 1:
		p.Schedule = r.String(NameBytesMax)
	case peekedValues + handleValues:
		p.ToDelete = decodeHandle(r)
	}
}

// PeekSpilled exports the spilled messages of a stopped host. It has no cursor, and keeps the real sequence numbers. It
// calls visit once for each segment of partition id, delayed or not, with the segment's unexpired messages as of nowMs.
// readRecords reads a segment that is not in memory. If it returns no bytes, the segment's messages are left out.
// PeekSpilled stops at the first error and returns it.
func (s *State) PeekSpilled(id PartitionID, nowMs int64, readRecords RecordReader, visit func([]Peeked) error) error {
	p := s.partition(id)
	if p == nil || p.softDeleted() {
		return nil
	}
	nowMs = max(nowMs, s.nowMs)

	for _, l := range p.segmentLists() {
		if l.segmentList == p.bodySegments {
			continue
		}
		for seg := range l.ascend {
			stored, err := p.readSegment(&seg, id, readRecords)
			if err != nil {
				return err
			}
			var found []Peeked
			for i := range stored {
				m := &stored[i]
				if p.spilledExpired(l.segmentList, seg.number, m, nowMs) {
					continue
				}
				l.pastSettings.applyDelays(m)
				found = append(found, m.toPeeked(nowMs))
			}
			if err := visit(found); err != nil {
				return err
			}
		}
	}
	return nil
}

// toPeeked returns the message as a peek at nowMs shows it, without Peeked.ToDelete and Peeked.Schedule.
func (m *message) toPeeked(nowMs int64) Peeked {
	return Peeked{Message: m.toDelivered(), State: m.state(nowMs), VisibleAtMs: m.visibleAtMs}
}

func (m *message) state(nowMs int64) MessageState {
	switch {
	case m.isMoving():
		return StateMoving
	case !m.hidden(nowMs):
		return StateVisible
	case m.receives == 0:
		return StateDelayed
	default:
		return StateInFlight
	}
}
