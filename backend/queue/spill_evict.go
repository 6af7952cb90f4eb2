package queue

import (
	"fmt"
	"slices"

	"chasqui/node/msgpack"
)

// To select messages for a receive, the state machine needs only their headers: everything except the body and the
// attributes. So the body of a message in any state can be evicted from memory. It is then in a body segment (an
// immutable batch of bodies on disk), and the header has a BodyRef. The state machine never reads such a body. Results
// carry the reference, and the leader reads the body after it has applied the command (backend/slot/spill_body.go).
//
//	               KindEvict                          KindReload
//	body in memory ---------> body in a body segment <---------- whole message in a spill segment
//	               <---------
//	               KindInline
//
// KindEvict writes bodies into a new body segment, and KindInline brings them back into memory. A body segment can also
// come from a spill segment, which is a batch of whole messages on disk (spill.go). When the leader reloads such a
// batch with KindReload, it usually brings only the headers into memory. The bodies stay where they are, and the spill
// segment is a body segment from then on. Either way, a delivery does not write the body again.
//
// A message whose body is evicted may later be spilled. Only its header then goes into the new spill segment, and its
// body stays in the body segment. The spill segment records such references to body segments as pins (type pin).
//
// A body segment counts the messages that refer to it, and is deleted with the last of them. A few old messages could
// keep many segments on disk. So the leader repacks their bodies: it brings them back into memory, from where they are
// evicted again into one segment.
//
// Three kinds of messages always keep their bodies in memory, because the state machine must copy them:
//
//   - Recurring messages.
//   - Messages that wait for an import (source_wait.go).
//   - Messages of at-most-once queues. A receive removes such a message from the queue. So the client's session keeps a
//     copy of the message, in case the client retries the receive.

// Evict is the payload of KindEvict, which moves the bodies of the oldest resident messages into one body segment.
type Evict struct {
	// MaxMessages bounds the bodies in the segment, 1 to SegmentMessagesMax.
	MaxMessages int
	// Log makes the command free the memory of the partition's message log instead (log.go). It closes the log's active
	// segment, and drops the cached copies of its recent segments.
	Log bool
	// Kept makes it close the active segment of the partition's kept messages instead (kept.go).
	Kept bool
}

// Inline is the payload of KindInline, which brings evicted bodies back into memory.
type Inline struct{ Bodies []InlinedBody }

// InlinedBody is the body of message Seq. Data are the bytes that the message's BodyRef refers to.
type InlinedBody struct {
	Seq  uint64
	Data []byte

	header Message // not encoded; the leader uses it to find and verify Data
}

// BodyRef implements Evictable.
func (b *InlinedBody) BodyRef() *BodyRef { return b.header.evicted }

// SetBody implements Evictable.
func (b *InlinedBody) SetBody(data []byte) bool {
	b.Data = data
	return b.header.SetBody(data)
}

const (
	// A segment's position is its sort key. bodyPositionBit is set in the position of a body segment, so that it sorts
	// after the partition's other segments. The other bits of that position are the segment's number.
	bodyPositionBit = 1 << 44
	// A body segment is sparse if messages refer to less than 1/sparseDivisor of it.
	sparseDivisor = 4
	// bodyFramingBytes is the most that the encoding adds to a body: it has three msgpack values, each with a header of up
	// to 5 bytes.
	bodyFramingBytes = 3 * 5
)

// IsBodySegment reports whether the segment is a body segment. Messages is then how many messages still refer to it.
func (seg *Segment) IsBodySegment() bool { return seg.Position >= bodyPositionBit && !seg.IsKept() }

// pin counts references to the body segment with the number segment: how many messages refer to it, and how many of its
// bytes they use.
type pin struct {
	segment  uint64
	messages int
	bytes    int64
}

// pin returns the pin for this one reference.
func (b *BodyRef) pin() pin {
	return pin{segment: b.Segment.Number, messages: 1, bytes: int64(b.Length)}
}

