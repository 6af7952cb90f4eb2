package queue

import "cmp"

// This file defines a stored message. Its mutable state (message) is separate from the data that the producer sent
// (storedContent), so that a receive copies only a few numbers.

// message is one stored message: its state, and a pointer to its content. The partition stores it by value in a
// copy-on-write set, and replaces the value when the state changes. The content is immutable. So a snapshot that is
// being written never sees a later change.
type message struct {
	// seq is the sequence number in the partition.
	seq uint64
	// sentMs is the time of the send. It does not decrease as seq grows, so the oldest message is the first.
	sentMs int64
	// visibleAtMs is the time from which the message is visible. Before this time the message is in flight if it has
	// been received, and delayed if not.
	visibleAtMs int64
	// firstReceiveMs and lastReceiveMs are 0 until the first receive.
	firstReceiveMs, lastReceiveMs int64
	receives                      uint32
	// moveNumber is 0 unless the message is marked for a move to another queue (move.go).
	moveNumber uint64
	content    *storedContent
	// trail is nil unless the partition knows who has handled the message (trail.go).
	trail *Trail
}

func compareMessages(a, b *message) int { return cmp.Compare(a.seq, b.seq) }

// storedContent is a Content in a form that needs less memory, with what else is immutable once a message is stored.
// It fills a size class of the allocator exactly, so one more word would cost two.
type storedContent struct {
	Header
	body []byte
	// attributes is nil for a message without any.
	attributes *attributes
	// history is nil for most messages.
	history *history
	// rare is nil for most messages too.
	rare *rareContent
	// extent is set if the body and attributes point into the buffer of a Raft entry (entrymemory.go). It is nil if they
	// have their own allocation.
	extent *extent
	// evicted is set if the body and attributes are on disk instead of in memory (spill_evict.go).
	evicted *BodyRef
}

// rareContent has the fields that few messages use, so that the others pay only for one pointer. It is immutable.
type rareContent struct {
	extras Extras
	// fromLog is zero unless the message was copied from a message log (log.go).
	fromLog logIdentity
}

func (c *storedContent) setRare(rare rareContent) {
	c.rare = nil
	if rare != (rareContent{}) {
		c.rare = new(rare)
	}
}

func (c *storedContent) extras() Extras {
	if c.rare == nil {
		return Extras{}
	}
	return c.rare.extras
}

// fromLog returns nil unless the message was copied from a message log.
func (c *storedContent) fromLog() *logIdentity {
	if c.rare == nil || c.rare.fromLog == (logIdentity{}) {
		return nil
	}
	return &c.rare.fromLog
}

// setFromLog sets the identity that the message has in its log. It is zero for a message from no log.
func (c *storedContent) setFromLog(inLog logIdentity) {
	c.setRare(rareContent{extras: c.extras(), fromLog: inLog})
}

// history is what a message remembers from before it was enqueued in this partition. It may have been in another queue,
// in a backup or in another system, or it may have had a long delay (delay.go).
type history struct {
	// sentMs is the time of the original send, and receives counts the receives in other queues.
	sentMs   int64
	receives uint32
	// sourceARN is set only for a dead letter. It names the queue in which the message failed.
	sourceARN string
}

// sourceARN returns the ARN of the queue in which a dead letter failed, and "" for any other message.
func (c *storedContent) sourceARN() string {
	if c.history == nil {
		return ""
	}
	return c.history.sourceARN
}

// attributes are a message's attributes and system attributes, as encoded by the frontend.
type attributes struct {
	attributes, system []byte
}

// set fills c from s. The body and attributes are shared with s, not copied. senderID has the same text as s.SenderID.
// It is passed separately so that many messages can share the memory of one string.
func (c *storedContent) set(s *Content, senderID string) {
	*c = storedContent{Header: s.Header}
	c.SenderID = senderID
	c.setRare(rareContent{extras: s.Extras})
	c.setBody(s)
}

// get is the inverse of set. The result has no body and no attributes while these are evicted.
func (c *storedContent) get() Content {
	s := Content{Extras: c.extras(), Header: c.Header, Body: c.body}
	s.Attributes, s.SystemAttributes = c.encodedAttributes()
	return s
}

// setBody stores references to the body, the message attributes and the system attributes of s.
func (c *storedContent) setBody(s *Content) {
	c.body = s.Body
	c.evicted = nil
	if len(s.Attributes)+len(s.SystemAttributes) > 0 {
		c.attributes = &attributes{attributes: s.Attributes, system: s.SystemAttributes}
	}
}

