package queue

import (
	"chasqui/node/level/feature"
	"chasqui/node/msgpack"
)

// expiryStats counts the messages whose retention ended before any consumer had received them. Messages that a log
// has removed before a reader loaded them are in logReader.missed.
type expiryStats struct {
	expiredUnread uint64
	// lastExpiryMs is when the latest one left.
	lastExpiryMs int64
}

// SetLevel changes the Level. What replicas counted before feature.ExpiryCounts may differ, so they forget it there.
func (m *State) SetLevel(level int) {
	if m.Level < feature.ExpiryCounts && level >= feature.ExpiryCounts {
		for _, p := range m.partitions {
			p.expiryStats = expiryStats{}
		}
		for _, migrating := range m.migrants {
			for _, p := range migrating.partitions {
				p.expiryStats = expiryStats{}
			}
		}
	}
	m.Level = level
	for _, p := range m.partitions {
		p.setLevel(level) // for reads before the next command
	}
}

// advance brings a partition to the time and the level of its slot.
func (m *State) advance(p *partition) {
	p.level = m.Level
	p.setLevel(m.Level)
	p.advance(m.nowMs)
}

func (p *partition) setLevel(level int) {
	p.countsAllExpiries, p.remembersSettings = level >= feature.AllExpiries, level >= feature.SpilledSettings
}

// countsExpiries reports whether expiryStats is kept. A log without consumers of its own is only for its groups.
func (p *partition) countsExpiries() bool {
	return p.log == nil || p.countsAllExpiries && (!p.ownsLog() || p.counters().Received > 0)
}

// countExpired counts unread messages whose retention has ended. Those of a deleted queue do not count.
func (p *partition) countExpired(messages int) {
	if messages > 0 && p.countsExpiries() && !p.softDeleted() {
		p.expiredUnread, p.lastExpiryMs = p.expiredUnread+uint64(messages), p.advancedMs
	}
}

// undelivered reports whether no consumer has received the message, and it is on its way to no other queue. In a
// subscription a receive is only an attempt: a delivered message is deleted.
func (p *partition) undelivered(m *message) bool {
	return m.move == 0 && (m.receives == 0 || p.countsAllExpiries && p.settings.BelongsToTopic)
}

func (l *expiryStats) write(out *chunkWriter) {
	if *l != (expiryStats{}) && out.level >= feature.ExpiryCounts {
		out.encode(recordExpiryStats, 2, func(w *msgpack.Writer) {
			w.Uint64(l.expiredUnread)
			w.Int64(l.lastExpiryMs)
		})
	}
}
