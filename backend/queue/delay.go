package queue

// SQS delays a message for at most 15 minutes. A queue can permit longer delays (Flow.MaxDelayMs), and then defers all
// its delayed messages: it keeps them apart from the others. Their sequence numbers have deferredSeqBit, so they sort
// after all others in partition.messages, and affect neither the order nor the retention of the others.
//
// When a deferred message is due, it becomes an ordinary message with the next sequence number. Its retention begins
// then, but consumers see the time of its original send. Until then it may be on disk (spill_delayed.go).
//
// Recurring messages (delay_schedule.go) and FIFO messages that wait for an import (source_wait.go) are deferred too.

// LongDelayMsMax bounds Flow.MaxDelayMs: ten years.
const LongDelayMsMax = 3653 * 24 * 60 * 60 * 1000

// deferredSeqBit is set in the sequence numbers of deferred messages. The other bits are an ordinary sequence number.
// With this bit, a number still stays below 1<<53, so JavaScript can represent it exactly.
const deferredSeqBit = 1 << 51

// noDelay is the delay of a message that is visible at once.
const noDelay = 0

// BeforeDeferred is the position just below the sequence numbers of deferred messages.
const BeforeDeferred = deferredSeqBit - 1

// IsDeferred reports whether a sequence number from a scan of a queue with a leader belongs to a deferred message.
func IsDeferred(seq uint64) bool { return seq > BeforeDeferred && seq < notLoadedBit }

// deferred reports whether the message is deferred.
func (m *message) deferred() bool { return m.seq >= deferredSeqBit }

// deferred reports whether the key belongs to a deferred message.
func (k timeKey) deferred() bool { return k.seq >= deferredSeqBit }

// assignedSeq returns the sequence number that the partition has assigned to the message, without deferredSeqBit.
func (m *message) assignedSeq() uint64 { return m.seq &^ deferredSeqBit }

// releaseDeferred turns the deferred message m into an ordinary one. The caller has taken m out of the index hidden. If
// delayMs is above 0, the new message stays delayed until delayMs after its original send.
func (p *partition) releaseDeferred(m message, delayMs int64) {
	c := *m.content
	c.history = &history{sentMs: m.reportedSentMs()} // keeps the time of the original send for consumers
	if at := scheduleIndex(p.schedules, m.seq); at >= 0 {
		p.fireSchedule(at, m, &c) // a recurring message stays, and only a copy is released
	} else {
		p.discard(m)
	}

	p.lastSeq++
	// The message arrives in the queue at its due time. If it is released before that time, it arrives now. Most messages
	// that wait for an import are released early.
	atMs := min(m.visibleAtMs, p.clockMs)
	due := &message{seq: p.lastSeq, sentMs: atMs, visibleAtMs: atMs, content: &c, trail: m.trail}
	if delayMs > 0 {
		due.visibleAtMs = max(atMs, m.sentMs+delayMs)
	}
	if p.settings.FIFO && p.spilledMain != nil { // earlier messages of its group may be on disk, and it must follow them
		p.appendSpilled(due)
		return
	}
	p.add(due)
}

// latestResident returns the newest message in memory that is not deferred, or false if there is none.
func (p *partition) latestResident() (message, bool) {
	// Every send gets here, and most queues have no deferred messages. So try the last message first.
	if last, ok := p.messages.Max(); !ok || !last.deferred() {
		return last, ok
	}
	return p.messages.LastBefore(message{seq: deferredSeqBit})
}

// countDeferred corrects the counts of a look-ahead, which predicts the partition's state at l.nowMs (lookahead.go). So
// far the look-ahead has treated each deferred message that becomes due like an ordinary message that becomes visible.
// That is wrong if the message recurs, or if it also expires by l.nowMs.
func (l *lookAhead) countDeferred() {
	for _, key := range l.newlyVisible { // the earliest comes first
		if !key.deferred() {
			continue
		}
		m := l.p.mustGet(key.seq)
		size := int64(m.content.size())
		if l.p.isRecurring(key.seq) { // a copy becomes visible, and the recurring message stays delayed
			l.delayed++
			l.total++
			l.bytes += size
		}
		if key.visibleAtMs <= l.p.horizonAt(l.nowMs) { // it is released, and then also expires by l.nowMs
			l.total--
			l.bytes -= size
			l.undelivered++
		} else if l.firstDueMs == 0 {
			l.firstDueMs = key.visibleAtMs
		}
	}
}