// evictionIndex has counts about the bodies of a partition's resident messages. It is not part of the replicated state.
type evictionIndex struct {
	// evictedCount counts the messages whose bodies are evicted, and evictedBytes is their part of partition.bytes.
	evictedCount int
	evictedBytes int64
	// evictFrom and evictDeferredFrom are cursors: no message with a lower sequence number has a body left to evict.
	// evictFrom is for ordinary messages. evictDeferredFrom is for deferred messages (those with long delays; see
	// delay.go), which have a separate range of sequence numbers.
	evictFrom, evictDeferredFrom uint64
}

// evictCursor returns the cursor for deferred messages, or for ordinary ones.
func (x *evictionIndex) evictCursor(deferred bool) *uint64 {
	if deferred {
		return &x.evictDeferredFrom
	}
	return &x.evictFrom
}

// countBody updates the index. delta is 1 if m has become resident, and -1 if it no longer is.
func (x *evictionIndex) countBody(m *message, delta int) {
	if m.content.evicted != nil {
		x.evictedCount += delta
		x.evictedBytes += int64(delta) * int64(m.content.size())
	} else if delta > 0 { // a new body in memory, which the next search for bodies to evict must not miss
		cursor := x.evictCursor(m.deferred())
		*cursor = min(*cursor, m.seq)
	}
}

// residentBytes returns the size of the bodies that resident messages have in memory.
func (p *partition) residentBytes() int64 { return p.bytes - p.evictedBytes }

// mayEvict reports whether the leader may evict bodies of the partition.
func (p *partition) mayEvict() bool {
	splitNeedsMemory := p.old.splitsInMemory && p.splitPending()
	return p.settings.Delivery != AtMostOnce && !splitNeedsMemory
}

// bodySegment returns the body segment with the given number, or false if there is none.
func (t *tiers) bodySegment(number uint64) (segment, bool) {
	return t.bodySegments.atPosition(bodyPositionBit | int64(number))
}

// bodyGivenUp reports whether m's body was in a damaged segment that an operator has discarded (spill_giveup.go). That
// is the only reason why a message's body segment can be missing. It can happen only to a spilled header, whose message
// then counts as deleted.
func (t *tiers) bodyGivenUp(m *message) bool {
	if m.content.evicted == nil {
		return false
	}
	_, ok := t.bodySegment(m.content.evicted.Segment.Number)
	return !ok
}

// BodySegment returns the body segment that a BodyRef names, or false if no message refers to it any more.
func (s *State) BodySegment(id SegmentID) (Segment, bool) {
	p := s.partitions[id.Partition]
	if p == nil {
		p = s.migratingPartition(id.Partition)
	}
	if p == nil {
		return Segment{}, false
	}
	seg, ok := p.bodySegment(id.Number)
	return seg.export(p.id), ok
}

// addBodySegment adds a closed segment to the list of body segments, and returns it with its position.
func (t *tiers) addBodySegment(seg segment) segment {
	if t.bodySegments == nil {
		t.bodySegments = newSegmentList(SegmentMessagesMax, noHorizon)
	}
	seg.position = bodyPositionBit | int64(seg.number)
	seg.details = bodySegmentDetails
	t.bodySegments.insert(seg)
	return seg
}

// keepBodies makes seg a body segment of the partition, if any of the given messages has its body in seg.
func (p *partition) keepBodies(seg segment, messages []message) {
	// In a body segment, these two fields count the messages that refer to it, and the bytes that they use.
	seg.messages = 0
	seg.bytes = 0
	for i := range messages {
		if ref := messages[i].content.evicted; ref != nil && ref.Segment.Number == seg.number {
			seg.messages++
			seg.bytes += int64(ref.Length)
		}
	}
	if seg.messages == 0 {
		return
	}
	seg = p.addBodySegment(seg)
	if seg.records != nil { // the slot has yet to write it to disk
		p.closedSegments = append(p.closedSegments, seg.export(p.id))
	}
}

