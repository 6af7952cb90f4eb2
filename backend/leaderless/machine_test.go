package leaderless

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/node/nodetest/filled"
)

const testQueue = 7

// trial is a random history of hosts that accept, delete and purge messages, bring each other operations or whole
// states, lose what was not on their disks, and lose disks.
type trial struct {
	t        *testing.T
	random   *rand.Rand
	copies   int
	hosts    []*testHost
	boots    Boot
	messages map[Dot]*fate
	lost     int // disks since all hosts were equal
}

type testHost struct {
	*machine
	boot Boot
	disk [][]byte // a snapshot
	seen vector   // that is on it
}

// fate is what was promised about a message.
type fate struct {
	by, deletedBy                    Boot
	acknowledged, deleted, forgotten bool
	removal                          Dot
	gone                             bool // its delete was acknowledged
	copies, removals                 map[int]bool
}

func newTrial(t *testing.T, hosts, copies int, seed uint64) *trial {
	x := &trial{t: t, random: rand.New(rand.NewPCG(seed, 1)), copies: copies, messages: map[Dot]*fate{}}
	for range hosts {
		h := &testHost{}
		x.hosts = append(x.hosts, h)
		x.start(h)
	}
	return x
}

// start starts a host with what is on its disk.
func (x *trial) start(h *testHost) {
	h.machine = newMachine()
	for _, part := range h.disk {
		require.NoError(x.t, h.load(part))
	}
	x.boots++
	h.boot = x.boots
	h.do(&operation{kind: kindBegin, host: fmt.Sprint(slices.Index(x.hosts, h))})
}

func (h *testHost) do(o *operation) Dot {
	o.queue = testQueue
	data := o.encode()
	decoded, err := decode(data)
	if err != nil {
		panic(err)
	}
	return h.apply(h.boot, decoded, data)
}

func (h *testHost) store() {
	h.disk = nil
	s := h.snapshot()
	h.seen = s.seen
	for last := false; !last; {
		var part []byte
		part, last = s.next(partBytes)
		h.disk = append(h.disk, part)
	}
}

// bring brings host b some of what it lacks of what a knows.
func (x *trial) bring(a, b *testHost, most int) {
	for _, boot := range a.machine.seen.boots() {
		operations, ok := a.since(boot, b.machine.seen[boot], 1<<20)
		if !ok {
			s, whole := a.snapshot(), newMachine()
			for last := false; !last; {
				var part []byte
				part, last = s.next(partBytes)
				require.NoError(x.t, whole.load(part))
			}
			b.merge(whole)
			return
		}
		for _, data := range operations[:min(most, len(operations))] {
			o, err := decode(data)
			require.NoError(x.t, err)
			b.apply(boot, o, data)
		}
	}
}

func (x *trial) step() {
	h, peer := x.hosts[x.random.IntN(len(x.hosts))], x.hosts[x.random.IntN(len(x.hosts))]
	switch k := x.random.IntN(100); {
	case k < 14:
		at := h.do(&operation{kind: kindSend, message: message{send: &queue.Send{Body: []byte("x")}}})
		x.messages[at] = &fate{by: h.boot, copies: map[int]bool{}, removals: map[int]bool{}}
	case k < 24: // a consumer deletes at one host what another one has handed out
		for _, m := range peer.queue(testQueue).all() {
			if f := x.messages[m.dot]; !f.deleted && x.random.IntN(3) == 0 {
				f.deleted, f.deletedBy = true, h.boot
				f.removal = h.do(&operation{kind: kindRemove, target: m.dot})
				break
			}
		}
	case k < 28:
		for _, m := range h.queue(testQueue).all()[:min(1, h.queue(testQueue).messages.Len())] {
			h.do(&operation{kind: kindHold, target: m.dot, hold: hold{receives: m.receives + 1,
				visibleAtMs: int64(x.random.IntN(9))}})
		}
	case k < 30:
		for at, f := range x.messages {
			f.forgotten = f.forgotten || h.machine.seen.covers(at)
		}
		upTo := vector{}
		upTo.raise(h.machine.seen)
		h.do(&operation{kind: kindPurge, upTo: upTo})
	case k < 50:
		h.store()
	case k < 78:
		if h != peer {
			x.bring(peer, h, 1+x.random.IntN(3))
		}
	case k < 84:
		for _, boot := range h.machine.seen.boots() {
			h.forget(boot, h.machine.seen[boot])
		}
	case k < 88:
		x.start(h)
	case k < 89:
		if x.lost < x.copies-1 {
			x.lost++
			h.disk, h.seen = nil, nil
			x.start(h)
		}
	case k < 92:
		x.settle()
	default:
		x.acknowledge()
	}
}

