package leaderless

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"chasqui/backend/queue"
)

// machine is one host's state of all leaderless queues of a slot. The operations of each boot must be applied in order,
// but different boots may interleave freely. Machines that have applied the same operations then converge (Wuu and
// Bernstein, PODC 1984; arXiv 1210.3368).
//
// A message that seen covers and that is not stored has been deleted. So deleted messages need no tombstones.
//
// It is not safe for concurrent use.
type machine struct {
	// seen covers the operations that have been applied.
	seen    vector
	origins map[Boot]origin
	ended   map[Boot]int64 // when the next boot of the same host began; nil until endOf computes it
	recent  map[Boot]*tail
	queues  map[uint64]*contents
	early   map[Dot]early
	// bytes estimates the memory of the messages, and recentBytes the memory of the retained operations. They share the
	// message bodies, which count twice.
	bytes, recentBytes int64
}

// early is the effect of receives and deletes that arrived before the send of their message.
type early struct {
	removed bool
	hold    hold
}

func (e early) join(other early) early {
	return early{e.removed || other.removed, e.hold.join(other.hold)}
}

// origin records which host began a boot, and when.
type origin struct {
	host string
	ms   int64
}

// tail holds the latest operations of a boot. It has no gaps, and ends at the last applied operation.
type tail struct {
	first      uint64 // the number of the first operation
	operations [][]byte
}

func newMachine() *machine {
	return &machine{seen: vector{}, origins: map[Boot]origin{}, recent: map[Boot]*tail{}, queues: map[uint64]*contents{},
		early: map[Dot]early{}}
}

// queue returns a queue, and creates it if needed. Its messages may arrive before its settings.
func (m *machine) queue(id uint64) *contents {
	q := m.queues[id]
	if q == nil {
		q = newContents(m)
		m.queues[id] = q
	}
	return q
}

// apply applies the next operation of a boot. data is its encoding, which is retained.
func (m *machine) apply(b Boot, o *operation, data []byte) Dot {
	m.seen[b]++
	at := dotOf(b, m.seen[b])
	m.keep(at, data)
	switch o.kind {
	case kindBegin:
		m.origins[b], m.ended = origin{o.host, o.beganMs}, nil
	case kindSettings:
		m.queue(o.queue).learn(&o.settings)
	case kindSend:
		q := m.queue(o.queue)
		q.counters.Sent++
		q.counters.SentBytes += uint64(o.message.send.ReportedSize())
		q.lastMs = max(q.lastMs, o.message.sentMs)
		known := m.early[at]
		if !known.removed && !q.purged.covers(at) && !q.settings.dropped {
			o.message.dot = at
			q.add(o.message.join(known.hold))
		}
		delete(m.early, at)
	case kindHold:
		q := m.queue(o.queue)
		q.lastMs = max(q.lastMs, o.hold.lastReceiveMs)
		if stored, ok := q.get(o.target); ok {
			if o.hold.changes == 0 {
				q.counters.Received++
				q.counters.ReceivedBytes += uint64(stored.send.ReportedSize())
			}
			q.change(stored, stored.join(o.hold))
		} else if !m.seen.covers(o.target) {
			m.early[o.target] = m.early[o.target].join(early{hold: o.hold})
		}
	case kindRemove:
		q := m.queue(o.queue)
		if !m.seen.covers(o.target) {
			m.early[o.target] = early{removed: true}
		} else if q.remove(o.target) {
			q.counters.Deleted++
		}
	case kindPurge:
		m.queue(o.queue).purge(o.upTo)
	}
	return at
}

// keep appends an operation to the tail of its boot.
func (m *machine) keep(at Dot, data []byte) {
	t := m.recent[at.boot()]
	if t == nil {
		t = &tail{first: at.number()}
		m.recent[at.boot()] = t
	}
	t.operations = append(t.operations, data)
	m.recentBytes += int64(len(data))
}

// since returns the operations of a boot after number, limited to bytes, but at least one if there is any. ok is false
// if the first of them is no longer retained.
func (m *machine) since(b Boot, number uint64, bytes int) (operations [][]byte, ok bool) {
	if number >= m.seen[b] {
		return nil, true
	}
	t := m.recent[b]
	if t == nil || number+1 < t.first {
		return nil, false
	}
	rest := t.operations[number+1-t.first:]
	n := 0
	for n < len(rest) && (n == 0 || bytes >= len(rest[n])) {
		bytes -= len(rest[n])
		n++
	}
	return rest[:n], true
}

