package wal

import (
	"fmt"
	"maps"
	"slices"
)

// indexRange are a group's first and last index; both 0 when it is empty.
type indexRange struct {
	first, last uint64
	truncates   bool // the frame removes entries, so one that is on disk may be gone or replaced
}

// buildFrame fills the frame with the waiting requests, in the order of the queue. Those that the frame completes no
// longer wait. If nothing fits into the current segment, build starts another. It returns an error if there is none.
func (w *writer) buildFrame() error {
	for tries := 0; ; tries++ {
		w.beginFrame()
		w.fill()
		if len(w.frame.records) > 0 || len(w.waiting) == 0 && len(w.toRelocate) == 0 {
			return nil
		}
		if len(w.waiting) == 0 && w.journal.reservations.reservedBytes() > 0 {
			// Requests that have just been handed in may need all the room. Their frame plans the relocation again.
			w.toRelocate = nil
			return nil
		}
		if tries > 0 && w.current.size == w.journal.cfg.SegmentBytes {
			panic(fmt.Sprintf("journal %s: a record does not fit into an empty segment of %d bytes", w.journal.dir,
				w.current.size))
		}
		if err := w.roll(); err != nil {
			return err
		}
	}
}

// beginFrame starts a frame at the end of the current segment.
func (w *writer) beginFrame() {
	clear(w.staged)
	w.frame.begin(frameHeader{
		segment: w.current.id, offset: uint64(w.end), sequence: w.sequence + 1, previousCRC: w.previousCRC,
	}, int(max(0, w.current.size-w.current.reservedBytes()-w.end)), w.journal.cfg.FrameBytes)
}

// reserveBlocksMax is enough for 128 hard states that each take a block of their own, and as many blocks of
// compactions.
const reserveBlocksMax = 256

// reservedBytes returns how many bytes at the segment's end are kept for the time when the disk is full. They are for
// compactions, because these free segments. Hard states may take half of them.
func (s *segment) reservedBytes() int64 {
	return min(reserveBlocksMax, s.size/blockBytes/16) * blockBytes
}

// fill adds requests until one does not fit, then entries to relocate.
func (w *writer) fill() {
	for len(w.waiting) > 0 {
		r := w.waiting[0]
		if r.kind == kindCompactTo && len(w.frame.records) == 0 {
			w.compactInMemory(r)
		} else if fitted, err := w.addRequest(r); !fitted {
			return
		} else {
			w.replies = append(w.replies, reply{r, err})
		}
		w.waiting[0] = nil
		w.waiting = w.waiting[1:]
	}
	w.addRelocations()
}

// compactInMemory lets a compaction take effect without waiting for the disk. The next frame carries it, before
// everything else, so that recovery sees the same order.
func (w *writer) compactInMemory(r *request) {
	j := w.journal
	j.mu.Lock()
	if g := j.index.groups[r.group]; g != nil && len(g.positions) > 0 && r.index >= g.first {
		w.pendingCompactions[r.group] = min(r.index, g.last())
		j.index.compactTo(g, r.index)
		w.idle.Reset(j.cfg.IdleDelay)
	}
	j.mu.Unlock()
	w.replies = append(w.replies, reply{to: r})
}

// addRequest adds a request's records to the frame. It returns false if the frame or the segment is full before the
// request is complete. The error is the answer for the request's caller.
func (w *writer) addRequest(r *request) (bool, error) {
	b := w.stagedRange(r.group)
	if err := w.admit(r, b); err != nil {
		return true, err
	}
	// If only a compaction in memory has emptied the group, its entries are still on disk, and their removal must be
	// written.
	_, lazy := w.pendingCompactions[r.group]
	empty := b.last == 0 && !lazy
	switch r.kind {
	case kindEntry:
		return w.addEntries(r, b), nil
	case kindHardState:
		if !w.addRecord(hardStateRecord(r.group, r.state)) {
			return false, nil
		}
	case kindTruncateAfter:
		if empty || b.last != 0 && r.index >= b.last {
			return true, nil
		}
		if !w.addRecord(record{kind: r.kind, group: r.group, index: r.index}) {
			return false, nil
		}
		b.last, b.truncates = r.index, true
		if r.index < b.first {
			b = indexRange{truncates: true}
		}
	case kindCompactTo:
		if b.last == 0 || r.index < b.first {
			return true, nil
		}
		if !w.addRecord(record{kind: r.kind, group: r.group, index: min(r.index, b.last)}) {
			return false, nil
		}
		b.first = r.index + 1
		if r.index >= b.last {
			b = indexRange{truncates: b.truncates}
		}
	case kindReset:
		if empty {
			return true, nil
		}
		if !w.addRecord(record{kind: r.kind, group: r.group}) {
			return false, nil
		}
		b = indexRange{truncates: true}
	default:
		panic(fmt.Sprintf("journal: request of kind %d", r.kind))
	}
	w.staged[r.group] = b
	return true, nil
}

