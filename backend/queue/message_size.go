package queue

import "chasqui/node/msgpack"

// A message has three sizes:
//
//	stored    the bytes that hosts keep, which the frontend may have compressed and encrypted
//	counted   what limits, caps, statistics and the memory budget count: the stored size, or what the client has sent if
//	          the message is compressed. So compression changes none of them, and a limit on a page or a batch still
//	          holds when a frontend has expanded its messages
//	reported  the size as SQS counts it, for bills
//
// The counted size is never less than the stored size.

// storedSize returns the number of bytes in the body and the attributes.
func (c *Content) storedSize() int { return len(c.Body) + len(c.Attributes) + len(c.SystemAttributes) }

// CountedSize returns the size with which the message counts against limits.
func (c *Content) CountedSize() int {
	if c.Compressed {
		return max(c.storedSize(), int(c.SizeBytes))
	}
	return c.storedSize()
}

// ReportedSize returns the size of the message as SQS counts it, or an estimate if the sender did not provide it.
func (c *Content) ReportedSize() int {
	if c.SizeBytes != 0 {
		return int(c.SizeBytes)
	}
	return len(c.Body) + len(c.Attributes)
}

// storedSize returns the number of bytes in the body and the attributes, whether they are in memory or on disk.
func (c *storedContent) storedSize() int {
	if c.evicted != nil {
		return int(c.evicted.size)
	}
	size := len(c.body)
	if c.attributes != nil {
		size += len(c.attributes.attributes) + len(c.attributes.system)
	}
	return size
}

// size returns the counted size.
func (c *storedContent) size() int {
	if c.Compressed {
		return max(c.storedSize(), int(c.SizeBytes))
	}
	return c.storedSize()
}

// reportedSize returns the size of the message as SQS counts it, or an estimate if its sender did not provide it.
func (c *storedContent) reportedSize() int {
	if c.SizeBytes != 0 {
		return int(c.SizeBytes)
	}
	if c.evicted != nil {
		return int(c.evicted.size - c.evicted.systemSize) // SQS does not count system attributes
	}
	attributes, _ := c.encodedAttributes()
	return len(c.body) + len(attributes)
}

// compressedBit marks a compressed message in its encoded SizeBytes, in commands and in records.
const compressedBit = 1 << 31

func (h *Header) encodeSize(w *msgpack.Writer) {
	encoded := h.SizeBytes
	if h.Compressed {
		encoded |= compressedBit
	}
	w.Uint64(uint64(encoded))
}

func (h *Header) decodeSize(r *msgpack.Reader) {
	encoded := r.Uint32()
	h.SizeBytes = encoded &^ compressedBit
	h.Compressed = encoded&compressedBit != 0
}
