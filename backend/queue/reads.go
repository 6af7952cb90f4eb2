package queue

import (
	"maps"
	"math"
	"slices"
)

// This file has the basic read-only queries. Many take a time nowMs from the host's own clock, which may be later than
// the last command. They compute the partition's state at that time (lookahead.go) without changing the partition. If a
// read made a message visible early on one replica, the next receive would deliver the message on that replica only,
// and the replicas would diverge.

// Receivable reports whether a receive from partition id at nowMs would deliver a message.
func (s *State) Receivable(id PartitionID, nowMs int64) bool {
	p := s.partition(id)
	if p == nil {
		return false
	}
	later := p.lookAhead(max(nowMs, s.nowMs))
	switch {
	case later.inFlight >= p.inFlightMax() || p.deliveryAllowance(later.nowMs) == 0:
		return false // too many messages are in flight, or the queue is paused or at its rate limit
	case p.canRefill(): // the receive would copy messages from a message log
		return true
	case p.settings.FIFO:
		return later.anyGroupUnlocked()
	default:
		return later.receivable() > 0
	}
}

// AtInFlightLimit reports whether partition id has reached its limit of messages in flight at nowMs.
func (s *State) AtInFlightLimit(id PartitionID, nowMs int64) bool {
	p := s.partition(id)
	if p == nil {
		return false
	}
	limit := p.inFlightMax()
	// p.inFlight is the count as of the last command, and can only have fallen since. So the more costly lookAhead is
	// needed only if that count is at the limit.
	return p.inFlight() >= limit && p.lookAhead(max(nowMs, s.nowMs)).inFlight >= limit
}

// NextEvent returns the first time after nowMs at which a message of partition id may become receivable without a
// command, or false if there is no such time. A long poll that finds nothing checks again at that time, or after the
// next command.
func (s *State) NextEvent(id PartitionID, nowMs int64) (int64, bool) {
	p := s.partition(id)
	if p == nil {
		return 0, false
	}
	nowMs = max(nowMs, s.nowMs)
	if p.deliveryAllowance(nowMs) == 0 { // the queue is paused, or at its rate limit
		return p.nextDeliveryMs()
	}

	nextMs := int64(math.MaxInt64)
	if key, ok := p.hidden.FirstFrom(timeKey{visibleAtMs: nowMs + 1}); ok {
		nextMs = key.visibleAtMs
	}
	if p.settings.FIFO {
		// The expiry of a group's first message unlocks the group. The oldest unexpired message is the next to expire.
		for oldest := range p.messages.Ascend {
			if !p.expired(&oldest, nowMs) {
				nextMs = min(nextMs, p.gap.expiryMs(p.settings.RetentionMs, oldest.sentMs))
				break
			}
		}
	}
	return nextMs, nextMs != math.MaxInt64
}

// NextExpiry returns the next time at which a KindExpire for partition id would free memory. The time may be in the
// past. It returns false if there is nothing to free.
func (s *State) NextExpiry(id PartitionID) (int64, bool) {
	p := s.partition(id)
	if p == nil {
		return 0, false
	}
	nextMs := p.nextExpiryMs(p.gap)
	if p.softDeleted() {
		nextMs = min(nextMs, p.dropAtMs)
	}
	// The deduplication IDs of sends and the attempt IDs of receives expire too.
	if oldest, ok := p.dedup.entries.Min(); ok {
		nextMs = min(nextMs, oldest.sentMs+DedupMs)
	}
	if oldest, ok := p.attempts.entries.Min(); ok {
		nextMs = min(nextMs, oldest.receivedMs+AttemptMs)
	}
	if p.hasWaitersToRelease() {
		// An import from an external queue has ended, but some messages still wait for it. Each command releases only a
		// batch of them, so the next command is due at once.
		return 0, true
	}
	if untilMs, ok := p.sourceIDs.nextExpiryMs(); ok { // the IDs of imported messages expire too
		nextMs = min(nextMs, untilMs)
	}
	return nextMs, nextMs != math.MaxInt64
}

// Stats returns the counts of partition id as of nowMs. It returns false if the slot does not have the partition, and
// then sets only Stats.Floor.
func (s *State) Stats(id PartitionID, nowMs int64) (Stats, bool) {
	p := s.partition(id)
	if p == nil {
		return s.migratingStats(id)
	}
	return p.stats(max(nowMs, s.nowMs)), true
}

// Settings returns the partition's settings, or false if there is no such partition.
func (s *State) Settings(id PartitionID) (Settings, bool) {
	p := s.partition(id)
	if p == nil {
		return Settings{}, false
	}
	return p.settings, true
}

// Partitions returns the IDs of the slot's partitions in order, without those that are migrating.
func (s *State) Partitions() []PartitionID {
	return slices.SortedFunc(maps.Keys(s.partitions), PartitionID.Compare)
}

// partition returns the partition with the given ID, or nil if there is none or it is migrating.
func (s *State) partition(id PartitionID) *partition { return s.partitions[id] }
