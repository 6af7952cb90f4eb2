package leaderless

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node/wakeup"
)

// crowd is a random history of hosts that hand out messages, all of which are everywhere from the beginning: with cuts,
// stops and lost disks.
type crowd struct {
	random  *rand.Rand
	now     int
	names   []string
	hosts   []*crowdHost
	cut     map[[2]int]bool
	holds   [crowdMessages]struct{ from, until int }
	removed [crowdMessages]int
	// excuse is the latest moment at which a host was given up, came back, or went on although others had given it up.
	excuse int
	met    [crowdMessages]int // when receives of hosts that were apart came together
	twice  int
}

const (
	crowdMessages = 9
	crowdStep     = 170 * time.Millisecond
	crowdHold     = 14
)

type crowdHost struct {
	roster
	up, lost bool
	log      []crowdEvent
	seen     vector
	until    [crowdMessages]int
	receives [crowdMessages]int
	gone     [crowdMessages]bool
}

type crowdEvent struct {
	message, until, receives int
	removed                  bool
}

func newCrowd(hosts int, seed uint64) *crowd {
	c := &crowd{random: rand.New(rand.NewPCG(seed, 5)), cut: map[[2]int]bool{}, excuse: -1000}
	for i := range hosts {
		c.names = append(c.names, fmt.Sprint("host-", i))
	}
	for _, name := range c.names {
		h := &crowdHost{up: true, seen: vector{}, roster: newRoster(name, c.time())}
		h.members = c.names
		c.hosts = append(c.hosts, h)
	}
	return c
}

func (c *crowd) time() time.Time { return time.Unix(1000, 0).Add(time.Duration(c.now) * crowdStep) }

func (c *crowd) write(h *crowdHost, e crowdEvent) {
	h.log = append(h.log, e)
	h.seen[Boot(1+slices.Index(c.hosts, h))]++
	c.apply(h, e)
}

func (c *crowd) apply(h *crowdHost, e crowdEvent) {
	if h.gone[e.message] = h.gone[e.message] || e.removed; e.removed || e.receives <= h.receives[e.message] {
		return
	}
	if e.until < h.until[e.message] {
		c.met[e.message] = c.now
	}
	h.receives[e.message], h.until[e.message] = e.receives, e.until
}

// noting calls f, and notes an excuse if it changes what a host says of who serves.
func (c *crowd) noting(h *crowdHost, f func()) {
	before, open := maps.Clone(h.status), h.handsOut
	f()
	if !reflect.DeepEqual(before, h.status) || open != h.handsOut {
		c.excuse = c.now
	}
}

func (c *crowd) step(faults bool) {
	c.lookForSplit()
	c.now++
	if faults {
		c.fail()
	}
	for _, h := range c.hosts {
		if h.up {
			h.note(maps.Clone(h.seen))
		}
	}
	for i, a := range c.hosts {
		for k, b := range c.hosts {
			if a != b && a.up && b.up && !c.cut[[2]int{min(i, k), max(i, k)}] && c.random.IntN(3) > 0 {
				c.talk(a, b)
			}
		}
	}
	for _, h := range c.hosts {
		if h.up {
			h.note(maps.Clone(h.seen))
			c.noting(h, func() { h.tick(c.time()) })
			c.use(h)
		}
	}
}

// lookForSplit records an excuse if a host delivers messages although another one has declared it down.
func (c *crowd) lookForSplit() {
	for _, a := range c.hosts {
		for _, b := range c.hosts {
			if a.up && b.up && b.handsOut && !a.status[b.self].caughtUp {
				c.excuse = c.now
			}
		}
	}
}

func (c *crowd) fail() {
	if c.random.IntN(25) == 0 {
		a, b := c.random.IntN(len(c.hosts)), c.random.IntN(len(c.hosts))
		c.cut[[2]int{min(a, b), max(a, b)}] = true
	}
	if c.random.IntN(12) == 0 {
		clear(c.cut)
	}
	h := c.hosts[c.random.IntN(len(c.hosts))]
	switch {
	case h.up && c.random.IntN(20) == 0:
		h.up, h.handsOut = false, false
		h.lost = c.random.IntN(8) == 0 && !slices.ContainsFunc(c.hosts, func(h *crowdHost) bool { return h.lost })
	case !h.up && !h.lost && c.random.IntN(5) == 0:
		h.up, h.roster = true, newRoster(h.self, c.time())
		h.members = c.names
		c.excuse = c.now
	}
}

