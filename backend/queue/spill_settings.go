package queue

import (
	"slices"

	"chasqui/node/msgpack"
)

// When a queue gets a new retention or FIFO delay, the messages in memory change at once. Spilled messages are in
// segments on disk, which never change (spill.go). So each list of segments remembers the changes, and applies them to
// a message when it is read.
//
// Retention is remembered as a horizon: all messages whose retention began at or before that time have expired.

// pastSettingsMax bounds the changes of each kind that a segment list remembers. The earliest change is forgotten
// first. That loses no message: at worst an expired message returns, or a message keeps a delay that its queue has
// changed since.
const pastSettingsMax = 64

// pastSettings are the remembered changes, the earliest first. Snapshots share the slices, so they are never changed in
// place.
type pastSettings struct {
	horizons []pastHorizon
	delays   []delayChange
}

// pastHorizon is the horizon that an earlier, shorter retention had reached. It applies to the segments with numbers up
// to lastSegment.
type pastHorizon struct {
	lastSegment uint64
	ms          int64
}

// delayChange records that a FIFO queue's delay was set to delayMs at time atMs. It applies to the messages with
// sequence numbers up to lastSeq.
type delayChange struct {
	lastSeq       uint64
	atMs, delayMs int64
}

// remember returns a copy of changes with latest appended. It drops the earliest change if there are too many.
func remember[T any](changes []T, latest T) []T {
	dropped := max(0, len(changes)+1-pastSettingsMax)
	return append(slices.Clone(changes[dropped:]), latest)
}

// horizonOf returns the horizon of the segment with the given number. No past horizon applies to activeSegment, which
// also stands for future segments.
func (l *segmentList) horizonOf(number uint64) int64 {
	ms := l.horizonMs
	for _, past := range l.pastSettings.horizons {
		if number != activeSegment && number <= past.lastSegment {
			ms = max(ms, past.ms)
		}
	}
	return ms
}

// lowerHorizon prepares list l, which may be nil, for a new message whose retention began at startMs.
//
// Suppose that the retention has been extended. The list's horizon still comes from the old, shorter retention, so it
// is too late for new messages. That matters for a dead letter, which keeps its original send time: it may be older
// than the horizon although it has not expired. In that case the old horizon is restricted to the existing segments,
// and new segments get the horizon of the current retention.
func (p *partition) lowerHorizon(l *segmentList, startMs int64) {
	if p.old.noPastSettings || l == nil {
		return
	}
	currentHorizonMs := p.horizonAt(p.clockMs)
	if l.horizonMs < startMs || l.horizonMs <= currentHorizonMs {
		return // the message is after the horizon, or the horizon is already that of the current retention
	}
	if l.active.messages > 0 { // a past horizon applies only to closed segments
		p.closeActiveSegment()
	}
	// The list's horizon becomes a past horizon for all existing segments. Past horizons that are no later than it then
	// have no effect, and are dropped.
	superseded := func(h pastHorizon) bool { return h.ms <= l.horizonMs }
	kept := slices.DeleteFunc(slices.Clone(l.pastSettings.horizons), superseded)
	l.pastSettings.horizons = remember(kept, pastHorizon{lastSegment: p.lastSegment, ms: l.horizonMs})
	l.horizonMs = currentHorizonMs
}

// rememberDelay records a FIFO queue's new delay for its spilled messages.
func (p *partition) rememberDelay() {
	if l := p.spilledMain; l != nil && !p.old.noPastSettings {
		change := delayChange{lastSeq: p.lastSeq, atMs: p.clockMs, delayMs: p.settings.DelayMs}
		l.pastSettings.delays = remember(l.pastSettings.delays, change)
	}
}

// applyDelays applies the remembered delays to a message that was read from a segment, as partition.reapplyDelay would
// have done in memory. The message may have been in memory during some of the changes. That is harmless, because
// applying a change again has no further effect.
func (s *pastSettings) applyDelays(m *message) {
	for _, change := range s.delays {
		sentBeforeChange := m.seq <= change.lastSeq
		delayedAtChange := sentBeforeChange && m.hidden(change.atMs)
		if delayedAtChange && m.content.fromLog() == nil { // copies from a message log keep their delay
			m.visibleAtMs = m.sentMs + change.delayMs
		}
	}
}

// Fields writes or reads the changes.
func (s *pastSettings) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.Records(&s.horizons, pastSettingsMax)
	f.Records(&s.delays, pastSettingsMax)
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

// writePastSettings adds a snapshot record for each list with remembered changes. The record's first value is true for
// the list of tenants (spill_tenants.go), and false for the main backlog.
func (t *tiers) writePastSettings(out *chunkWriter) {
	for l := range t.visibleLists {
		if len(l.pastSettings.horizons)+len(l.pastSettings.delays) > 0 {
			out.encode(recordPastSettings, 2, func(w *msgpack.Writer) {
				w.Bool(l == t.spilledTenants)
				w.Value(&l.pastSettings)
			})
		}
	}
}

// readPastSettings reads a record of writePastSettings.
func (rs *restorer) readPastSettings(r *msgpack.Reader) {
	ofTenants := r.Bool()
	p := rs.partition
	switch {
	case ofTenants && p.spilledTenants != nil:
		r.Value(&p.spilledTenants.pastSettings)
	case !ofTenants && p.spilledMain != nil:
		r.Value(&p.spilledMain.pastSettings)
	default:
		r.Fail("past settings without segments")
	}
}
