package queue

import (
	"cmp"
	"math"
	"slices"

	"chasqui/backend/queue/sorted"
	"chasqui/node/msgpack"
)

// A partition keeps its messages in several tiers. Resident messages are in memory. A long backlog is spilled into
// segments, which are immutable batches of messages on disk (spill.go). A consumer group also has the unread part of
// its message log (log.go). This file has the operations that must cover all tiers, such as retention, counting and
// snapshots. So a new tier needs a field in tiers and a case in each of them.
//
// Other code deals with a single tier. Consumers receive, delete and hide only resident messages. A move task waits
// until spilled messages are resident again. spill_reload.go decides what to load next.

// tiers are the places where a partition keeps its messages. Each segment list is nil while it is empty.
type tiers struct {
	// messages are the resident messages: they are in the indexes, and receives find them.
	messages sorted.Set[message]
	// spilledMain has the segments of the main backlog; see spill.go.
	spilledMain *segmentList
	// spilledDelayed has the segments of delayed messages; see spill_delayed.go.
	spilledDelayed *segmentList
	// spilledTenants has segments that each belong to one message group of a standard queue; see spill_tenants.go.
	spilledTenants *segmentList
	// bodySegments has segments with only the bodies of messages that are in the tiers above; see spill_evict.go.
	bodySegments *segmentList
	// kept is nil unless the partition has kept a deleted message; see kept.go.
	kept *keptList
	// logReader is set in partitions that read a message log.
	logReader
}

// clone returns a copy that later commands do not change. Only the message log stays shared. It copies no message.
func (t *tiers) clone() tiers {
	return tiers{
		messages:       t.messages.Clone(),
		spilledMain:    t.spilledMain.clone(),
		spilledDelayed: t.spilledDelayed.clone(),
		spilledTenants: t.spilledTenants.clone(),
		bodySegments:   t.bodySegments.clone(),
		kept:           t.kept.clone(),
		logReader:      t.logReader,
	}
}

// segmentLists returns the partition's segment lists that are not empty.
func (p *partitionState) segmentLists() (all SegmentLists) {
	for _, l := range [...]*segmentList{p.spilledMain, p.spilledDelayed, p.spilledTenants, p.bodySegments, p.kept.list()} {
		if l != nil {
			all = append(all, namedSegmentList{id: p.id, segmentList: l})
		}
	}
	return all
}

// spilledLists iterates over the segment lists whose messages wait for consumers.
func (t *tiers) spilledLists(yield func(*segmentList) bool) {
	for _, l := range [...]*segmentList{t.spilledMain, t.spilledDelayed, t.spilledTenants} {
		if l != nil && !yield(l) {
			return
		}
	}
}

// visibleLists iterates over the segment lists whose messages count as visible: the main backlog, and then the tenants.
func (t *tiers) visibleLists(yield func(*segmentList) bool) {
	if t.spilledMain != nil && !yield(t.spilledMain) {
		return
	}
	if t.spilledTenants != nil {
		yield(t.spilledTenants)
	}
}

// spilledVisible returns the number of messages in visibleLists.
func (t *tiers) spilledVisible() (messages int) {
	for l := range t.visibleLists {
		messages += l.messages
	}
	return messages
}

// hasSpilled reports whether a message with an ordinary sequence number may be in a segment. Messages with long delays
// do not count, because they have special sequence numbers (delay.go).
func (t *tiers) hasSpilled() bool {
	hasShortDelays := t.spilledDelayed != nil && t.spilledDelayed.hasShortDelays
	return t.spilledVisible() > 0 || hasShortDelays
}

