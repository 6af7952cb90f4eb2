package queue

import (
	"cmp"
	"math"
	"slices"

	"chasqui/backend/queue/sorted"
	"chasqui/node/level/feature"
	"chasqui/node/msgpack"
)

// This file frees the disk space and the memory of kept messages (kept.go) before their time is over.
//
// A host that is short of space lists its oldest segments (State.OldestKept), and finds the cut that frees as many
// bytes as it needs (CutToFree). The leaders of its slots erase up to that cut (State.PlanErasures). A cut is a
// position and not a size, so a request that is repeated, or that several hosts make, erases nothing more.

// keptStepSegmentsMax bounds the segments that one cut adds to those that are erased already.
const keptStepSegmentsMax = 4096

// Erase is the payload of KindErase, which erases kept messages before their time.
type Erase struct {
	// ForSpaceUntilMs is 0 if a user erases all of them. Otherwise the slot's leader frees space, by erasing the segments
	// whose messages were all deleted at or before this time.
	ForSpaceUntilMs int64
	// LastOffset, unless it is 0, spares the segments that begin after this offset. A time alone could not divide a
	// purge, whose messages all have the same one. It needs feature.ErasedBytes.
	LastOffset int64
}

var eraseTags = msgpack.Tags[Erase]{
	1: msgpack.Tag(func(e *Erase) *int64 { return &e.LastOffset }, (*msgpack.Fields).Int64),
}

// Fields implements msgpack.Record.
func (e *Erase) Fields(f *msgpack.Fields) {
	optional := f.Begin(1, f.HasTagged(eraseTags, e))
	f.Int64(&e.ForSpaceUntilMs)
	if optional > 0 {
		f.Tagged(eraseTags, e)
	}
}

// executeEraseForSpace handles the KindErase of a leader. It returns nil for that of a user.
func (*State) executeEraseForSpace(p *partition, c *Command) *Result {
	if c.Erase.ForSpaceUntilMs == 0 {
		return nil
	}
	if p.kept != nil {
		latestMs := p.eraseKept(c.Erase.ForSpaceUntilMs, cmp.Or(c.Erase.LastOffset, anyOffset))
		p.kept.erasedUntilMs = max(p.kept.erasedUntilMs, latestMs)
	}
	return &Result{}
}

// executeErase handles the KindErase of a user.
func (p *partition) executeErase(*Command) *Result {
	p.eraseKept(math.MaxInt64, anyOffset)
	return &Result{}
}

// KeptCut names the last segment of kept messages to erase, in an order that includes all slots: by the time of a
// segment's latest delete, then by partition, and then by offset. The zero cut erases nothing.
type KeptCut struct {
	UntilMs   int64
	Partition PartitionID
	Offset    int64
}

// KeptCutAfter returns the cut that erases all segments up to a time.
func KeptCutAfter(untilMs int64) KeptCut {
	return KeptCut{UntilMs: untilMs, Partition: PartitionID{Queue: math.MaxUint64}}
}

// Compare orders cuts. A higher cut erases all that a lower one does.
func (c KeptCut) Compare(other KeptCut) int {
	return cmp.Or(cmp.Compare(c.UntilMs, other.UntilMs), c.Partition.Compare(other.Partition),
		cmp.Compare(c.Offset, other.Offset))
}

// Fields implements msgpack.Record.
func (c *KeptCut) Fields(f *msgpack.Fields) {
	f.Begin(4)
	f.Int64(&c.UntilMs)
	f.Uint64(&c.Partition.Queue)
	f.Number(&c.Partition.Partition, math.MaxUint16)
	f.Int64(&c.Offset)
}

// KeptSize is the space of some kept messages. Memory is that of the index of their segments.
type KeptSize struct{ Disk, Memory int64 }

func (s *KeptSize) subtract(other KeptSize) {
	s.Disk -= other.Disk
	s.Memory -= other.Memory
}

// IsPositive reports whether the size has any bytes.
func (s KeptSize) IsPositive() bool { return s.Disk > 0 || s.Memory > 0 }

// KeptSegment is a segment of kept messages: the lowest cut that erases it, and what that frees.
type KeptSegment struct {
	Cut  KeptCut
	Size KeptSize
}