// stagedRange returns a group's bounds as they will be once the frame is durable. It reads the index without the lock,
// because only the writer changes the index.
func (w *writer) stagedRange(group uint32) indexRange {
	if b, ok := w.staged[group]; ok {
		return b
	}
	if g := w.journal.index.groups[group]; g != nil {
		return indexRange{first: g.first, last: g.last()}
	}
	return indexRange{}
}

// admit refuses a request that cannot follow the group's state.
func (w *writer) admit(r *request, b indexRange) error {
	if r.kind != kindEntry && r.kind != kindHardState {
		return nil
	}
	if r.kind == kindEntry && b.last != 0 && r.entries[0].Index != b.last+1 {
		return fmt.Errorf("append to group %d: %w: entry %d behind entry %d", r.group, ErrNotContiguous,
			r.entries[0].Index, b.last)
	}
	_, staged := w.staged[r.group]
	if !staged && w.journal.index.groups[r.group] == nil && len(w.journal.index.ids)+len(w.staged) >=
		w.journal.cfg.groupsMax() {
		return fmt.Errorf("group %d: %w: limit %d with segments of %d bytes", r.group, ErrTooManyGroups,
			w.journal.cfg.groupsMax(), w.journal.cfg.SegmentBytes)
	}
	return nil
}

// addEntries adds an append's entries while they fit, and reports whether all of them did. The rest stays in the
// request, for the next frame.
func (w *writer) addEntries(r *request, b indexRange) bool {
	for len(r.entries) > 0 {
		e := r.entries[0]
		if !w.addRecord(record{
			kind: kindEntry, entryKind: e.Kind, group: r.group, index: e.Index, term: e.Term, appendedAt: e.AppendedAt,
			data: e.Data, checksum: e.Checksum,
		}) {
			return false
		}
		if b.last == 0 {
			b.first = e.Index
		}
		b.last = e.Index
		w.staged[r.group] = b
		r.entries = r.entries[1:]
	}
	return true
}

// addRecord adds a record if it fits. Before the first record of a frame it adds the compactions that wait for a frame.
func (w *writer) addRecord(r record) bool {
	if len(w.frame.records) == 0 && len(w.pendingCompactions) > 0 {
		if !w.frame.fits(len(w.pendingCompactions)*recordHeaderBytes + len(r.data)) {
			return false
		}
		w.addPendingCompactions()
	} else if !w.frame.fits(len(r.data)) {
		return false
	}
	w.frame.add(r)
	return true
}

// addPendingCompactions adds the compactions that are in the index and not on disk.
func (w *writer) addPendingCompactions() {
	for _, group := range slices.Sorted(maps.Keys(w.pendingCompactions)) {
		w.frame.add(record{kind: kindCompactTo, group: group, index: w.pendingCompactions[group]})
	}
}

// flushCompactions writes a frame of compactions alone.
func (w *writer) flushCompactions() error {
	w.beginFrame()
	w.frame.capacity = int(w.current.size - w.end) // with the reserve
	if !w.frame.fits(len(w.pendingCompactions) * recordHeaderBytes) {
		// The checkpoint of the next segment carries them.
		return w.roll()
	}
	w.addPendingCompactions()
	if err := w.writeFrame(w.current, w.end); err != nil {
		return err
	}
	w.publish()
	w.journal.reservations.release(0, w.freeBytes())
	w.freeSegments()
	return nil
}

