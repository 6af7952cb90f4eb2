package queue

// This file has the reads with which the leader delivers from a reservation (reserve.go). They change no replicated
// state. The leader responds only if it can give exactly the messages that an ordinary receive would.

// Cursor is the leader's position in its reservation. It is ahead of the partition by the claims that are not applied
// yet. Only the leader has it.
type Cursor struct {
	id uint64
	// claimed counts the messages that the leader has delivered, and last is the key of the latest in partition.ready.
	claimed uint64
	last    timeKey
	// The leader's latest Reserve, which may not be applied yet, has these values.
	from, to     uint64
	visibilityMs int64
}

// NewCursor returns the cursor of a reservation that is yet to begin. id must be random.
func NewCursor(id uint64) Cursor { return Cursor{id: id} }

// nextKey returns the lowest key in partition.ready that lies ahead of the cursor.
func (c *Cursor) nextKey() timeKey {
	return timeKey{visibleAtMs: c.last.visibleAtMs, seq: c.last.seq + 1}
}

// Remaining returns how many sequence numbers of the latest range lie ahead of the cursor.
func (c *Cursor) Remaining() int { return int(c.to - min(c.to, max(c.from, c.last.seq+1))) }

// Release returns the command that ends the reservation.
func (c *Cursor) Release() *Reserve {
	return &Reserve{ID: c.id, Step: ReserveRelease, Claimed: c.claimed}
}

// Advance moves the cursor past an offer that the leader has accepted.
func (c *Cursor) Advance(o *Offer) {
	c.claimed += uint64(len(o.Messages))
	c.last = o.last
}

// Offer is what a receive can get from a reservation.
type Offer struct {
	Verdict Verdict
	// Messages is set if the verdict is Offered. It may be empty.
	Messages []Message
	atMs     int64
	last     timeKey
}

// Claiming returns the receive c as the claim of an offer.
func (c *Command) Claiming(o *Offer) Command {
	claim := &Claim{AtMs: o.atMs, Seqs: make([]uint64, len(o.Messages))}
	for i := range o.Messages {
		claim.Seqs[i] = o.Messages[i].Seq
	}
	claiming := *c
	claiming.Receive = &Receive{Max: c.Receive.Max, VisibilityMs: c.Receive.VisibilityMs, Claim: claim}
	return claiming
}

// Verdict says whether a receive can use a reservation.
type Verdict uint8

const (
	// NotReservable means that the receive must wait for its own Raft entry.
	NotReservable Verdict = iota
	// NotReserved means that the receive could use the reservation after a renewal.
	NotReserved
	// Offered means that the leader may respond with the offer's messages.
	Offered
)

// Offer returns what the receive command c would get at nowMs, after the claims up to the cursor.
func (s *State) Offer(c *Command, cursor *Cursor, nowMs int64) Offer {
	p := s.partition(c.Partition)
	if p == nil || !s.mayClaim(p, c) {
		return Offer{Verdict: NotReservable}
	}
	nowMs = max(nowMs, s.nowMs)
	unapplied := s.UnappliedClaims(c.Partition, cursor)
	next, ok := p.nextReservable(c.Receive, cursor, unapplied, nowMs)
	if !ok {
		return Offer{Verdict: NotReservable}
	}
	if len(next) == 0 {
		return Offer{Verdict: Offered}
	}

	// A claim is proposed after the cursor's latest Reserve, which may be lost or applied. So both must cover the claim.
	r := p.reservation
	first, last := &next[0], &next[len(next)-1]
	inState := r != nil && r.id == cursor.id && nowMs <= r.untilMs && c.Receive.VisibilityMs <= r.visibilityMs
	inCursor := first.seq >= cursor.from && last.seq < cursor.to
	if !inState || !inCursor || !p.isReserved(first) || !p.isReserved(last) {
		return Offer{Verdict: NotReserved}
	}
	offer := Offer{Verdict: Offered, Messages: make([]Message, len(next)), atMs: nowMs, last: last.timeKey()}
	for i, m := range next {
		received := m.receivedFirst(nowMs, c.Receive.VisibilityMs)
		offer.Messages[i] = received.toDelivered()
	}
	return offer
}

