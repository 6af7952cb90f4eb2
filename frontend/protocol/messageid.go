package protocol

import (
	"io"
	"uuid"
)

// MessageID identifies a message. It is a UUID of version 4 (RFC 9562). Request IDs and the IDs of tasks have the same
// form.
type MessageID [16]byte

// NewMessageID makes a version 4 UUID from 16 random bytes (RFC 9562, section 5.4).
func NewMessageID(random [16]byte) MessageID {
	random[6] = random[6]&0x0f | 0x40 // the version
	random[8] = random[8]&0x3f | 0x80 // the variant
	return random
}

// RandomID returns a new random ID for a message, a request or a task. source must never fail, which is true of the
// field Random of a node.Host.
func RandomID(source io.Reader) MessageID {
	var random [16]byte
	_, _ = source.Read(random[:])
	return NewMessageID(random)
}

// AppendText appends the canonical form to dst. It has 36 characters: groups of 8, 4, 4, 4 and 12 hexadecimal digits,
// with hyphens between them.
func (id MessageID) AppendText(dst []byte) []byte {
	dst, _ = uuid.UUID(id).AppendText(dst) // it never fails
	return dst
}

// String returns the canonical form.
func (id MessageID) String() string { return uuid.UUID(id).String() }
