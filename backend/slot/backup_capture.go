package slot

import (
	"context"
	"errors"
	"slices"
	"sync"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/backend/segmentkeeper"
	"chasqui/backend/segmentstore"
)

// A backup asks the leader of each slot for a capture: a copy-on-write view of the state at one moment. It then reads
// the capture part by part, however long that takes. Meanwhile the host keeps all segments (batches of messages on
// disk) to which the capture refers. A capture exists only in this host's memory, so the backup must start over if the
// host exits.

// ErrMovesNotPaused means that the slot has not paused the moves of messages between queues for this backup. A
// capture could then miss a message that is on its way to another slot.
var ErrMovesNotPaused = errors.New("the slot is no longer pausing transfers for this backup")

// capture is the view of the slot that one backup reads.
type capture struct {
	state *queue.Capture
	// partitions returns state.Partitions, and caches the result. That is slow with many partitions, so it is computed on
	// first use, without the slot's lock.
	partitions func() []queue.CapturedPartition
}

// Capture captures the slot for the backup with the given ID. The capture includes everything that was acknowledged
// before the call. The error is ErrMovesNotPaused, or an error of package replication.
func (s *Slot) Capture(ctx context.Context, backup uint64) error {
	if err := s.replica.ReadBarrier(ctx); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	state := s.state.Capture(backup)
	if state == nil {
		return ErrMovesNotPaused
	}
	s.captures.Put(backup, &capture{state: state, partitions: sync.OnceValue(state.Partitions)}, s.host.Clock.Now())
	return nil
}

// ListCapture returns the partitions that a backup has captured. ok is false if this host does not have the capture.
func (s *Slot) ListCapture(backup uint64) (partitions []queue.CapturedPartition, ok bool) {
	captured := s.useCapture(backup)
	if captured == nil {
		return nil, false
	}
	return captured.partitions(), true
}

// ReadCapture returns the messages of the partition id that begin at the cursor from, as the backup captured them. It
// leaves out and counts messages that no replica can read. ok is false if this host does not have the capture.
func (s *Slot) ReadCapture(ctx context.Context, backup uint64, id queue.PartitionID,
	from queue.CaptureCursor) (part *backend.IntactPart, ok bool, err error) {
	captured := s.useCapture(backup)
	if captured == nil {
		return nil, false, nil
	}
	part, err = s.readIntact(ctx, captured.state, id, from)
	return part, true, err
}

// ReleaseCapture frees the memory of a backup's capture.
func (s *Slot) ReleaseCapture(backup uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.captures.Release(backup)
}

// useCapture returns the capture of a backup, or nil if there is none. It postpones the capture's expiry.
func (s *Slot) useCapture(backup uint64) *capture {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.captures.Use(backup, s.host.Clock.Now())
}

// tolerantReader reads segments for a backup. Damage must not fail the backup, but any other failure must. So the
// reader records the two separately.
type tolerantReader struct {
	keeper *segmentkeeper.Keeper
	// unconfirmedDamage is true if a segment is damaged, but some replica may still be able to read it.
	unconfirmedDamage bool
	// nonDamageErr joins all other failures so far.
	nonDamageErr error
}

// read is Keeper.Read, but also records a failure in r.
func (r *tolerantReader) read(ctx context.Context, segment *queue.Segment) ([]byte, error) {
	records, err := r.keeper.Read(ctx, segment)
	if err == nil {
		return records, nil
	}
	damaged, isDamaged := errors.AsType[*segmentkeeper.DamagedError](err)
	switch {
	case !isDamaged:
		r.nonDamageErr = errors.Join(r.nonDamageErr, err)
	case damaged.Confirmed(): // every replica has responded that it cannot read the segment
		r.keeper.ReportLost(segment, err)
	default:
		r.unconfirmedDamage = true
	}
	return records, err
}

// readOrSkip is like read, but returns nil, nil for a damaged segment, whose messages queue.Capture.Read then counts as
// lost.
func (r *tolerantReader) readOrSkip(ctx context.Context, segment *queue.Segment) ([]byte, error) {
	records, err := r.read(ctx, segment)
	if err != nil {
		return nil, r.nonDamageErr // nil if damage was the only failure
	}
	return records, nil
}

// readIntact reads one part of a capture. If a segment is damaged on all replicas, its messages are left out and
// counted, so that the backup still saves the others. Any other read error fails the call.
func (s *Slot) readIntact(ctx context.Context, captured *queue.Capture, id queue.PartitionID,
	from queue.CaptureCursor) (*backend.IntactPart, error) {
	tolerant := &tolerantReader{keeper: s.keeper}
	part, err := captured.Read(id, from, func(segment *queue.Segment) ([]byte, error) {
		return tolerant.readOrSkip(ctx, segment)
	})
	if err != nil {
		return nil, err
	}

	// Some of the messages have only a reference to a body on disk. Read these bodies. A damaged segment is not skipped
	// here, because some of its bodies may be intact.
	read := func(segment *queue.Segment) ([]byte, error) { return tolerant.read(ctx, segment) }
	bodies := s.keeper.BodyReader(captured.BodySegment, read)
	err = bodies.Read(segmentstore.LackingBodies(part.Messages))
	if _, isDamaged := errors.AsType[*segmentkeeper.DamagedError](err); isDamaged {
		err = tolerant.nonDamageErr // nil if damage was the only failure
	}
	if err != nil {
		return nil, err
	}

	// A message that still has a reference has lost its body. (A capture returns all messages in the format of moves,
	// queue.PendingMove, even if they are not moving.)
	intact := slices.DeleteFunc(part.Messages, func(m queue.PendingMove) bool { return m.BodyRef() != nil })
	part.Lost += len(part.Messages) - len(intact)
	part.Messages = intact
	return &backend.IntactPart{CapturedPart: *part, Doubtful: tolerant.unconfirmedDamage && part.Lost > 0}, nil
}
