package slot

import (
	"context"
	"maps"
	"slices"
	"time"

	"chasqui/backend/queue"
	"chasqui/node"
	"chasqui/node/replication"
)

// The leader responds to the receives of a busy partition from a reservation, without waiting for a Raft entry.
// backend/queue/reserve.go has the replicated rules, which keep two consumers from holding one message. This file
// decides when to reserve, and adds two guarantees:
//
//   - Only a failure costs a message an attempt. Every command passes intercept, which releases a reservation before
//     any command that would forfeit it. The order of these proposals matters, so they are made under Slot.mu.
//   - A deposed leader delivers nothing after its successor has purged or paused the queue. A reservation is used only
//     during the lease that its latest Raft entry gives the leader (replication.Replica.HasLease).

const (
	// busyReceives is how many receives within leaseTime make a partition busy.
	busyReceives = 16
	// leaseTime is how long a reservation is used after its latest renewal was proposed.
	leaseTime = queue.ReservationMs * time.Millisecond
	// A reservation begins with reservedMin messages. It doubles whenever a receive has to wait for more, so it stays as
	// small as the consumers allow.
	reservedMin = 2 * queue.BatchMax
	// waitsMax is how many renewals a receive waits for, before it takes a Raft entry of its own.
	waitsMax = 4
	// slowCommitPause is how long no reservation begins after a commit has taken longer than a lease, as on a slow disk.
	// Each attempt makes receives wait for two commits instead of one.
	slowCommitPause = 10 * time.Second
)

// reservations is the leader's view of its reservations. Slot.mu guards it.
type reservations struct {
	held map[queue.PartitionID]*reservation
	// receives counts the receives since countedSince that could have used a reservation.
	receives     map[queue.PartitionID]int
	countedSince time.Time
	// revokers counts the commands in flight, except receives, that must not find a reservation. No reservation begins
	// meanwhile, because its command could overtake them.
	revokers    int
	releasing   int           // the releases in flight
	pausedUntil time.Time     // see slowCommitPause
	wake        chan struct{} // capacity 1; wakes releaseIdle
}

func newReservations() reservations {
	return reservations{
		held:     map[queue.PartitionID]*reservation{},
		receives: map[queue.PartitionID]int{},
		wake:     make(chan struct{}, 1),
	}
}

// reservation is a reservation that this host has proposed, and has not released yet.
type reservation struct {
	partition queue.PartitionID
	cursor    queue.Cursor
	size      int
	// renewedAt is when the latest renewal that has been applied was proposed. renewing is true while the next one is
	// in flight, and waiting has the receives that wait for it.
	renewedAt time.Time
	renewing  bool
	waiting   []*pendingReceive
}

// pendingReceive is a receive that has no result yet.
type pendingReceive struct {
	command   *queue.Command
	operation replication.Operation
	waits     int // how many renewals it has waited for
}

// completions has the calls of Operation.Done that must wait until Slot.mu is released.
type completions []func()

func (c *completions) add(op replication.Operation, result any, err error) {
	*c = append(*c, func() { op.Done(result, err) })
}

// withReservations calls change under Slot.mu, and then makes the calls that change has collected.
func (s *Slot) withReservations(change func(done *completions)) {
	var done completions
	func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		change(&done)
	}()
	for _, complete := range done {
		complete()
	}
}

// Receive is Replica().Submit for the first attempt of the receive c, which op holds in encoded form. If the partition
// is busy, op gets its result before its Raft entry is committed. A retry must not use Receive, because only the state
// machine knows the result of the first attempt.
func (s *Slot) Receive(c *queue.Command, op replication.Operation) {
	s.withReservations(func(done *completions) { s.dispatch(&pendingReceive{command: c, operation: op}, done) })
}

// dispatch completes a receive from a reservation, lets it wait for one, or proposes it. The caller holds mu.
func (s *Slot) dispatch(receive *pendingReceive, done *completions) {
	id := receive.command.Partition
	r := s.reservations.held[id]
	cursor := &queue.Cursor{}
	if r != nil {
		cursor = &r.cursor
	}
	offer := s.state.Offer(receive.command, cursor, s.replica.NowMs())

	switch {
	case offer.Verdict == queue.NotReservable || receive.waits == waitsMax || !s.replica.MayLease():
		s.revoke(id, done)
		s.enqueue(receive.operation, done)
	case r == nil && (offer.Verdict == queue.Offered || !s.countReceive(id)):
		s.enqueue(receive.operation, done)
	case r == nil:
		r = &reservation{partition: id, cursor: queue.NewCursor(s.host.Random.Uint64()), size: reservedMin}
		s.reservations.held[id] = r
		signal(s.reservations.wake)
		s.awaitRenewal(r, receive, done)
	case offer.Verdict == queue.NotReserved || !s.hasLease(r):
		s.awaitRenewal(r, receive, done)
	default:
		s.claim(r, receive, &offer, done)
	}
}

// enqueue proposes an operation without passing intercept. The caller holds mu.
func (s *Slot) enqueue(op replication.Operation, done *completions) {
	if err := s.replica.Enqueue(op); err != nil {
		done.add(op, nil, err)
	}
}

