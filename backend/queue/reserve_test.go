package queue

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// reserver plays a leader that delivers from a reservation. Its commands wait in proposed until they are committed.
type reserver struct {
	t        *testing.T
	state    *State
	nowMs    int64
	cursor   Cursor
	proposed []Command
	lastSeq  uint64 // in its session
}

const reservedVisibilityMs = 5000

var reservedPartition = PartitionID{Queue: 1}

func newReserver(t *testing.T, change func(*Settings)) *reserver {
	r := &reserver{t: t, state: NewState(), nowMs: 1000, cursor: NewCursor(7)}
	settings := &Settings{Version: 1, Name: "q", RetentionMs: 60_000}
	change(settings)
	require.Equal(t, OK, r.apply(Command{Kind: KindConfigure, Settings: settings}).Code)
	return r
}

func plainQueue(*Settings) {}

func (r *reserver) addressed(c Command) Command {
	c.Partition = reservedPartition
	c.SettingsVersion = 1
	return c
}

// apply passes a command through its encoding.
func (r *reserver) apply(c Command) *Result {
	c = r.addressed(c)
	return r.state.Apply(r.nowMs, [][]byte{c.Encode()})[0].(*Result)
}

func (r *reserver) send(count int) {
	for range count {
		r.apply(Command{Kind: KindSend, Sends: []Send{{Body: []byte("m")}}})
	}
}

func (r *reserver) renew(count int) {
	reserve := r.state.Renew(reservedPartition, &r.cursor, count, reservedVisibilityMs)
	r.proposed = append(r.proposed, Command{Kind: KindReserve, Reserve: reserve})
}

func (r *reserver) release() {
	r.proposed = append(r.proposed, Command{Kind: KindReserve, Reserve: r.cursor.Release()})
	r.cursor = NewCursor(r.cursor.id + 1)
}

// commit applies the proposed commands, and reports whether one has forfeited the reservation.
func (r *reserver) commit() (forfeited bool) {
	for _, c := range r.proposed {
		forfeited = r.apply(c).Forfeit != nil || forfeited
	}
	r.proposed = nil
	return forfeited
}

func (r *reserver) receiveCommand(limit int) Command {
	r.lastSeq++
	receive := &Receive{Max: limit, VisibilityMs: reservedVisibilityMs}
	return r.addressed(Command{Kind: KindReceive, Receive: receive, Session: 1, Seq: r.lastSeq})
}

// offer accepts the offer for the receive c, if there is one.
func (r *reserver) offer(c Command) Offer {
	offer := r.state.Offer(&c, &r.cursor, r.nowMs)
	if len(offer.Messages) > 0 {
		r.proposed = append(r.proposed, c.Claiming(&offer))
		r.cursor.Advance(&offer)
	}
	return offer
}

// reserve commits a reservation of five messages, in a queue of eight.
func (r *reserver) reserve() *reserver {
	r.send(8)
	r.renew(5)
	r.commit()
	return r
}

func (r *reserver) restart() {
	snapshot, err := r.state.Snapshot()
	require.NoError(r.t, err)
	var file bytes.Buffer
	_, err = snapshot.WriteTo(&file)
	require.NoError(r.t, err)
	require.NoError(r.t, r.state.Restore(&file))
}

func handlesIn(messages []Message) (handles []Handle) {
	for i := range messages {
		handles = append(handles, messages[i].Handle())
	}
	return handles
}

