package queue

// A queue that permits long delays (Flow.DelayMs) keeps its delayed messages apart from the others. They have numbers
// from laterSeqs on, so they stand behind all others in partition.messages, and no order or retention of the others
// depends on them. When a message is due, it becomes a new message with the next number. Its retention begins then, and
// consumers are told when it was sent. Until then it may be on the disk (far.go).

// LongDelayMsMax bounds Flow.DelayMs: ten years.
const LongDelayMsMax = 3653 * 24 * 60 * 60 * 1000

// laterSeqs is a bit in the numbers of messages that wait for their time. The other bits are what the latest message
// had as its number. Numbers stay below 1<<53, because browsers show them.
const laterSeqs = 1 << 51

// BeforeLater is a sequence number after which Peek finds only messages that wait for their time.
const BeforeLater = laterSeqs - 1

// Waits reports whether a sequence number is that of a message which waits for its time.
func Waits(seq uint64) bool { return seq > BeforeLater && seq < Unopened }

// later reports whether the message waits apart from the others.
func (m *message) later() bool { return m.seq >= laterSeqs }

// beDue makes a message that has waited apart, and is in no index any more, one of the others. It is delayed until
// delayMs after its send.
func (p *partition) beDue(m message, delayMs int64) {
	c := *m.content
	c.origin = &origin{sentMs: m.toldSentMs()}
	if at := scheduleOf(p.schedules, m.seq); at >= 0 {
		p.serve(at, m, &c)
	} else {
		p.discard(m)
	}
	p.lastSeq++
	atMs := min(m.visibleAtMs, p.advancedMs) // it may be free earlier
	due := &message{seq: p.lastSeq, sentMs: atMs, visibleAtMs: atMs, content: &c}
	if delayMs > 0 {
		due.visibleAtMs = max(atMs, m.sentMs+delayMs)
	}
	if p.settings.FIFO && p.line != nil { // which may have others of its group
		p.grow(due)
		return
	}
	p.add(due)
}

// latestOpen returns the latest open message that does not wait apart.
func (p *partition) latestOpen() (latest message, ok bool) {
	if latest, ok = p.messages.Max(); !ok || !latest.later() { // as on most queues, for each message that is sent
		return latest, ok
	}
	latest, ok = message{}, false
	p.messages.DescendLessThan(message{seq: laterSeqs}, func(m message) bool {
		latest, ok = m, true
		return false
	})
	return latest, ok
}

// passLater counts what becomes of the messages that wait apart.
func (l *lookAhead) passLater() {
	for _, at := range l.appeared {
		if at.seq < laterSeqs {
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