// hardStateRecord returns the record of a hard state.
func hardStateRecord(group uint32, state HardState) record {
	return record{
		kind: kindHardState, group: group, term: state.Term, index: state.VoteTerm, data: state.VotedFor,
		appendedAt: int64(state.Committed),
	}
}

// freeSegments gives the oldest segments to the allocator while nothing lives in them. A compaction that is not
// durable could come undone, so nothing is freed before it is.
func (w *writer) freeSegments() {
	if len(w.pendingCompactions) > 0 {
		return
	}
	j := w.journal
	for {
		oldest := j.segments[0]
		if oldest == w.current || j.index.usage[oldest.id].entries > 0 {
			return
		}
		j.mu.Lock()
		j.segments = j.segments[1:]
		delete(j.files, oldest.id)
		j.mu.Unlock()
		w.allocator.free(oldest)
	}
}

// planRelocation decides whether to copy the oldest segment's entries forward.
func (w *writer) planRelocation() {
	j := w.journal
	if oldest := j.segments[0]; len(w.toRelocate) == 0 && oldest.id != w.unreadableSegment && j.worthCopying(oldest) {
		w.toRelocate = j.index.liveIn(oldest.id)
	}
}

// worthCopying reports whether the copies would be small, compared with the room that they free. The more segments
// there are, the larger they may be.
func (j *Journal) worthCopying(oldest *segment) bool {
	switch u, segments := j.index.usage[oldest.id], len(j.segments); {
	case u.entries == 0:
		return false
	case j.isEvacuated(oldest.id):
		return !j.isEvacuated(j.segments[segments-1].id) // the copies need a segment that is not lost
	case u.bytes <= min(j.cfg.RelocateBytes, oldest.size/4):
		sparse := u.bytes <= j.cfg.SegmentBytes/sparseShare && u.entries <= sparseEntries
		return segments > j.segmentsMax() || sparse && segments > savedSegments
	default: // a group that cannot compact, such as a halted one, must not fill the disk with the segments of others
		return segments/2 > j.segmentsMax() && !j.diskFull.Load() &&
			j.Stats().LiveBytes < int64(segments)*j.cfg.SegmentBytes/4
	}
}

// addRelocations adds copies of entries in the oldest segment to the frame.
func (w *writer) addRelocations() {
	j := w.journal
	for size := 0; len(w.toRelocate) > 0 && size < relocateStep; w.toRelocate = w.toRelocate[1:] {
		id := w.toRelocate[0]
		if w.staged[id.group].truncates {
			// This very frame may remove the entry or put another in its place; the next frame will know.
			return
		}
		at, ok := position{}, false
		if g := j.index.groups[id.group]; g != nil {
			at, ok = g.find(id.index)
		}
		if !ok || at.segment != j.segments[0].id {
			continue
		}
		e, err := j.entryToRelocate(id, at.segment)
		if err != nil {
			// The entry stays where it is, unreadable; the caller that needs it gets the same error.
			if w.unreadableSegment != at.segment {
				j.host.Log.Error("an entry cannot be copied out of the oldest segment", "group", id.group, "index",
					id.index, "error", err)
			}
			w.unreadableSegment = at.segment
			continue
		}
		if !j.reservations.claim(int64(recordHeaderBytes+len(e.Data)), int64(w.frame.capacity-len(w.frame.buffer))) {
			return // the room is promised to others; a later frame has more, or the next segment
		}
		if !w.addRecord(record{
			kind: kindRelocated, entryKind: e.Kind, group: id.group, index: e.Index, term: e.Term,
			appendedAt: e.AppendedAt, data: e.Data,
		}) {
			return
		}
		size += recordHeaderBytes + len(e.Data)
		if j.segmentsMax() > savedSegments { // otherwise there is no room for the padding of more frames
			size += relocateReadBytes
		}
	}
}

// savedSegments is how many segments a journal uses, if it can, while it must save room.
const savedSegments = 2

// segmentsMax is the number of segments above which the oldest one's last entries are copied forward. Without room for
// another segment, the oldest one must become the next.
func (j *Journal) segmentsMax() int {
	if j.diskFull.Load() {
		return 1
	}
	if j.keepFree.Load() > 0 {
		return savedSegments
	}
	return j.cfg.MaxSegments
}
