package queue

import (
	"cmp"
	"math"
	"slices"

	"chasqui/backend/queue/sorted"
	"chasqui/node/level/feature"
	"chasqui/node/msgpack"
)

// tiers are the places where a partition keeps its messages. Operations that concern all tiers go through the functions
// in this file. So a new tier needs a field here and a case in each function. Only the format of its records belongs in
// snapshot.go.
//
// Some code concerns a single tier. Consumers receive, delete and hide only resident messages. A split and a move task
// wait for spilled messages. backlog.go decides what is loaded next: spilled segments first, and then the message log.
type tiers struct {
	// messages are the resident messages: they are in the indexes, and receives find them.
	messages *sorted.Set[message]
	// spilled is the part of the backlog that is spilled, nil if there is none; see spill.go.
	spilled *segmentList
	// spilledDelayed has the segments of delayed messages, nil if there are none; see spill_delayed.go.
	spilledDelayed *segmentList
	// spilledTenants has the segments of tenants, nil if there are none; see spill_tenants.go.
	spilledTenants *segmentList
	// bodies has the evicted bodies of the messages in the tiers above, nil if there are none; see evict.go.
	bodies *segmentList
	// logReader is for partitions that read a message log. The unread part of the log counts as their backlog; see log.go.
	logReader
}

// clone returns a copy that does not change, except for the log. It copies no message.
func (t *tiers) clone() tiers {
	return tiers{messages: t.messages.Clone(), spilled: t.spilled.clone(), spilledDelayed: t.spilledDelayed.clone(),
		spilledTenants: t.spilledTenants.clone(), bodies: t.bodies.clone(), logReader: t.logReader}
}

// segmentLists returns the tiers that consist of segments of the partition.
func (p *partitionState) segmentLists() (all SegmentLists) {
	for _, l := range [...]*segmentList{p.spilled, p.spilledDelayed, p.spilledTenants, p.bodies} {
		if l != nil {
			all = append(all, namedSegmentList{p.id, l})
		}
	}
	return all
}

// visibleLists calls yield with the segment lists of visible messages.
func (t *tiers) visibleLists(yield func(*segmentList) bool) {
	if (t.spilled == nil || yield(t.spilled)) && t.spilledTenants != nil {
		yield(t.spilledTenants)
	}
}

// spilledVisible returns the number of messages in these lists.
func (t *tiers) spilledVisible() (messages int) {
	for l := range t.visibleLists {
		messages += l.messages
	}
	return messages
}

// hasSpilled reports whether segments may have messages that are not deferred.
func (t *tiers) hasSpilled() bool {
	return t.spilledVisible() > 0 || t.spilledDelayed != nil && t.spilledDelayed.short
}

// removeSegment removes a segment from its list, and the list if it is then empty. Its pins stay.
func (p *partition) removeSegment(l *segmentList, r *segment) {
	if l.count(r, -1); r.number == 0 {
		l.active = segment{}
	} else {
		l.segments.Delete(*r)
	}
	if l == p.spilledTenants {
		p.backlogs.remove(r)
	}
	for _, list := range [...]**segmentList{&p.spilled, &p.spilledDelayed, &p.spilledTenants, &p.bodies} {
		if *list == l && l.messages == 0 {
			*list = nil
		}
	}
}

// segmentFrom returns the first segment of messages from a position on, with its segment list, and where the next one
// begins. At the end the segment is empty, and next is nil. The active segment is the last of its list.
func (t *tiers) segmentFrom(at int64) (in *segmentList, found segment, next *CaptureCursor) {
	for _, in = range [...]*segmentList{t.spilled, t.spilledDelayed, t.spilledTenants} {
		if in == nil {
			continue
		}
		in.segments.AscendGreaterOrEqual(segment{position: at}, func(r segment) bool {
			found, next = r, &CaptureCursor{Spilled: true, At: r.position + 1}
			return false
		})
		switch {
		case next != nil:
			return in, found, next
		case in == t.spilled && at < delayedPositionBit:
			return in, in.active, &CaptureCursor{Spilled: true, At: delayedPositionBit}
		}
	}
	return nil, segment{}, nil
}

// writeSegments adds the segments to a snapshot. If the slot stores them, the snapshot only names them.
func (t *tiers) writeSegments(out *chunkWriter, stored bool) {
	if t.spilled != nil {
		t.spilled.write(out, stored)
	}
	if t.spilledDelayed != nil {
		out.encode(recordDelayedSegments, 0, func(*msgpack.Writer) {})
		delayed := slices.Collect(t.spilledDelayed.segments.Ascend)
		if out.level >= feature.EvictedBodies { // replicas may differ in the order of segments that are due together
			slices.SortFunc(delayed, func(a, b segment) int { return cmp.Compare(a.number, b.number) })
		}
		for i := range delayed {
			delayed[i].write(out, stored)
		}
	}
	for _, l := range [...]*segmentList{t.spilledTenants, t.bodies} {
		if l != nil {
			for r := range l.segments.Ascend {
				r.write(out, stored)
			}
		}
	}
	for _, l := range [...]*segmentList{t.spilledDelayed, t.spilledTenants} {
		if l != nil && (l.short || l == t.spilledTenants) {
			out.encode(recordHorizon, 2, func(w *msgpack.Writer) {
				w.Bool(l == t.spilledTenants)
				w.Int64(l.horizonMs)
			})
		}
	}
	t.writePastSettings(out)
}