// acknowledge answers what enough hosts have on disk.
func (x *trial) acknowledge() {
	runs := func(b Boot) bool { return slices.ContainsFunc(x.hosts, func(h *testHost) bool { return h.boot == b }) }
	for at, f := range x.messages {
		for i, h := range x.hosts {
			f.copies[i] = f.copies[i] || h.seen.covers(at)
			f.removals[i] = f.removals[i] || f.deleted && h.seen.covers(f.removal)
		}
		have := func(hosts map[int]bool) (n int) {
			for _, has := range hosts {
				if has {
					n++
				}
			}
			return n
		}
		f.acknowledged = f.acknowledged || runs(f.by) && have(f.copies) >= x.copies
		f.gone = f.gone || f.deleted && runs(f.deletedBy) && have(f.removals) >= x.copies
	}
}

// settle brings everything everywhere.
func (x *trial) settle() {
	for range 4 {
		for _, a := range x.hosts {
			for _, b := range x.hosts {
				if a != b {
					x.bring(a, b, 1000)
				}
			}
		}
	}
	for _, h := range x.hosts {
		h.store()
	}
	x.lost = 0
}

func (x *trial) check(settled bool) {
	for at, f := range x.messages {
		has := 0
		for _, h := range x.hosts {
			if _, ok := h.queue(testQueue).get(at); ok {
				has++
			}
		}
		if f.acknowledged && !f.deleted && !f.forgotten {
			require.NotZero(x.t, has, "message %v is lost", at)
		}
		if settled && f.gone {
			require.Zero(x.t, has, "message %v was deleted", at)
		}
	}
	for _, h := range x.hosts {
		_, err := h.checkIndexes()
		require.NoError(x.t, err)
	}
	for _, h := range x.hosts[1:] {
		if settled {
			require.Equal(x.t, x.hosts[0].machine.seen, h.machine.seen)
			require.Equal(x.t, x.hosts[0].queue(testQueue).all(), h.queue(testQueue).all(),
				"hosts that have seen the same are equal")
		}
	}
}

func TestNoAcknowledgedMessageIsLost(t *testing.T) {
	seeds := uint64(600)
	if testing.Short() {
		seeds = 150
	}
	for seed := range seeds {
		copies := 1 + int(seed%3)
		x := newTrial(t, 3+int(seed%2), copies, seed)
		for range 150 {
			x.step()
			x.check(false)
		}
		x.settle()
		x.check(true)
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
}

// Consumers can delete many messages at one host whose sends another one has not brought yet, and may never bring.
func TestManyEarlyDeletesTravelInParts(t *testing.T) {
	m := newMachine()
	for i := range uint64(100_000) {
		m.early[dotOf(5, i+1)] = early{removed: true, hold: hold{receives: 1, visibleAtMs: 1_700_000_000_000,
			lastReceiveMs: 1_700_000_000_000}}
	}
	s, whole := m.snapshot(), newMachine()
	for last := false; !last; {
		var data []byte
		data, last = s.next(partBytes)
		sent, err := decodePart((&part{from: "a", data: data}).encode(3))
		require.NoError(t, err)
		require.NoError(t, whole.load(sent.data))
	}
	require.Equal(t, m.early, whole.early)
}

// If the clock was wrong when a host began its next boot, the one before seems to have ended long ago.
func TestABootIsRememberedAsLongAsItsMessages(t *testing.T) {
	now := time.Now()
	m := &Member{Config: Config{Self: "a"}, roster: newRoster("a", now), machine: newMachine(), boot: 2}
	m.roster.members = []string{"a"}
	m.machine.apply(1, &operation{kind: kindBegin, host: "a", beganMs: 1000}, nil)
	at := m.machine.apply(1, &operation{kind: kindSend, queue: testQueue, message: message{sentMs: now.UnixMilli(),
		send: &queue.Send{}}}, nil)
	m.machine.apply(2, &operation{kind: kindBegin, host: "a", beganMs: 1001}, nil)
	m.expire(now)
	require.True(t, m.machine.seen.covers(at), "its delete must take effect")
	m.machine.apply(2, &operation{kind: kindRemove, queue: testQueue, target: at}, nil)
	m.expire(now)
	require.False(t, m.machine.seen.covers(at))
}

// memberOfThree returns host a of the slot of a, b and c.
func memberOfThree(now time.Time) *Member {
	m := &Member{Config: Config{Self: "a"}, roster: newRoster("a", now), machine: newMachine(), boot: 3,
		peers: map[string]*peer{"b": {name: "b"}, "c": {name: "c"}}}
	m.roster.members = []string{"a", "b", "c"}
	return m
}

// A host that was away for weeks does not know yet which boots have ended long ago, and must not bring them back.
func TestAHostThatWasAwayForWeeksAsksFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		now := time.Now()
		old := now.Add(-20 * 24 * time.Hour).UnixMilli()
		m := memberOfThree(now)
		m.machine.apply(1, &operation{kind: kindBegin, host: "b", beganMs: old}, nil)
		m.roster.hear(&beat{from: "b", status: map[string]status{"b": {1, true}},
			rows: map[string]row{"b": {at: 1, seen: vector{2: 5}}}}, now)
		require.True(t, m.mayBeForgotten(m.peers["c"], 1, now))
		m.machine.apply(2, &operation{kind: kindBegin, host: "b", beganMs: old + 1}, nil)
		require.True(t, m.mayBeForgotten(m.peers["c"], 1, now), "the next boot began long ago")
		m.machine.origins[2], m.machine.ended = origin{"b", now.UnixMilli()}, nil
		require.False(t, m.mayBeForgotten(m.peers["c"], 1, now), "it has ended just now")

		m.machine.origins[2], m.machine.ended = origin{"b", old + 1}, nil
		m.peers["c"].seen = vector{1: 1}
		m.machine.seen[1] = 2
		require.False(t, m.mayBeForgotten(m.peers["c"], 1, now), "it has not forgotten the boot")
		m.peers["c"].seen = vector{}
		m.host = newHost(t)
		m.roster.hear(&beat{from: "c"}, m.host.Clock.Now())
		_, method, ok := m.next(m.peers["c"])
		require.True(t, ok)
		require.Equal(t, MethodState, method, "an empty disk gets all")
	})
}