// detach copies the body and attributes into one new allocation of exactly their size, so that they no longer keep a
// larger buffer in memory.
func (c *storedContent) detach() {
	var data []byte
	if c.evicted == nil { // an evicted body is on disk, and needs no memory
		data = make([]byte, 0, c.storedSize())
	}
	copyOf := func(b []byte) []byte {
		from := len(data)
		data = append(data, b...)
		return subslice(data, from, len(data))
	}
	c.body = copyOf(c.body)
	if c.attributes != nil {
		c.attributes = &attributes{attributes: copyOf(c.attributes.attributes), system: copyOf(c.attributes.system)}
	}
	c.extent = nil
}

// encodedAttributes returns the attributes and the system attributes, nil if empty.
func (c *storedContent) encodedAttributes() (message, system []byte) {
	if c.attributes == nil {
		return nil, nil
	}
	return c.attributes.attributes, c.attributes.system
}

// subslice returns data[from:to], or nil if that is empty. Its capacity is its length, so that an append cannot
// overwrite the bytes after it.
func subslice(data []byte, from, to int) []byte {
	if from == to {
		return nil
	}
	return data[from:to:to]
}

// hidden reports whether the message is not visible at nowMs.
func (m *message) hidden(nowMs int64) bool { return m.visibleAtMs > nowMs }

// isMoving reports whether the message is marked for a move to another queue. Receives then no longer find it.
func (m *message) isMoving() bool { return m.moveNumber != 0 }

// isUngroupedUnread reports whether no consumer has received the message and it has no group.
func (m *message) isUngroupedUnread() bool { return m.receives == 0 && m.content.Group == "" }

// timeKey returns the message's key in an index by time.
func (m *message) timeKey() timeKey {
	return timeKey{visibleAtMs: m.visibleAtMs, seq: m.seq, neverReceived: m.receives == 0, grouped: m.content.Group != ""}
}

// originalSentMs returns when the producer sent the message, to this queue or another. For a copy from a message log,
// it returns the time of the copy (see reportedSentMs).
func (m *message) originalSentMs() int64 {
	if m.content.history != nil {
		return m.content.history.sentMs
	}
	return m.sentMs
}

// earlierReceives returns how often the message was received in other queues.
func (m *message) earlierReceives() uint32 {
	if m.content.history != nil {
		return m.content.history.receives
	}
	return 0
}

// reportedSentMs returns the SentTimestamp that consumers see: when the producer sent the message, even if that was to
// a message log or another queue.
func (m *message) reportedSentMs() int64 {
	if m.content.fromLog() != nil {
		return m.content.fromLog().sentMs
	}
	return m.originalSentMs()
}

// toDelivered returns the message as its latest receiver gets it.
func (m *message) toDelivered() Message {
	delivered := Message{
		Content: m.content.get(), Seq: m.seq, Receive: m.receives, SentMs: m.reportedSentMs(),
		FirstReceiveMs: m.firstReceiveMs, EarlierReceives: m.earlierReceives(), SourceARN: m.content.sourceARN(),
		evicted: m.content.evicted,
	}
	delivered.SizeBytes = uint32(m.content.reportedSize())
	if m.content.Compressed {
		delivered.ExpandedBytes = m.content.size()
	}
	if m.content.fromLog() != nil {
		delivered.LogSeq = m.content.fromLog().seq
	}
	return delivered
}

// digest returns a hash of the message's state. The partition keeps the sum of these hashes; see State.Digest.
func (m *message) digest() uint64 {
	h := mix(m.seq, uint64(m.sentMs))
	h = mix(h, uint64(m.visibleAtMs))
	h = mix(h, uint64(m.lastReceiveMs))
	return mix(h, uint64(m.receives)+m.moveNumber<<32) // receives fills the low 32 bits
}

// mix hashes two numbers into one. Each bit of either input changes about half of the result's bits (the finalizer of
// MurmurHash3).
func mix(a, b uint64) uint64 {
	h := a*0x9e3779b97f4a7c15 + b
	h = (h ^ h>>33) * 0xff51afd7ed558ccd
	h = (h ^ h>>33) * 0xc4ceb9fe1a85ec53
	return h ^ h>>33
}
