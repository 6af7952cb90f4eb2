package queue

import (
	"cmp"
	"slices"
)

// message is one stored message: its state, and a pointer to its content. It is a value in the partition's set, and a
// change of state replaces it there. No snapshot ever sees such a change: the set copies pages that it shares with a
// snapshot before it writes to them, and content is never written to after its creation.
type message struct {
	seq uint64
	// sentMs is the time of the send. It does not decrease as seq grows, so the oldest message is the first.
	sentMs int64
	// visibleAtMs is the time from which the message is visible. Before this time the message is in flight if it has
	// been received, and delayed if not.
	visibleAtMs int64
	// firstReceiveMs and lastReceiveMs are 0 until the first receive.
	firstReceiveMs, lastReceiveMs int64
	receives                      uint32
	// move is the number of the message's move to another queue, 0 unless it is marked for one.
	move    uint64
	content *content
}

func compareMessages(a, b *message) int { return cmp.Compare(a.seq, b.seq) }

// content is what a producer sent. It is immutable once it is stored.
type content struct {
	messageID                [16]byte
	body                     []byte
	senderID, group, dedupID string
	// dataKey is the data key that the message is encrypted with, 0 if it is not.
	dataKey uint64
	// sizeBytes is Send.SizeBytes.
	sizeBytes uint32
	// attributes is nil for a message without any.
	attributes *attributes
	// previousQueue is nil for a message that has been in no other queue.
	previousQueue *origin
	// fromLog is nil for a message that does not come from a log (log.go).
	fromLog *logOrigin
	// extent says which log entry's memory the bytes are in. It is nil if the content has its own memory.
	extent *extent
	// evicted is nil unless the body and the attributes are in a segment instead (evict.go).
	evicted *BodyRef
}

// attributes are a message's attributes and system attributes, as encoded by the frontend.
type attributes struct {
	attributes, system []byte
}

// set copies the fields of s, which includes references to its bytes. senderID is a string equal to s.SenderID that
// several contents may share.
func (c *content) set(s *Send, senderID string) {
	*c = content{messageID: s.MessageID, senderID: senderID, group: s.Group, dedupID: s.DedupID,
		dataKey: s.DataKey, sizeBytes: s.SizeBytes}
	c.setBody(s.Body, s.Attributes, s.SystemAttributes)
}

func (c *content) setBody(body, ofMessage, system []byte) {
	c.body, c.evicted = body, nil
	if len(ofMessage)+len(system) > 0 {
		c.attributes = &attributes{ofMessage, system}
	}
}

// detach copies the content's bytes to their own memory, one allocation of exactly their size.
func (c *content) detach() {
	var data []byte
	if c.evicted == nil { // otherwise size counts bytes that are on the disk
		data = make([]byte, 0, c.size())
	}
	own := func(b []byte) []byte {
		from := len(data)
		data = append(data, b...)
		return part(data, from, len(data))
	}
	c.body = own(c.body)
	if c.attributes != nil {
		c.attributes = &attributes{own(c.attributes.attributes), own(c.attributes.system)}
	}
	c.extent = nil
}

// size returns the number of bytes in the body and the attributes, wherever they are.
func (c *content) size() int {
	if c.evicted != nil {
		return int(c.evicted.size)
	}
	size := len(c.body)
	if c.attributes != nil {
		size += len(c.attributes.attributes) + len(c.attributes.system)
	}
	return size
}

// reportedSize returns the size of the message as SQS counts it, or an estimate if its sender did not provide it.
func (c *content) reportedSize() int {
	if c.sizeBytes != 0 {
		return int(c.sizeBytes)
	}
	if c.evicted != nil {
		return int(c.evicted.size - c.evicted.systemSize)
	}
	attributes, _ := c.encodedAttributes()
	return len(c.body) + len(attributes)
}

// encodedAttributes returns the attributes and the system attributes, nil if empty.
func (c *content) encodedAttributes() (message, system []byte) {
	if c.attributes == nil {
		return nil, nil
	}
	return c.attributes.attributes, c.attributes.system
}