// countReceive counts a receive that could use a reservation, and reports whether one should begin. The caller holds
// mu.
func (s *Slot) countReceive(id queue.PartitionID) bool {
	all := &s.reservations
	now := s.host.Clock.Now()
	if now.Before(all.pausedUntil) {
		return false
	}
	if now.Sub(all.countedSince) > leaseTime {
		all.countedSince = now
		clear(all.receives)
	}
	all.receives[id]++
	return all.receives[id] >= busyReceives && all.revokers == 0
}

func (s *Slot) hasLease(r *reservation) bool {
	return node.Since(s.host.Clock, r.renewedAt) < leaseTime && s.replica.HasLease(r.renewedAt)
}

// claim completes a receive with the messages of an offer, and proposes the command that records this. The caller holds
// mu.
func (s *Slot) claim(r *reservation, receive *pendingReceive, offer *queue.Offer, done *completions) {
	result := &queue.Result{Messages: offer.Messages}
	if len(offer.Messages) == 0 {
		done.add(receive.operation, result, nil)
		return
	}
	recorded := func(_ any, err error) {
		if err != nil { // the count in the release will then forfeit the reservation
			s.withReservations(func(done *completions) { s.releaseIfHeld(r, done) })
		}
	}
	command := receive.command.Claiming(offer)
	op := replication.Operation{Data: command.Encode(), Done: recorded, MayOvertake: true, Unawaited: true}
	if err := s.replica.Enqueue(op); err != nil {
		done.add(receive.operation, nil, err)
		return
	}
	r.cursor.Advance(offer)
	done.add(receive.operation, result, nil)

	isHalfUsed := r.cursor.Remaining() < r.size/2 || node.Since(s.host.Clock, r.renewedAt) > leaseTime/2
	if isHalfUsed && !r.renewing {
		s.renew(r, receive.command.Receive.VisibilityMs, done)
	}
}

// awaitRenewal makes a receive wait until a renewal is applied. The caller holds mu.
func (s *Slot) awaitRenewal(r *reservation, receive *pendingReceive, done *completions) {
	if len(r.waiting) == 0 && s.hasLease(r) {
		r.size = min(2*r.size, queue.ReservedMax)
	}
	receive.waits++
	r.waiting = append(r.waiting, receive)
	if !r.renewing {
		s.renew(r, receive.command.Receive.VisibilityMs, done)
	}
}

// renew proposes the command that begins or renews r. The caller holds mu.
func (s *Slot) renew(r *reservation, visibilityMs int64, done *completions) {
	r.size = min(queue.ReservedMax, max(r.size, r.wanted()))
	reserve := s.state.Renew(r.partition, &r.cursor, r.size, visibilityMs)
	command := queue.Command{Partition: r.partition, Kind: queue.KindReserve, Reserve: reserve}
	proposedAt := s.host.Clock.Now()
	applied := func(_ any, err error) {
		s.withReservations(func(done *completions) { s.afterRenewal(r, proposedAt, err, done) })
	}
	r.renewing = true
	s.enqueue(replication.Operation{
		Data: command.Encode(), Done: applied, MayOvertake: true, Unawaited: len(r.waiting) == 0,
	}, done)
}

// wanted returns how many messages the waiting receives ask for.
func (r *reservation) wanted() (messages int) {
	for _, receive := range r.waiting {
		messages += receive.command.Receive.Max
	}
	return messages
}

// afterRenewal serves the receives that have waited for a renewal. The caller holds mu.
func (s *Slot) afterRenewal(r *reservation, proposedAt time.Time, err error, done *completions) {
	r.renewing = false
	r.renewedAt = proposedAt
	isTooSlow := err == nil && !s.hasLease(r)
	if isTooSlow {
		s.reservations.pausedUntil = s.host.Clock.Now().Add(slowCommitPause)
	}
	if err != nil || isTooSlow || !s.state.HasReservation(r.partition, &r.cursor) {
		s.releaseIfHeld(r, done)
		return
	}
	waiting := r.waiting
	r.waiting = nil
	for _, receive := range waiting {
		s.dispatch(receive, done)
	}
}

func (s *Slot) releaseIfHeld(r *reservation, done *completions) {
	if s.reservations.held[r.partition] == r {
		s.revoke(r.partition, done)
	}
}

// revoke releases the reservation of a partition, if it has one, and proposes the receives that wait for it. The
// partition must then become busy again. The caller holds mu.
func (s *Slot) revoke(id queue.PartitionID, done *completions) {
	delete(s.reservations.receives, id)
	r := s.reservations.held[id]
	if r == nil {
		return
	}
	delete(s.reservations.held, id)
	s.proposeRelease(id, &r.cursor, done)
	for _, receive := range r.waiting {
		s.enqueue(receive.operation, done)
	}
	r.waiting = nil
}