// forget removes the operations up to number from the tail of a boot.
func (m *machine) forget(b Boot, number uint64) {
	t := m.recent[b]
	if t == nil || number < t.first {
		return
	}
	n := min(int(number+1-t.first), len(t.operations))
	for _, data := range t.operations[:n] {
		m.recentBytes -= int64(len(data))
	}
	t.first += uint64(n)
	if t.operations = slices.Clone(t.operations[n:]); len(t.operations) == 0 {
		delete(m.recent, b)
	}
}

// merge merges another host's snapshot, which is sent when that host no longer retains the operations that are missing
// here. It must be atomic, because a missing message that seen covers counts as deleted.
func (m *machine) merge(other *machine) {
	for id, theirs := range other.queues {
		ours := m.queue(id)
		ours.learn(&theirs.settings)
		ours.countAtLeast(&theirs.counters)
	}
	for id, ours := range m.queues {
		theirs := other.queues[id]
		for _, stored := range ours.all() {
			its, ok := message{}, false
			if theirs != nil {
				its, ok = theirs.get(stored.dot)
			}
			done := other.early[stored.dot]
			switch {
			case ok:
				ours.change(stored, stored.join(its.hold))
			case other.seen.covers(stored.dot) || done.removed:
				ours.remove(stored.dot)
			default:
				ours.change(stored, stored.join(done.hold))
			}
		}
		if theirs == nil {
			continue
		}
		for _, its := range theirs.all() {
			if done := m.early[its.dot]; !m.seen.covers(its.dot) && !done.removed && !ours.settings.dropped &&
				!ours.purged.covers(its.dot) {
				ours.add(its.join(done.hold))
			}
		}
	}
	for d, done := range other.early {
		m.early[d] = m.early[d].join(done)
	}
	maps.DeleteFunc(m.early, func(d Dot, _ early) bool { return m.seen.covers(d) || other.seen.covers(d) })
	maps.Copy(m.origins, other.origins)
	m.ended = nil
	for b, n := range other.seen {
		if n > m.seen[b] {
			m.forget(b, m.seen[b])
			m.seen[b] = n // the tail restarts after n
		}
	}
	for id, theirs := range other.queues {
		m.queue(id).purge(theirs.purged)
	}
}

// contents are the messages of one queue.
type contents struct {
	machine  *machine
	settings settings
	purged   vector         // covers the purged messages
	counters queue.Counters // for the operations applied here; requests are not counted
	bytes    int64          // the queue's part of machine.bytes
	lastMs   int64          // the time of the latest applied send or receive
	lapses   uint64         // messages that expired unread since this host has started
	lapsedMs int64          // when the latest one did
	// barren is when a receive last came back empty here, and elsewhere the same for each other host.
	barren    time.Time
	elsewhere map[string]time.Time
	line
}

func newContents(m *machine) *contents {
	return &contents{machine: m, purged: vector{}, elsewhere: map[string]time.Time{}, line: newLine()}
}

// learn adopts settings if they are newer.
func (q *contents) learn(s *settings) {
	if !s.later(&q.settings) {
		return
	}
	q.settings = *s
	if s.dropped {
		q.clear()
	}
}

// add stores a message.
func (q *contents) add(m message) {
	q.line.add(m)
	q.bytes, q.machine.bytes = q.bytes+m.bytes(), q.machine.bytes+m.bytes()
}

// remove removes a message, and reports whether it was there.
func (q *contents) remove(d Dot) bool {
	m, ok := q.line.remove(d)
	if ok {
		q.bytes, q.machine.bytes = q.bytes-m.bytes(), q.machine.bytes-m.bytes()
	}
	return ok
}

// clear removes all messages in constant time.
func (q *contents) clear() {
	q.machine.bytes -= q.bytes
	q.bytes, q.line = 0, newLine()
}

// purge removes the messages that upTo covers, including those that have yet to arrive here.
func (q *contents) purge(upTo vector) {
	q.purged.raise(upTo)
	q.removeAll(func(m *message) bool { return q.purged.covers(m.dot) })
}

