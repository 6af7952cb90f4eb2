package queue

import (
	"slices"
	"strings"
)

// This file executes SendMessage and SendMessageBatch. The usual path is executeSend, send, store, and then
// partition.enqueue (index.go). A queue that deduplicates goes through storeOnce first.

// executeSend handles KindSend. A consumer group of a message log (log.go) gets its messages only from the log, so it
// rejects sends.
func (p *partition) executeSend(c *Command) *Result {
	if p.isConsumerGroup() {
		return &Result{Code: BadCommand}
	}
	var trail *Trail
	if c.Actor.Failure != "" { // the messages are dead letters of a subscription
		trail = p.internTrail(Trail{Cause: c.Actor})
	}
	return p.send(c.Sends, trail)
}

// send stores the messages in order. The result has one entry per message. trail may be nil.
func (p *partition) send(sends []Send, trail *Trail) *Result {
	result := newSendResult(len(sends))
	// The contents (bodies and attributes) of a batch share one allocation. It stays in memory until the last of the
	// messages is deleted, and so does everything that these contents point to.
	//
	// A large body points into the buffer of the Raft entry, while a small one is copied. A small message must not keep
	// that buffer alive through the shared allocation. So in a batch with a large body, it gets an allocation of its own.
	contents := make([]storedContent, len(sends))
	hasLargeBody := slices.ContainsFunc(sends, func(s Send) bool { return s.storedSize() >= borrowBytesMin })
	for i := range sends {
		c := &contents[i]
		if hasLargeBody && sends[i].mayBeCopied() {
			c = new(storedContent)
		}
		if p.settings.exactlyOnce() {
			result.Sent[i] = p.storeOnce(&sends[i], c, trail)
		} else {
			result.Sent[i] = p.store(&sends[i], c, trail)
		}
	}
	return result
}

// storeOnce is store for a queue that deduplicates. For a duplicate it stores nothing, and returns the original's IDs.
func (p *partition) storeOnce(s *Send, c *storedContent, trail *Trail) Sent {
	if s.DedupID == "" || (p.settings.FIFO && s.Group == "") {
		return Sent{MessageID: s.MessageID, Code: BadCommand}
	}
	// An encrypted message has a hashed DedupID. But the producer's first attempt may have been stored before encryption
	// was turned on, under the unhashed ID. So look for PlaintextDedupID too.
	for _, id := range [...]string{s.DedupID, s.PlaintextDedupID} {
		if id == "" {
			continue
		}
		if original, ok := p.findOriginal(s, id); ok && original.sentMs+DedupMs > p.clockMs {
			return Sent{MessageID: original.messageID, Seq: original.seq, Duplicate: true}
		}
	}

	sent := p.store(s, c, trail)
	if sent.Code == OK {
		p.rememberSend(s, p.clockMs)
	}
	return sent
}

// store assigns the message a sequence number and stores it. c is empty memory for its content. The message is visible
// at once unless it has a delay.
func (p *partition) store(s *Send, c *storedContent, trail *Trail) Sent {
	if !p.allowsDelay(s) {
		return Sent{MessageID: s.MessageID, Code: BadCommand}
	}
	if s.Schedule != "" && p.isScheduleOfOther(s) {
		return Sent{MessageID: s.MessageID, Code: NotOwner}
	}
	c.set(&s.Content, p.internSender(s.SenderID))
	if s.Schedule != "" {
		return p.startSchedule(s, c) // a recurring message (delay_schedule.go)
	}

	m := p.newMessage(c, p.delayFor(s))
	m.trail = trail
	if p.ownsLog() {
		p.appendToLog(&m)
	} else {
		p.enqueue(&m)
	}
	return Sent{MessageID: s.MessageID, Seq: m.seq}
}

// allowsDelay reports whether the queue allows the delay that s asks for.
func (p *partition) allowsDelay(s *Send) bool {
	switch {
	case s.Schedule != "": // a recurring message may start at any time
		return true
	case p.settings.FIFO: // its messages may have to wait for an import; see delayFor
		return s.DelayMs <= SourceWaitMs
	default: // SQS's limit applies, unless the queue permits longer delays
		return s.DelayMs <= max(DelayMsMax, p.settings.Flow.MaxDelayMs)
	}
}

// delayFor returns the delay with which a message is stored.
//
// While a FIFO queue imports from another system, new messages wait for the older ones that are still there. The
// special delay SourceWaitMs marks such a message (source_wait.go). If a message of a group waits, the later ones must
// wait too.
func (p *partition) delayFor(s *Send) int64 {
	if p.settings.FIFO && len(p.sourceWaiters.groups[s.Group]) > 0 {
		return SourceWaitMs
	}
	return s.DelayMs
}

// newMessage returns a message with the next sequence number, sent at the partition's current time. A message that may
// wait for very long is marked as deferred, which keeps it apart from the others until it is due (delay.go).
func (p *partition) newMessage(c *storedContent, delayMs int64) message {
	p.lastSeq++
	m := message{seq: p.lastSeq, sentMs: p.clockMs, visibleAtMs: p.clockMs + delayMs, content: c}
	allowsLongDelays := p.settings.Flow.MaxDelayMs > 0
	if (delayMs > 0 && allowsLongDelays) || delayMs == SourceWaitMs {
		m.seq |= deferredSeqBit
	}
	return m
}

// internSender returns a string equal to senderID that consecutive messages of one sender share. Nearly all messages of
// a queue have the same sender.
func (p *partition) internSender(senderID string) string {
	if senderID != p.lastSender {
		p.lastSender = strings.Clone(senderID)
	}
	return p.lastSender
}

// newSendResult returns a result with the given number of entries. For a single message it makes only one allocation.
func newSendResult(messages int) *Result {
	if messages != 1 {
		return &Result{Sent: make([]Sent, messages)}
	}
	r := &struct {
		result Result
		sent   [1]Sent
	}{}
	r.result.Sent = r.sent[:]
	return &r.result
}

// mayBeCopied reports whether the message may be copied out of its Raft entry's buffer as soon as it is stored
// (entrymemory.go). That is so if it is small, delayed or recurring.
//
// When the buffer is compacted later, only the messages that still point into it get new contents. A message that was
// copied at once keeps its content, so that content should not be part of the batch's shared allocation.
func (s *Send) mayBeCopied() bool {
	return s.storedSize() < borrowBytesMin || s.DelayMs > 0 || s.Schedule != ""
}

// exactlyOnce reports whether the queue deduplicates sends and rejects outdated receipt handles.
func (s *Settings) exactlyOnce() bool { return s.FIFO || s.Delivery == ExactlyOnce }
