// Package reservation lets the leader of a slot respond to the receives of a busy partition without waiting for a Raft
// entry. The leader reserves the next messages in advance, and delivers them from that reservation.
//
// backend/queue/reserve.go has the replicated rules, which keep two consumers from holding one message. A [Table]
// decides when to reserve, and adds two guarantees:
//
//   - Only a failure costs a message an attempt. Every command passes [Table.Intercept], which releases a reservation
//     before any command that would forfeit it. The order of these proposals matters, so they are made under the
//     slot's lock.
//   - A deposed leader delivers nothing after its successor has purged or paused the queue. A reservation is used only
//     during the lease that its latest Raft entry gives the leader (replication.Replica.HasLease).
package reservation

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"chasqui/backend/queue"
	"chasqui/node"
	"chasqui/node/replication"
	"chasqui/node/wakeup"
)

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

// State is what a Table needs of queue.State, which documents the methods. They are called with Config.Mu held.
type State interface {
	Offer(c *queue.Command, cursor *queue.Cursor, nowMs int64) queue.Offer
	Renew(id queue.PartitionID, cursor *queue.Cursor, count int, visibilityMs int64) *queue.Reserve
	HasReservation(queue.PartitionID, *queue.Cursor) bool
	UnappliedClaims(queue.PartitionID, *queue.Cursor) int
	ReservedPartitions() []queue.PartitionID
	Settings(queue.PartitionID) (queue.Settings, bool)
}

// Config connects a Table to its slot.
type Config struct {
	Host   node.Host
	Tasks  *node.Tasks // runs the background task
	Number uint16      // of the slot
	// Mu is the lock under which the slot applies Raft entries to State. It also guards the Table.
	Mu    *sync.Mutex
	State State
}

// Table has the reservations that this host holds as the leader of one slot. Its methods may be called concurrently.
type Table struct {
	cfg     Config
	replica *replication.Replica
	wake    wakeup.Signal // wakes releaseIdle
	// noCursor stands for the cursor of a partition without a reservation. It never changes, and saves an allocation per
	// receive.
	noCursor queue.Cursor

	held map[queue.PartitionID]*reservation
	// receives counts the receives since countedSince that could have used a reservation.
	receives     map[queue.PartitionID]int
	countedSince time.Time
	// revokers counts the commands in flight, except receives, that must not find a reservation. No reservation begins
	// meanwhile, because its command could overtake them.
	revokers    int
	releasing   int       // the releases in flight
	pausedUntil time.Time // see slowCommitPause
}

// New returns an empty Table. It takes commands once Start has been called.
func New(cfg Config) *Table {
	return &Table{
		cfg:      cfg,
		wake:     wakeup.New(),
		held:     map[queue.PartitionID]*reservation{},
		receives: map[queue.PartitionID]int{},
	}
}

// Start gives the Table the slot's Raft replica, and starts the task that ends unused reservations.
func (t *Table) Start(replica *replication.Replica) {
	t.replica = replica
	t.cfg.Tasks.Go(fmt.Sprintf("slot %d reservations", t.cfg.Number), t.releaseIdle)
}

// Wake tells the Table that the state may have a new reservation. It does not block.
func (t *Table) Wake() { t.wake.Notify() }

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

// completions has the calls of Operation.Done that must wait until Config.Mu is released.
type completions []func()

func (c *completions) add(op replication.Operation, result any, err error) {
	*c = append(*c, func() { op.Done(result, err) })
}

// locked calls change under Config.Mu, and then makes the calls that change has collected.
func (t *Table) locked(change func(done *completions)) {
	var done completions
	func() {
		t.cfg.Mu.Lock()
		defer t.cfg.Mu.Unlock()
		change(&done)
	}()
	for _, complete := range done {
		complete()
	}
}

// Receive is Replica.Submit for the first attempt of the receive c, which op holds in encoded form. If the partition is
// busy, op gets its result before its Raft entry is committed. A retry must not use Receive, because only the state
// machine knows the result of the first attempt.
func (t *Table) Receive(c *queue.Command, op replication.Operation) {
	t.locked(func(done *completions) { t.dispatch(&pendingReceive{command: c, operation: op}, done) })
}

// dispatch completes a receive from a reservation, lets it wait for one, or proposes it. The caller holds Mu.
func (t *Table) dispatch(receive *pendingReceive, done *completions) {
	id := receive.command.Partition
	r := t.held[id]
	cursor := &t.noCursor
	if r != nil {
		cursor = &r.cursor
	}
	offer := t.cfg.State.Offer(receive.command, cursor, t.replica.NowMs())

	switch {
	case offer.Verdict == queue.NotReservable || receive.waits == waitsMax || !t.replica.MayLease():
		t.revoke(id, done)
		t.enqueue(receive.operation, done)
	case r == nil && (offer.Verdict == queue.Offered || !t.countReceive(id)):
		t.enqueue(receive.operation, done)
	case r == nil:
		r = &reservation{partition: id, cursor: queue.NewCursor(t.cfg.Host.Random.Uint64()), size: reservedMin}
		t.held[id] = r
		t.wake.Notify()
		t.awaitRenewal(r, receive, done)
	case offer.Verdict == queue.NotReserved || !t.hasLease(r):
		t.awaitRenewal(r, receive, done)
	default:
		t.claim(r, receive, &offer, done)
	}
}