// restoreHorizon sets the horizon of the segments of tenants, or else of delays. It returns false if there are none.
func (t *tiers) restoreHorizon(tenants bool, ms int64) bool {
	l := t.spilledDelayed
	if tenants {
		l = t.spilledTenants
	}
	if l != nil {
		l.horizonMs, l.short = ms, !tenants
	}
	return l != nil
}

// restoreSegment adds the next segment of a snapshot. delayed is true if it follows a record of kind
// recordDelayedSegments. It returns false if the segment cannot be there.
func (p *partition) restoreSegment(r segment, delayed bool) bool {
	switch d := r.details; {
	case d != nil && r.number == 0:
		return false
	case d != nil && d.bodies:
		p.addBodySegment(r)
		return true
	case d != nil && d.tenant != "":
		p.addTenantSegment(r)
		return true
	case delayed:
		p.addDelayedSegment(r)
		return true
	}
	if p.spilled == nil {
		p.spilled = newSegmentList(0, 0)
	}
	if p.spilled.active.messages > 0 {
		return false
	}
	if r.number != 0 {
		p.spilled.add(r, false)
	} else {
		p.spilled.count(&r, 1)
		p.spilled.active = r
	}
	return true
}

// stats returns the counts as of nowMs.
func (p *partition) stats(nowMs int64) Stats {
	stats := Stats{Missed: p.expiredUnread}
	for l := range p.visibleLists {
		spilled := p.spilledStats(l, nowMs)
		stats.Add(&spilled)
	}
	if p.spilledDelayed != nil {
		stats.Add(&Stats{Delayed: p.spilledDelayed.messages, Bytes: p.spilledDelayed.bytes})
	}
	if p.log != nil {
		lag := p.lagStats()
		stats.Add(&lag)
	}
	if p.ownsLog() {
		stats.Bytes += p.log.segments.bytes
	}
	if p.messages.Len() > 0 { // lists look at very many partitions, and most are empty
		later := p.lookAhead(nowMs)
		stats.Add(&Stats{
			Visible: later.visible(), InFlight: later.inFlight + later.moving, Delayed: later.delayed,
			OldestSentMs: later.oldestSentMs(), Bytes: later.bytes, Missed: later.expiredUnread(),
		})
	}
	return stats
}

// nextExpiryMs returns when the next messages expire, math.MaxInt64 if there are none.
func (p *partition) nextExpiryMs() int64 {
	nextMs := int64(math.MaxInt64)
	if oldest, ok := p.messages.Min(); ok {
		nextMs = p.retentionStartMs(&oldest) + p.settings.RetentionMs
	}
	if oldest, ok := p.aged.Min(); ok {
		nextMs = min(nextMs, oldest.visibleAtMs+p.settings.RetentionMs)
	}
	for l := range p.visibleLists {
		nextMs = min(nextMs, l.first().newestMs+p.settings.RetentionMs)
	}
	if p.ownsLog() && p.log.segments.messages > 0 {
		nextMs = min(nextMs, p.log.segments.first().newestMs+p.settings.Log.RetentionMs)
	}
	return nextMs
}

// expireMessages removes the messages that are past their retention, in whatever state they are.
func (p *partition) expireMessages() {
	for l := range p.visibleLists {
		p.expireSegments(l)
	}
	if l := p.spilledDelayed; l != nil && l.short { // its messages are removed when they are reloaded
		l.horizonMs = max(l.horizonMs, p.advancedMs-p.settings.RetentionMs)
	}
	if p.ownsLog() {
		p.log.expire(&p.settings.Log, p.advancedMs)
	}
	for {
		oldest, ok := p.messages.Min()
		if !ok || !p.expired(&oldest, p.advancedMs) {
			break
		}
		p.expire(oldest)
	}
	for {
		oldest, ok := p.aged.Min()
		if !ok || oldest.visibleAtMs+p.settings.RetentionMs > p.advancedMs {
			return
		}
		m := p.mustGet(oldest.seq)
		p.expire(m)
	}
}

// peek calls add with the messages after a number, in the order of the numbers that Peek gives them, until add returns
// false. It stops at a segment that is neither in memory nor the one that was read, and returns that.
func (p *partition) peek(after uint64, nowMs int64, read *Segment,
	add func(m *message, handle Handle) bool) (missing *Segment) {
	arrived := after != Latest && after&SkipDeferredBit != 0
	if after == Latest {
		after = p.latest() - 1
	}
	after &^= SkipDeferredBit
	more := true
	p.messages.AscendGreaterOrEqual(message{seq: after + 1}, func(m message) bool {
		if arrived && m.deferred() {
			return false
		}
		more = p.expired(&m, nowMs) || add(&m, Handle{m.seq, AnyReceipt})
		return more
	})
	if more && p.log != nil {
		missing = p.peekNext(after, read, add)
	}
	if more && p.spilledDelayed != nil && !arrived {
		missing = p.peekDelayed(after, nowMs, read, add)
	}
	return missing
}

// latest returns the number of the latest message that can be seen. It is not 0.
func (p *partition) latest() uint64 {
	if p.log != nil && p.lag() > 0 {
		return NotLoadedBit | uint64(p.log.end()-1)
	}
	if latest, ok := p.latestResident(); ok {
		return latest.seq
	}
	if latest, ok := p.messages.Max(); ok {
		return latest.seq
	}
	return Latest
}
