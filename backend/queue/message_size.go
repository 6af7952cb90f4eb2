package queue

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
func (s *Send) storedSize() int { return len(s.Body) + len(s.Attributes) + len(s.SystemAttributes) }

// CountedSize returns the size with which the message counts against limits.
func (s *Send) CountedSize() int {
	if s.Compressed {
		return max(s.storedSize(), int(s.SizeBytes))
	}
	return s.storedSize()
}

// reportedSize returns the size of the message as SQS counts it, or an estimate if the sender did not provide it.
func (s *Send) reportedSize() int {
	if s.SizeBytes != 0 {
		return int(s.SizeBytes)
	}
	return len(s.Body) + len(s.Attributes)
}

// ExpandedBytes returns Message.ExpandedBytes for the message.
func (s *Send) ExpandedBytes() int {
	if s.Compressed {
		return s.CountedSize()
	}
	return 0
}

// storedSize returns the number of bytes in the body and the attributes, whether they are in memory or on disk.
func (c *content) storedSize() int {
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
func (c *content) size() int {
	if c.compressed {
		return max(c.storedSize(), int(c.sizeBytes))
	}
	return c.storedSize()
}

// reportedSize returns the size of the message as SQS counts it, or an estimate if its sender did not provide it.
func (c *content) reportedSize() int {
	if c.sizeBytes != 0 {
		return int(c.sizeBytes)
	}
	if c.evicted != nil {
		return int(c.evicted.size - c.evicted.systemSize) // SQS does not count system attributes
	}
	attributes, _ := c.encodedAttributes()
	return len(c.body) + len(attributes)
}

// compressedBit marks a compressed message in its encoded SizeBytes, in commands and in records.
const compressedBit = 1 << 31

func encodeSize(sizeBytes uint32, compressed bool) uint64 {
	if compressed {
		return uint64(sizeBytes | compressedBit)
	}
	return uint64(sizeBytes)
}

func decodeSize(encoded uint32) (sizeBytes uint32, compressed bool) {
	return encoded &^ compressedBit, encoded&compressedBit != 0
}
