package leaderless

import (
	"fmt"

	"chasqui/backend/queue"
	"chasqui/node/msgpack"
)

// kind says what an operation does. The numbers are part of the formats on the wire and in the journal.
type kind uint8

const (
	kindBegin    kind = iota + 1 // a host begins a boot
	kindSettings                 // a queue is created, changed, deleted or restored
	kindSend                     // a message is stored
	kindHold                     // a message is received, or its visibility timeout changed
	kindRemove                   // a message is deleted
	kindPurge                    // a queue is emptied
)

// operation is one entry in the log of a boot. The kind determines which fields are used.
type operation struct {
	kind  kind
	queue uint64 // of all but kindBegin

	host    string // of kindBegin
	beganMs int64

	settings settings

	message message // of kindSend; it has the operation's dot

	target Dot // of kindHold and kindRemove
	hold   hold

	upTo vector // of kindPurge: what the purging host had applied
}

// encode returns the operation as it is in journals and on the wire, in msgpack:
//
//	kind, and for begin    host, ms
//	             settings  queue, version, drop at ms, dropped, partition, known; if it is, followed by what a command
//	                       says
//	             send      queue, sent ms, visible at ms, the message as in a command
//	             hold      queue, target, receives, changes, visible at ms, first and last receive ms
//	             remove    queue, target
//	             purge     queue, [boot, number, ...]
func (o *operation) encode() []byte {
	w := msgpack.NewWriter()
	w.Uint64(uint64(o.kind))
	if o.kind == kindBegin {
		w.String(o.host)
		w.Int64(o.beganMs)
		return w.Finish()
	}
	w.Uint64(o.queue)
	switch o.kind {
	case kindSettings:
		o.settings.encode(w)
	case kindSend:
		w.Int64(o.message.sentMs)
		w.Int64(o.message.visibleAtMs)
		o.message.send.EncodeTo(w)
	case kindHold:
		w.Uint64(uint64(o.target))
		o.hold.encode(w)
	case kindRemove:
		w.Uint64(uint64(o.target))
	case kindPurge:
		o.upTo.encode(w)
	}
	return w.Finish()
}

// decode reads what encode wrote. The result shares memory with data.
func decode(data []byte) (*operation, error) {
	r := msgpack.NewReader(data)
	o := &operation{kind: kind(r.Uint8())}
	if o.kind == kindBegin {
		o.host, o.beganMs = r.String(queue.NameBytesMax), r.Int64()
		return o, finish(&r, o.kind)
	}
	o.queue = r.Uint64()
	switch o.kind {
	case kindSettings:
		o.settings = decodeSettings(&r)
	case kindSend:
		o.message.sentMs, o.message.visibleAtMs = r.Int64(), r.Int64()
		o.message.send = &queue.Send{}
		o.message.send.DecodeFrom(&r)
	case kindHold:
		o.target, o.hold = Dot(r.Uint64()), decodeHold(&r)
	case kindRemove:
		o.target = Dot(r.Uint64())
	case kindPurge:
		o.upTo = decodeVector(&r)
	default:
		r.Fail("unknown kind")
	}
	return o, finish(&r, o.kind)
}

func finish(r *msgpack.Reader, k kind) error {
	if err := r.Finish(); err != nil {
		return fmt.Errorf("decoding an operation of kind %d: %w", k, err)
	}
	return nil
}

// settings are the replicated settings of a queue. Dropped settings win a conflict, and otherwise the higher version.
type settings struct {
	version uint64
	// dropAtMs is when the messages of a deleted queue are removed, 0 if it is not deleted. dropped is true if the queue
	// can no longer be restored.
	dropAtMs int64
	dropped  bool
	// partition is queue.Leaderless or queue.Asynchronous.
	partition uint16
	// fromCatalog are the queue's settings in the catalog.
	fromCatalog queue.Settings
}

// later reports whether s supersedes than.
func (s *settings) later(than *settings) bool {
	if s.dropped != than.dropped {
		return s.dropped
	}
	return s.version > than.version
}

func (s *settings) encode(w *msgpack.Writer) {
	w.Uint64(s.version)
	w.Int64(s.dropAtMs)
	w.Bool(s.dropped)
	w.Uint64(uint64(s.partition))
	w.Bool(s.version > 0)
	if s.version > 0 {
		w.Value(&s.fromCatalog)
	}
}

func decodeSettings(r *msgpack.Reader) settings {
	s := settings{version: r.Uint64(), dropAtMs: r.Int64(), dropped: r.Bool(), partition: r.Uint16()}
	if r.Bool() {
		r.Value(&s.fromCatalog)
	}
	return s
}

// hold is the delivery state of a message: how often it was received, and until when it is hidden. The greater hold
// wins a conflict. Hosts that could not reach each other may both deliver a message, which then counts as one receive.
type hold struct {
	receives, changes uint32
	visibleAtMs       int64
	// firstReceiveMs and lastReceiveMs are 0 if there was no receive.
	firstReceiveMs, lastReceiveMs int64
}

// join returns the greater hold, with the earliest receive of both.
func (h hold) join(other hold) hold {
	first := h.firstReceiveMs
	if first == 0 || other.firstReceiveMs != 0 && other.firstReceiveMs < first {
		first = other.firstReceiveMs
	}
	if other.after(h) {
		h = other
	}
	h.firstReceiveMs = first
	return h
}

func (h hold) after(other hold) bool {
	switch {
	case h.receives != other.receives:
		return h.receives > other.receives
	case h.changes != other.changes:
		return h.changes > other.changes
	}
	return h.visibleAtMs > other.visibleAtMs
}

func (h hold) encode(w *msgpack.Writer) {
	w.Uint64(uint64(h.receives))
	w.Uint64(uint64(h.changes))
	w.Int64(h.visibleAtMs)
	w.Int64(h.firstReceiveMs)
	w.Int64(h.lastReceiveMs)
}

func decodeHold(r *msgpack.Reader) hold {
	return hold{receives: r.Uint32(), changes: r.Uint32(), visibleAtMs: r.Int64(), firstReceiveMs: r.Int64(),
		lastReceiveMs: r.Int64()}
}
