package queue

import (
	"fmt"
	"math"
	"slices"

	"chasqui/node/msgpack"
)

// A receive normally waits for its Raft entry. In a busy standard queue, the leader commits a reservation ahead: a
// range of sequence numbers that it may deliver for a short time without waiting. It responds at once, and then
// proposes the receive with a Claim, which names the messages. The claim has the effect of an ordinary receive.
//
//	leader     reserve 1..40    respond 1..10    respond 11..20                                  release
//	Raft log                 |                |                 | claim 1..10, claim 11..20 |            |
//
// Reserved messages stay visible until they are claimed, so a reservation that the leader releases leaves no trace. The
// leader releases it before it proposes any command that could take such a message (package reservation).
//
// If such a command finds a reservation nevertheless, claims may have been lost, usually with their leader. The
// reservation is then forfeited: all its messages count as received once, and stay hidden for as long as a consumer can
// hold them. That is the effect of a receive whose response was lost. So the state machine alone ensures that no two
// consumers hold a message.

const (
	// ReservationMs is how long after its Raft entry a reservation may be used.
	ReservationMs = 100
	// ReservedMax is the largest number of messages in a reservation.
	ReservedMax = 512
	// A forfeit delays messages by their visibility timeout, so only receives with a short one use a reservation. The
	// lower bound keeps a message from becoming visible again before its claim is applied.
	reservedVisibilityMsMin = 1000
	reservedVisibilityMsMax = 30 * 1000
)

// Reserve is the payload of KindReserve. It begins, renews or releases a reservation.
type Reserve struct {
	// ID is a random number that all commands of one reservation share.
	ID   uint64
	Step ReserveStep
	// Claimed is how many messages the leader has delivered from the reservation so far. If the partition has counted
	// fewer, a claim was lost, and the reservation is forfeited.
	Claimed uint64
	// From and Count are the range of sequence numbers, which may include those of future messages. VisibilityMs is the
	// longest visibility timeout of a claim. A release has none of the three.
	From         uint64
	Count        int
	VisibilityMs int64
}

// ReserveStep says what a Reserve does.
type ReserveStep uint8

// The steps of a reservation.
const (
	ReserveBegin ReserveStep = iota
	ReserveRenew
	ReserveRelease
)

// Fields implements msgpack.Record.
func (r *Reserve) Fields(f *msgpack.Fields) {
	f.Begin(6)
	f.Uint64(&r.ID)
	f.Number(&r.Step, uint64(ReserveRelease))
	f.Uint64(&r.Claimed)
	f.Uint64(&r.From)
	f.Number(&r.Count, ReservedMax)
	f.Int64(&r.VisibilityMs)
}

func (r *Reserve) check() error {
	if r.Step > ReserveRelease || r.Count < 0 || r.Count > ReservedMax || r.From > math.MaxUint64-ReservedMax {
		return fmt.Errorf("step %d of a reservation of %d messages from %d", r.Step, r.Count, r.From)
	}
	return checkRange("visibility", r.VisibilityMs, 0, reservedVisibilityMsMax)
}

// Claim names the reserved messages with which the leader has already responded to a receive.
type Claim struct {
	// AtMs is the time of that response, from which the visibility timeout counts.
	AtMs int64
	Seqs []uint64
}

// Fields implements msgpack.Record.
func (c *Claim) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.Int64(&c.AtMs)
	f.List(&c.Seqs, BatchMax, (*msgpack.Fields).Uint64)
}

func (c *Claim) check() error {
	if len(c.Seqs) < 1 || len(c.Seqs) > BatchMax {
		return fmt.Errorf("claim of %d messages, want 1 to %d", len(c.Seqs), BatchMax)
	}
	return checkRange("time of a claim", c.AtMs, 1, math.MaxInt64-VisibilityMsMax)
}

// isClaim reports whether c is a receive to which the leader has already responded.
func (c *Command) isClaim() bool { return c.Kind == KindReceive && c.Receive.Claim != nil }

// reservation is the replicated state of a partition's reservation.
type reservation struct {
	id uint64
	// The range of sequence numbers includes from, and excludes to.
	from, to uint64
	// untilMs is the latest time of a claim, and visibilityMs its longest visibility timeout.
	untilMs, visibilityMs int64
	// claimed counts the messages in all applied claims.
	claimed uint64
}

// reservationValues is the number of values in a recordReservation.
const reservationValues = 6

// write adds the reservation to a snapshot, unless it is nil.
func (r *reservation) write(out *chunkWriter) {
	if r == nil {
		return
	}
	out.encode(recordReservation, reservationValues, func(w *msgpack.Writer) {
		w.Uint64(r.id)
		w.Uint64(r.from)
		w.Uint64(r.to)
		w.Int64(r.untilMs)
		w.Int64(r.visibilityMs)
		w.Uint64(r.claimed)
	})
}

func readReservation(r *msgpack.Reader) *reservation {
	return &reservation{
		id: r.Uint64(), from: r.Uint64(), to: r.Uint64(), untilMs: r.Int64(), visibilityMs: r.Int64(), claimed: r.Uint64(),
	}
}

