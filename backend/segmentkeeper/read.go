package segmentkeeper

import (
	"context"
	"errors"

	"chasqui/backend/queue"
	"chasqui/backend/segmentstore"
)

// This file reads segments for the slot, from this host or else from its peers. Reading does not replace a damaged
// local copy. The repair task does that later.

// ReadLocal returns the records of a segment from this host's memory or disk. It does not ask peers.
func (k *Keeper) ReadLocal(segment *queue.Segment) ([]byte, error) {
	isActive := segment.ID.Number == 0 // it is not closed yet, and so is never on disk
	if segment.Records != nil || isActive {
		return segment.Records, nil
	}
	return k.store.Get(segment)
}

// Read returns the verified records of a segment. If this host cannot read them, it calls Fetch.
func (k *Keeper) Read(ctx context.Context, segment *queue.Segment) ([]byte, error) {
	if records, err := k.ReadLocal(segment); err == nil {
		return records, nil
	}
	return k.Fetch(ctx, segment)
}

// ReadIfNeeded is like Read, but returns nil if the records are unreadable because the state has dropped the segment.
func (k *Keeper) ReadIfNeeded(ctx context.Context, segment *queue.Segment) ([]byte, error) {
	if records, err := k.ReadLocal(segment); err == nil {
		return records, nil
	}
	if !k.stillNeeds(segment) {
		return nil, nil
	}
	return k.Fetch(ctx, segment)
}

// ReadBodies gives messages of the current state their evicted bodies; see segmentstore.BodyReader.Read.
func (k *Keeper) ReadBodies(ctx context.Context, messages []queue.Evictable) error {
	if len(messages) == 0 {
		return nil
	}
	read := func(segment *queue.Segment) ([]byte, error) { return k.Read(ctx, segment) }
	return k.BodyReader(k.bodySegment, read).Read(messages)
}

// BodyReader returns a reader for the bodies of the state in which find looks segments up. read must return the results
// of Read. If no copy of a segment is intact, the reader takes the intact bodies from the damaged copies.
func (k *Keeper) BodyReader(find func(queue.SegmentID) (queue.Segment, bool),
	read queue.RecordReader) segmentstore.BodyReader {
	readCopies := func(segment *queue.Segment) ([][]byte, error) {
		records, err := read(segment)
		if damaged, ok := errors.AsType[*DamagedError](err); ok {
			return damaged.copies, err
		}
		return [][]byte{records}, err
	}
	return segmentstore.BodyReader{Store: k.store, FindSegment: find, ReadCopies: readCopies}
}
