package leaderless

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/backend/queue"
	"chasqui/node"
	"chasqui/node/replication"
)

const (
	// tickInterval is how often a host looks who is there, and which messages have become visible or expired.
	tickInterval = 100 * time.Millisecond
	// relayAfter is how long a host lets others bring their operations to a third one, before it passes them on itself.
	relayAfter = 500 * time.Millisecond
)

// Config says what a Member is and what it uses of its host.
type Config struct {
	// Self is the id of this host, and Slot the slot.
	Self string
	Slot uint16
	// RecentBytes bounds the operations that are kept for hosts that are away. One that lacks more gets the whole state.
	// While hosts that are there need them, there may be four times as many.
	RecentBytes int64
	// Mover moves messages to dead-letter queues. Default nil: they stay.
	Mover Mover
	// Full reports whether this host has no memory for more messages. No other host takes any then, because each
	// message comes here too. It must be false below feature.HostFull. Default nil: never.
	Full func() bool
	replication.NonRaftLog
}

// Member is this host's part of the leaderless queues of one slot. Its exported methods may be called concurrently.
type Member struct {
	Config
	host   node.Host
	tasks  *node.Tasks
	booted chan struct{} // closed when boot is set
	store  chan struct{} // capacity 1: there is something for the journal
	moving chan struct{} // capacity 1: there is something for a dead-letter queue
	used   atomic.Int64  // what Bytes returns

	mu      sync.Mutex // guards the fields below; never held while waiting
	machine *machine   // the messages that this host knows
	disk    disk       // what its log has of them
	roster  roster     // who is there
	peers   map[string]*peer
	boot    Boot      // 0 until the host has heard others, or none for a while
	aheadMs int64     // how far the clocks of most members are ahead of this host's; 0 unless that is wrong
	leaptAt time.Time // when the wall clock last leapt forward
	full    bool      // what Config.Full said last
	turn    int       // counts receives, so that they begin with another boot each time
	waits   []*wait
	polls   map[uint64][]*poll
	arrival *arrival // nil if there is none
	leaving leaving
	moves   moves
	backups backups
	goal    goal
	beatAt  time.Time // of the next beat
	expires time.Time // when to look for expired messages
}

// peer is another host of the slot.
type peer struct {
	name         string
	boot         Boot
	seen, stored vector
	full         bool
	more         chan struct{} // capacity 1: there may be something to ship
	tell         bool          // it has sent operations that are on this disk now
	behind       map[Boot]lag
	state        vector // of the state that it is being sent, nil if none
}

// arrival is the state of another host, of which parts have come.
type arrival struct {
	from    string
	machine *machine
	next    uint64    // part
	at      time.Time // of the last one
}

// lag says since when a host lacks operations of a boot that another host made, and gets no more of them.
type lag struct {
	number uint64
	since  time.Time
}

// Start starts a member with what its log has. It serves when SetMembers was called.
func Start(host node.Host, config Config) (*Member, error) {
	host.Clock = &steadyClock{host.Clock, host.Clock.Now()}
	m := &Member{
		Config: config, host: host, tasks: host.Tasks.Group(), booted: make(chan struct{}),
		store: make(chan struct{}, 1), moving: make(chan struct{}, 1),
		machine: newMachine(), roster: newRoster(config.Self, host.Clock.Now()), peers: map[string]*peer{},
		polls:   map[uint64][]*poll{},
		moves:   moves{aside: map[Dot]asideMessage{}, missing: map[queue.Target]time.Time{}},
		backups: backups{restores: map[Boot]bool{}},
	}
	if err := m.recover(); err != nil {
		return nil, fmt.Errorf("the leaderless queues of slot %d: %w", config.Slot, err)
	}
	m.tasks.Go(fmt.Sprintf("slot %d leaderless journal", config.Slot), m.storeAll)
	m.tasks.Go(fmt.Sprintf("slot %d leaderless watch", config.Slot), m.watch)
	if config.Mover != nil {
		m.tasks.Go(fmt.Sprintf("slot %d leaderless dead letters", config.Slot), m.transferAll)
	}
	return m, nil
}

// Close stops the member. Commands that wait end with an error.
func (m *Member) Close() { m.tasks.Stop() }