// Each step goes to a queue with reservations and to one without. Consumers must not be able to tell them apart.
func TestAReservationDeliversWhatOrdinaryReceivesWould(t *testing.T) {
	offered, seeds := 0, seedsToTry(100)
	for seed := range seeds {
		random := rand.New(rand.NewPCG(seed, 0))
		ahead := newReserver(t, plainQueue)
		ordinary := newReserver(t, plainQueue)
		both := func(c Command) {
			require.False(t, ahead.commit(), seed)
			require.Equal(t, ordinary.apply(c), ahead.apply(c), seed)
		}
		var held []Handle
		for range 300 {
			switch step := random.IntN(20); {
			case step < 5:
				send := Send{Body: []byte("m"), DelayMs: int64(random.IntN(10) / 9 * 50)}
				both(Command{Kind: KindSend, Sends: slices.Repeat([]Send{send}, 1+random.IntN(4))})
			case step < 7 && len(held) > 0:
				both(Command{Kind: KindDelete, Deletes: held[:min(len(held), BatchMax)]})
				held = held[min(len(held), BatchMax):]
			case step == 7 && len(held) > 0:
				both(Command{Kind: KindVisibility, Changes: []VisibilityChange{{Handle: held[0]}}})
			case step == 8:
				ahead.restart()
			case step < 12:
				ahead.nowMs += random.Int64N(40)
				ordinary.nowMs = ahead.nowMs
			default:
				c := ahead.receiveCommand(1 + random.IntN(3))
				offer := ahead.offer(c)
				if offer.Verdict == NotReserved {
					ahead.renew(3 + random.IntN(10))
					require.False(t, ahead.commit(), seed)
					offer = ahead.offer(c)
				}
				offered += len(offer.Messages)
				if offer.Verdict != Offered {
					ahead.release()
					require.False(t, ahead.commit(), seed)
					offer.Messages = ahead.apply(c).Messages
				}
				require.Equal(t, ordinary.apply(c).Messages, offer.Messages, seed)
				held = append(held, handlesIn(offer.Messages)...)
			}
		}
		ahead.release()
		require.False(t, ahead.commit(), seed)
		both(Command{Kind: KindExpire})
		want, _ := ordinary.state.Stats(reservedPartition, ordinary.nowMs)
		got, _ := ahead.state.Stats(reservedPartition, ahead.nowMs)
		require.Equal(t, want, got, seed)
	}
	require.Greater(t, offered, 50*int(seeds))
}

func TestAfterALostClaimNoReservedMessageIsDeliveredUntilItsTimeoutHasEnded(t *testing.T) {
	first := Handle{Seq: 1, Receive: 1}
	for name, next := range map[string]func(r *reserver) Command{
		"a receive":           func(r *reserver) Command { return r.receiveCommand(1) },
		"a delete":            func(*reserver) Command { return Command{Kind: KindDelete, Deletes: []Handle{first}} },
		"a spill":             func(*reserver) Command { return Command{Kind: KindSpill, Spill: &Spill{MaxMessages: 1}} },
		"the release":         func(r *reserver) Command { return Command{Kind: KindReserve, Reserve: r.cursor.Release()} },
		"another reservation": func(*reserver) Command { return Command{Kind: KindReserve, Reserve: &Reserve{ID: 8}} },
		"a visibility change": func(*reserver) Command {
			return Command{Kind: KindVisibility, Changes: []VisibilityChange{{Handle: first, VisibilityMs: 9000}}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newReserver(t, plainQueue).reserve()
			r.nowMs += ReservationMs
			require.Equal(t, []Handle{first}, handlesIn(r.offer(r.receiveCommand(1)).Messages))
			visibleAtMs := r.nowMs + reservedVisibilityMs
			r.restart()

			result := r.apply(next(r))
			require.Equal(t, OK, result.Code)
			require.NotContains(t, result.Codes, BadCommand, "the consumer's handle is valid")
			require.Equal(t, &Forfeit{Seqs: []uint64{1, 2, 3, 4, 5}, VisibleAtMs: visibleAtMs}, result.Forfeit)
			r.nowMs = visibleAtMs - 1
			for _, m := range r.apply(r.receiveCommand(10)).Messages {
				require.Greater(t, m.Seq, uint64(5))
			}
			r.nowMs++
			require.Contains(t, handlesIn(r.apply(r.receiveCommand(10)).Messages), Handle{Seq: 5, Receive: 2})
		})
	}
}