// part returns data[from:to], or nil if that is empty. Its capacity is its length, so that an append cannot overwrite
// the bytes behind it.
func part(data []byte, from, to int) []byte {
	if from == to {
		return nil
	}
	return data[from:to:to]
}

// hidden reports whether the message is not visible at nowMs.
func (m *message) hidden(nowMs int64) bool { return m.visibleAtMs > nowMs }

// fresh reports whether no consumer has received the message and it has no group.
func (m *message) fresh() bool { return m.receives == 0 && m.content.group == "" }

// timeKey returns the message's key in an index by time.
func (m *message) timeKey() timeKey {
	return timeKey{visibleAtMs: m.visibleAtMs, seq: m.seq, delayed: m.receives == 0, grouped: m.content.group != ""}
}

// reportedSentMs returns when the producer sent the message, as consumers are told.
func (m *message) reportedSentMs() int64 {
	if m.content.fromLog != nil {
		return m.content.fromLog.sentMs
	}
	return m.originalSentMs()
}

// toDelivered returns the message as its latest receiver gets it.
func (m *message) toDelivered() Message {
	attributes, system := m.content.encodedAttributes()
	delivered := Message{
		MessageID: m.content.messageID, Seq: m.seq, Receive: m.receives,
		Body: m.content.body, Attributes: attributes, SystemAttributes: system,
		SenderID: m.content.senderID, Group: m.content.group, DedupID: m.content.dedupID, DataKey: m.content.dataKey,
		SentMs: m.reportedSentMs(), FirstReceiveMs: m.firstReceiveMs, EarlierReceives: m.earlierReceives(),
		SizeBytes: m.content.reportedSize(), evicted: m.content.evicted,
	}
	if m.content.fromLog != nil {
		delivered.Sequence = m.content.fromLog.seq
	}
	if m.content.previousQueue != nil {
		delivered.SourceARN = m.content.previousQueue.sourceARN
	}
	return delivered
}

// digest is the message's share in its partition's sum.
func (m *message) digest() uint64 {
	h := mix(m.seq, uint64(m.sentMs))
	h = mix(h, uint64(m.visibleAtMs))
	h = mix(h, uint64(m.lastReceiveMs))
	return mix(h, uint64(m.receives)+m.move<<32)
}

// mix combines two numbers so that each bit of either changes about half of the result's (the finalizer of
// MurmurHash3).
func mix(a, b uint64) uint64 {
	h := a*0x9e3779b97f4a7c15 + b
	h = (h ^ h>>33) * 0xff51afd7ed558ccd
	h = (h ^ h>>33) * 0xc4ceb9fe1a85ec53
	return h ^ h>>33
}

// A message's bytes arrive in a log entry and stay in the entry's memory, because copying them would cost as much as
// the rest of a send. So the memory of an entry is in use as long as one message in it is left. One small message
// could thus keep a megabyte. To prevent that, the remaining messages are copied to their own memory when they
// use less than half of the entry. The entry's memory is then free. (Log-structured memory works the same way: Rumble
// et al., FAST 2014.) Slabs would need the copy too.
//
//	entry   [head|message 1|head|message 2|delete|message 3|...]
//	              1..3 of partition A            8..9 of B            its extents
//
// None of this is part of the state. Replicas may differ in it, and a snapshot contains only the messages' bytes.
// When a message's bytes move, its content is replaced and not written to, because a snapshot that is being written
// may still use the old one.

// borrowBytesMin is the size in bytes from which a message stays in its entry's memory. Smaller ones are copied:
// an entry has some 50 bytes and the names around each message, and these should be little in comparison.
const borrowBytesMin = 256

// entryMemories is the memory of log entries that the messages of a state use.
type entryMemories struct {
	// open is the memory of the entry that is being applied, nil between entries.
	open *entryMemory
	// sparse are the entries that have become less than half used while open is applied. They are compacted at its
	// end, because a batch of deletes usually removes their other messages too.
	sparse []*entryMemory
	// unused is how many bytes of all entries are kept although no message uses them.
	unused int64
}