// releaseBody releases m's reference to a body segment, if it has one.
func (t *tiers) releaseBody(m *message) {
	if ref := m.content.evicted; ref != nil {
		t.unpin(ref.pin())
	}
}

// unpin releases references to body segments, and removes the segments that have none left.
func (t *tiers) unpin(pins ...pin) {
	for _, released := range pins {
		seg, ok := t.bodySegment(released.segment)
		if !ok {
			continue // an operator has discarded the segment
		}
		t.bodySegments.subtractFromTotals(&seg)
		seg.messages -= released.messages
		seg.bytes -= released.bytes
		if seg.messages > 0 {
			t.bodySegments.insert(seg) // adds it to the totals again
			continue
		}
		t.bodySegments.closed.Delete(seg)
		if t.bodySegments.messages == 0 {
			t.bodySegments = nil
		}
	}
}

// executeEvict handles KindEvict.
func (s *State) executeEvict(p *partition, c *Command) *Result {
	switch {
	case c.Evict.Kept:
		p.closeKept()
	case c.Evict.Log && p.ownsLog() && s.SegmentsOnDisk: // without a disk, the log's segments stay in memory anyway
		if p.log.segments.active.messages > 0 {
			p.closedSegments = append(p.closedSegments, p.log.close())
		}
		p.log.recent = nil
	case !c.Evict.Log && p.mayEvict():
		return &Result{EvictedSeqs: p.evict(p.nextToEvict(c.Evict.MaxMessages))}
	}
	return &Result{}
}

// nextToEvict returns the oldest messages whose bodies can be evicted: at most limit, and as many as fit into a
// segment.
func (p *partition) nextToEvict(limit int) []message {
	found := selection{limit: limit}
	p.selectEvictable(&found, 0)
	if !p.settings.FIFO { // the deferred messages of a FIFO queue wait for an import, and keep their bodies
		p.selectEvictable(&found, deferredSeqBit)
	}
	return found.messages
}

// selectEvictable adds the evictable messages of one range of sequence numbers to found. rangeStart is 0 for ordinary
// messages, and deferredSeqBit for deferred ones. It advances the range's cursor up to the first evictable message.
func (p *partition) selectEvictable(found *selection, rangeStart uint64) {
	deferred := rangeStart == deferredSeqBit
	cursor := p.evictCursor(deferred)
	foundAny := false
	p.messages.AscendGreaterOrEqual(message{seq: max(*cursor, rangeStart)}, func(m message) bool {
		if m.deferred() != deferred {
			return false // the end of the range
		}
		if m.content.evicted == nil && !p.isRecurring(m.seq) {
			foundAny = true
			return found.offer(m)
		}
		if !foundAny {
			*cursor = m.seq + 1
		}
		return true
	})
}

// evict moves the bodies of the given resident messages into a new body segment, and returns their sequence numbers.
func (p *partition) evict(messages []message) []uint64 {
	if len(messages) == 0 {
		return nil
	}
	p.lastSegment++
	id := SegmentID{Partition: p.id, Number: p.lastSegment}
	size := 0
	for i := range messages {
		size += messages[i].content.storedSize() + bodyFramingBytes
	}
	var w msgpack.Writer
	w.Reset(make([]byte, 0, size))

	seg := segment{oldestMs: messages[0].sentMs}
	for i := range messages {
		m := &messages[i]
		offset := len(w.Body())
		c := *m.content
		c.writeBody(&w)
		c.evicted = newBodyRef(id, offset, c.MessageID, w.Body()[offset:])
		c.body = nil
		c.attributes = nil
		c.extent = nil
		*m = p.replaceContent(m.seq, &c)
		seg.oldestMs = min(seg.oldestMs, m.sentMs)
		seg.newestMs = max(seg.newestMs, m.sentMs)
	}

	seg.records = w.Body()
	seg.size = len(seg.records)
	seg.close(p.lastSegment)
	p.keepBodies(seg, messages)
	return seqsOf(messages)
}

