package leaderless

import (
	"maps"
	"time"

	"chasqui/backend/queue"
)

const (
	// bootKept is how long after its end a boot is remembered. No message is kept for so long.
	bootKept = (queue.RetentionMsMax + 2*24*60*60*1000) * time.Millisecond
	// bootsMax is how many boots a host may begin in an hour. Above that, only a process that has run for steadyAfter
	// begins one.
	bootsMax    = 60
	steadyAfter = 5 * time.Minute
)

// start begins the first boot of this process. If the host has restarted very often recently, and others serve, it must
// run for a while first, because all hosts remember each boot for weeks.
func (m *Member) start(now time.Time) {
	lately := 0
	for _, began := range m.machine.origins {
		if age := m.ms(now) - began.ms; began.host == m.Self && age >= 0 && age < time.Hour.Milliseconds() {
			lately++
		}
	}
	if lately < bootsMax || now.Sub(m.roster.startedAt) >= steadyAfter || !m.roster.othersServe(now) {
		m.begin()
		close(m.booted)
	}
}

// begin begins a boot, with a random id that no host is known to use. Two hosts that choose the same id at the same
// moment would mistake each other's messages for their own. The chance of that is about 1 in 100 million.
func (m *Member) begin() {
	taken := maps.Clone(m.machine.seen)
	for _, row := range m.roster.rows {
		taken.raise(row.seen)
	}
	for m.boot = 0; m.boot == 0 || taken[m.boot] > 0; {
		m.boot = Boot(m.host.Random.Uint64() % (bootMax + 1))
	}
	ms := m.ms(m.host.Clock.Now())
	for _, began := range m.machine.origins {
		if began.host == m.Self { // the clock may have been set back
			ms = max(ms, began.ms+1)
		}
	}
	m.do(&operation{kind: kindBegin, host: m.Self, beganMs: ms})
}

// accepts reports whether the operations of a boot originate on this host.
func (m *Member) accepts(b Boot) bool {
	return m.machine.origins[b].host == m.Self || m.backups.restores[b]
}

// runs reports whether a boot is known to be the current one of its host.
func (m *Member) runs(b Boot, host string) bool {
	p := m.peers[host]
	return b == m.boot || p != nil && p.boot == b
}
