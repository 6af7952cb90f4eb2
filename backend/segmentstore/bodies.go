package segmentstore

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"chasqui/backend/queue"
)

// To save memory, the body of a message can be evicted into a segment (backend/queue/spill_evict.go). The state machine
// then has only a reference to the body, and returns that reference in its results. This file reads such bodies. It has
// no cache besides the operating system's page cache.
//
// Nothing pins a segment during a read. If the segment is gone, the message was deleted meanwhile, or its body was
// repacked into another segment. The read then fails, and the caller must ask the state again.

// ErrBodyMoved means that a body could not be read because its reference is out of date.
var ErrBodyMoved = errors.New("a stored message was deleted or repacked while it was read")

// readGapMax is how many unused bytes may lie between two bodies that are fetched with one disk read.
const readGapMax = 2 << 10

// BodyReader reads evicted bodies. It first tries to read just the bodies from Store, and falls back to whole segments.
type BodyReader struct {
	Store *Store
	// FindSegment looks a segment up in the state from which the messages come. It returns false if the segment is gone.
	FindSegment func(queue.SegmentID) (queue.Segment, bool)
	// ReadCopies returns one or more copies of a whole segment, even with an error. They may be damaged: each body has its
	// own checksum, and the damage may be in other bodies.
	ReadCopies func(*queue.Segment) ([][]byte, error)
}

// Read gives messages their bodies, which clears their references. It reads as many as it can, and returns the first
// error. It sorts messages by their position on disk.
func (b BodyReader) Read(messages []queue.Evictable) (firstErr error) {
	slices.SortStableFunc(messages, func(x, y queue.Evictable) int { return compareRefs(x.BodyRef(), y.BodyRef()) })
	for len(messages) > 0 {
		// The first n messages are in the same segment.
		id := messages[0].BodyRef().Segment
		n := 1
		for n < len(messages) && messages[n].BodyRef().Segment == id {
			n++
		}
		if unread := b.readParts(id, messages[:n]); len(unread) > 0 {
			if err := b.readFromRecords(id, unread); firstErr == nil {
				firstErr = err
			}
		}
		messages = messages[n:]
	}
	return firstErr
}

// compareRefs orders references by segment, and then by offset.
func compareRefs(a, b *queue.BodyRef) int {
	return cmp.Or(a.Segment.Partition.Compare(b.Segment.Partition), cmp.Compare(a.Segment.Number, b.Segment.Number),
		cmp.Compare(a.Offset, b.Offset))
}

// readParts reads bodies of one segment from this host's disk. messages must be ordered by offset. It stops at the
// first body that is unreadable or has a wrong checksum, and returns that message and all later ones.
func (b BodyReader) readParts(id queue.SegmentID, messages []queue.Evictable) (unread []queue.Evictable) {
	for len(messages) > 0 {
		// The first n bodies are close enough to each other for one read.
		start := messages[0].BodyRef().Offset
		end := start
		n := 0
		for n < len(messages) && messages[n].BodyRef().Offset <= end+readGapMax {
			ref := messages[n].BodyRef()
			end = ref.Offset + ref.Length
			n++
		}

		data, err := b.Store.ReadPart(id, start, end-start)
		if err != nil {
			return messages
		}
		for i, m := range messages[:n] {
			if !m.SetBody(m.BodyRef().In(data, start)) { // In cuts the body out of data, and SetBody verifies it
				return messages[i:]
			}
		}
		messages = messages[n:]
	}
	return nil
}

// readFromRecords takes bodies from a whole segment. It is for a segment that has not been written to disk yet, or that
// is damaged on this host.
func (b BodyReader) readFromRecords(id queue.SegmentID, messages []queue.Evictable) error {
	segment, ok := b.FindSegment(id)
	if !ok {
		return ErrBodyMoved
	}
	if storedID := b.Store.StoredID(&segment); storedID != id { // the partition has inherited the segment in a split
		messages = b.readParts(storedID, messages)
		if len(messages) == 0 {
			return nil
		}
	}
	copies, err := b.ReadCopies(&segment)
	allRead := true
	for _, m := range messages {
		if !setBodyFromAny(m, copies) {
			allRead = false
		}
	}
	if allRead {
		return nil
	}
	if _, ok := b.FindSegment(id); !ok { // it may have been dropped during the read
		return ErrBodyMoved
	}
	if err != nil {
		return err
	}
	return fmt.Errorf("segment %d of %s lacks a body that a message refers to", id.Number, id.Partition)
}

// setBodyFromAny gives m its body from the first copy of the segment in which that body is intact. It returns false if
// there is no such copy.
func setBodyFromAny(m queue.Evictable, copies [][]byte) bool {
	for _, records := range copies {
		// records is the whole segment, so it starts at offset 0. The body is cloned, so that the message does not keep the
		// whole segment in memory.
		if m.SetBody(slices.Clone(m.BodyRef().In(records, 0))) {
			return true
		}
	}
	return false
}

// LackingBodies returns pointers to those of the messages whose bodies are on disk. T is any message type whose pointer
// type P implements queue.Evictable.
func LackingBodies[T any, P interface {
	*T
	queue.Evictable
}](messages []T) (found []queue.Evictable) {
	for i := range messages {
		if m := P(&messages[i]); m.BodyRef() != nil {
			found = append(found, m)
		}
	}
	return found
}

// OnlyWithBodies returns a copy of messages without those whose bodies are missing.
func OnlyWithBodies(messages []queue.Peeked) []queue.Peeked {
	return slices.DeleteFunc(slices.Clone(messages), func(m queue.Peeked) bool { return m.BodyRef() != nil })
}
