package queue

import (
	"slices"
	"strings"
)

// executeSend handles KindSend. A reader of a message log gets messages only from the log, so it rejects sends.
func (p *partition) executeSend(c *Command) *Result {
	if p.log != nil && !p.ownsLog() {
		return &Result{Code: BadCommand}
	}
	return p.send(c.Sends)
}

// send stores the messages in order. The result has one entry per message.
func (p *partition) send(sends []Send) *Result {
	result := newSendResult(len(sends))
	contents := make([]content, len(sends)) // one allocation, which is freed with the last message
	large := slices.ContainsFunc(sends, func(s Send) bool { return s.storedSize() >= borrowBytesMin })
	for i := range sends {
		c := &contents[i]
		if large && (sends[i].storedSize() < borrowBytesMin || sends[i].DelayMs > 0 || sends[i].Schedule != "") {
			c = new(content) // the message may not be in an extent, and would keep the bodies of the others in memory
		}
		if p.settings.exactlyOnce() {
			result.Sent[i] = p.storeOnce(&sends[i], c)
		} else {
			result.Sent[i] = p.store(&sends[i], c)
		}
	}
	return result
}

func (s *Send) storedSize() int { return len(s.Body) + len(s.Attributes) + len(s.SystemAttributes) }

// exactlyOnce reports whether the queue deduplicates sends and rejects outdated receipt handles.
func (s *Settings) exactlyOnce() bool { return s.FIFO || s.Delivery == ExactlyOnce }

// ownsLog reports whether producers append to a message log through this partition. The log's other partitions only
// read it.
func (p *partition) ownsLog() bool { return p.log != nil && p.log.id == p.id }

// store assigns the message a sequence number and stores it. c is the memory for its content. The message is visible at
// once unless it has a delay.
func (p *partition) store(s *Send, c *content) Sent {
	delayMs, longestMs := s.DelayMs, max(DelayMsMax, p.settings.Flow.MaxDelayMs)
	if p.settings.FIFO {
		// While a FIFO queue imports from an external source, new messages wait for the older ones that are still there.
		// SourceWaitMs is the delay that marks such a message (sourcewait.go).
		longestMs = SourceWaitMs
		if len(p.sourceWaiters.groups[s.Group]) > 0 {
			delayMs = SourceWaitMs
		}
	}
	if s.DelayMs > longestMs && s.Schedule == "" {
		return Sent{MessageID: s.MessageID, Code: BadCommand}
	}
	c.set(s, p.internSender(s.SenderID))
	if s.Schedule != "" {
		return p.startSchedule(s, c)
	}
	m := p.newMessage(c, delayMs)
	if p.ownsLog() {
		p.closedSegments = append(p.closedSegments, p.log.append(&m, &p.settings.Log)...)
	} else {
		p.enqueue(&m)
	}
	return Sent{MessageID: s.MessageID, Seq: m.seq}
}

// newMessage returns a message with the next sequence number, sent at the partition's current time. If the queue allows
// long delays, a delayed message is deferred (deferred.go). So is a message that waits for an external source.
func (p *partition) newMessage(c *content, delayMs int64) message {
	p.lastSeq++
	m := message{seq: p.lastSeq, sentMs: p.advancedMs, visibleAtMs: p.advancedMs + delayMs, content: c}
	if delayMs > 0 && p.settings.Flow.MaxDelayMs > 0 || delayMs == SourceWaitMs {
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

// newSendResult returns a result for this number of messages. For a single message it makes only one allocation.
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

// storeOnce is store for a queue that deduplicates: a duplicate is not stored.
func (p *partition) storeOnce(s *Send, c *content) Sent {
	if s.DedupID == "" || p.settings.FIFO && s.Group == "" {
		return Sent{MessageID: s.MessageID, Code: BadCommand}
	}
	// An encrypted message has a hashed DedupID. PlaintextDedupID matches a first attempt from before encryption was
	// turned on.
	for _, id := range [...]string{s.DedupID, s.PlaintextDedupID} {
		if id == "" {
			continue
		}
		if original, ok := p.dedup.find(p.dedupKey(s, id)); ok && original.sentMs+DedupMs > p.advancedMs {
			return Sent{MessageID: original.messageID, Seq: original.seq, Duplicate: true}
		}
	}
	sent := p.store(s, c)
	if sent.Code == OK {
		p.dedup.add(dedupEntry{seq: p.lastSeq, sentMs: p.advancedMs, messageID: sent.MessageID,
			key: p.dedupKey(s, s.DedupID)})
	}
	return sent
}