// mayClaim reports whether the partition would execute c as a claim, and whether c is no retry.
func (s *State) mayClaim(p *partition, c *Command) bool {
	r := c.Receive
	isPlain := r.Claim == nil && r.Max > 0 && r.AttemptID == "" && !r.NoRedrive
	isShort := r.VisibilityMs >= reservedVisibilityMsMin && r.VisibilityMs <= reservedVisibilityMsMax
	if !isPlain || !isShort || !p.allowsReservations() || p.rejectCode(c) != OK || c.Check() != nil {
		return false
	}
	session := s.sessions[c.Session]
	if session == nil {
		return len(s.sessions) < SessionsMax
	}
	return c.Seq >= session.lowWater && !session.results.Has(cachedResult{seq: c.Seq})
}

// UnappliedClaims returns how many messages the leader has delivered that are still visible in partition id.
func (s *State) UnappliedClaims(id PartitionID, cursor *Cursor) int {
	if !s.HasReservation(id, cursor) {
		return 0
	}
	return int(cursor.claimed - min(cursor.claimed, s.partition(id).reservation.claimed))
}

// HasReservation reports whether the cursor's reservation has begun in partition id, and has not ended.
func (s *State) HasReservation(id PartitionID, cursor *Cursor) bool {
	p := s.partition(id)
	return p != nil && p.reservation != nil && p.reservation.id == cursor.id
}

// nextReservable returns the messages that r would get after the cursor. ok is false if it would get any message that
// is not reservable, or if it would skip one.
func (p *partition) nextReservable(r *Receive, cursor *Cursor, unapplied int, nowMs int64) (next []message, ok bool) {
	if len(p.tenants) > 0 || p.inFlight()+unapplied+r.Max > p.inFlightMax() {
		return nil, false
	}
	if due, isHidden := p.hidden.Min(); isHidden && due.visibleAtMs <= nowMs {
		return nil, false // a delay or a visibility timeout has ended, which only a command makes effective
	}
	// A message that has become visible again comes before the cursor.
	if first, isReady := p.ready.Min(); isReady && !lessTimeKey(cursor.last, first) {
		if m := p.mustGet(first.seq); !p.isReserved(&m) {
			return nil, false
		}
	}

	filter := r.Filter()
	next = make([]message, 0, r.Max)
	ok = true
	p.ready.AscendGreaterOrEqual(cursor.nextKey(), func(key timeKey) bool {
		m := p.mustGet(key.seq)
		ok = m.isReservable() && m.seq > cursor.last.seq && filter.hasKey(m.content.DataKey) && !p.expired(&m, nowMs)
		next = append(next, m)
		return ok && len(next) < r.Max
	})
	missesNone := len(next) == r.Max || p.ready.Len() == unapplied+len(next)
	return next, ok && missesNone
}

// Renew returns the command that begins or renews the cursor's reservation in partition id. It covers count sequence
// numbers from the next message on, and claims with a visibility timeout of up to visibilityMs. The caller must propose
// it before any further claim.
func (s *State) Renew(id PartitionID, cursor *Cursor, count int, visibilityMs int64) *Reserve {
	step := ReserveRenew
	if cursor.to == 0 {
		step = ReserveBegin
	}
	if p := s.partition(id); p != nil {
		cursor.from = p.lastSeq + 1
		p.ready.AscendGreaterOrEqual(cursor.nextKey(), func(key timeKey) bool {
			cursor.from = key.seq
			return false
		})
	}
	cursor.to = cursor.from + uint64(count)
	// It never shrinks, because a receive with the earlier timeout may be offered before this command is applied.
	cursor.visibilityMs = max(cursor.visibilityMs, visibilityMs)
	return &Reserve{
		ID: cursor.id, Step: step, Claimed: cursor.claimed, From: cursor.from, Count: count,
		VisibilityMs: cursor.visibilityMs,
	}
}
