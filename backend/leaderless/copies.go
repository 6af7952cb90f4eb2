package leaderless

import (
	"maps"
	"slices"
	"time"
)

// A command completes when enough hosts have its last operation. A host may leave the slot when the others have all its
// data.

const (
	// relaxAfter is how long a command other than a send waits for copies on unreachable hosts.
	relaxAfter = 100 * time.Millisecond
	// pastInterval is the replication lag that is tolerated while a host leaves. Some operations are always in flight.
	pastInterval = time.Second
	// copiesKept is how many other disks must have a host's data before it leaves, if the slot has that many.
	copiesKept = 2
)

// wait is a command that waits until enough hosts have its last operation.
type wait struct {
	at Dot
	// copies is how many hosts must have it on disk. The hosts in must have to apply it, as long as they serve.
	copies int
	must   []string
	// relaxAt is the deadline after which copies is capped at the number of reachable hosts, and hosts in must that do not
	// serve are no longer waited for. Zero means never.
	relaxAt time.Time
	done    chan struct{}
}

// settle releases the waiting commands that are sufficiently replicated.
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
	if m.roster.isSole() {
		return m.disk.stored.covers(w.at)
	}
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
			// A host that does not serve may take long to catch up, so it is waited for only until relaxAt.
			return false
		}
	}
	need := min(w.copies, len(m.peers)+1)
	if !w.relaxAt.IsZero() && !now.Before(w.relaxAt) {
		need = min(need, there)
	}
	return copies >= need
}

// leaving tracks which operations must be replicated before a host may leave the slot.
type leaving struct {
	// past covers what any live member had applied one to two pastIntervals ago. recent is the sample after it.
	past, recent vector
	at           time.Time // when to take the next sample
}

// noteSeen samples what the live members have applied, once per pastInterval.
func (m *Member) noteSeen(now time.Time) {
	l := &m.leaving
	if now.Before(l.at) {
		return
	}
	l.past, l.recent, l.at = l.recent, maps.Clone(m.machine.seen), now.Add(pastInterval)
	for name, row := range m.roster.rows {
		if m.roster.alive(name, now) { // operations that only a dead host has would never arrive
			l.recent.raise(row.seen)
		}
	}
}

// HasLeft reports whether this host is no longer a member of the slot, and the others have all its data on disk.
func (m *Member) HasLeft() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.peers) > 0 && !slices.Contains(m.roster.members, m.Self) && m.kept(m.machine.seen, m.Self)
}

// MayLeave reports whether the other members have on disk all operations but the most recent, which the leaving host
// still ships to them. It returns true if the host is unreachable, or only gets a copy.
func (m *Member) MayLeave(host string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.roster.sole != "" && host != m.roster.sole {
		return true
	}
	return !m.roster.hears(host, m.host.Clock.Now()) || m.leaving.past != nil && m.kept(m.leaving.past, host)
}

// kept reports whether operations are on enough disks, not counting the host without. Unreachable members are not
// waited for if two others have them: such a member may be dead, and is only replaced after the host has left.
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