func TestAForfeitSparesMessagesThatWereSentAfterTheReservationHadEnded(t *testing.T) {
	r := newReserver(t, plainQueue)
	r.renew(5)
	r.commit()
	r.nowMs += ReservationMs
	r.send(1)
	r.nowMs++
	r.send(1)
	result := r.apply(r.receiveCommand(10))
	require.Equal(t, []uint64{1}, result.Forfeit.Seqs)
	require.Equal(t, []Handle{{Seq: 2, Receive: 1}}, handlesIn(result.Messages))
}

func TestTheRetryOfAClaimedReceiveGetsTheSameMessages(t *testing.T) {
	r := newReserver(t, plainQueue).reserve()
	c := r.receiveCommand(2)
	messages := r.offer(c).Messages
	r.commit()
	require.Equal(t, NotReservable, r.offer(c).Verdict, "a first attempt that arrives late")
	r.release()
	r.commit()
	require.Equal(t, messages, r.apply(c).Messages)
}

func TestAClaimTakesEffectAlthoughItsClientHasGivenUp(t *testing.T) {
	r := newReserver(t, plainQueue).reserve()
	r.offer(r.receiveCommand(2))
	r.apply(Command{Kind: KindExpire, Session: 1, Seq: 9, LowWater: 9})
	r.release()
	require.False(t, r.commit())
	stats, _ := r.state.Stats(reservedPartition, r.nowMs)
	require.Equal(t, 2, stats.InFlight)
}

func TestOnlyPlainQueuesAndReceivesUseAReservation(t *testing.T) {
	for name, change := range map[string]func(*Settings){
		"FIFO":           func(s *Settings) { s.FIFO = true },
		"exactly once":   func(s *Settings) { s.Delivery = ExactlyOnce },
		"at most once":   func(s *Settings) { s.Delivery = AtMostOnce },
		"rate limit":     func(s *Settings) { s.Flow.IntervalUs = 1 },
		"paused":         func(s *Settings) { s.Flow.Paused = true },
		"one attempt":    func(s *Settings) { s.Redrive = Redrive{MaxReceives: 1, Target: Target{Name: "dead"}} },
		"a subscription": func(s *Settings) { s.Name = topicPrefix + "s" },
		"a log":          func(s *Settings) { s.Log = LogSettings{Queue: 1, RetentionMs: 60_000} },
	} {
		r := newReserver(t, change).reserve()
		require.Equal(t, NotReservable, r.offer(r.receiveCommand(1)).Verdict, name)
		require.False(t, r.state.HasReservation(reservedPartition, &r.cursor), name)
	}
	for name, change := range map[string]func(*reserver, *Receive){
		"a long timeout":  func(_ *reserver, c *Receive) { c.VisibilityMs = reservedVisibilityMsMax + 1 },
		"no timeout":      func(_ *reserver, c *Receive) { c.VisibilityMs = 0 },
		"a missing key":   func(_ *reserver, c *Receive) { c.Keys = []uint64{9} },
		"the old release": func(r *reserver, _ *Receive) { r.state.SetLevel(12) },
		"a fair queue": func(r *reserver, _ *Receive) {
			r.apply(Command{Kind: KindSend, Sends: []Send{{Group: "tenant"}}})
		},
	} {
		r := newReserver(t, plainQueue).reserve()
		c := r.receiveCommand(1)
		change(r, c.Receive)
		require.Equal(t, NotReservable, r.offer(c).Verdict, name)
	}
}

func TestAnOfferStaysWithinTheCommittedReservation(t *testing.T) {
	r := newReserver(t, plainQueue).reserve()
	longer := r.receiveCommand(1)
	longer.Receive.VisibilityMs++
	require.Equal(t, NotReserved, r.offer(longer).Verdict)
	r.renew(8)
	require.Equal(t, NotReserved, r.offer(r.receiveCommand(6)).Verdict)
	r.nowMs += ReservationMs + 1
	require.Equal(t, NotReserved, r.offer(r.receiveCommand(1)).Verdict)
	r.commit()
	require.Len(t, r.offer(r.receiveCommand(6)).Messages, 6)
}
