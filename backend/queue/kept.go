package queue

import (
	"math"

	"chasqui/node/msgpack"
)

// A queue can keep its deleted messages for a time (Settings.KeepDeletedMs), so that an operator can find them and
// replay them after a consumer has deleted them by mistake. They are one more list of segments (spill.go), which no
// receive reads:
//
//	delete ---> [segment 7][segment 9] ... [active segment]       erased when their time is over, or space is short
//	purge  ---^      |
//	                 +--- take (kept_replay.go) ---> a queue
//
// The command that deletes a message also appends it here, so it is kept exactly once. A body that is on disk stays
// where it is, and the record refers to it. Likewise a purge hands whole segments over, without reading them.
//
// Each kept message has an offset, which counts the messages that the partition has kept. A segment's position is the
// offset of its first record, and its times are those of the deletes. A split leaves all kept messages in the parent.

const (
	// KeepDeletedMsMax bounds how long deleted messages are kept.
	KeepDeletedMsMax = LogRetentionMsMax
	// keptPositionBit is set in the positions of the segments, so that they sort after the partition's other segments.
	keptPositionBit = 1 << 45
	// keptSeqBit is set in the artificial sequence numbers by which scans and takes name kept messages. The other bits are
	// the offset.
	keptSeqBit = 1 << 50
	// keptSpanDivisor limits the time span of a segment to this fraction of KeepDeletedMs. Only whole segments are erased,
	// so that bounds how long the bytes of an expired message stay on disk.
	keptSpanDivisor = 8
	// anyOffset is higher than all offsets.
	anyOffset = math.MaxInt64
	// reopenBytesMax is the size up to which the last segment is reopened for further messages; see reopenKept.
	reopenBytesMax = 32 << 10
)

// keptList has the kept messages of a partition. Its horizon is the time of the latest delete that has expired.
type keptList struct {
	segmentList
	// closedEnd is the offset after the last closed segment, at which the active segment begins.
	closedEnd int64
	// erasedUntilMs is the latest delete whose message was erased for lack of space, or 0.
	erasedUntilMs int64
	// replayedMs is when messages were last replayed, or 0. It is only a hint for the host's budget, and is not in
	// snapshots.
	replayedMs int64
}

// purgeDetails belongs to a segment that a purge has handed over. Its records were written before, so they have no
// Deletion. The segment's times are that of the purge.
type purgeDetails struct {
	by string
	// horizonMs is the horizon that the segment had. Messages up to it had expired before the purge.
	horizonMs int64
}

// Fields implements msgpack.Record.
func (d *purgeDetails) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.String(&d.by, NameBytesMax)
	f.Int64(&d.horizonMs)
}

// purge returns nil unless a purge has handed the segment over.
func (seg *segment) purge() *purgeDetails {
	if seg.details == nil {
		return nil
	}
	return seg.details.purge
}

// IsKept reports whether the segment has deleted messages.
func (seg *Segment) IsKept() bool { return seg.Position >= keptPositionBit }

// newKeptList returns an empty list. Offsets begin at 1, because a scan takes 0 for the beginning.
func newKeptList(horizonMs int64) *keptList {
	k := &keptList{segmentList: *newSegmentList(SegmentMessagesMax, horizonMs), closedEnd: 1}
	k.isKept = true
	return k
}

// clone returns a copy that later commands do not change, or nil if k is nil.
func (k *keptList) clone() *keptList {
	if k == nil {
		return nil
	}
	copied := *k
	copied.closed = k.closed.Clone()
	return &copied
}

// list returns the segments, or nil if there are none. k may be nil.
func (k *keptList) list() *segmentList {
	if k == nil || k.messages == 0 {
		return nil
	}
	return &k.segmentList
}

// offsetOf returns the offset of a segment's first record.
func (k *keptList) offsetOf(seg *segment) int64 {
	if seg.isActive() {
		return k.closedEnd
	}
	return seg.position &^ keptPositionBit
}

// segmentAt returns the segment whose records include an offset, or false if there is none.
func (k *keptList) segmentAt(offset int64) (found segment, ok bool) {
	if offset >= k.closedEnd {
		found = k.active
	} else {
		found, _ = k.closed.LastBefore(segment{position: keptPositionBit | (offset + 1)})
	}
	return found, found.messages > 0 && offset < k.offsetOf(&found)+int64(found.recordCount())
}