// removeSegment removes seg from list l, and sets the list to nil if it is then empty. It does not release the
// segment's references to evicted bodies (its pins).
func (p *partition) removeSegment(l *segmentList, seg *segment) {
	l.subtractFromTotals(seg)
	if seg.isActive() {
		l.active = segment{}
	} else {
		l.closed.Delete(*seg)
	}
	if l == p.spilledTenants {
		p.tenantBacklogs.remove(seg)
	}
	if l.messages > 0 {
		if first := l.first(); first.messages == 0 && l == p.spilledMain { // it has waited for seg; see dropIfEmpty
			p.removeSegment(l, &first)
		}
		return
	}
	switch l {
	case p.spilledMain:
		p.spilledMain = nil
	case p.spilledDelayed:
		p.spilledDelayed = nil
	case p.spilledTenants:
		p.spilledTenants = nil
		p.tenantBacklogs = tenantBacklogs{}
	case p.bodySegments:
		p.bodySegments = nil
	}
}

// segmentFrom lets a backup iterate over the segments that contain messages. It returns the first segment whose
// position is at least from, the list that has it, and the cursor for the next call. After the last segment, it returns
// an empty segment and a nil cursor.
//
// Positions order the segments across the lists: the main backlog with its active segment last, then the delayed
// messages (from delayedPositionBit on), then the tenants.
func (t *tiers) segmentFrom(from int64) (list *segmentList, found segment, next *CaptureCursor) {
	for _, l := range [...]*segmentList{t.spilledMain, t.spilledDelayed, t.spilledTenants} {
		if l == nil {
			continue
		}
		if seg, ok := l.closed.FirstFrom(segment{position: from}); ok {
			return l, seg, &CaptureCursor{Spilled: true, At: seg.position + 1}
		}
		// The main backlog has no more closed segments, so its active segment is next. That one has no position, so the
		// cursor continues with the delayed segments.
		if l == t.spilledMain && from < delayedPositionBit {
			return l, l.active, &CaptureCursor{Spilled: true, At: delayedPositionBit}
		}
	}
	return nil, segment{}, nil
}

// writeSegments adds the segment lists to a snapshot. If onDisk is true, the slot has stored the segments, and the
// snapshot gets only references to them.
func (t *tiers) writeSegments(out *chunkWriter, onDisk bool) {
	if t.spilledMain != nil {
		t.spilledMain.write(out, onDisk)
	}
	if t.spilledDelayed != nil {
		out.encode(recordDelayedSegments, 0, func(*msgpack.Writer) {})
		delayed := slices.Collect(t.spilledDelayed.closed.Ascend)
		// Replicas may differ in the order of segments that are due together. Sorting makes their snapshots equal.
		if !out.old.delayedSegmentsUnsorted {
			slices.SortFunc(delayed, func(a, b segment) int { return cmp.Compare(a.number, b.number) })
		}
		for i := range delayed {
			delayed[i].write(out, onDisk)
		}
	}
	for _, l := range [...]*segmentList{t.spilledTenants, t.bodySegments} {
		if l != nil {
			for seg := range l.closed.Ascend {
				seg.write(out, onDisk)
			}
		}
	}

	t.writeHorizons(out)
	t.writePastSettings(out)
	t.kept.write(out, onDisk)
}

// writeHorizons adds the horizons of spilledDelayed and spilledTenants to a snapshot. A list's horizon is the send time
// up to which its messages have expired.
func (t *tiers) writeHorizons(out *chunkWriter) {
	write := func(l *segmentList) {
		out.encode(recordHorizon, 2, func(w *msgpack.Writer) {
			w.Bool(l == t.spilledTenants)
			w.Int64(l.horizonMs)
		})
	}
	if t.spilledDelayed != nil && t.spilledDelayed.hasShortDelays { // messages with long delays cannot expire
		write(t.spilledDelayed)
	}
	if t.spilledTenants != nil {
		write(t.spilledTenants)
	}
}

// restoreHorizon applies a recordHorizon of a snapshot to spilledTenants if ofTenants is true, and otherwise to
// spilledDelayed. It returns false if that list is empty.
func (t *tiers) restoreHorizon(ofTenants bool, horizonMs int64) bool {
	l := t.spilledDelayed
	if ofTenants {
		l = t.spilledTenants
	}
	if l == nil {
		return false
	}
	l.horizonMs = horizonMs
	l.hasShortDelays = !ofTenants // spilledDelayed has the record only if it has short delays
	return true
}

