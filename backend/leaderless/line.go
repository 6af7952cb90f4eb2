package leaderless

import (
	"cmp"
	"maps"
	"slices"

	"chasqui/backend/queue"
	"chasqui/backend/queue/sorted"
)

// message is a stored message. It is a value: a change replaces it, so that a snapshot keeps the old one.
type message struct {
	dot    Dot
	sentMs int64
	hold
	send *queue.Send // never changes
}

// messageBytes estimates the memory of a message apart from its body, attributes and names.
const messageBytes = 400

func (m *message) bytes() int64 {
	s := m.send
	return int64(messageBytes + s.CountedSize() + len(s.SenderID) + len(s.Group) + len(s.DedupID))
}

// join returns the message with the greater of two holds.
func (m message) join(h hold) message {
	m.hold = m.hold.join(h)
	return m
}

// countAtLeast raises the counters to those of another host.
func (q *contents) countAtLeast(other *queue.Counters) {
	for i, count := range counts(&q.counters) {
		*count = max(*count, *counts(other)[i])
	}
}

// counts returns the counters that are kept.
func counts(c *queue.Counters) [5]*uint64 {
	return [...]*uint64{&c.Sent, &c.SentBytes, &c.Received, &c.ReceivedBytes, &c.Deleted}
}

// place is a message's key in an index by time.
type place struct {
	ms  int64
	dot Dot
}

func comparePlaces(a, b *place) int {
	return cmp.Or(cmp.Compare(a.ms, b.ms), cmp.Compare(a.dot, b.dot))
}

// line holds the messages of a queue, indexed by dot and by time. Each message is in exactly one of hidden and visible.
// A new or changed message starts in hidden, and only advance moves it to visible.
type line struct {
	messages sorted.Set[message]
	// visible has a non-empty index for each sending boot, ordered by sentMs, because the host that accepted a message
	// determines which host delivers it.
	visible map[Boot]*sorted.Set[place]
	// hidden is ordered by visibleAtMs. delayed counts the messages in it that were never received.
	hidden  sorted.Set[place]
	delayed int
	size    int64 // of bodies and attributes
}

func newLine() line {
	return line{
		messages: sorted.New(func(a, b *message) int { return cmp.Compare(a.dot, b.dot) }),
		visible:  map[Boot]*sorted.Set[place]{}, hidden: sorted.New(comparePlaces),
	}
}

func (l *line) get(d Dot) (message, bool) { return l.messages.Get(message{dot: d}) }

// all returns the messages in order of their dots.
func (l *line) all() []message {
	return slices.AppendSeq(make([]message, 0, l.messages.Len()), l.messages.Ascend)
}

func (l *line) add(m message) {
	l.messages.ReplaceOrInsert(m)
	l.size += sizeOf(m.send)
	l.hide(&m)
}

// change replaces a message by itself with another hold.
func (l *line) change(old, changed message) {
	if old == changed {
		return
	}
	l.unplace(&old)
	l.messages.ReplaceOrInsert(changed)
	l.hide(&changed)
}

func (l *line) remove(d Dot) (message, bool) {
	m, ok := l.messages.Delete(message{dot: d})
	if ok {
		l.size -= sizeOf(m.send)
		l.unplace(&m)
	}
	return m, ok
}

// hide adds a message to the hidden index.
func (l *line) hide(m *message) {
	l.hidden.ReplaceOrInsert(place{m.visibleAtMs, m.dot})
	if m.receives == 0 {
		l.delayed++
	}
}

// unplace removes a message from the index that it is in.
func (l *line) unplace(m *message) {
	if _, ok := l.hidden.Delete(place{m.visibleAtMs, m.dot}); ok {
		if m.receives == 0 {
			l.delayed--
		}
		return
	}
	b := m.dot.boot()
	l.visible[b].Delete(place{m.sentMs, m.dot})
	if l.visible[b].Len() == 0 {
		delete(l.visible, b)
	}
}

// advance makes the messages visible that are due.
func (l *line) advance(nowMs int64) {
	for {
		first, ok := l.hidden.Min()
		if !ok || first.ms > nowMs {
			return
		}
		m, _ := l.get(first.dot)
		l.unplace(&m)
		b := m.dot.boot()
		if l.visible[b] == nil {
			l.visible[b] = new(sorted.New(comparePlaces))
		}
		l.visible[b].ReplaceOrInsert(place{m.sentMs, m.dot})
	}
}

// boots returns the boots that have sent visible messages, in order.
func (l *line) boots() []Boot { return slices.Sorted(maps.Keys(l.visible)) }

// stats counts the messages. advance must have been called.
func (l *line) stats() queue.Stats {
	s := queue.Stats{Visible: l.messages.Len() - l.hidden.Len(), InFlight: l.hidden.Len() - l.delayed, Delayed: l.delayed,
		Bytes: l.size}
	for _, visible := range l.visible {
		if oldest, _ := visible.Min(); s.OldestSentMs == 0 || oldest.ms < s.OldestSentMs {
			s.OldestSentMs = oldest.ms
		}
	}
	return s
}

func sizeOf(s *queue.Send) int64 { return int64(s.CountedSize()) }