// enqueue proposes an operation without passing Intercept. The caller holds Mu.
func (t *Table) enqueue(op replication.Operation, done *completions) {
	if err := t.replica.Enqueue(op); err != nil {
		done.add(op, nil, err)
	}
}

// countReceive counts a receive that could use a reservation, and reports whether one should begin. The caller holds
// Mu.
func (t *Table) countReceive(id queue.PartitionID) bool {
	now := t.cfg.Host.Clock.Now()
	if now.Before(t.pausedUntil) {
		return false
	}
	if now.Sub(t.countedSince) > leaseTime {
		t.countedSince = now
		clear(t.receives)
	}
	t.receives[id]++
	return t.receives[id] >= busyReceives && t.revokers == 0
}

func (t *Table) hasLease(r *reservation) bool {
	return node.Since(t.cfg.Host.Clock, r.renewedAt) < leaseTime && t.replica.HasLease(r.renewedAt)
}

// claim completes a receive with the messages of an offer, and proposes the command that records this. The caller holds
// Mu.
func (t *Table) claim(r *reservation, receive *pendingReceive, offer *queue.Offer, done *completions) {
	result := &queue.Result{Messages: offer.Messages}
	if len(offer.Messages) == 0 {
		done.add(receive.operation, result, nil)
		return
	}
	recorded := func(_ any, err error) {
		if err != nil { // the count in the release will then forfeit the reservation
			t.locked(func(done *completions) { t.releaseIfHeld(r, done) })
		}
	}
	command := receive.command.Claiming(offer)
	op := replication.Operation{Data: command.Encode(), Done: recorded, MayOvertake: true, Unawaited: true}
	if err := t.replica.Enqueue(op); err != nil {
		done.add(receive.operation, nil, err)
		return
	}
	r.cursor.Advance(offer)
	done.add(receive.operation, result, nil)

	isHalfUsed := r.cursor.Remaining() < r.size/2 || node.Since(t.cfg.Host.Clock, r.renewedAt) > leaseTime/2
	if isHalfUsed && !r.renewing {
		t.renew(r, receive.command.Receive.VisibilityMs, done)
	}
}

// awaitRenewal makes a receive wait until a renewal is applied. The caller holds Mu.
func (t *Table) awaitRenewal(r *reservation, receive *pendingReceive, done *completions) {
	if len(r.waiting) == 0 && t.hasLease(r) {
		r.size = min(2*r.size, queue.ReservedMax)
	}
	receive.waits++
	r.waiting = append(r.waiting, receive)
	if !r.renewing {
		t.renew(r, receive.command.Receive.VisibilityMs, done)
	}
}

