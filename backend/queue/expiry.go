package queue

import (
	"cmp"

	"chasqui/node/msgpack"
)

// This file implements retention: when a message expires, and how expired messages are counted for monitoring.
// partition.expireMessages (tiers.go) finds the expired messages before each command.

// expired reports whether m's retention is over at nowMs.
func (p *partition) expired(m *message, nowMs int64) bool {
	return p.retentionStartMs(m) <= p.horizonAt(nowMs)
}

// horizonAt returns the latest start of a retention that is over at nowMs.
func (p *partition) horizonAt(nowMs int64) int64 {
	return p.gap.horizonMs(p.settings.RetentionMs, nowMs)
}

// retentionStartMs returns the time from which m's retention counts. Usually that is its arrival in this partition.
func (p *partition) retentionStartMs(m *message) int64 {
	switch {
	case m.deferred(): // a long delay does not use up the retention (delay.go)
		return m.visibleAtMs
	case p.keepsOriginalAge(m):
		return m.originalSentMs()
	default:
		return m.sentMs
	}
}

// keepsOriginalAge reports whether m's retention counts from its original send to another queue. As in SQS, that is so
// for the dead letters of a standard queue. It is not so:
//   - on a FIFO queue, because the messages of a group must expire in order;
//   - for a message that was restored from a backup and is no dead letter (it has no source ARN);
//   - for a dead letter that was imported from another system (it has no earlier receives here).
func (p *partition) keepsOriginalAge(m *message) bool {
	return !p.settings.FIFO && m.content.sourceARN() != "" && m.earlierReceives() > 0
}

// ageKey is a key in partition.deadLettersByAge, the index of the messages for which keepsOriginalAge is true.
type ageKey struct {
	originalSentMs int64
	seq            uint64
}

func (m *message) ageKey() ageKey { return ageKey{originalSentMs: m.originalSentMs(), seq: m.seq} }

func compareAgeKeys(a, b *ageKey) int {
	if a.originalSentMs != b.originalSentMs {
		return cmp.Compare(a.originalSentMs, b.originalSentMs)
	}
	return cmp.Compare(a.seq, b.seq)
}

// expire removes a message whose retention has ended, and counts it.
func (p *partition) expire(m message) {
	if p.undelivered(&m) {
		p.countExpired(1)
	} else {
		p.countOutcome(&p.outcomes.Abandoned, 1) // usually it was received, but never deleted
	}
	p.remove(m)
}

// undelivered reports whether m counts as never delivered if it expires: no consumer has received it, and it is not
// moving to another queue. In the queue of an SNS subscription, a receive is only a delivery attempt, and a delivered
// message is deleted. So there a received message counts as undelivered too.
func (p *partition) undelivered(m *message) bool {
	if m.isMoving() {
		return false
	}
	return m.receives == 0 || (!p.old.fewerExpiriesCounted && p.settings.BelongsToTopic)
}

// expiryStats counts the messages that expired before any consumer had received them. Messages that a message log
// removed before a consumer group read them are counted separately, in logReader.missedInLog.
type expiryStats struct {
	expiredUnread uint64
	// lastExpiryMs is when the latest such message was removed.
	lastExpiryMs int64
}

// countsExpiries reports whether the partition keeps expiryStats. An ordinary partition always does. A partition that
// reads a message log (log.go) keeps them too, but the log's owner only once it has delivered a message.
func (p *partition) countsExpiries() bool {
	if p.log == nil {
		return true
	}
	return !p.old.fewerExpiriesCounted && !p.isUnusedLogOwner()
}

// countExpired counts messages that expired undelivered. Those of a deleted queue do not count.
func (p *partition) countExpired(messages int) {
	if messages > 0 && p.countsExpiries() && !p.softDeleted() {
		p.expiredUnread += uint64(messages)
		p.lastExpiryMs = p.clockMs
	}
}

// resetExpiryStats clears the counts of all partitions; see oldRules.expiriesNotInSnapshots.
func (s *State) resetExpiryStats() {
	for _, p := range s.partitions {
		p.expiryStats = expiryStats{}
	}
	for _, migrating := range s.migrants { // the partitions that are migrating between slots
		for _, p := range migrating.partitions {
			p.expiryStats = expiryStats{}
		}
	}
}

// write adds the counts to a snapshot, unless they are zero.
func (e *expiryStats) write(out *chunkWriter) {
	if *e != (expiryStats{}) && !out.old.expiriesNotInSnapshots {
		out.encode(recordExpiryStats, 2, func(w *msgpack.Writer) {
			w.Uint64(e.expiredUnread)
			w.Int64(e.lastExpiryMs)
		})
	}
}