func (p *partition) keepsDeleted() bool { return p.settings.KeepDeletedMs > 0 }

func (p *partition) keepsEveryDelete() bool { return p.keepsDeleted() && !p.settings.KeepFailuresOnly }

// keptHorizonAt returns the time of the latest delete whose message is no longer kept at nowMs.
func (p *partition) keptHorizonAt(nowMs int64) int64 {
	horizonMs := p.gap.horizonMs(p.settings.KeepDeletedMs, nowMs)
	if p.kept == nil {
		return horizonMs
	}
	return max(horizonMs, p.kept.horizonMs) // a longer setting does not bring expired messages back
}

func (p *partition) ensureKept() *keptList {
	if p.kept == nil {
		p.kept = newKeptList(p.keptHorizonAt(p.clockMs))
	}
	return p.kept
}

// deleteResident removes a resident message for command c, and keeps it if the queue does so. A schedule is not kept,
// because it is no part of the backlog.
func (p *partition) deleteResident(m message, c *Command) {
	isKept := p.keepsEveryDelete() || (p.keepsDeleted() && c.Failed)
	if !isKept || p.isRecurring(m.seq) {
		p.remove(m)
		return
	}
	kept := m
	if c.Failed {
		kept.trail = p.trailAfterFailure(&m, c.Actor.Failure)
	}
	p.keep(kept.deleted(p.clockMs, c.Actor.Name, false))
	p.removeResident(m)
}

// deleteSpilled keeps a message that the take c has removed from a segment, or else releases its body.
func (p *partition) deleteSpilled(m message, c *Command) {
	if !p.keepsEveryDelete() {
		p.releaseBody(&m)
		return
	}
	p.keep(m.deleted(p.clockMs, c.Actor.Name, false))
}

// removeDelivered removes m, which a queue that delivers at most once has just delivered. received is its state after
// that receive, which counts as its delete.
func (p *partition) removeDelivered(m, received message) {
	if p.keepsEveryDelete() {
		p.keep(received.deleted(p.clockMs, received.trail.Value().Consumer.Name, false))
	}
	p.remove(m) // such a queue evicts no bodies, so there is no reference to hand over
}

// deleted returns a copy of m whose trail has a Deletion. A message that is being replayed keeps the one that it has.
func (m message) deleted(atMs int64, by string, purged bool) message {
	if m.trail.IsDeleted() {
		return m
	}
	deletion := &Deletion{AtMs: atMs, By: by, Purged: purged, EnqueuedMs: m.sentMs, Seq: m.seq}
	if inLog := m.content.fromLog(); inLog != nil {
		deletion.EnqueuedMs = inLog.sentMs
		deletion.Seq = inLog.seq
	}
	if m.receives == 0 && m.hidden(atMs) {
		deletion.DueMs = m.visibleAtMs
	}
	trail := m.trail.Value()
	trail.Deletion = deletion
	m.trail = &trail
	return m
}

// keep appends a message that has a Deletion, unless its time is over. It takes over the message's reference to a body
// segment.
func (p *partition) keep(m message) {
	atMs := m.trail.Deletion.AtMs
	if !p.keepsDeleted() || atMs <= p.keptHorizonAt(p.clockMs) {
		p.releaseBody(&m)
		return
	}
	k := p.ensureKept()
	active := &k.active
	if active.messages > 0 && (!active.hasSpaceFor(&m, SegmentMessagesMax) || !p.withinKeptSpan(active.oldestMs, atMs)) {
		// The next segment will probably get as large, so its buffer gets the size of this one, plus about 3 %.
		size := min(active.size, segmentBytesMax)
		p.closeKept()
		active.records = make([]byte, 0, size+size/32)
	}
	k.subtractFromTotals(active)
	pins := active.pins()
	active.details = nil // add would change the pins in place, but a snapshot may share them
	active.add(&m, atMs)
	active.setPins(addPins(pins, 1, active.pins()...))
	k.addToTotals(active)
}

