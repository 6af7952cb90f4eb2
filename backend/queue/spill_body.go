package queue

import (
	"encoding/binary"
	"fmt"

	"github.com/cespare/xxhash/v2"

	"chasqui/node/msgpack"
)

// To save memory, the body and attributes of a message can be evicted to a segment (an immutable batch of data on disk;
// see spill_evict.go). The rest of the message, its header, then has a BodyRef. This file defines that reference, and
// how the leader puts a body back into a result before it responds.

// BodyRef says where the body and the attributes of an evicted message are stored. It is immutable.
type BodyRef struct {
	// The body, the attributes and the system attributes are three msgpack values in Segment. They take Length bytes, from
	// Offset on.
	Segment        SegmentID
	Offset, Length uint32
	// size is the total size of the three values without their encoding, and systemSize that of the system attributes.
	size, systemSize uint32
	// sum is a checksum of the bytes and the message ID. Because it covers the ID, the check also fails if the bytes are
	// intact but belong to another message.
	sum uint64
}

// bodyRefBytes is the size of an encoded BodyRef.
const bodyRefBytes = 32

func bodySum(id [16]byte, data []byte) uint64 { return mix(xxhash.Sum64(id[:]), xxhash.Sum64(data)) }

// newBodyRef returns a reference to data, the encoded body and attributes of message id. data is at the given offset in
// the segment.
func newBodyRef(segment SegmentID, offset int, id [16]byte, data []byte) *BodyRef {
	r := msgpack.NewReader(data)
	var c Content
	c.decodeBody(&r)
	return &BodyRef{
		Segment:    segment,
		Offset:     uint32(offset),
		Length:     uint32(len(data)),
		size:       uint32(c.storedSize()),
		systemSize: uint32(len(c.SystemAttributes)),
		sum:        bodySum(id, data),
	}
}

// writeBody writes the body, the attributes and the system attributes, or the reference in their place.
func (c *storedContent) writeBody(w *msgpack.Writer) {
	if c.evicted != nil {
		c.evicted.write(w)
		return
	}
	attributes, system := c.encodedAttributes()
	w.Bytes(c.body)
	w.Bytes(attributes)
	w.Bytes(system)
}

// write writes the reference in the place of a body, followed by empty attributes. Its bytes are little-endian numbers:
//
//	segment number (8) | sum (8) | offset (4) | length (4) | size (4) | system size (4)
func (b *BodyRef) write(w *msgpack.Writer) {
	data := binary.LittleEndian.AppendUint64(make([]byte, 0, bodyRefBytes), b.Segment.Number)
	data = binary.LittleEndian.AppendUint64(data, b.sum)
	for _, n := range [...]uint32{b.Offset, b.Length, b.size, b.systemSize} {
		data = binary.LittleEndian.AppendUint32(data, n)
	}
	w.Bytes(data)
	w.Bytes(nil)
	w.Bytes(nil)
}

// decodeBodyRef decodes a reference into a segment of partition id. It returns nil if data is not a valid reference.
func decodeBodyRef(id PartitionID, data []byte) *BodyRef {
	le := binary.LittleEndian
	if len(data) != bodyRefBytes {
		return nil
	}
	length := le.Uint32(data[20:])
	if length > recordBytesMax {
		return nil
	}
	return &BodyRef{
		Segment:    SegmentID{Partition: id, Number: le.Uint64(data)},
		sum:        le.Uint64(data[8:]),
		Offset:     le.Uint32(data[16:]),
		Length:     length,
		size:       le.Uint32(data[24:]),
		systemSize: le.Uint32(data[28:]),
	}
}

// In returns the bytes that b refers to. data is a piece of the segment, and offset is where that piece starts in the
// segment. In returns nil if data does not contain all referenced bytes.
func (b *BodyRef) In(data []byte, offset uint32) []byte {
	from := int(b.Offset) - int(offset)
	if from < 0 || from+int(b.Length) > len(data) {
		return nil
	}
	return subslice(data, from, from+int(b.Length))
}

// Evictable is a message that the state hands to its caller, and whose body may still be on disk. The caller must read
// the body and call SetBody before it encodes the message.
type Evictable interface {
	// BodyRef returns where the body is, or nil if the message already has its body.
	BodyRef() *BodyRef
	// SetBody gives the message the referenced bytes, without copying them. It returns false if their checksum is wrong.
	SetBody(data []byte) bool
}

// BodyRef implements Evictable.
func (m *Message) BodyRef() *BodyRef { return m.evicted }

// SetBody implements Evictable.
func (m *Message) SetBody(data []byte) bool { return m.resolve(&m.evicted, data) }

// BodyRef implements Evictable.
func (m *PendingMove) BodyRef() *BodyRef { return m.Moved.evicted }

// SetBody implements Evictable.
func (m *PendingMove) SetBody(data []byte) bool { return m.Moved.resolve(&m.Moved.evicted, data) }

// resolve gives c the bytes that a reference points to, and clears the reference. It returns false if the checksum of
// the bytes is wrong.
func (c *Content) resolve(ref **BodyRef, data []byte) bool {
	if bodySum(c.MessageID, data) != (*ref).sum {
		return false
	}
	r := msgpack.NewReader(data)
	c.decodeBody(&r)
	*ref = nil
	return true
}

// mustBeRead panics unless b is nil. Encoders call it, because a message that is sent without its body would be lost.
func (b *BodyRef) mustBeRead() {
	if b != nil {
		panic(fmt.Sprintf("a body in segment %d of partition %v was not read", b.Segment.Number, b.Segment.Partition))
	}
}

// headersOf converts the records (encoded messages) of segment id into header records: each body is replaced by a
// reference into that segment. Records that are already headers stay as they are.
func headersOf(id SegmentID, records []byte) ([]byte, error) {
	var w msgpack.Writer
	var scratch partition // decoding needs a partition only to intern sender IDs
	r := msgpack.NewReader(records)
	for r.Len() > 0 && r.Err() == nil {
		kind, values := readRecordStart(&r)
		m, body := scratch.decodeShared(&r, kind, values)
		if r.Err() != nil {
			break
		}
		if kind == recordMessage { // the record has its body
			start, end := body.offsetsIn(records)
			m.content.evicted = newBodyRef(id, start, m.content.MessageID, records[start:end])
		}
		w.ArrayLen(m.form().values + 1)
		w.Uint64(recordHeader)
		m.encode(&w)
	}
	return w.Body(), r.Finish()
}