// replaceContent gives the resident message seq the content c, which differs only in where the body is. It returns the
// changed message.
func (p *partition) replaceContent(seq uint64, c *storedContent) message {
	old := p.mustGet(seq)
	changed := old
	changed.content = c
	p.messages.ReplaceOrInsert(changed)
	p.countBody(&old, -1)
	p.countBody(&changed, 1)
	p.releaseEntryMemory(old.content)
	p.releaseBody(&old)
	return changed
}

// inline handles KindInline. It skips messages that are gone, spilled or not evicted, because the command may come
// late. It also skips bodies with a wrong checksum.
func (p *partition) inline(c *Inline) *Result {
	result := &Result{}
	for i := range c.Bodies {
		m, ok := p.get(c.Bodies[i].Seq)
		if !ok || m.content.evicted == nil || p.keepsBodyRef(&m) {
			continue
		}
		decoded := m.toDelivered()
		if !decoded.SetBody(c.Bodies[i].Data) {
			continue
		}
		withBody := *m.content
		withBody.setBody(&decoded.Content)
		withBody.detach()
		p.replaceContent(m.seq, &withBody)
		result.InlinedSeqs = append(result.InlinedSeqs, m.seq)
	}
	return result
}

// splitWaitsForBodies reports whether a split would hand over resident messages whose bodies are on disk.
func (p *partition) splitWaitsForBodies() bool { return p.settings.FIFO && p.evictedCount > 0 }

// Repack describes a partition whose evicted bodies should come back into memory. It is a copy that later commands do
// not change.
type Repack struct {
	Partition PartitionID
	tiers     tiers
}

// Repacks returns the partitions that need a repack, in order. A partition needs one if its body segments take more
// than sparseDivisor times the bytes in use, plus allowedWaste. Only bodies of resident messages can be repacked.
func (s *State) Repacks(allowedWaste int64) (found []Repack) {
	for p := range s.listed(byWaste, -allowedWaste-1) {
		found = append(found, Repack{Partition: p.id, tiers: p.tiers.clone()})
	}
	slices.SortFunc(found, func(a, b Repack) int { return a.Partition.Compare(b.Partition) })
	return found
}

// excessWaste returns by how much the partition's body segments exceed sparseDivisor times the bytes in use. It is 0 if
// nothing can be repacked.
func (p *partition) excessWaste() int64 {
	if p.evictedCount == 0 || p.bodySegments == nil {
		return 0
	}
	return p.bodySegments.recordBytes - sparseDivisor*p.bodySegments.bytes
}

// Next returns the bodies for the next Inline command, from the messages with sequence numbers above afterSeq. The
// caller must read each body and call its SetBody. An empty result means that the repack is complete.
func (r *Repack) Next(afterSeq uint64) (bodies []InlinedBody) {
	found := selection{limit: SegmentMessagesMax}
	r.tiers.messages.AscendGreaterOrEqual(message{seq: afterSeq + 1}, func(m message) bool {
		if m.content.evicted == nil {
			return true
		}
		seg, _ := r.tiers.bodySegment(m.content.evicted.Segment.Number)
		sparse := seg.bytes*sparseDivisor < int64(seg.size)
		if sparse {
			return found.offer(m)
		}
		return true
	})
	for _, m := range found.messages {
		bodies = append(bodies, InlinedBody{Seq: m.seq, header: m.toDelivered()})
	}
	return bodies
}

func (e *Evict) check() error {
	if e.MaxMessages < 1 || e.MaxMessages > SegmentMessagesMax {
		return fmt.Errorf("eviction of %d bodies, want 1 to %d", e.MaxMessages, SegmentMessagesMax)
	}
	return nil
}