// talk lets host a hear b, and brings it some of what b knows.
func (c *crowd) talk(a, b *crowdHost) {
	said := &beat{from: b.self, nowMs: c.time().UnixMilli(), status: maps.Clone(b.status), rows: maps.Clone(b.rows)}
	for _, name := range c.names {
		if b.hears(name, c.time()) {
			said.hears = append(said.hears, name)
		}
	}
	c.noting(a, func() { a.hear(said, c.time()) })
	for i, of := range c.hosts {
		boot := Boot(1 + i)
		for n := 1 + c.random.IntN(4); n > 0 && a.seen[boot] < b.seen[boot]; n-- {
			c.apply(a, of.log[a.seen[boot]])
			a.seen[boot]++
		}
	}
}

// use lets consumers receive from a host, and delete there.
func (c *crowd) use(h *crowdHost) {
	m := c.random.IntN(crowdMessages)
	accepted := c.names[m%len(c.names)]
	if first, ok := h.first(accepted, c.time()); ok && first == h.self && c.random.IntN(3) == 0 && !h.gone[m] &&
		h.until[m] <= c.now {
		last := &c.holds[m]
		c.lookForSplit()
		if c.now < last.until {
			c.twice++
			if c.excuse < last.from && c.met[m] < last.from {
				panic(fmt.Sprintf("message %d received from %s while held since %d, at %d", m, h.self, last.from, c.now))
			}
		}
		if c.removed[m] > 0 && c.excuse < c.removed[m]-12 {
			panic(fmt.Sprintf("message %d received from %s after its delete at %d", m, h.self, c.removed[m]))
		}
		last.from, last.until = c.now, c.now+crowdHold
		c.write(h, crowdEvent{message: m, until: c.now + crowdHold, receives: h.receives[m] + 1})
	}
	if c.random.IntN(150) == 0 && c.now < c.holds[m].until && c.removed[m] == 0 {
		e := crowdEvent{message: m, removed: true}
		c.write(h, e)
		if first, ok := h.first(accepted, c.time()); ok { // who must know before the client does
			c.apply(c.hosts[slices.Index(c.names, first)], e)
		}
		c.removed[m] = c.now
	}
}

func TestAMessageHasTwoConsumersOnlyAroundAHostThatWasGivenUp(t *testing.T) {
	twice, times := 0, 0
	seeds := uint64(250)
	if testing.Short() {
		seeds = 60
	}
	for seed := range seeds {
		c := newCrowd(3+int(seed%2), seed)
		for range 300 {
			c.step(true)
		}
		clear(c.cut)
		served := map[string]bool{}
		for range 100 {
			c.step(false)
			for _, h := range c.hosts {
				served[h.self] = served[h.self] || h.handsOut
			}
		}
		for _, h := range c.hosts {
			require.True(t, !h.up || served[h.self], "%s serves after healing, seed %d", h.self, seed)
			for _, n := range h.receives {
				times += n
			}
		}
		twice += c.twice
	}
	require.NotZero(t, twice, "the faults have an effect")
	require.Less(t, twice, times/10)
}

func TestHostsServeFromTheBeginning(t *testing.T) {
	for hosts := 1; hosts <= 4; hosts++ {
		c := newCrowd(hosts, 1)
		for range 20 {
			c.step(false)
		}
		for _, h := range c.hosts {
			first, ok := h.first(h.self, c.time())
			require.Equal(t, []any{h.self, true}, []any{first, ok})
		}
		require.Zero(t, c.twice)
	}
}