// restoreSegment adds the next segment of a snapshot to the list where it belongs. delayed is true if the segment
// follows a recordDelayedSegments. It returns false if the snapshot is invalid.
func (p *partition) restoreSegment(seg segment, delayed bool) bool {
	switch details := seg.details; {
	case details != nil && seg.isActive():
		return false // only closed segments have details
	case details != nil && details.isBodySegment:
		p.addBodySegment(seg)
		return true
	case details != nil && details.tenant != "":
		p.addTenantSegment(seg)
		return true
	case delayed:
		p.addDelayedSegment(seg)
		return true
	}

	if p.spilledMain == nil {
		p.spilledMain = newSegmentList(0, noHorizon) // a later record has the list's limit and horizon
	}
	if p.spilledMain.active.messages > 0 {
		return false // the active segment must be the last
	}
	if seg.isActive() {
		var err error
		seg.seqs, err = seqRangeOf(seg.records)
		if err != nil {
			return false
		}
		p.spilledMain.addToTotals(&seg)
		p.spilledMain.active = seg
	} else {
		p.spilledMain.add(seg, atBack)
	}
	return true
}

// stats returns the counts of all tiers as of nowMs.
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
	if p.messages.Len() > 0 { // a listing of queues visits very many partitions, and most are empty
		later := p.lookAhead(nowMs) // the resident messages as they will be at nowMs
		stats.Add(&Stats{
			Visible: later.visible(), InFlight: later.inFlight + later.moving, Delayed: later.delayed,
			OldestSentMs: later.oldestSentMs(), Bytes: later.bytes, Missed: later.expiredUnread(),
		})
	}
	return stats
}

// nextExpiryMs returns when the next message or segment expires, or math.MaxInt64 if there is none. gap is usually
// the partition's own.
func (p *partition) nextExpiryMs(gap timeGap) int64 {
	nextMs := int64(math.MaxInt64)
	if oldest, ok := p.messages.Min(); ok {
		nextMs = gap.expiryMs(p.settings.RetentionMs, p.retentionStartMs(&oldest))
	}
	if oldest, ok := p.deadLettersByAge.Min(); ok {
		nextMs = min(nextMs, gap.expiryMs(p.settings.RetentionMs, oldest.originalSentMs))
	}
	for l := range p.visibleLists {
		nextMs = min(nextMs, gap.expiryMs(p.settings.RetentionMs, l.first().newestMs))
	}
	if p.ownsLog() && p.log.segments.messages > 0 {
		nextMs = min(nextMs, gap.expiryMs(p.settings.Log.RetentionMs, p.log.segments.first().newestMs))
	}
	if l := p.kept.list(); l != nil {
		nextMs = min(nextMs, gap.expiryMs(p.settings.KeepDeletedMs, l.first().newestMs))
	}
	return nextMs
}

// expireMessages removes the messages that are past their retention, in whatever state they are.
func (p *partition) expireMessages() {
	for l := range p.visibleLists {
		p.expireSegments(l)
	}
	if l := p.spilledDelayed; l != nil && l.hasShortDelays { // its expired messages are removed when they are reloaded
		l.horizonMs = max(l.horizonMs, p.horizonAt(p.clockMs))
	}
	if p.ownsLog() {
		p.log.expire(&p.settings.Log, p.gap, p.clockMs)
	}
	p.expireKept()

	for {
		oldest, ok := p.messages.Min()
		if !ok || !p.expired(&oldest, p.clockMs) {
			break
		}
		p.expire(oldest)
	}
	// Dead letters expire out of order, so they have their own index.
	for {
		oldest, ok := p.deadLettersByAge.Min()
		if !ok || oldest.originalSentMs > p.horizonAt(p.clockMs) {
			return
		}
		p.expire(p.mustGet(oldest.seq))
	}
}
