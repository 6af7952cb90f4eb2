package queue

import (
	"bytes"
	"fmt"

	"chasqui/node/msgpack"
)

// This file declares the fields of a message. They pass as a whole from a Send to the stored message, and from there to
// a receiver, a segment, a snapshot, another queue or a backup. A new field belongs in Extras.

// Content is a message as its producer has sent it.
type Content struct {
	Extras
	Header
	// Body, Attributes and SystemAttributes are opaque here. Package frontend/protocol encodes the last two.
	Body, Attributes, SystemAttributes []byte
}

// Header has the fields that most messages use. They stay in memory when the body is evicted.
type Header struct {
	// MessageID is the UUID that the producer gets in its response.
	MessageID [16]byte
	// SenderID names the producer's account or user.
	SenderID string
	// Group is the message group. A FIFO queue requires one. A standard queue uses it for fairness (fair.go).
	Group string
	// DedupID is the deduplication ID. Queues that deduplicate require one; for content-based deduplication the
	// frontend computes it. Other queues only return it with the message.
	DedupID string
	// DataKey is the ID of the key with which the frontend has encrypted the message (package frontend/encryption), or 0
	// if the message is not encrypted. For an encrypted message, Body also contains the attributes, and DedupID is an HMAC
	// of the producer's deduplication ID.
	DataKey uint64
	// SizeBytes is the size of the message as SQS counts it, or 0 if unknown. The partition cannot compute it for an
	// encrypted message.
	SizeBytes uint32
	// Compressed is true if the frontend has compressed the message. It then counts with SizeBytes; see CountedSize.
	Compressed bool
}

// Extras has the tagged fields of a message. They stay in memory like the Header, but a partition allocates them only
// for a message that sets one. Each needs a row in extrasTags, and its limit in Content.check.
type Extras struct{}

var extrasTags = msgpack.Tags[Extras]{}

// extrasCodec writes or reads the map of the fields that are set. There must be at least one.
func extrasCodec(f *msgpack.Fields, e *Extras) { f.Tagged(extrasTags, e) }

func (c *Content) check() error {
	for _, field := range []struct {
		name      string
		size, max int
	}{
		{"body", len(c.Body), BodyBytesMax},
		{"attributes", len(c.Attributes), AttributesBytesMax},
		{"system attributes", len(c.SystemAttributes), SystemAttributesBytesMax},
		{"sender ID", len(c.SenderID), NameBytesMax},
		{"group", len(c.Group), NameBytesMax},
		{"deduplication ID", len(c.DedupID), NameBytesMax},
	} {
		if field.size > field.max {
			return fmt.Errorf("%s of %d bytes, at most %d", field.name, field.size, field.max)
		}
	}
	return nil
}

// Detach copies the body and the attributes into new allocations, so that they do not keep the whole buffer of a Raft
// entry or a snapshot in memory.
func (c *Content) Detach() {
	c.Body = bytes.Clone(c.Body)
	c.Attributes = bytes.Clone(c.Attributes)
	c.SystemAttributes = bytes.Clone(c.SystemAttributes)
}

// ToMessage returns the content as a consumer gets it. The caller adds the state of the message.
func (c *Content) ToMessage() Message {
	m := Message{Content: *c}
	m.SizeBytes = uint32(c.ReportedSize())
	if c.Compressed {
		m.ExpandedBytes = c.CountedSize()
	}
	return m
}
