package slot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"chasqui/backend/queue"
	"chasqui/backend/segmentstore"
)

// To save memory, the body of a message can be evicted into a segment, which is an immutable batch on disk
// (backend/queue/spill_evict.go). The state machine then has only a reference to the body, and returns that reference
// in its results. This file reads such bodies, from this host's disk or else from a peer. It does so without the slot's
// lock, and has no cache besides the operating system's page cache.
//
// Nothing pins a segment during a read. If the segment is gone, the message was deleted meanwhile, or its body was
// repacked into another segment. The read then fails, and the caller must ask the state again. For a receive, the
// frontend does that by retrying the command with the same request number.

// errBodyMoved means that a body could not be read because its reference is out of date.
var errBodyMoved = errors.New("a stored message was deleted or repacked while it was read")

// readGapMax is how many unused bytes may lie between two bodies that are fetched with one disk read.
const readGapMax = 2 << 10

// EvictedBytes returns how many bytes ReadBodies has to read for a result.
func EvictedBytes(result *queue.Result) (bytes int) {
	for i := range result.Messages {
		if ref := result.Messages[i].BodyRef(); ref != nil {
			bytes += int(ref.Length)
		}
	}
	return bytes
}

// ReadBodies returns a copy of the result of a receive, in which all messages have their bodies. It blocks while it
// reads. After an error the client should retry the receive.
//
// A message whose body no host can read is left out. On a FIFO queue, so are the later messages of its group. Each
// further attempt to deliver the message would fail too, and would increase its receive count. So the partition
// delivers nothing until the segment is repaired, or until an operator gives the segment up.
func (s *Slot) ReadBodies(ctx context.Context, result *queue.Result) (*queue.Result, error) {
	complete := *result
	complete.Messages = slices.Clone(result.Messages)
	err := s.newBodyReader(ctx).read(lackingBodies(complete.Messages))
	damaged, ok := errors.AsType[*damagedSegment](err)
	if !ok {
		return &complete, err
	}

	// No host has an intact copy of a segment. Warn operators, and block the partition.
	s.reportLostSegment(&damaged.segment, err)
	id := damaged.segment.ID
	s.mu.Lock()
	s.backlog.lostBodies[id.Partition] = id
	settings, _ := s.state.Settings(id.Partition)
	s.mu.Unlock()

	blockedGroups := map[string]bool{}
	complete.Messages = slices.DeleteFunc(complete.Messages, func(m queue.Message) bool {
		lacksBody := m.BodyRef() != nil
		if lacksBody && settings.FIFO {
			blockedGroups[m.Group] = true
		}
		return lacksBody || blockedGroups[m.Group]
	})
	return &complete, nil
}

// isBlockedByLostBodies reports whether a partition must deliver nothing, because ReadBodies has met a segment that no
// host can read. It ends that state once the segment is repaired or gone. The caller holds mu.
func (s *Slot) isBlockedByLostBodies(id queue.PartitionID) bool {
	lost, wasBlocked := s.backlog.lostBodies[id]
	if !wasBlocked {
		return false
	}
	if segment, inUse := s.state.BodySegment(lost); inUse && !s.store.Has(&segment) {
		return true
	}
	delete(s.backlog.lostBodies, id)
	return false
}

// lackingBodies returns pointers to those of the messages whose bodies are on disk. T is any message type whose pointer
// type P implements queue.Evictable.
func lackingBodies[T any, P interface {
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

// onlyWithBodies returns a copy of messages without those whose bodies are missing.
func onlyWithBodies(messages []queue.Peeked) []queue.Peeked {
	return slices.DeleteFunc(slices.Clone(messages), func(m queue.Peeked) bool { return m.BodyRef() != nil })
}

// bodyReader reads evicted bodies. It first tries to read just the bodies from store, and falls back to whole segments.
type bodyReader struct {
	store *segmentstore.Store
	// findSegment looks a segment up in the state from which the messages come. It returns false if the segment is gone.
	findSegment func(queue.SegmentID) (queue.Segment, bool)
	// readSegment returns the records (the encoded bytes) of a whole segment.
	readSegment func(*queue.Segment) ([]byte, error)
}

// newBodyReader returns a reader for messages of the slot's current state.
func (s *Slot) newBodyReader(ctx context.Context) bodyReader {
	return bodyReader{
		store:       s.store,
		findSegment: s.bodySegment,
		readSegment: func(segment *queue.Segment) ([]byte, error) { return s.readSegment(ctx, segment) },
	}
}

func (s *Slot) bodySegment(id queue.SegmentID) (queue.Segment, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state.BodySegment(id)
}

// readSegment returns the verified records of a segment. If this host cannot read them, it fetches them from a peer.
// The local copy is replaced later, by the repair task.
func (s *Slot) readSegment(ctx context.Context, segment *queue.Segment) ([]byte, error) {
	if records, err := s.recordsOf(segment); err == nil {
		return records, nil
	}
	return s.fetchSegment(ctx, segment)
}

// read gives messages their bodies, which clears their references. It reads as many as it can, and returns the first
// error. It sorts messages by their position on disk.
func (b bodyReader) read(messages []queue.Evictable) (firstErr error) {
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
func (b bodyReader) readParts(id queue.SegmentID, messages []queue.Evictable) (unread []queue.Evictable) {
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

		data, err := b.store.ReadPart(id, start, end-start)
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
func (b bodyReader) readFromRecords(id queue.SegmentID, messages []queue.Evictable) error {
	segment, ok := b.findSegment(id)
	if !ok {
		return errBodyMoved
	}
	if storedID := b.store.StoredID(&segment); storedID != id { // the partition has inherited the segment in a split
		messages = b.readParts(storedID, messages)
		if len(messages) == 0 {
			return nil
		}
	}
	records, err := b.readSegment(&segment)
	copies := [][]byte{records}
	if damaged, ok := errors.AsType[*damagedSegment](err); ok {
		copies = damaged.copies // each body has its own checksum, and the damage may be in other bodies
	}

	allRead := true
	for _, m := range messages {
		if !setBodyFromAny(m, copies) {
			allRead = false
		}
	}
	if allRead {
		return nil
	}
	if _, ok := b.findSegment(id); !ok { // it may have been dropped during the read
		return errBodyMoved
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