// entryMemory is the memory of one log entry.
type entryMemory struct {
	// bytes is the size of the entry, and used is how much of it messages use.
	bytes, used int
	extents     []*extent
}

// extent is the part of an entry that belongs to one partition. Its messages have numbers from first to last, but not
// all of these need to be in the entry.
type extent struct {
	entry       *entryMemory // nil once the messages have moved out
	partition   *partition
	first, last uint64
	used        int
}

func compareExtents(a, b **extent) int { return cmp.Compare((*a).first, (*b).first) }

// BeginEntry says that the commands which are applied until EndEntry were decoded from operations. All operations
// must be parts of one allocation that holds little else, and that is never modified afterwards. Messages may then keep
// that memory. The messages of a command that is applied outside of an entry are copied.
func (m *State) BeginEntry(operations [][]byte) {
	r := &entryMemory{}
	for _, operation := range operations {
		r.bytes += len(operation)
	}
	m.memory.open = r
}

// EndEntry ends what BeginEntry began.
func (m *State) EndEntry() {
	r := m.memory.open
	m.memory.open = nil
	if len(r.extents) > 0 {
		m.memory.unused += int64(r.bytes - r.used)
		m.memory.compact(r)
	}
	for _, sparse := range m.memory.sparse {
		m.memory.compact(sparse)
	}
	m.memory.sparse = slices.Delete(m.memory.sparse, 0, len(m.memory.sparse))
}

// retainEntryMemory decides where the bytes of c, the content of message seq, stay: in the memory of the log entry if
// they may, and otherwise in their own.
func (p *partition) retainEntryMemory(c *content, seq uint64) {
	r, size := p.memory.open, c.size()
	if r == nil || size < borrowBytesMin {
		c.detach()
		return
	}
	if p.extent == nil || p.extent.entry != r {
		p.extent = &extent{entry: r, partition: p, first: seq}
		r.extents = append(r.extents, p.extent)
		p.extents.ReplaceOrInsert(p.extent)
	}
	c.extent = p.extent
	c.extent.last = seq
	c.extent.used += size
	r.used += size
}

// releaseEntryMemory is called when a message with content c is removed.
func (p *partition) releaseEntryMemory(c *content) {
	e := c.extent
	if e == nil || e.entry == nil {
		return
	}
	e.used -= c.size()
	if e.used == 0 {
		p.extents.Delete(e)
		p.extent = nil
	}
	p.memory.release(e.entry, c.size())
}

// releaseAllEntryMemory is called when all messages are removed.
func (p *partition) releaseAllEntryMemory() {
	p.extents.Ascend(func(e *extent) bool {
		used := e.used
		e.used = 0
		p.memory.release(e.entry, used)
		return true
	})
}

// release says that some bytes of r are no longer used.
func (y *entryMemories) release(r *entryMemory, bytes int) {
	wasSparse := r.isSparse()
	r.used -= bytes
	if r == y.open {
		return // more messages may come; EndEntry calls compact
	}
	y.unused += int64(bytes)
	if y.open == nil {
		y.compact(r)
	} else if r.isSparse() && !wasSparse {
		y.sparse = append(y.sparse, r)
	}
}

func (r *entryMemory) isSparse() bool { return r.used*2 < r.bytes }

// compact copies the messages out of an entry's memory if less than half of it is used.
func (y *entryMemories) compact(r *entryMemory) {
	if !r.isSparse() {
		return
	}
	for _, e := range r.extents {
		if e.used > 0 {
			e.partition.detachExtent(e)
		}
		e.entry = nil
	}
	r.extents = nil
	y.unused -= int64(r.bytes - r.used)
}

// detachExtent copies the messages of e to their own memory.
func (p *partition) detachExtent(e *extent) {
	var moving []message
	p.messages.AscendGreaterOrEqual(message{seq: e.first}, func(m message) bool {
		if m.content.extent == e {
			moving = append(moving, m)
		}
		return m.seq < e.last
	})
	for _, m := range moving {
		moved := *m.content
		moved.detach()
		m.content = &moved
		p.messages.ReplaceOrInsert(m)
	}
	p.extents.Delete(e)
}