// withinKeptSpan reports whether one segment may have deletes from fromMs to untilMs.
func (p *partition) withinKeptSpan(fromMs, untilMs int64) bool {
	return untilMs-fromMs <= p.settings.KeepDeletedMs/keptSpanDivisor
}

// setPins replaces the details of a segment by new ones that have only pins.
func (seg *segment) setPins(pins []pin) {
	seg.details = nil
	if len(pins) > 0 {
		seg.details = &segmentDetails{pins: pins}
	}
}

// closeKept closes the active segment of the kept messages, unless it is empty.
func (p *partition) closeKept() {
	k := p.kept
	if k == nil || k.active.messages == 0 {
		return
	}
	seg := k.active
	k.subtractFromTotals(&seg)
	k.active = segment{}
	p.numberSegment(&seg)
	p.appendKeptSegment(seg)
}

// appendKeptSegment adds a closed segment. The active segment must be empty.
func (p *partition) appendKeptSegment(seg segment) {
	k := p.ensureKept()
	seg.position = keptPositionBit | k.closedEnd
	seg.seqs = seqRange{} // scans find kept messages by their offsets
	k.closedEnd += int64(seg.recordCount())
	k.insert(seg)
	if seg.records != nil { // the slot finds a segment by its position, so it must get this one even if it had it before
		p.closedSegments = append(p.closedSegments, seg.export(p.id))
	}
}

// keepPurged keeps all messages of the partition, which the caller is about to purge.
func (p *partition) keepPurged(by string) {
	for m := range p.messages.Ascend {
		if !p.isRecurring(m.seq) {
			p.keep(m.deleted(p.clockMs, by, true))
		}
	}
	if p.spilledMain != nil && p.spilledMain.active.messages > 0 {
		p.closeActiveSegment()
	}
	p.closeKept()
	for l := range p.spilledLists {
		for seg := range l.closed.Ascend {
			if seg.messages == 0 {
				continue
			}
			seg.details = &segmentDetails{pins: seg.pins(), purge: &purgeDetails{by: by, horizonMs: l.horizonOf(seg.number)}}
			seg.oldestMs = p.clockMs
			seg.newestMs = p.clockMs
			p.appendKeptSegment(seg)
		}
	}
}

// expireKept erases the segments whose time is over, or all of them if the queue no longer keeps deleted messages.
func (p *partition) expireKept() {
	switch {
	case p.kept == nil:
	case !p.keepsDeleted():
		p.eraseKept(math.MaxInt64, anyOffset)
		p.kept = nil
	default:
		p.kept.horizonMs = p.keptHorizonAt(p.clockMs)
		p.eraseKept(p.kept.horizonMs, anyOffset)
	}
}

// eraseKept erases segments from the front while all their messages were deleted at or before untilMs, and while they
// begin at or before lastOffset. It returns the time of the latest of these deletes, or 0.
func (p *partition) eraseKept(untilMs, lastOffset int64) (latestMs int64) {
	k := p.kept
	for k.list() != nil {
		first := k.first()
		if first.newestMs > untilMs || k.offsetOf(&first) > lastOffset {
			break
		}
		if first.isActive() { // its offsets must not be used again
			k.closedEnd += int64(first.messages)
		}
		k.removeFirst()
		p.unpin(first.pins()...)
		latestMs = max(latestMs, first.newestMs)
	}
	return latestMs
}

// eachKept calls visit with the index and the message of each record of seg that is still kept at nowMs. Each message
// has a Deletion, and shares memory with records.
func (p *partition) eachKept(seg *segment, records []byte, nowMs int64, visit func(index int, m *message)) error {
	horizonMs := p.keptHorizonAt(nowMs)
	purge := seg.purge()
	return p.eachRecord(records, func(index int, m *message) {
		if seg.removed.has(index) || p.bodyGivenUp(m) {
			return
		}
		if purge != nil {
			if !m.deferred() && p.retentionStartMs(m) <= purge.horizonMs {
				return
			}
			*m = m.deleted(seg.newestMs, purge.by, true)
		}
		if m.trail.IsDeleted() && m.trail.Deletion.AtMs > horizonMs {
			visit(index, m)
		}
	})
}