// OldestKept returns the first segments in the order of cuts, as many as are needed to free the given space. It visits
// all partitions that have kept messages, so it is for times of shortage.
func (s *State) OldestKept(needed KeptSize) (oldest []KeptSegment) {
	heads := sorted.New(func(a, b *KeptCut) int { return a.Compare(*b) }) // the next segment of each partition
	for id := range s.partitionsWithKept {
		if k := s.keptOf(id); k != nil {
			heads.ReplaceOrInsert(k.firstCut(id))
		}
	}
	for needed.IsPositive() && heads.Len() > 0 && len(oldest) < keptStepSegmentsMax {
		cut, _ := heads.DeleteMin()
		p := s.partitions[cut.Partition]
		seg, _ := p.kept.segmentAt(cut.Offset)
		size := KeptSize{Disk: int64(seg.size) + p.bodyDiskBytes(seg.pinnedBytes()), Memory: seg.keptMemory()}
		oldest = append(oldest, KeptSegment{Cut: cut, Size: size})
		needed.subtract(size)

		// Segments are erased from the front. One with earlier deletes, as after a restore, still waits for those before it.
		if next, ok := p.kept.segmentAfter(&seg); ok {
			heads.ReplaceOrInsert(KeptCut{
				UntilMs: max(cut.UntilMs, next.newestMs), Partition: cut.Partition, Offset: p.kept.offsetOf(&next),
			})
		}
	}
	return oldest
}

// CutToFree returns the lowest cut that frees the given space, or as much of it as one step can. oldest has the results
// of State.OldestKept for all slots of a host, and is sorted in place.
func CutToFree(oldest []KeptSegment, needed KeptSize) (cut KeptCut) {
	slices.SortFunc(oldest, func(a, b KeptSegment) int { return a.Cut.Compare(b.Cut) })
	for _, seg := range oldest[:min(len(oldest), keptStepSegmentsMax)] {
		if !needed.IsPositive() {
			break
		}
		cut = seg.Cut
		needed.subtract(seg.Size)
	}
	return cut
}

// PlanErasures returns the commands that erase the slot's kept messages up to a cut, ordered by partition.
func (s *State) PlanErasures(cut KeptCut) (commands []Command) {
	for id := range s.partitionsWithKept {
		if k := s.keptOf(id); k == nil || k.firstCut(id).Compare(cut) > 0 {
			continue
		}
		erase := &Erase{ForSpaceUntilMs: cut.UntilMs}
		switch order := id.Compare(cut.Partition); {
		case order > 0:
			erase.ForSpaceUntilMs--
		case order == 0 && s.level >= feature.ErasedBytes:
			erase.LastOffset = cut.Offset
		}
		if erase.ForSpaceUntilMs > 0 { // 0 would erase all
			commands = append(commands, Command{Partition: id, Kind: KindErase, Erase: erase})
		}
	}
	slices.SortFunc(commands, func(a, b Command) int { return a.Partition.Compare(b.Partition) })
	return commands
}

// firstCut returns the cut that erases the first segment of partition id. The list must not be empty.
func (k *keptList) firstCut(id PartitionID) KeptCut {
	first := k.first()
	return KeptCut{UntilMs: first.newestMs, Partition: id, Offset: k.offsetOf(&first)}
}

// segmentAfter returns the segment that follows seg, or false if there is none.
func (k *keptList) segmentAfter(seg *segment) (next segment, ok bool) {
	if seg.isActive() {
		return segment{}, false
	}
	next, ok = k.closed.FirstFrom(segment{position: seg.position + 1})
	if !ok {
		next = k.active
	}
	return next, next.messages > 0
}

// KeptUse describes the kept messages of a slot.
type KeptUse struct {
	// Memory is that of the index of their segments.
	Memory int64
	// ReplayedMs is when some were last replayed. It is 0 if this replica has not applied a replay since its snapshot.
	ReplayedMs int64
}

// Add adds the use of another slot.
func (u *KeptUse) Add(other KeptUse) {
	u.Memory += other.Memory
	u.ReplayedMs = max(u.ReplayedMs, other.ReplayedMs)
}

