package queue

import (
	"cmp"
	"maps"
	"slices"
)

// This file is the receiving side of a move (move.go): it stores messages that come from another partition, such as
// dead letters. That other partition is the origin. It numbers its moves, and sends them here in a transfer command.
// The receiving partition remembers the latest number of each origin, so a retried transfer stores nothing twice. A
// restore from a backup uses the same command, with artificial origins.

// Transfer is the payload of KindTransfer.
type Transfer struct {
	// Origin is the partition that the messages come from.
	Origin PartitionID
	// Messages are some of the origin's moves, in the order of their numbers.
	Messages []Moved
}

// BackupOrigin returns the artificial origin for messages that are restored from one file of a backup (package
// backend/backup). No real partition has such an ID.
func BackupOrigin(backup uint64, file uint16) PartitionID {
	return PartitionID{Queue: backup | backupQueueBit, Partition: file}
}

// LogOrigin returns the artificial origin for messages that are restored into one partition of a message log (log.go).
// A log is owned by one queue, and further queues (its consumer groups) read it too. Messages with this origin are
// appended to the log, so all these queues get them. Messages from any other origin bypass the log, and reach only the
// queue that owns it.
func LogOrigin(backup uint64, partition uint16) PartitionID {
	return PartitionID{Queue: backup | backupQueueBit, Partition: partition | logPartitionBit}
}

// backupQueueBit marks the artificial origins. No real queue ID has this bit.
const backupQueueBit = 1 << 63

// FromBackup reports whether the ID comes from BackupOrigin or LogOrigin.
func (id PartitionID) FromBackup() bool { return id.Queue&backupQueueBit != 0 }

// ToLog reports whether the ID comes from LogOrigin, and if so returns the partition that was passed to it.
func (id PartitionID) ToLog() (partition uint16, ok bool) {
	return id.Partition &^ logPartitionBit, id.FromBackup() && id.Partition&logPartitionBit != 0
}

// Moved is a message as it arrives in another queue.
type Moved struct {
	Send
	// Number is the number of the move. It is at least 1, and grows with every move of the origin.
	Number uint64
	// SourceARN is set for a dead letter, and names the queue in which it failed. If it is empty, the message arrives as
	// if it had been sent here.
	SourceARN string
	// SentMs is when the producer sent the message, and Receives is how often it was received in earlier queues. They are
	// set for dead letters and for messages from a backup. If SourceARN is empty, the retention period counts from the
	// message's arrival here, even if SentMs is set.
	//
	// With a LogOrigin, Receives has another meaning; see readByLogOwner.
	SentMs   int64
	Receives uint32
	// Trail may be nil. If it has a Deletion, the message comes from a backup, and is kept instead of delivered.
	Trail *Trail

	evicted *BodyRef // not nil if the body must still be read from disk; see Evictable
}

// readByLogOwner is for a message with a LogOrigin. It reports whether the queue that owns the log had read the message
// before the backup. The backup marks such a message with a Receives of 1.
func (m *Moved) readByLogOwner() bool { return m.Receives > 0 }

// Message returns the message as a consumer would get it.
func (m *Moved) Message() Message {
	delivered := m.ToMessage()
	delivered.SentMs = m.SentMs
	delivered.EarlierReceives = m.Receives
	delivered.SourceARN = m.SourceARN
	return delivered
}

// arrival is what a partition remembers of the moves from one origin.
type arrival struct {
	// number is the number of the latest move, and atMs the time of its arrival.
	number uint64
	atMs   int64
}

// executeTransfer handles KindTransfer. It stores the messages that have not arrived before. The queue's delay does not
// apply to them, because it is only for producers. Nor does deduplication, because two different messages with the same
// deduplication ID may move here.
func (p *partition) executeTransfer(c *Command) *Result {
	t := c.Transfer
	// p.lastMoveByOrigin is the table of origins, with at most OriginsMax entries. If it is full, a new origin replaces
	// the one that has been idle longest.
	if !p.old.originsNeverEvicted {
		p.forgetOldestOrigin(t.Origin)
	}
	_, toLog := t.Origin.ToLog()
	if toLog && !p.ownsLog() {
		return &Result{Code: BadCommand}
	}
	p.forgetIdleOrigins()
	last, known := p.lastMoveByOrigin[t.Origin]
	if !known && len(p.lastMoveByOrigin) >= OriginsMax {
		return &Result{Code: Overloaded}
	}
	for i := range t.Messages {
		if p.settings.FIFO && t.Messages[i].Group == "" {
			return &Result{Code: BadCommand}
		}
	}

	keepDelays := t.Origin.FromBackup() && !p.old.restoreDropsDelays
	for i := range t.Messages {
		m := &t.Messages[i]
		if m.Number <= last.number {
			continue // an earlier attempt has stored it
		}
		last.number = m.Number
		if m.Trail.IsDeleted() {
			p.keepRestored(m)
			continue
		}
		p.countOutcome(&p.outcomes.MovedIn, 1)
		if toLog {
			p.restoreToLog(m, keepDelays)
		} else {
			p.storeMoved(m, keepDelays)
		}
	}
	last.atMs = p.clockMs
	p.setLastMove(t.Origin, last)
	return &Result{}
}