func TestAMessageIsNotHiddenForAYear(t *testing.T) {
	m := newMachine()
	at := m.apply(1, &operation{kind: kindSend, queue: testQueue,
		message: message{sentMs: 1000, hold: hold{visibleAtMs: 1000}, send: &queue.Send{}}}, nil)
	m.apply(1, &operation{kind: kindHold, queue: testQueue, target: at,
		hold: hold{receives: 1, visibleAtMs: 1000 + 365*24*3_600_000}}, nil)
	q := m.queue(testQueue)
	require.False(t, q.expire(2000, 2000))
	require.Equal(t, 1, q.stats().Visible)
	m.apply(1, &operation{kind: kindHold, queue: testQueue, target: at,
		hold: hold{receives: 2, visibleAtMs: 2000 + 43_200_000}}, nil)
	require.False(t, q.expire(2000, 2000))
	require.Equal(t, 1, q.stats().InFlight, "so long may a consumer work")
}

func TestAShorterRetentionRemovesManyAtOnce(t *testing.T) {
	m := newMachine()
	for i := range 3 * expiredMax {
		m.apply(1, &operation{kind: kindSend, queue: testQueue, message: message{sentMs: int64(i),
			hold: hold{visibleAtMs: int64(i)}, send: &queue.Send{}}}, nil)
	}
	q := m.queue(testQueue)
	q.settings.version, q.settings.fromCatalog.RetentionMs = 1, 1000
	require.False(t, q.expire(1000+3*expiredMax-6, 3*expiredMax))
	require.Equal(t, queue.Stats{Visible: 5, OldestSentMs: 3*expiredMax - 5, Missed: 3*expiredMax - 5}, q.stats())
	require.Equal(t, q.bytes, m.bytes)
	require.Equal(t, int64(5*messageBytes), m.bytes)
}

func TestNoFieldOfAMessageIsLost(t *testing.T) {
	want := filled.Value[queue.Content](1)
	sent := operation{kind: kindSend, queue: testQueue}
	sent.message.send = &queue.Send{Content: want}
	received, err := decode(sent.encode())
	require.NoError(t, err)
	m := newMachine()
	received.message.dot = dotOf(1, 1)
	m.queue(testQueue).add(received.message)

	part, _ := m.snapshot().next(partBytes)
	restored := newMachine()
	require.NoError(t, restored.load(part))
	stored, ok := restored.queue(testQueue).get(dotOf(1, 1))
	require.True(t, ok)
	require.Equal(t, want, stored.delivery().Content)
}