// allowsReservations reports whether the partition belongs to a plain standard queue. In any other queue, a delivery
// has effects that a forfeit cannot imitate, or that must not happen to a message that no consumer has seen.
func (p *partition) allowsReservations() bool {
	s := &p.settings
	isPlain := !s.FIFO && s.Delivery == AtLeastOnce && s.Flow == Flow{} && p.log == nil
	isFirstAttemptTheLast := s.Redrive.MaxReceives == 1
	hasWorkers := s.BelongsToTopic || s.HasSource
	return !p.old.noReservations && isPlain && !isFirstAttemptTheLast && !hasWorkers && !p.softDeleted()
}

// isReservable reports whether m waits for its first delivery, and has neither a delay nor a message group. Such
// messages are delivered in the order of their sequence numbers.
func (m *message) isReservable() bool {
	return m.isUngroupedUnread() && m.visibleAtMs == m.sentMs && !m.isMoving() && !m.deferred()
}

// isReserved reports whether the leader may have delivered m without a claim that is applied.
func (p *partition) isReserved(m *message) bool {
	r := p.reservation
	return r != nil && m.seq >= r.from && m.seq < r.to && m.sentMs <= r.untilMs && m.isReservable()
}

// executeReserve handles KindReserve. A renewal has no effect after a forfeit, which the leader sees in the state.
func (p *partition) executeReserve(c *Reserve) *Result {
	switch {
	case c.Step == ReserveRelease || !p.allowsReservations():
		p.reservation = nil
		return &Result{}
	case c.Step == ReserveBegin:
		p.reservation = &reservation{id: c.ID}
	case p.reservation == nil:
		return &Result{}
	}
	r := p.reservation
	r.from = c.From
	r.to = c.From + uint64(c.Count)
	r.untilMs = p.clockMs + ReservationMs
	r.visibilityMs = c.VisibilityMs
	return &Result{}
}

// executeClaim executes a receive to which the leader has already responded.
func (p *partition) executeClaim(r *Receive, consumer string) *Result {
	if p.reservation != nil {
		p.reservation.claimed += uint64(len(r.Claim.Seqs))
	}
	result := &Result{Messages: make([]Message, 0, len(r.Claim.Seqs))}
	for _, seq := range r.Claim.Seqs {
		m, found := p.get(seq)
		if found && p.isReserved(&m) { // otherwise it has expired, or was forfeited
			received := p.receiveFirst(m, r.Claim.AtMs, r.VisibilityMs, consumer)
			result.Messages = append(result.Messages, received.toDelivered())
		}
	}
	return result
}

// receivedFirst returns the message as it is after a first receive at atMs.
func (m message) receivedFirst(atMs, visibilityMs int64) message {
	m.receives = 1
	m.firstReceiveMs = atMs
	m.lastReceiveMs = atMs
	m.visibleAtMs = atMs + visibilityMs
	return m
}

// receiveFirst records that the reserved message m was received at atMs, and returns its new state.
func (p *partition) receiveFirst(m message, atMs, visibilityMs int64, consumer string) message {
	received := m.receivedFirst(atMs, visibilityMs)
	received.trail = p.trailAfterReceive(&m, consumer)
	p.update(m, received)
	return received
}

// contradictsReservation reports whether c shows that the partition's reservation was not released in an orderly way.
func (p *partition) contradictsReservation(c *Command) bool {
	namesReserved := func(h Handle) bool {
		m, found := p.get(h.Seq)
		return found && p.isReserved(&m)
	}
	switch c.Kind {
	case KindReserve:
		return c.Reserve.ID != p.reservation.id || c.Reserve.Claimed != p.reservation.claimed
	case KindDelete:
		return slices.ContainsFunc(c.Deletes, namesReserved)
	case KindVisibility:
		return slices.ContainsFunc(c.Changes, func(change VisibilityChange) bool { return namesReserved(change.Handle) })
	default:
		return !c.isClaim() && !c.Kind.Has(KeepsReservation)
	}
}

// Forfeit describes a reservation that a command has forfeited.
type Forfeit struct {
	// Seqs has the messages that now count as received. They are hidden until VisibleAtMs.
	Seqs        []uint64
	VisibleAtMs int64
}

// forfeitIfContradicted forfeits the reservation of c's partition if c contradicts it. Otherwise it returns nil.
func (s *State) forfeitIfContradicted(c *Command) *Forfeit {
	p := s.partitions[c.Partition]
	if p == nil || p.reservation == nil || !p.contradictsReservation(c) {
		return nil
	}
	s.recordBaseline(p)
	s.advance(p)

	r := p.reservation
	var reserved []message
	p.messages.AscendGreaterOrEqual(message{seq: r.from}, func(m message) bool {
		if p.isReserved(&m) {
			reserved = append(reserved, m)
		}
		return m.seq < r.to
	})
	forfeit := &Forfeit{VisibleAtMs: r.untilMs + r.visibilityMs}
	atMs := min(r.untilMs, p.clockMs)
	for _, m := range reserved {
		p.receiveFirst(m, atMs, forfeit.VisibleAtMs-atMs, "") // the consumer is unknown
		forfeit.Seqs = append(forfeit.Seqs, m.seq)
	}
	p.reservation = nil
	return forfeit
}
