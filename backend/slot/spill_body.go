package slot

import (
	"context"
	"errors"
	"slices"

	"chasqui/backend/queue"
	"chasqui/backend/segmentstore"
)

// The result of a receive has only references to the bodies that are evicted (backend/segmentstore/bodies.go). The
// leader reads these bodies without the slot's lock, from this host's disk or else from a peer. If a reference is out
// of date by then, the frontend retries the command with the same request number, and so gets the new one.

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
	err := s.newBodyReader(ctx).Read(segmentstore.LackingBodies(complete.Messages))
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

// newBodyReader returns a reader for messages of the slot's current state.
func (s *Slot) newBodyReader(ctx context.Context) segmentstore.BodyReader {
	return segmentstore.BodyReader{
		Store:       s.store,
		FindSegment: s.bodySegment,
		ReadCopies:  func(segment *queue.Segment) ([][]byte, error) { return copiesOf(s.readSegment(ctx, segment)) },
	}
}

// copiesOf turns the results of readSegment into those of segmentstore.BodyReader.ReadCopies.
func copiesOf(records []byte, err error) ([][]byte, error) {
	if damaged, ok := errors.AsType[*damagedSegment](err); ok {
		return damaged.copies, err
	}
	return [][]byte{records}, err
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
