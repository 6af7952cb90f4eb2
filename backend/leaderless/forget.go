package leaderless

import (
	"time"

	"chasqui/backend/queue"
)

// expiryInterval is how often a host looks for expired messages and boots.
const expiryInterval = 10 * time.Second

// trim discards the retained operations that all members have on disk. Above RecentBytes it retains none for
// unreachable hosts, and above four times that none for lagging ones. It never discards an operation that is not on
// this host's disk.
func (m *Member) trim(now time.Time) {
	for b := range m.machine.recent {
		everywhere := m.disk.stored[b]
		for _, p := range m.peers {
			everywhere = min(everywhere, p.stored[b])
		}
		m.machine.forget(b, everywhere)
	}
	for _, b := range m.machine.seen.boots() {
		if m.machine.recentBytes <= m.RecentBytes {
			return
		}
		needed := m.disk.stored[b]
		for name, p := range m.peers {
			if m.roster.hears(name, now) && m.machine.recentBytes <= 4*m.RecentBytes {
				needed = min(needed, max(p.seen[b], p.state[b]))
			}
		}
		m.machine.forget(b, needed)
	}
}

// Bytes returns about how much memory the messages take. The figure is up to tickInterval old.
func (m *Member) Bytes() int64 { return m.used.Load() }

// measure updates the result of Bytes, and reports to the budget.
func (m *Member) measure() {
	used := m.machine.bytes + m.machine.recentBytes
	if m.arrival != nil {
		used += m.arrival.machine.bytes
	}
	m.used.Store(used)
	holdings := make([]queue.Holding, 0, len(m.machine.queues))
	for id, q := range m.machine.queues {
		from := &q.settings.fromCatalog
		holdings = append(holdings, queue.Holding{Queue: id, Account: from.Account, Name: from.Name,
			Deleted: q.settings.dropAtMs != 0, Memory: q.bytes, Stored: q.bytes})
	}
	m.source.Report(used, holdings)
}

// expire removes the messages, queues and boots that have expired by a majority of the clocks. A single fast clock must
// not decide, because a removal spreads to other hosts with a snapshot.
func (m *Member) expire(now time.Time) {
	clock, ok := m.roster.clock(now)
	if !ok {
		return
	}
	for id, q := range m.machine.queues {
		if !m.postponesExpiry(q, now) && q.expire(clock, m.ms(now)) {
			delete(m.machine.queues, id)
		}
	}
	var over []Boot
	for b, began := range m.machine.origins {
		// The clock may have been wrong when the next boot began. Deletes of messages that are still there must take
		// effect.
		if ended := m.machine.endOf(b); !m.runs(b, began.host) && ended != 0 && clock-ended > bootKept.Milliseconds() &&
			!m.machine.has(b) {
			over = append(over, b)
		}
	}
	for _, b := range over { // after the loop, because each removal clears the cache of endOf
		m.machine.forgetBoot(b)
		delete(m.goal.seen, b) // no host stores it any more
	}
}
