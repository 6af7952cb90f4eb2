package queue

import "strings"

// executeSend is the effect of KindSend. A consumer group gets messages only through its log.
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
	for i := range sends {
		if p.settings.exactlyOnce() {
			result.Sent[i] = p.storeOnce(&sends[i], &contents[i])
		} else {
			result.Sent[i] = p.store(&sends[i], &contents[i])
		}
	}
	return result
}

// exactlyOnce reports whether sends are deduplicated and outdated handles refused.
func (s *Settings) exactlyOnce() bool { return s.FIFO || s.Delivery == ExactlyOnce }

// ownsLog reports whether the partition is one of the log's own queue.
func (p *partition) ownsLog() bool { return p.log != nil && p.log.id == p.id }

// store gives the message a sequence number, and stores it with its content at c. The message is visible, or delayed if
// it has a delay.
func (p *partition) store(s *Send, c *content) Sent {
	delayMs, longestMs := s.DelayMs, max(DelayMsMax, p.settings.Flow.MaxDelayMs)
	if p.settings.FIFO {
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

// newMessage returns a message that comes now.
func (p *partition) newMessage(c *content, delayMs int64) message {
	p.lastSeq++
	m := message{seq: p.lastSeq, sentMs: p.advancedMs, visibleAtMs: p.advancedMs + delayMs, content: c}
	if delayMs > 0 && p.settings.Flow.MaxDelayMs > 0 || delayMs == SourceWaitMs {
		m.seq |= deferredSeqBit
	}
	return m
}

// internSender returns senderID, as the same string for consecutive messages of one sender. Nearly all messages of a
// queue have the same sender.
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