// storeMoved stores one message of a transfer. If keepDelay is true, the message comes from a backup, and its remaining
// delay may be longer than the queue now permits.
func (p *partition) storeMoved(m *Moved, keepDelay bool) {
	c := &storedContent{}
	c.set(&m.Content, p.internSender(m.SenderID))
	if m.SourceARN != "" || m.SentMs != 0 {
		c.history = &history{sentMs: m.SentMs, receives: m.Receives, sourceARN: m.SourceARN}
	}
	if m.Schedule != "" {
		p.startSchedule(&m.Send, c)
		return
	}
	trail := m.Trail.Value()
	supportsLongDelays := !p.settings.FIFO && p.log == nil
	delayMs := m.DelayMs
	if trail.Replayed && !keepDelay { // it has the rest of the delay that it had at its delete
		keepDelay = true
		if !supportsLongDelays {
			delayMs = noDelay
		}
	}
	arrived := p.newMessage(c, delayMs)
	arrived.trail = p.internTrail(trail)
	if keepDelay && m.DelayMs > 0 && supportsLongDelays {
		// Mark the delay as a long one (delay.go). The message's retention then begins only when the delay ends.
		arrived.seq |= deferredSeqBit
	}
	p.enqueue(&arrived)
}

// restoreToLog appends a message from a backup to the partition's message log. The message keeps the time of its send,
// because seeks and the log's retention use that time. If keepDelay is true, it also keeps its remaining delay.
func (p *partition) restoreToLog(m *Moved, keepDelay bool) {
	c := &storedContent{}
	c.set(&m.Content, p.internSender(m.SenderID))
	// The queue that owns the log should not get a message again that it has read, so its offset moves past the message.
	// That is possible only if the offset is at the end of the log. Otherwise the queue would also skip unread messages.
	skipForOwner := m.readByLogOwner() && p.nextLogOffset() == p.log.end()

	p.lastSeq++
	sentMs := min(m.SentMs, p.clockMs)
	restored := &message{seq: p.lastSeq, sentMs: sentMs, visibleAtMs: sentMs, content: c}
	if keepDelay && m.DelayMs > 0 {
		restored.visibleAtMs = p.clockMs + m.DelayMs
	}
	p.appendToLog(restored)
	if skipForOwner {
		p.logOffset = p.log.end()
	}
}

// leaderlessKeptMs is how long a partition remembers an origin that is a leaderless queue (package backend/leaderless).
// Such a queue sends its moves under a new origin each time that its host starts, so these origins are forgotten
// sooner. That is safe because the host retries unacknowledged moves every second.
const leaderlessKeptMs = 24 * 60 * 60 * 1000

// forgetIdleOrigins forgets the origins from which nothing has arrived for twice the longest retention. All messages
// that such an origin had at its latest transfer have expired, so no old move can arrive again.
func (p *partition) forgetIdleOrigins() {
	for id, a := range p.lastMoveByOrigin {
		keptMs := int64(2 * RetentionMsMax)
		if id.Partition == Leaderless {
			keptMs = leaderlessKeptMs
		}
		if a.atMs+keptMs <= p.clockMs {
			delete(p.lastMoveByOrigin, id)
		}
	}
}

// forgetOldestOrigin makes space for the given origin, if that is new. If the table of origins is full, it forgets the
// one that has been idle longest. If that origin is still retrying a transfer, its messages are stored twice.
func (p *partition) forgetOldestOrigin(origin PartitionID) {
	p.forgetIdleOrigins()
	if _, known := p.lastMoveByOrigin[origin]; known || len(p.lastMoveByOrigin) < OriginsMax {
		return
	}
	origins := slices.Collect(maps.Keys(p.lastMoveByOrigin))
	oldest := slices.MinFunc(origins, func(a, b PartitionID) int {
		return cmp.Or(cmp.Compare(p.lastMoveByOrigin[a].atMs, p.lastMoveByOrigin[b].atMs), a.Compare(b))
	})
	delete(p.lastMoveByOrigin, oldest)
}

// setLastMove records the latest move that has arrived from origin.
func (p *partitionState) setLastMove(origin PartitionID, latest arrival) {
	if p.lastMoveByOrigin == nil {
		p.lastMoveByOrigin = map[PartitionID]arrival{}
	}
	p.lastMoveByOrigin[origin] = latest
}