func TestOneClockDoesNotDecide(t *testing.T) {
	now := time.Unix(1000, 0)
	r := newRoster("a", now)
	r.members = []string{"a", "b", "c"}
	_, ok := r.clock(now)
	require.False(t, ok, "one of three")
	r.hear(&beat{from: "b", nowMs: now.Add(time.Hour).UnixMilli()}, now)
	ms, ok := r.clock(now)
	require.True(t, ok)
	require.Equal(t, now.UnixMilli(), ms)
	r.hear(&beat{from: "c", nowMs: now.Add(time.Minute).UnixMilli()}, now)
	ms, _ = r.clock(now.Add(time.Millisecond))
	require.Equal(t, now.Add(time.Minute+time.Millisecond).UnixMilli(), ms)
	_, ok = r.clock(now.Add(silentAfter))
	require.False(t, ok)
}

// One other clock does not tell which of the two is wrong. Two others do.
func TestAClockThatIsFarBehindIsCorrected(t *testing.T) {
	now := time.Unix(1000, 0)
	right := now.Add(365 * 24 * time.Hour).UnixMilli()
	m := woken(now, 0, "a", "b", "c")
	m.roster.hear(&beat{from: "b", nowMs: right}, now)
	m.checkClock(now)
	require.Equal(t, now.UnixMilli(), m.ms(now))
	m.roster.hear(&beat{from: "c", nowMs: right}, now)
	m.checkClock(now)
	require.Equal(t, right, m.ms(now))
	require.Equal(t, right+1000, m.ms(now.Add(time.Second)))
}

func TestAHostDoesNotWaitForWhatOnlyALostDiskHad(t *testing.T) {
	now := time.Unix(1000, 0)
	r := newRoster("a", now)
	r.setMembers([]string{"a", "b"})
	r.note(vector{7: 3})
	r.hear(&beat{from: "b", rows: map[string]row{"b": {at: 1, seen: vector{7: 5}}}}, now)
	require.False(t, r.tick(now), "b has more")
	r.hear(&beat{from: "b", rows: map[string]row{"b": {at: 2, seen: vector{}}}}, now)
	require.True(t, r.tick(now))
	require.True(t, r.status["a"].caughtUp)
}

// Its first boot is so old by then that other hosts would have forgotten it, if it had ended.
func TestAHostThatRunsForWeeksShipsItsOperations(t *testing.T) {
	now := time.Now()
	old := now.Add(-20 * 24 * time.Hour).UnixMilli()
	m := memberOfThree(now)
	m.machine.apply(3, &operation{kind: kindBegin, host: "a", beganMs: old}, nil)
	m.machine.apply(4, &operation{kind: kindBegin, host: "c", beganMs: old}, nil)
	m.peers["c"].boot = 4
	// this host has forgotten it
	m.roster.hear(&beat{from: "b", status: map[string]status{"b": {1, true}},
		rows: map[string]row{"b": {at: 1, seen: vector{2: 5}}}}, now)
	require.False(t, m.mayBeForgotten(m.peers["b"], 3, now), "its own operations")
	require.False(t, m.mayBeForgotten(m.peers["b"], 4, now), "those of a host that runs")
}

// All hosts remember each boot for weeks.
func TestAHostThatEndsAgainAndAgainBeginsFewBoots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		now := time.Now()
		m := &Member{Config: Config{Self: "a"}, host: newHost(t), roster: newRoster("a", now), machine: newMachine(),
			wallLead: func() time.Duration { return 0 },
			booted:   make(chan struct{}), store: wakeup.New()}
		for i := range bootsMax {
			m.machine.apply(Boot(i+1), &operation{kind: kindBegin, host: "a",
				beganMs: now.Add(-time.Duration(i) * time.Second).UnixMilli()}, nil)
		}
		m.roster.members = []string{"a", "b"}
		m.roster.hear(&beat{from: "b", status: map[string]status{"b": {1, true}}}, now)
		m.start(now)
		require.Zero(t, m.boot)
		m.look(now)
		require.False(t, m.roster.status["a"].caughtUp, "others hand out what it had accepted")
		require.Error(t, m.serves(false), "clients must not wait for it")
		m.start(now.Add(silentAfter))
		require.NotZero(t, m.boot, "nobody else serves any more")
	})
}
