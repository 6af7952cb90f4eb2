package leaderless

import (
	"maps"
	"slices"
	"time"
)

// A command is answered when enough hosts have its last operation, and a host may leave when the others have what it
// has.

const (
	// relaxAfter is how long a command other than a send waits for more hosts than can be reached.
	relaxAfter = 100 * time.Millisecond
	// pastInterval is how long operations may be on their way while a host leaves. There are always some.
	pastInterval = time.Second
	// copiesKept is how many other disks must have what a host has before it leaves, if there are so many.
	copiesKept = 2
)

// wait is a command that waits until enough hosts have its last operation.
type wait struct {
	at Dot
	// copies is how many hosts must have it on disk. must are those that must have seen it, as long as they serve.
	copies int
	must   []string
	// relaxAt is when fewer copies suffice if fewer hosts are there, and those that must have seen it but do not serve
	// are not waited for. Zero is never.
	relaxAt time.Time
	done    chan struct{}
}

// settle ends the waits of commands that enough hosts have.
func (m *Member) settle(now time.Time) {
	m.waits = slices.DeleteFunc(m.waits, func(w *wait) bool {
		settled := m.settled(w, now)
		if settled {
			close(w.done)
		}
		return settled
	})
}

func (m *Member) settled(w *wait, now time.Time) bool {
	copies, there := 0, 1
	if m.disk.stored.covers(w.at) {
		copies++
	}
	for name, p := range m.peers {
		if p.stored.covers(w.at) {
			copies++
		}
		if m.roster.hears(name, now) {
			there++
		}
		if slices.Contains(w.must, name) && !p.seen.covers(w.at) && !m.roster.rows[name].seen.covers(w.at) &&
			(m.roster.serves(name, now) || m.roster.alive(name, now) && now.Before(w.relaxAt)) {
			// Those that do not serve may have to catch up for long.
			return false
		}
	}
	need := min(w.copies, len(m.peers)+1)
	if !w.relaxAt.IsZero() && !now.Before(w.relaxAt) {
		need = min(need, there)
	}
	return copies >= need
}

// leaving is what hosts that leave must have brought to the others.
type leaving struct {
	// past is what any member that is there had seen one to two intervals of pastInterval ago, and recent what it had
	// seen since.
	past, recent vector
	at           time.Time // when to look again
}

// noteSeen looks at what the members have seen.
func (m *Member) noteSeen(now time.Time) {
	l := &m.leaving
	if now.Before(l.at) {
		return
	}
	l.past, l.recent, l.at = l.recent, maps.Clone(m.machine.seen), now.Add(pastInterval)
	for name, row := range m.roster.rows {
		if m.roster.alive(name, now) { // what only a dead host has seen cannot be waited for
			l.recent.raise(row.seen)
		}
	}
}

// HasLeft reports whether this host has left the slot, and the others have all that it has.
func (m *Member) HasLeft() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.peers) > 0 && !slices.Contains(m.roster.members, m.Self) && m.kept(m.machine.seen, m.Self)
}

// MayLeave reports whether the other members have on disk what was seen a while ago. A host that leaves still brings
// them the rest. It returns true if the host cannot be heard.
func (m *Member) MayLeave(host string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return !m.roster.hears(host, m.host.Clock.Now()) || m.leaving.past != nil && m.kept(m.leaving.past, host)
}

// kept reports whether operations stay on enough disks without a host. Members that cannot be heard are not waited for,
// as two others suffice: one of them may be dead, and only replaced when the host has left.
func (m *Member) kept(operations vector, without string) bool {
	now, copies, others := m.host.Clock.Now(), 0, 0
	for _, name := range m.roster.members {
		if name == without {
			continue
		}
		others++
		stored := m.disk.stored
		if name != m.Self {
			stored = m.peers[name].stored
		}
		switch {
		case stored.has(operations):
			copies++
		case m.roster.hears(name, now):
			return false
		}
	}
	return copies >= min(copiesKept, others)
}