// KeptUse visits all partitions that have kept messages, so it is for times of shortage.
func (s *State) KeptUse() (use KeptUse) {
	for id := range s.partitionsWithKept {
		if p := s.partitions[id]; p != nil && p.kept != nil {
			k := p.kept
			use.Add(KeptUse{Memory: int64(k.closed.Len())*segmentCost.memory + k.detailBytes, ReplayedMs: k.replayedMs})
		}
	}
	return use
}

// KeptMessages counts the kept messages of partition id. It includes those that have expired, until their whole segment
// has.
func (s *State) KeptMessages(id PartitionID) int {
	if k := s.keptOf(id); k != nil {
		return k.messages
	}
	return 0
}

// keptOf returns the kept messages of partition id, or nil if there are none.
func (s *State) keptOf(id PartitionID) *keptList {
	if p := s.partitions[id]; p != nil && p.kept.list() != nil {
		return p.kept
	}
	return nil
}

// keptMemory returns a segment's part of KeptUse.Memory.
func (seg *segment) keptMemory() int64 {
	if seg.isActive() {
		return 0
	}
	var alone segmentList
	alone.addToTotals(seg)
	return segmentCost.memory + alone.detailBytes
}

// keptDiskBytes estimates the disk space of the kept messages, including their bodies in body segments.
func (p *partition) keptDiskBytes() int64 {
	if p.kept == nil {
		return 0
	}
	return p.kept.recordBytes + p.bodyDiskBytes(p.kept.pinnedBytes)
}

// bodyDiskBytes estimates the disk space of evicted bodies of the given size. A body segment keeps its size until its
// last body is released, so the bodies that are left divide the space of the others among themselves.
func (p *partition) bodyDiskBytes(pinnedBytes int64) int64 {
	l := p.bodySegments
	if l == nil || l.bytes == 0 {
		return 0
	}
	part := min(1, float64(pinnedBytes)/float64(l.bytes))
	return int64(part * float64(l.recordBytes))
}

// pinnedBytes returns the size of the bodies in body segments to which a segment's records refer.
func (seg *segment) pinnedBytes() (bytes int64) {
	for _, pinned := range seg.pins() {
		bytes += pinned.bytes
	}
	return bytes
}

// keptActiveBytes returns the size of the active segment of the kept messages, which is in memory.
func (p *partition) keptActiveBytes() int64 {
	if p.kept == nil {
		return 0
	}
	return int64(p.kept.active.size)
}

// reopenableKept returns the last closed segment if it may become the beginning of the active one.
//
// A queue with little traffic closes its active segment whenever the host needs the memory (spill_idle.go). It would
// end up with a segment for every few messages, and each segment takes memory. So the leader first reloads the last
// one.
func (p *partition) reopenableKept() (last segment, ok bool) {
	k := p.kept
	if k == nil || k.active.messages == 0 {
		return segment{}, false
	}
	last, ok = k.closed.Max()
	isAdjacent := ok && k.offsetOf(&last)+int64(last.messages) == k.closedEnd
	isPlain := last.removed == nil && last.purge() == nil
	isSmall := last.size+k.active.size <= reopenBytesMax && last.messages+k.active.messages <= SegmentMessagesMax
	return last, isAdjacent && isPlain && isSmall && p.withinKeptSpan(last.oldestMs, k.active.newestMs)
}

// reopenKept handles the KindReload of last, which is the result of reopenableKept. No message changes its offset.
func (p *partition) reopenKept(last segment, c *Reload) *Result {
	if c.hasOnlyHeaders() || !p.acceptsRecords(c, &last) {
		return &Result{Code: BadCommand}
	}
	k := p.kept
	later := k.active
	p.removeSegment(&k.segmentList, &last)
	k.subtractFromTotals(&later)
	k.closedEnd = k.offsetOf(&last)
	k.active = segment{
		messages: last.messages + later.messages, bytes: last.bytes + later.bytes,
		oldestMs: min(last.oldestMs, later.oldestMs), newestMs: max(last.newestMs, later.newestMs),
		records: slices.Concat(c.Records, later.records), size: last.size + later.size,
	}
	k.active.setPins(addPins(last.pins(), 1, later.pins()...))
	k.addToTotals(&k.active)
	return &Result{}
}