// removeAll removes the messages for which gone is true. If that is most of them it rebuilds the indexes, because
// removing a million one by one would hold up heartbeats.
func (q *contents) removeAll(gone func(*message) bool) {
	var removed, left []message
	for m := range q.messages.Ascend {
		if gone(&m) {
			removed = append(removed, m)
		} else {
			left = append(left, m)
		}
	}
	if len(removed) > len(left) {
		q.clear()
		for _, m := range left {
			q.add(m)
		}
		return
	}
	for _, m := range removed {
		q.remove(m.dot)
	}
}

// expiredMax is how many expired messages are removed one by one. If there are more, a user has shortened the
// retention.
const expiredMax = 10_000

// expire removes the visible messages whose retention is over, and all messages of a deleted queue that can no longer
// be restored. It reports whether the queue itself can be removed. clockMs is the majority's time. nowMs is the host's
// own time, which decides what is visible.
func (q *contents) expire(clockMs, nowMs int64) (forgotten bool) {
	s := &q.settings
	if s.dropAtMs != 0 && s.dropAtMs <= clockMs {
		q.clear()
		return clockMs-s.dropAtMs > bootKept.Milliseconds()
	}
	retentionMs := s.fromCatalog.RetentionMs
	if s.version == 0 {
		retentionMs = queue.RetentionMsMax
	}
	q.unhide(nowMs)
	q.advance(nowMs)
	removed := 0
	for _, b := range q.boots() {
		for visible := q.visible[b]; visible.Len() > 0; removed++ {
			oldest, _ := visible.Min()
			if oldest.ms+retentionMs > clockMs {
				break
			}
			if removed == expiredMax {
				q.removeAll(func(m *message) bool {
					over := m.visibleAtMs <= nowMs && m.sentMs+retentionMs <= clockMs
					if over {
						q.lapse(m, clockMs)
					}
					return over
				})
				q.advance(nowMs)
				return false
			}
			m, _ := q.get(oldest.dot)
			q.lapse(&m, clockMs)
			q.remove(oldest.dot)
		}
	}
	return false
}

// lapse counts an expiring message if it was never received.
func (q *contents) lapse(m *message, clockMs int64) {
	if m.receives == 0 {
		q.lapses, q.lapsedMs = q.lapses+1, clockMs
	}
}

// unhide makes messages visible that are hidden for longer than any client can request. They were hidden by a host with
// a wrong clock.
func (q *contents) unhide(nowMs int64) {
	for {
		last, ok := q.hidden.Max()
		if !ok || last.ms <= nowMs+queue.VisibilityMsMax {
			return
		}
		stored, _ := q.get(last.dot)
		found := stored
		found.visibleAtMs = nowMs
		q.change(stored, found)
	}
}

// has reports whether a message of a boot is stored.
func (m *machine) has(b Boot) bool {
	for _, q := range m.queues {
		if first, ok := q.messages.FirstFrom(message{dot: dotOf(b, 0)}); ok && first.dot.boot() == b {
			return true
		}
	}
	return false
}

// endOf returns when the next boot of a boot's host began, 0 if there is none.
func (m *machine) endOf(b Boot) int64 {
	if m.ended == nil {
		m.ended = make(map[Boot]int64, len(m.origins))
		boots := slices.SortedFunc(maps.Keys(m.origins), func(a, b Boot) int {
			return cmp.Or(cmp.Compare(m.origins[a].host, m.origins[b].host), cmp.Compare(m.origins[a].ms, m.origins[b].ms))
		})
		for i, b := range boots[:max(len(boots)-1, 0)] {
			if next := m.origins[boots[i+1]]; next.host == m.origins[b].host {
				m.ended[b] = next.ms
			}
		}
	}
	return m.ended[b]
}

// forgetBoot removes all records of a boot that has no messages left.
func (m *machine) forgetBoot(b Boot) {
	m.forget(b, m.seen[b])
	delete(m.seen, b)
	delete(m.origins, b)
	m.ended = nil
	for _, q := range m.queues {
		delete(q.purged, b)
	}
	maps.DeleteFunc(m.early, func(d Dot, _ early) bool { return d.boot() == b })
}
