package leaderless

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/backend/budget"
	"chasqui/node"
	"chasqui/node/replication"
	"chasqui/node/wakeup"
)

const (
	// tickInterval is how often a host checks which peers are alive, and which messages have become visible or expired.
	tickInterval = 100 * time.Millisecond
	// relayAfter is how long a host waits for a peer to get a third host's operations directly, before it relays them.
	relayAfter = 500 * time.Millisecond
)

// Config holds the identity, limits and dependencies of a Member.
type Config struct {
	// Self is the id of this host, and Slot the slot.
	Self string
	Slot uint16
	// RecentBytes limits the operations that are retained for unreachable hosts. A host that lags further gets a snapshot.
	// While reachable hosts need the operations, the limit is four times as high.
	RecentBytes int64
	// Mover moves messages to dead-letter queues. Default nil: they are not moved.
	Mover Mover
	// Budget counts the memory of the messages. Default nil: a budget of its own.
	Budget *budget.Host
	replication.NonRaftLog
}

// Member is this host's replica of the leaderless queues of one slot. Its exported methods may be called concurrently.
//
// Every operation is applied in memory first, and then written to the log and shipped to the peers in the background.
// So disk.stored never covers an operation that this host has not applied.
type Member struct {
	Config
	host node.Host
	// wallLead returns how far the wall clock is ahead of host.Clock, which is a steadyClock.
	wallLead func() time.Duration
	tasks    *node.Tasks
	booted   chan struct{} // closed when boot is set
	store    wakeup.Signal // wakes the journal writer
	moving   wakeup.Signal // wakes the mover of dead letters
	used     atomic.Int64  // what Bytes returns
	source   *budget.Source

	mu      sync.Mutex // guards the fields below; never held while waiting
	machine *machine   // the in-memory state
	disk    disk       // how much of that state is in the log
	roster  roster     // which hosts are alive, and which one delivers a message
	peers   map[string]*peer
	boot    Boot      // 0 until the host has heard from its peers, or has given up waiting
	aheadMs int64     // how far most members' clocks are ahead of this host's; 0 unless its clock is wrong
	leaptAt time.Time // when the wall clock last jumped forward
	turn    int       // counts receives, so that they rotate through the boots
	waits   []*wait
	polls   map[uint64][]*poll
	arrival *arrival // the incoming snapshot, or nil
	leaving leaving
	moves   moves
	backups backups
	goal    goal
	beatAt  time.Time // when the next heartbeat is due
	expires time.Time // when to check for expired messages
}

// peer is another host of the slot, and its replication progress. seen has the operations that it is known to have
// applied, and stored those on its disk. Both are reset when it reports a new boot.
type peer struct {
	name         string
	boot         Boot
	seen, stored vector
	more         wakeup.Signal // there may be something to ship
	tell         bool          // it must be told that more operations are on this host's disk
	behind       map[Boot]lag
	state        vector // of the snapshot that it is being sent, nil if none
}

// arrival is a partly received snapshot of another host.
type arrival struct {
	from    string
	machine *machine
	next    uint64    // the number of the next part
	at      time.Time // when the latest part arrived
}

// lag records since when a peer has been stuck at an operation number of a boot.
type lag struct {
	number uint64
	since  time.Time
}

// Start recovers a member from its log and starts it. It serves once SetMembers has been called.
func Start(host node.Host, config Config) (*Member, error) {
	clock := &steadyClock{host.QueueClock(), host.QueueClock().Now()}
	host.Clock = clock
	m := &Member{
		Config: config, host: host, wallLead: clock.wallLead, tasks: host.Tasks.Group(), booted: make(chan struct{}),
		store: wakeup.New(), moving: wakeup.New(),
		machine: newMachine(), roster: newRoster(config.Self, host.Clock.Now()), peers: map[string]*peer{},
		polls:   map[uint64][]*poll{},
		moves:   newMoves(),
		backups: backups{restores: map[Boot]bool{}},
	}
	if err := m.recover(); err != nil {
		return nil, fmt.Errorf("the leaderless queues of slot %d: %w", config.Slot, err)
	}
	m.source = cmp.Or(config.Budget, budget.New(0)).NewSource()
	m.tasks.Go(fmt.Sprintf("slot %d leaderless journal", config.Slot), m.storeAll)
	m.tasks.Go(fmt.Sprintf("slot %d leaderless watch", config.Slot), m.watch)
	if config.Mover != nil {
		m.tasks.Go(fmt.Sprintf("slot %d leaderless dead letters", config.Slot), m.transferAll)
	}
	return m, nil
}

// Close stops the member. Pending commands fail.
func (m *Member) Close() {
	m.tasks.Stop()
	m.source.Close()
}

