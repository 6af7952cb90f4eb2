package linearizability

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// This file adds reservations to the audit. The leader of a busy queue reserves a range of messages, and responds to
// receives before their commands are applied. Such a command is a claim, and names its messages. If claims may have
// been lost, the reservation is forfeited: all its messages count as received once.

const (
	naiveReservationMs = 100 // for how long after its command a reservation may be used
	// reservationSeenMax is the same on the recorder's clock, with a margin for clocks that run at another rate.
	reservationSeenMax = 2 * naiveReservationMs * second / 1000
)

// The values of appliedReserve.step.
const (
	reserveBegin = iota
	reserveRenew
	reserveRelease
)

// appliedReserve is the input of a "reserve".
type appliedReserve struct {
	step, from, count uint64
	visibilityMs      int64
}

func (r *appliedReserve) covers(seq uint64) bool { return seq >= r.from && seq < r.from+r.count }

// appliedForfeit is the output of a command that has forfeited a reservation.
type appliedForfeit struct {
	visibleAtMs int64
	seqs        []uint64
}

// naiveReservation is the reservation of a partition.
type naiveReservation struct {
	appliedReserve
	untilMs int64
}

// reserve executes a "reserve".
func (p *naivePartition) reserve(c *appliedCommand) error {
	isPlain := !p.fifo && p.delivery == deliveredAtLeastOnce && p.flow == appliedFlow{} && p.maxReceives != 1
	switch {
	case c.reserve.step == reserveRelease || !isPlain:
		p.reservation = nil
	case c.reserve.step == reserveBegin || p.reservation != nil:
		p.reservation = &naiveReservation{appliedReserve: c.reserve, untilMs: p.timeMs + naiveReservationMs}
	}
	return want(c.code, "ok")
}

// isReserved reports whether the leader may deliver m without waiting for a command.
func (p *naivePartition) isReserved(m *naiveMsg) bool {
	r := p.reservation
	waitsInOrder := m.receiveCount == 0 && m.visibleMs == m.sentMs && m.group == "" && !m.isMoving() && !m.spilled
	return r != nil && r.covers(m.seq) && m.sentMs <= r.untilMs && waitsInOrder
}

// claim executes a receive to which the leader has already responded.
func (p *naivePartition) claim(c *appliedCommand) error {
	var delivered []appliedMsg
	for _, seq := range c.receive.claimed {
		m := p.find(seq)
		if m == nil || m.receiveCount > 0 && p.reservation == nil {
			continue // it has expired, or was forfeited
		}
		if !p.isReserved(m) {
			return fmt.Errorf("%s (%d) was claimed, but is not reserved", m.id, seq)
		}
		if r := p.reservation; c.receive.claimedAtMs > r.untilMs || c.receive.visibilityMs > r.visibilityMs {
			return fmt.Errorf("a claim at %d for %d ms exceeds its reservation, which is until %d for %d ms",
				c.receive.claimedAtMs, c.receive.visibilityMs, r.untilMs, r.visibilityMs)
		}
		m.receiveCount = 1
		m.receivedMs = c.receive.claimedAtMs
		m.visibleMs = c.receive.claimedAtMs + c.receive.visibilityMs
		delivered = append(delivered, appliedMsg{id: m.id, seq: seq, receiveCount: 1})
	}
	if !slices.Equal(delivered, c.results) {
		return fmt.Errorf("a claim returned %s, must be %s", formatResults(c.results, nil), formatResults(delivered, nil))
	}
	return want(c.code, "ok")
}

// forfeit checks and applies what c has done to the reservation of its partition, before c itself is executed.
func (s *naiveSlot) forfeit(c *appliedCommand) error {
	p := s.partitions[c.partition]
	if p == nil || p.reservation == nil {
		if c.forfeit != nil {
			return errors.New("it has forfeited a reservation that does not exist")
		}
		return nil
	}
	if c.forfeit == nil {
		takers := []string{"receive", "purge", "configure", "drop", "fold", "take", "move-task", "migrate"}
		if slices.Contains(takers, c.kind) && c.receive.claimed == nil {
			return errors.New("it may take reserved messages, but has not forfeited the reservation")
		}
		return nil
	}

	p.advanceTime(s.nowMs)
	r := p.reservation
	expected := appliedForfeit{visibleAtMs: r.untilMs + r.visibilityMs}
	for _, m := range p.messages {
		if p.isReserved(m) {
			expected.seqs = append(expected.seqs, m.seq)
			m.receiveCount = 1
			m.receivedMs = min(r.untilMs, p.timeMs)
			m.visibleMs = expected.visibleAtMs
		}
	}
	p.reservation = nil
	if c.forfeit.visibleAtMs != expected.visibleAtMs || !slices.Equal(c.forfeit.seqs, expected.seqs) {
		return fmt.Errorf("it has forfeited %v until %d, must be %v until %d", c.forfeit.seqs, c.forfeit.visibleAtMs,
			expected.seqs, expected.visibleAtMs)
	}
	return nil
}

// reservedEvidence is a "reserve" that was applied at the time seen.
type reservedEvidence struct {
	appliedReserve
	seen int64
}

// wasReserved reports whether the leader can have given m to the receive op from a reservation.
func (a *audit) wasReserved(op *Operation, m *Message) bool {
	if a.locations == nil {
		a.locations = map[string][]location{}
		for at, stored := range a.stored {
			a.locations[stored.id] = append(a.locations[stored.id], at)
		}
	}
	return slices.ContainsFunc(a.locations[plainID(m.MessageID)], func(at location) bool {
		all := a.reserved[at.partition]
		from := prefixLen(all, func(r reservedEvidence) bool { return r.seen < op.Call-reservationSeenMax })
		to := prefixLen(all, func(r reservedEvidence) bool { return r.seen <= op.Return })
		isFirstReceive := uint64(m.ReceiveCount) == a.stored[at].earlierReceives+1
		return isFirstReceive && slices.ContainsFunc(all[from:to], func(r reservedEvidence) bool { return r.covers(at.seq) })
	})
}

// Forfeit is a reservation that its leader has not released.
type Forfeit struct {
	Group string
	// Span lasts from the reservation's latest renewal to the command that has forfeited it.
	Span
	// Messages is how many messages have lost an attempt, or were delivered without a claim.
	Messages int
}

// Forfeits returns the forfeits in entries, which must be sorted by Seen.
func Forfeits(entries []Applied) (found []Forfeit) {
	renewedAt := map[string]int64{} // by partition
	for i := range entries {
		e := &entries[i]
		if !strings.Contains(e.Commands, "reserve/") && !strings.Contains(e.Commands, "forfeit:") {
			continue
		}
		commands, err := parseCommands(e.Commands)
		if err != nil {
			continue // Audit reports the error
		}
		for _, c := range commands {
			if c.forfeit != nil {
				span := Span{From: renewedAt[c.partition], To: e.Seen}
				found = append(found, Forfeit{Group: e.Group, Span: span, Messages: len(c.forfeit.seqs)})
			}
			if c.kind == "reserve" {
				renewedAt[c.partition] = e.Seen
			}
		}
	}
	return found
}