// renew proposes the command that begins or renews r. The caller holds Mu.
func (t *Table) renew(r *reservation, visibilityMs int64, done *completions) {
	r.size = min(queue.ReservedMax, max(r.size, r.wanted()))
	reserve := t.cfg.State.Renew(r.partition, &r.cursor, r.size, visibilityMs)
	command := queue.Command{Partition: r.partition, Kind: queue.KindReserve, Reserve: reserve}
	proposedAt := t.cfg.Host.Clock.Now()
	applied := func(_ any, err error) {
		t.locked(func(done *completions) { t.afterRenewal(r, proposedAt, err, done) })
	}
	r.renewing = true
	t.enqueue(replication.Operation{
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

// afterRenewal serves the receives that have waited for a renewal. The caller holds Mu.
func (t *Table) afterRenewal(r *reservation, proposedAt time.Time, err error, done *completions) {
	r.renewing = false
	r.renewedAt = proposedAt
	isTooSlow := err == nil && !t.hasLease(r)
	if isTooSlow {
		t.pausedUntil = t.cfg.Host.Clock.Now().Add(slowCommitPause)
	}
	if err != nil || isTooSlow || !t.cfg.State.HasReservation(r.partition, &r.cursor) {
		t.releaseIfHeld(r, done)
		return
	}
	waiting := r.waiting
	r.waiting = nil
	for _, receive := range waiting {
		t.dispatch(receive, done)
	}
}

func (t *Table) releaseIfHeld(r *reservation, done *completions) {
	if t.held[r.partition] == r {
		t.revoke(r.partition, done)
	}
}

// revoke releases the reservation of a partition, if it has one, and proposes the receives that wait for it. The
// partition must then become busy again. The caller holds Mu.
func (t *Table) revoke(id queue.PartitionID, done *completions) {
	delete(t.receives, id)
	r := t.held[id]
	if r == nil {
		return
	}
	delete(t.held, id)
	t.proposeRelease(id, &r.cursor, done)
	for _, receive := range r.waiting {
		t.enqueue(receive.operation, done)
	}
	r.waiting = nil
}

// proposeRelease proposes the end of the cursor's reservation. The caller holds Mu.
func (t *Table) proposeRelease(id queue.PartitionID, cursor *queue.Cursor, done *completions) {
	command := queue.Command{Partition: id, Kind: queue.KindReserve, Reserve: cursor.Release()}
	t.releasing++
	// If the release fails, the reservation is forfeited later. That is safe, so the error needs no handling.
	ended := func(applied any, _ error) {
		t.locked(func(*completions) { t.releasing-- })
		if result, ok := applied.(*queue.Result); ok && result.Forfeit != nil {
			t.LogForfeit(id, result.Forfeit)
		}
	}
	t.enqueue(replication.Operation{Data: command.Encode(), Done: ended, MayOvertake: true, Unawaited: true}, done)
}

// Intercept implements replication.Config.Intercept, and proposes a command. If the command would forfeit a
// reservation, it proposes the release first.
func (t *Table) Intercept(op replication.Operation) {
	command, revokes := revokingCommand(op.Data)
	if !revokes {
		if err := t.replica.Enqueue(op); err != nil {
			op.Done(nil, err)
		}
		return
	}
	t.locked(func(done *completions) {
		t.revoke(command.Partition, done)
		if command.Kind != queue.KindReceive {
			t.revokers++
			complete := op.Done
			op.Done = func(result any, err error) {
				t.locked(func(*completions) { t.revokers-- })
				complete(result, err)
			}
		}
		t.enqueue(op, done)
	})
}

// revokingCommand decodes a command if it could take a reserved message.
func revokingCommand(data []byte) (command queue.Command, revokes bool) {
	kind := queue.KindOf(data)
	if kind.Has(queue.KeepsReservation) && kind != queue.KindDelete {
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
func (t *Table) releaseWhere(matches func(*reservation) bool) (remaining, releasing int) {
	t.locked(func(done *completions) {
		for _, id := range slices.SortedFunc(maps.Keys(t.held), queue.PartitionID.Compare) {
			if matches(t.held[id]) {
				t.revoke(id, done)
			}
		}
		remaining = len(t.held)
		releasing = t.releasing
	})
	return remaining, releasing
}

// ReleaseAll implements replication.Config.BeforeHandOver. It releases all reservations, and reports whether the
// handover must wait for a release. A concurrent command may have proposed that release.
func (t *Table) ReleaseAll() bool {
	_, releasing := t.releaseWhere(func(*reservation) bool { return true })
	return releasing > 0
}

// releaseIdle releases each reservation whose lease has ended, so that a later failover does not forfeit it, and
// forfeits the abandoned ones. It sleeps while there are no reservations, and returns when ctx ends.
func (t *Table) releaseIdle(ctx context.Context) {
	isIdle := func(r *reservation) bool { return !r.renewing && !t.hasLease(r) }
	for t.wake.Wait(ctx) {
		for node.Wait(ctx, t.cfg.Host.Clock, leaseTime/2) == nil {
			held, _ := t.releaseWhere(isIdle)
			if reserved := t.forfeitAbandoned(); held == 0 && reserved == 0 {
				break
			}
		}
	}
}

// forfeitAbandoned forfeits the reservations that this leader does not hold, usually those of its predecessor. The next
// receive would do that too, but until then the queue would count messages as visible that nobody can receive. It
// returns how many partitions have a reservation. A follower only counts them, because it may become the leader.
func (t *Table) forfeitAbandoned() (reserved int) {
	t.locked(func(done *completions) {
		ids := t.cfg.State.ReservedPartitions()
		reserved = len(ids)
		if !t.replica.HasTakenOver() || t.releasing > 0 {
			return
		}
		for _, id := range ids {
			if t.held[id] == nil {
				stranger := queue.NewCursor(t.cfg.Host.Random.Uint64()) // its release contradicts any reservation
				t.proposeRelease(id, &stranger, done)
			}
		}
	})
	return reserved
}

// LogForfeit tells operators why some messages arrive late after a failover, and with a receive count of 2.
func (t *Table) LogForfeit(id queue.PartitionID, forfeit *queue.Forfeit) {
	if len(forfeit.Seqs) == 0 {
		return
	}
	t.cfg.Mu.Lock()
	settings, _ := t.cfg.State.Settings(id)
	t.cfg.Mu.Unlock()
	t.cfg.Host.Log.Info("messages that the previous leader had reserved count as received",
		"account", settings.Account, "queue", settings.Name, "messages", len(forfeit.Seqs),
		"visible_at", time.UnixMilli(forfeit.VisibleAtMs).UTC())
}

// UnappliedClaims returns how many of a partition's visible messages have already been delivered. The caller holds Mu.
func (t *Table) UnappliedClaims(id queue.PartitionID) int {
	if r := t.held[id]; r != nil {
		return t.cfg.State.UnappliedClaims(id, &r.cursor)
	}
	return 0
}
