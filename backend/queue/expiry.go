package queue

import (
	"chasqui/node/level/feature"
	"chasqui/node/msgpack"
)

// expiryStats counts the messages whose retention ended before any consumer had received them. Readers of a message log
// use logReader.missed instead.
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
}

// countExpired counts unread messages whose retention has ended. Those of a deleted queue do not count.
func (p *partition) countExpired(messages int) {
	if messages > 0 && p.log == nil && !p.softDeleted() {
		p.expiredUnread, p.lastExpiryMs = p.expiredUnread+uint64(messages), p.advancedMs
	}
}

// unread reports whether no consumer has received the message, and it is on its way to no other queue.
func (m *message) unread() bool { return m.receives == 0 && m.move == 0 }

func (l *expiryStats) write(out *chunkWriter) {
	if l.expiredUnread > 0 && out.level >= feature.ExpiryCounts {
		out.encode(recordExpiryStats, 2, func(w *msgpack.Writer) {
			w.Uint64(l.expiredUnread)
			w.Int64(l.lastExpiryMs)
		})
	}
}
