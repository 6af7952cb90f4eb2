package leaderless

import (
	"fmt"
	"maps"
	"slices"

	"chasqui/backend/queue"
	"chasqui/backend/queue/sorted"
	"chasqui/node/msgpack"
)

// snapshot is a copy-on-write image of a machine. It is read in parts while the machine keeps changing.
type snapshot struct {
	seen    vector
	origins map[Boot]origin
	early   map[Dot]early
	queues  []queueSnapshot

	parts uint64 // how many have been read
	dots  []Dot  // the keys of early that are not in a part yet
	index uint64 // of the log entry with the first part
	queue int    // the index of the queue that the next part begins with
	after Dot    // the last message that was read of that queue
}

type queueSnapshot struct {
	id       uint64
	settings settings
	purged   vector
	counters queue.Counters
	messages sorted.Set[message]
}

func (m *machine) snapshot() *snapshot {
	s := &snapshot{seen: maps.Clone(m.seen), origins: maps.Clone(m.origins), early: maps.Clone(m.early)}
	for _, id := range slices.Sorted(maps.Keys(m.queues)) {
		q := m.queues[id]
		s.queues = append(s.queues, queueSnapshot{
			id: id, settings: q.settings, purged: maps.Clone(q.purged), counters: q.counters, messages: q.messages.Clone(),
		})
	}
	return s
}

// partBytes is about how large the parts of a snapshot are on the wire, and at most on the disk. One message may take
// more.
const partBytes = 256 << 10

// next returns the next part, of about so many bytes, and whether it is the last. Parts are sequences of these records,
// in msgpack:
//
//	0 | [boot, number, ...], boots that have begun: n, (boot, host, ms) n times, n, (dot, deleted, hold) n times of
//	    messages that are not seen.
//	  | If there are many of these, the record comes several times.
//	1 | queue, settings, [boot, number, ...] purged, counters
//	2 | dot, sent ms, hold, the message as in a command; of the queue before
func (s *snapshot) next(bytes int) (part []byte, last bool) {
	w := msgpack.NewWriter()
	if s.parts == 0 {
		s.dots = slices.Sorted(maps.Keys(s.early))
		s.encodeHead(w)
	}
	s.parts++
	for len(s.dots) > 0 {
		if w.Len() >= bytes {
			return w.Finish(), false
		}
		s.encodeHead(w)
	}
	for ; s.queue < len(s.queues); s.queue, s.after = s.queue+1, 0 {
		if w.Len() >= bytes {
			return w.Finish(), false
		}
		q := &s.queues[s.queue]
		w.Uint64(1)
		w.Uint64(q.id)
		q.settings.encode(w)
		q.purged.encode(w)
		for _, count := range counts(&q.counters) {
			w.Uint64(*count)
		}
		whole := true
		q.messages.AscendGreaterOrEqual(message{dot: s.after + 1}, func(m message) bool {
			if whole = w.Len() < bytes; !whole {
				return false
			}
			w.Uint64(2)
			w.Uint64(uint64(m.dot))
			w.Int64(m.sentMs)
			m.hold.encode(w)
			m.send.EncodeTo(w)
			s.after = m.dot
			return true
		})
		if !whole {
			return w.Finish(), false
		}
	}
	return w.Finish(), true
}

// earlyInRecord is how many entries of machine.early are written to one record.
const earlyInRecord = 1024

func (s *snapshot) encodeHead(w *msgpack.Writer) {
	w.Uint64(0)
	s.seen.encode(w)
	w.ArrayLen(len(s.origins))
	for _, b := range slices.Sorted(maps.Keys(s.origins)) {
		w.Uint64(uint64(b))
		w.String(s.origins[b].host)
		w.Int64(s.origins[b].ms)
	}
	dots := s.dots[:min(len(s.dots), earlyInRecord)]
	s.dots = s.dots[len(dots):]
	w.ArrayLen(len(dots))
	for _, d := range dots {
		w.Uint64(uint64(d))
		w.Bool(s.early[d].removed)
		s.early[d].hold.encode(w)
	}
}

// earlyMax limits the entries of machine.early in a decoded record. Earlier versions write all of them to one record.
const earlyMax = 1 << 24

// load adds a part of a snapshot to a machine, which was empty before the first part.
func (m *machine) load(part []byte) error {
	r := msgpack.NewReader(part)
	var q *contents
	for r.Len() > 0 && r.Err() == nil {
		switch r.UintMax(2) {
		case 0:
			m.seen = decodeVector(&r)
			for range r.ArrayLen(vectorMax) {
				b := Boot(r.UintMax(bootMax))
				m.origins[b] = origin{r.String(queue.NameBytesMax), r.Int64()}
			}
			m.ended = nil
			for range r.ArrayLen(earlyMax) {
				d := Dot(r.Uint64())
				m.early[d] = early{r.Bool(), decodeHold(&r)}
			}
		case 1:
			q = m.queue(r.Uint64())
			q.settings, q.purged = decodeSettings(&r), decodeVector(&r)
			for _, count := range counts(&q.counters) {
				*count = r.Uint64()
			}
		case 2:
			stored := message{dot: Dot(r.Uint64()), sentMs: r.Int64(), hold: decodeHold(&r), send: &queue.Send{}}
			stored.send.DecodeFrom(&r)
			if q == nil {
				r.Fail("a message of no queue")
			}
			if r.Err() == nil {
				stored.send.Detach()
				q.add(stored)
			}
		}
	}
	if err := r.Finish(); err != nil {
		return fmt.Errorf("decoding a snapshot: %w", err)
	}
	return nil
}
