package queue

import "chasqui/node/msgpack"

// This file encodes and decodes one stored message as a record. Snapshots use this format, and so do segments (batches
// of messages on disk). The caller writes the array header and the record's kind. Values after "|" are optional
// (codec_forms.go):
//
//	seq, sent ms, visible at ms, first receive ms, last receive ms, receives,
//	message id, body, attributes, system attributes, sender id, group, dedup id
//	| original sent ms, earlier receives, source ARN | data key | size, with compressedBit
//	| sequence number in a message log | trail | the tagged fields of Extras
//
// For a message that was copied from a message log, "original sent ms" is when it was sent to the log.

// recordKind returns recordHeader if the message's body is on disk, and otherwise recordMessage. A header record has a
// reference in the place of the body.
func (m *message) recordKind() uint64 {
	if m.content.evicted != nil {
		return recordHeader
	}
	return recordMessage
}

// encode writes the values of the message's record.
func (m *message) encode(w *msgpack.Writer) {
	w.Uint64(m.seq)
	w.Int64(m.sentMs)
	w.Int64(m.visibleAtMs)
	w.Int64(m.firstReceiveMs)
	w.Int64(m.lastReceiveMs)
	w.Uint64(uint64(m.receives))
	c := m.content
	w.Bytes(c.MessageID[:])
	c.writeBody(w)
	c.encodeNames(w)

	var earlier history
	var logSeq uint64
	if inLog := c.fromLog(); inLog != nil {
		earlier.sentMs = inLog.sentMs
		logSeq = inLog.seq
	} else if c.history != nil {
		earlier = *c.history
	}
	form := m.form()
	if form.has(withOrigin) {
		w.Int64(earlier.sentMs)
		w.Uint64(uint64(earlier.receives))
		w.String(earlier.sourceARN)
	}
	if form.has(withKey) {
		w.Uint64(c.DataKey)
	}
	if form.has(withSize) {
		c.encodeSize(w)
	}
	if form.has(withLogSeq) {
		w.Uint64(logSeq)
	}
	if form.has(withTrail) {
		trail := m.trail
		if trail == nil {
			trail = &Trail{}
		}
		w.Value(trail)
	}
	if form.has(withTags) {
		w.Tagged(extrasTags, &c.rare.extras)
	}
}

// decodeMessage reads what message.encode wrote. kind is the record's kind, and values is its number of values. The
// message gets its own copy of its bytes. The caller checks r.Err.
func (p *partition) decodeMessage(r *msgpack.Reader, kind uint64, values int) message {
	m, _ := p.decodeShared(r, kind, values)
	if r.Err() == nil {
		m.content.detach()
	}
	return m
}

// decodeRecord reads the next record of a segment, with its array header and kind. The caller checks r.Err.
func (p *partition) decodeRecord(r *msgpack.Reader) message {
	kind, values := readRecordStart(r)
	return p.decodeMessage(r, kind, values)
}

// bodySpan says where the encoded body and attributes of a record are in a reader's input. A reader knows only how many
// bytes it has left, so the span has the bytes left before the body was read, and afterwards.
type bodySpan struct{ leftBefore, leftAfter int }

// offsetsIn returns where the span starts and ends in the reader's input.
func (b bodySpan) offsetsIn(input []byte) (start, end int) {
	return len(input) - b.leftBefore, len(input) - b.leftAfter
}

// decodeShared is decodeMessage for a message that shares the memory of r. It also says where the body is in r's input.
func (p *partition) decodeShared(r *msgpack.Reader, kind uint64, values int) (m message, body bodySpan) {
	if kind != recordMessage && kind != recordHeader {
		r.Fail("a record of kind %d in a segment", kind)
	}
	form, ok := storedForms.ofLength(values)
	if !ok {
		r.Fail("message with %d values", values)
	}

	m = message{
		seq: r.Uint64(), sentMs: r.Int64(), visibleAtMs: r.Int64(),
		firstReceiveMs: r.Int64(), lastReceiveMs: r.Int64(), receives: r.Uint32(),
	}
	var s Content
	r.BytesInto(s.MessageID[:])
	body.leftBefore = r.Len()
	s.decodeBody(r)
	body.leftAfter = r.Len()
	var evicted *BodyRef
	if kind == recordHeader {
		evicted = decodeBodyRef(p.id, s.Body)
		s.Body = nil
		if evicted == nil {
			r.Fail("message %d has a damaged reference", m.seq)
		}
	}
	s.decodeNames(r)

	var earlier *history
	if form.has(withOrigin) {
		earlier = &history{sentMs: r.Int64(), receives: r.Uint32(), sourceARN: r.String(NameBytesMax)}
	}
	if form.has(withKey) {
		s.DataKey = r.Uint64()
	}
	if form.has(withSize) {
		s.decodeSize(r)
	}
	var inLog logIdentity
	if form.has(withLogSeq) {
		switch logSeq := r.Uint64(); {
		case logSeq != 0: // the section of the origin then only carries the time of the send to the log
			inLog = logIdentity{seq: logSeq, sentMs: earlier.sentMs}
			earlier = nil
		case *earlier == history{}:
			earlier = nil
		}
	}
	if form.has(withTrail) {
		trail := &Trail{}
		r.Value(trail)
		m.trail = p.internTrail(*trail)
	}
	if form.has(withTags) {
		s.Extras = r.TaggedValue(extrasTags)
	}

	if r.Err() == nil {
		m.content = &storedContent{}
		m.content.set(&s, p.internSender(s.SenderID))
		m.content.history = earlier
		m.content.setFromLog(inLog)
		m.content.evicted = evicted
	}
	return m, body
}