// proposeRelease proposes the end of the cursor's reservation. The caller holds mu.
func (s *Slot) proposeRelease(id queue.PartitionID, cursor *queue.Cursor, done *completions) {
	command := queue.Command{Partition: id, Kind: queue.KindReserve, Reserve: cursor.Release()}
	s.reservations.releasing++
	// If the release fails, the reservation is forfeited later. That is safe, so the error needs no handling.
	ended := func(applied any, _ error) {
		s.withReservations(func(*completions) { s.reservations.releasing-- })
		if result, ok := applied.(*queue.Result); ok && result.Forfeit != nil {
			s.LogForfeit(id, result.Forfeit)
		}
	}
	s.enqueue(replication.Operation{Data: command.Encode(), Done: ended, MayOvertake: true, Unawaited: true}, done)
}

// intercept proposes a command. If the command would forfeit a reservation, it proposes the release first.
func (s *Slot) intercept(op replication.Operation) {
	command, revokes := revokingCommand(op.Data)
	if !revokes {
		if err := s.replica.Enqueue(op); err != nil {
			op.Done(nil, err)
		}
		return
	}
	s.withReservations(func(done *completions) {
		s.revoke(command.Partition, done)
		if command.Kind != queue.KindReceive {
			s.reservations.revokers++
			complete := op.Done
			op.Done = func(result any, err error) {
				s.withReservations(func(*completions) { s.reservations.revokers-- })
				complete(result, err)
			}
		}
		s.enqueue(op, done)
	})
}

// revokingCommand decodes a command if it could take a reserved message.
func revokingCommand(data []byte) (command queue.Command, revokes bool) {
	kind := queue.KindOf(data)
	if kind.KeepsReservation() && kind != queue.KindDelete {
		return command, false
	}
	command, err := queue.DecodeCommand(data)
	if err != nil { // the state machine rejects it
		return command, false
	}
	// Only the handle of a scan can name a message that was never received.
	return command, kind != queue.KindDelete || slices.ContainsFunc(command.Deletes, queue.Handle.FromPeek)
}

// releaseWhere releases the reservations that match, and returns how many remain, and how many releases are in
// flight.
func (s *Slot) releaseWhere(matches func(*reservation) bool) (remaining, releasing int) {
	s.withReservations(func(done *completions) {
		for _, id := range slices.SortedFunc(maps.Keys(s.reservations.held), queue.PartitionID.Compare) {
			if matches(s.reservations.held[id]) {
				s.revoke(id, done)
			}
		}
		remaining = len(s.reservations.held)
		releasing = s.reservations.releasing
	})
	return remaining, releasing
}

// releaseAll releases all reservations before a handover, and reports whether the handover must wait for a release. A
// concurrent command may have proposed that release.
func (s *Slot) releaseAll() bool {
	_, releasing := s.releaseWhere(func(*reservation) bool { return true })
	return releasing > 0
}

// releaseIdle releases each reservation whose lease has ended, so that a later failover does not forfeit it, and
// forfeits the abandoned ones. It sleeps while there are no reservations, and returns when ctx ends.
func (s *Slot) releaseIdle(ctx context.Context) {
	isIdle := func(r *reservation) bool { return !r.renewing && !s.hasLease(r) }
	for {
		select {
		case <-s.reservations.wake:
		case <-ctx.Done():
			return
		}
		for node.Wait(ctx, s.host.Clock, leaseTime/2) == nil {
			held, _ := s.releaseWhere(isIdle)
			if reserved := s.forfeitAbandoned(); held == 0 && reserved == 0 {
				break
			}
		}
	}
}

// forfeitAbandoned forfeits the reservations that this leader does not hold, usually those of its predecessor. The next
// receive would do that too, but until then the queue would count messages as visible that nobody can receive. It
// returns how many partitions have a reservation. A follower only counts them, because it may become the leader.
func (s *Slot) forfeitAbandoned() (reserved int) {
	s.withReservations(func(done *completions) {
		ids := s.state.ReservedPartitions()
		reserved = len(ids)
		if !s.replica.HasTakenOver() || s.reservations.releasing > 0 {
			return
		}
		for _, id := range ids {
			if s.reservations.held[id] == nil {
				stranger := queue.NewCursor(s.host.Random.Uint64()) // its release contradicts any reservation
				s.proposeRelease(id, &stranger, done)
			}
		}
	})
	return reserved
}

// LogForfeit tells operators why some messages arrive late after a failover, and with a receive count of 2.
func (s *Slot) LogForfeit(id queue.PartitionID, forfeit *queue.Forfeit) {
	if len(forfeit.Seqs) == 0 {
		return
	}
	account, name := s.QueueOf(id)
	s.host.Log.Info("messages that the previous leader had reserved count as received", "account", account,
		"queue", name, "messages", len(forfeit.Seqs), "visible_at", time.UnixMilli(forfeit.VisibleAtMs).UTC())
}

// unappliedClaims returns how many of a partition's visible messages have already been delivered. The caller holds mu.
func (s *Slot) unappliedClaims(id queue.PartitionID) int {
	if r := s.reservations.held[id]; r != nil {
		return s.state.UnappliedClaims(id, &r.cursor)
	}
	return 0
}
