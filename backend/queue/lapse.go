package queue

import (
	"chasqui/node/level/feature"
	"chasqui/node/msgpack"
)

// lapsed is what has left a partition although no consumer had received it, because its retention ended. Readers of a
// log have reading.missed instead.
type lapsed struct {
	lapses uint64
	// lapsedMs is when the latest one left.
	lapsedMs int64
}

// SetLevel changes the Level. What replicas counted before feature.ExpiryCounts may differ, so they forget it there.
func (m *State) SetLevel(level int) {
	if m.Level < feature.ExpiryCounts && level >= feature.ExpiryCounts {
		for _, p := range m.partitions {
			p.lapsed = lapsed{}
		}
		for _, away := range m.migrants {
			for _, p := range away.partitions {
				p.lapsed = lapsed{}
			}
		}
	}
	m.Level = level
}

// lapse counts unread messages whose retention has ended. Those of a deleted queue do not count.
func (p *partition) lapse(messages int) {
	if messages > 0 && p.log == nil && !p.closed() {
		p.lapses, p.lapsedMs = p.lapses+uint64(messages), p.advancedMs
	}
}

// unread reports whether no consumer has received the message, and it is on its way to no other queue.
func (m *message) unread() bool { return m.receives == 0 && m.move == 0 }

func (l *lapsed) write(out *chunkWriter) {
	if l.lapses > 0 && out.level >= feature.ExpiryCounts {
		out.encode(recordLapsed, 2, func(w *msgpack.Writer) {
			w.Uint64(l.lapses)
			w.Int64(l.lapsedMs)
		})
	}
}