// SetMembers says which hosts have the slot. A host that is no longer among them hands nothing out, and brings the
// others what they lack.
func (m *Member) SetMembers(hosts []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	hosts = slices.Compact(slices.Sorted(slices.Values(hosts)))
	if slices.Equal(hosts, m.roster.members) {
		return
	}
	m.roster.setMembers(hosts)
	maps.DeleteFunc(m.peers, func(name string, p *peer) bool {
		signal(p.more) // its task ends
		return !slices.Contains(hosts, name)
	})
	for _, name := range hosts {
		if name != m.Self && m.peers[name] == nil {
			p := &peer{name: name, seen: vector{}, stored: vector{}, more: make(chan struct{}, 1), behind: map[Boot]lag{}}
			m.peers[name] = p
			m.tasks.Go("ship to "+name, func(ctx context.Context) { m.ship(ctx, p) })
		}
	}
	m.beatAt = time.Time{}
}

// do executes an operation of this host. The caller holds mu.
func (m *Member) do(o *operation) Dot {
	return m.apply(m.boot, o, o.encode())
}

// apply executes the next operation of a boot, and has it stored and passed on.
func (m *Member) apply(b Boot, o *operation, data []byte) Dot {
	at := m.machine.apply(b, o, data)
	m.disk.unstored, m.disk.waiting = append(m.disk.unstored, encoded{at, data}), m.disk.waiting+int64(len(data))
	signal(m.store)
	if m.accepts(b) {
		for _, p := range m.peers {
			signal(p.more)
		}
	}
	return at
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// watch passes time.
func (m *Member) watch(ctx context.Context) {
	for {
		m.tick()
		if node.WaitAligned(ctx, m.host.Clock, tickInterval) != nil {
			return
		}
	}
}

// tick does what is due. Each step knows when it is.
func (m *Member) tick() {
	now := m.host.Clock.Now()
	pinned, full := m.Pinned(), m.Full != nil && m.Full()
	m.mu.Lock()
	m.full = full
	// If other hosts were there, they would have been heard by now.
	if m.boot == 0 && len(m.roster.members) > 0 && (len(m.roster.members) == 1 || now.Sub(m.roster.startedAt) >=
		silentAfter) {
		m.start(now)
	}
	changed := m.look(now)
	m.noteSeen(now)
	m.relay(now)
	m.trim(now)
	m.measure()
	if m.roster.handsOut && !now.Before(m.expires) { // what has changed while this host was away may allow more
		m.expires = now.Add(expiryInterval)
		m.expire(now)
	}
	m.endCapture(now)
	m.rewrite(now, pinned)
	m.keepHidden(now)
	for _, id := range slices.Sorted(maps.Keys(m.polls)) {
		m.wake(id, now)
	}
	due := changed || !now.Before(m.beatAt)
	m.mu.Unlock()
	if due {
		m.beat()
	}
}

// goal is what a host had seen when it caught up with the others after its start.
type goal struct {
	seen    vector // nil before
	reached bool   // all of it was on the disk once
}

// Ready reports whether this host has once had on its disk all that the others knew, since it started.
func (m *Member) Ready() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.goal.reached
}

// CheckServing returns an error if clients should ask another host. This one may have lost its disk, and would say that
// queues are empty.
func (m *Member) CheckServing() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.serves(false)
}

func (m *Member) serves(forwarded bool) error {
	switch now := m.host.Clock.Now(); {
	case m.boot != 0 && !slices.Contains(m.roster.members, m.Self):
		return unavailable("this host has left the slot")
	case !forwarded && m.roster.lags(now):
		return unavailable("this host does not know yet what others know")
	case m.timeUnknown(now):
		return unavailable("the clock of this host has just leapt")
	}
	return nil
}

// look finds out who is there, and what has been waiting for that. It reports whether the others should know.
func (m *Member) look(now time.Time) (changed bool) {
	m.checkClock(now)
	m.roster.note(maps.Clone(m.machine.seen))
	m.roster.booted = m.boot != 0
	lagged := !m.roster.status[m.Self].caughtUp
	changed = m.roster.tick(now)
	if lagged && m.roster.status[m.Self].caughtUp {
		m.goal.seen = maps.Clone(m.roster.rows[m.Self].seen)
	}
	m.goal.reached = m.goal.reached || m.goal.seen != nil && m.disk.stored.has(m.goal.seen)
	m.settle(now)
	return changed
}
