package wal

import (
	"fmt"

	"github.com/pingcap/failpoint"
)

// roll seals the current segment and goes on in the next spare one. The frame must be empty. After an error nothing has
// changed, unless the journal is poisoned.
func (w *writer) roll() error {
	failpoint.Inject("wal/beforeNewSegment", nil)
	next, err := w.allocator.take(w.journal.tasks.Context())
	if err != nil {
		return fmt.Errorf("the journal's segment is full and there is no other: %w", err)
	}
	previous, lastSequence := w.current, w.sequence
	if err := w.startSegment(next); err != nil {
		return err
	}
	return w.markSealed(previous, lastSequence)
}

// markSealed records in a segment that the next one has a durable checkpoint. Without that mark, a journal that has
// lost its newest files would look complete. The mark goes into the first block, which wins if the sequences are equal.
func (w *writer) markSealed(s *segment, lastSequence uint64) error {
	if w.journal.isEvacuated(s.id) {
		return nil // the write could need new space, and no recovery will read it
	}
	mark := watermark{segment: s.id, end: s.size + blockBytes, sequence: lastSequence}
	if err := w.write(s, mark.encode(w.journal.salt), watermarkStart, true); err != nil {
		return err
	}
	return w.sync(s)
}

// startSegment makes a prepared segment the current one by writing its first frame, the checkpoint. From then on the
// segments before it are needed only for the entries that live in them.
func (w *writer) startSegment(s *segment) error {
	clear(w.staged)
	w.frame.begin(frameHeader{
		segment: s.id, offset: framesStart, sequence: w.sequence + 1, previousCRC: w.previousCRC,
	}, int(s.size-framesStart), int(s.size))
	for _, r := range w.checkpoint() {
		if !w.frame.fits(len(r.data)) {
			w.allocator.giveBack(s)
			return fmt.Errorf("checkpoint: %w: %d groups, segment of %d bytes", ErrTooManyGroups,
				len(w.journal.index.ids), s.size)
		}
		w.frame.add(r)
	}
	if err := w.writeFrame(s, framesStart); err != nil {
		return err
	}
	w.watermark = watermarkState{end: framesStart}
	clear(w.pendingCompactions)
	w.journal.mu.Lock()
	defer w.journal.mu.Unlock()
	w.journal.segments = append(w.journal.segments, s)
	w.journal.files[s.id] = s
	return nil
}

// checkpoint returns the seal of the current segment, the compactions that are not durable, and the state of every
// group after them. Recovery starts from the checkpoint if the earlier segments are gone. If they are there, it
// compares its result with the checkpoint.
func (w *writer) checkpoint() []record {
	seal := record{kind: kindSeal, group: w.previousCRC, term: w.sequence, appendedAt: w.end}
	if w.current != nil {
		seal.index = w.current.id
	}
	w.frame.add(seal)
	w.addPendingCompactions()
	var records []record
	for _, id := range w.journal.index.ids {
		g := w.journal.index.groups[id]
		records = append(records,
			record{kind: kindBounds, group: id, index: g.first, term: g.last()},
			hardStateRecord(id, g.state))
	}
	return records
}
