package queue

// A queue that permits long delays (Flow.MaxDelayMs) keeps its delayed messages apart from the others. They have
// numbers from deferredSeqBit on, so they stand behind all others in partition.messages, and no order or retention of
// the others depends on them. When a message is due, it becomes a new message with the next number. Its retention
// begins then, and consumers are told when it was sent. Until then it may be on the disk (spill_delayed.go).

// LongDelayMsMax bounds Flow.MaxDelayMs: ten years.
const LongDelayMsMax = 3653 * 24 * 60 * 60 * 1000

// deferredSeqBit is a bit in the numbers of messages that wait for their time. The other bits are what the latest
// message had as its number. Numbers stay below 1<<53, because browsers show them.
const deferredSeqBit = 1 << 51

// BeforeDeferred is a sequence number after which Peek finds only messages that wait for their time.
const BeforeDeferred = deferredSeqBit - 1

// IsDeferred reports whether a sequence number is that of a message which waits for its time.
func IsDeferred(seq uint64) bool { return seq > BeforeDeferred && seq < NotLoadedBit }

// deferred reports whether the message waits apart from the others.
func (m *message) deferred() bool { return m.seq >= deferredSeqBit }

// releaseDeferred makes a message that has waited apart, and is in no index any more, one of the others. It is delayed
// until delayMs after its send.
func (p *partition) releaseDeferred(m message, delayMs int64) {
	c := *m.content
	c.origin = &origin{sentMs: m.reportedSentMs()}
	if at := scheduleOf(p.schedules, m.seq); at >= 0 {
		p.fireSchedule(at, m, &c)
	} else {
		p.discard(m)
	}
	p.lastSeq++
	atMs := min(m.visibleAtMs, p.advancedMs) // it may be free earlier
	due := &message{seq: p.lastSeq, sentMs: atMs, visibleAtMs: atMs, content: &c}
	if delayMs > 0 {
		due.visibleAtMs = max(atMs, m.sentMs+delayMs)
	}
	if p.settings.FIFO && p.spilled != nil { // which may have others of its group
		p.appendSpilled(due)
		return
	}
	p.add(due)
}

// latestResident returns the latest open message that does not wait apart.
func (p *partition) latestResident() (latest message, ok bool) {
	if latest, ok = p.messages.Max(); !ok || !latest.deferred() { // as on most queues, for each message that is sent
		return latest, ok
	}
	latest, ok = message{}, false
	p.messages.DescendLessThan(message{seq: deferredSeqBit}, func(m message) bool {
		latest, ok = m, true
		return false
	})
	return latest, ok
}

// countDeferred counts what becomes of the messages that wait apart.
func (l *lookAhead) countDeferred() {
	for _, at := range l.appeared {
		if at.seq < deferredSeqBit {
			continue
		}
		m := l.p.mustGet(at.seq)
		copies := countOf(scheduleOf(l.p.schedules, at.seq) >= 0) // the schedule waits on
		l.delayed += copies
		if at.visibleAtMs+l.p.settings.RetentionMs <= l.nowMs {
			copies--
			l.unread++
		} else if l.dueMs == 0 {
			l.dueMs = at.visibleAtMs
		}
		l.total += copies
		l.bytes += int64(copies * m.content.size())
	}
}
