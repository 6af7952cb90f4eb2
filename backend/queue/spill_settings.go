package queue

import (
	"slices"

	"chasqui/node/msgpack"
)

// A new retention or FIFO delay changes resident messages at once. Segments never change, so their list remembers the
// changes, and applies them to each message that is read (feature.SpilledSettings).

// pastSettingsMax bounds each kind of change that a segment list remembers. The earliest change is forgotten first.
// That loses no message: expired messages may return, and a delay may be an earlier one of the queue.
const pastSettingsMax = 64

// pastSettings are the changes, the earliest first. The slices are never changed in place.
type pastSettings struct {
	horizons []pastHorizon
	delays   []delayChange
}

// pastHorizon is the segmentList.horizonMs of a shorter retention. It applies to the segments up to a number.
type pastHorizon struct {
	lastSegment uint64
	ms          int64
}

// delayChange says when a FIFO queue got a delay. It applies to the messages up to a sequence number.
type delayChange struct {
	lastSeq       uint64
	atMs, delayMs int64
}

// remember returns a copy of the changes with one more.
func remember[T any](changes []T, latest T) []T {
	return append(slices.Clone(changes[max(0, len(changes)+1-pastSettingsMax):]), latest)
}

// horizonOf returns the horizon of the segment with a number. 0 stands for the active segment, and for future ones.
func (l *segmentList) horizonOf(number uint64) int64 {
	ms := l.horizonMs
	for _, past := range l.past.horizons {
		if number != 0 && number <= past.lastSegment {
			ms = max(ms, past.ms)
		}
	}
	return ms
}

// lowerHorizon prepares a list, which may be nil, for messages whose retention began at startMs. A dead letter can be
// older than the horizon of a former retention, which must then apply only to the segments that exist.
func (p *partition) lowerHorizon(l *segmentList, startMs int64) {
	presentMs := p.advancedMs - p.settings.RetentionMs
	if !p.remembersSettings || l == nil || l.horizonMs < startMs || l.horizonMs <= presentMs {
		return
	}
	if l.active.messages > 0 {
		p.closeActiveSegment()
	}
	later := slices.DeleteFunc(slices.Clone(l.past.horizons), func(h pastHorizon) bool { return h.ms <= l.horizonMs })
	l.past.horizons, l.horizonMs = remember(later, pastHorizon{p.lastSegment, l.horizonMs}), presentMs
}

// rememberDelay is reapplyDelay for spilled messages.
func (p *partition) rememberDelay() {
	if l := p.spilled; l != nil && p.remembersSettings {
		l.past.delays = remember(l.past.delays, delayChange{p.lastSeq, p.advancedMs, p.settings.DelayMs})
	}
}

// applyDelays changes the delay of a spilled message as reapplyDelay would have. The result is the same if the message
// was still resident during some of the changes.
func (s *pastSettings) applyDelays(m *message) {
	for _, change := range s.delays {
		if m.seq <= change.lastSeq && m.hidden(change.atMs) && m.content.fromLog == nil {
			m.visibleAtMs = m.sentMs + change.delayMs
		}
	}
}

// Fields writes or reads the changes.
func (s *pastSettings) Fields(f *msgpack.Fields) {
	f.Begin(2)
	msgpack.Records(f, &s.horizons, pastSettingsMax)
	msgpack.Records(f, &s.delays, pastSettingsMax)
}

// Fields writes or reads the horizon.
func (h *pastHorizon) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.Uint64(&h.lastSegment)
	f.Int64(&h.ms)
}

// Fields writes or reads the change.
func (c *delayChange) Fields(f *msgpack.Fields) {
	f.Begin(3)
	f.Uint64(&c.lastSeq)
	f.Int64(&c.atMs)
	f.Int64(&c.delayMs)
}

func (t *tiers) writePastSettings(out *chunkWriter) {
	for l := range t.visibleLists {
		if len(l.past.horizons)+len(l.past.delays) > 0 {
			out.encode(recordPastSettings, 2, func(w *msgpack.Writer) {
				w.Bool(l == t.spilledTenants)
				w.Value(&l.past)
			})
		}
	}
}

func (l *restorer) readPastSettings(r *msgpack.Reader) {
	switch tenants, p := r.Bool(), l.partition; {
	case p != nil && tenants && p.spilledTenants != nil:
		r.Value(&p.spilledTenants.past)
	case p != nil && !tenants && p.spilled != nil:
		r.Value(&p.spilled.past)
	default:
		r.Fail("past settings without segments")
	}
}