// SetMembers sets the hosts of the slot. A host that is no longer among them stops delivering messages, but still ships
// the operations that the others are missing.
func (m *Member) SetMembers(hosts []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	hosts = slices.Compact(slices.Sorted(slices.Values(hosts)))
	if slices.Equal(hosts, m.roster.members) {
		return
	}
	m.roster.setMembers(hosts)
	maps.DeleteFunc(m.peers, func(name string, p *peer) bool {
		p.more.Notify() // its task ends
		return !slices.Contains(hosts, name)
	})
	for _, name := range hosts {
		if name != m.Self && m.peers[name] == nil {
			p := &peer{name: name, seen: vector{}, stored: vector{}, more: wakeup.New(), behind: map[Boot]lag{}}
			m.peers[name] = p
			m.tasks.Go("ship to "+name, func(ctx context.Context) { m.ship(ctx, p) })
		}
	}
	m.beatAt = time.Time{}
}

// SetSole names the only host that serves the slot, or none with "". The other members then only get a copy: they serve
// no client, and nothing waits for them.
func (m *Member) SetSole(host string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.roster.sole = host
}

// do applies a new operation of this host. The caller holds mu.
func (m *Member) do(o *operation) Dot {
	return m.apply(m.boot, o, o.encode())
}

// apply applies the next operation of a boot and queues it for the log. This host's own operations are shipped at once.
func (m *Member) apply(b Boot, o *operation, data []byte) Dot {
	at := m.machine.apply(b, o, data)
	m.disk.unstored, m.disk.waiting = append(m.disk.unstored, encoded{at, data}), m.disk.waiting+int64(len(data))
	m.store.Notify()
	if m.accepts(b) {
		for _, p := range m.peers {
			p.more.Notify()
		}
	}
	return at
}

// watch calls tick periodically until ctx ends.
func (m *Member) watch(ctx context.Context) {
	for {
		m.tick()
		if node.WaitAligned(ctx, m.host.Clock, tickInterval) != nil {
			return
		}
	}
}

// tick runs the periodic work. Each step checks for itself whether it is due.
func (m *Member) tick() {
	now := m.host.Clock.Now()
	pinned := m.Pinned()
	m.mu.Lock()
	// Any live peer would have sent a heartbeat by now.
	if m.boot == 0 && len(m.roster.members) > 0 && (len(m.roster.members) == 1 || m.roster.isSole() ||
		now.Sub(m.roster.startedAt) >= silentAfter) {
		m.start(now)
	}
	changed := m.look(now)
	m.noteSeen(now)
	m.relay(now)
	m.trim(now)
	m.measure()
	if m.roster.handsOut && !now.Before(m.expires) { // changes that this host missed may have extended the retention
		m.expires = now.Add(expiryInterval)
		m.expire(now)
	}
	m.backups.captures.Expire(now)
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

// CatchUp does now what the next ticks would do for expired messages and long polls. It is for a test that has advanced
// the time (node.TimeOffset).
func (m *Member) CatchUp() {
	now := m.host.Clock.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.roster.handsOut {
		m.expire(now)
	}
	for _, id := range slices.Sorted(maps.Keys(m.polls)) {
		m.wake(id, now)
	}
}

// goal is what a host had applied when it caught up with its peers after starting.
type goal struct {
	seen    vector // nil until then
	reached bool   // all of it has been on the disk at some time
}

// Ready reports whether this host, since it started, has caught up with its peers and stored the result on disk.
func (m *Member) Ready() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.goal.reached
}

// CheckServing returns an error if clients should use another host. This one may have lost its disk, and would report
// queues as empty.
func (m *Member) CheckServing() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.serves(false)
}

func (m *Member) serves(forwarded bool) error {
	switch now := m.host.Clock.Now(); {
	case m.boot != 0 && !slices.Contains(m.roster.members, m.Self):
		return unavailable("this host has left the slot")
	case !forwarded && (m.roster.lags(now) || m.roster.isNewcomer()):
		return unavailable("this host has not synchronized with the others yet")
	case m.timeUnknown(now):
		return unavailable("the clock of this host has just jumped")
	}
	return nil
}

// look updates the clock correction and the roster, and releases the commands that were waiting for a change. It
// reports whether the peers need a heartbeat.
func (m *Member) look(now time.Time) (changed bool) {
	m.checkClock(now)
	m.roster.note(maps.Clone(m.machine.seen))
	m.roster.booted = m.boot != 0
	lagged := !m.roster.status[m.Self].caughtUp
	changed = m.roster.tick(now)
	copied := m.goal.seen == nil && m.roster.isNewcomer() && m.roster.ready(now) // its status stays as it is
	if copied || lagged && m.roster.status[m.Self].caughtUp {
		m.goal.seen = maps.Clone(m.roster.rows[m.Self].seen)
	}
	m.goal.reached = m.goal.reached || m.goal.seen != nil && m.disk.stored.has(m.goal.seen)
	m.settle(now)
	return changed
}
