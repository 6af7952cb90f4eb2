package slot

import (
	"context"
	"errors"
	"slices"

	"chasqui/backend/queue"
	"chasqui/backend/segmentkeeper"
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
	err := s.keeper.ReadBodies(ctx, segmentstore.LackingBodies(complete.Messages))
	damaged, ok := errors.AsType[*segmentkeeper.DamagedError](err)
	if !ok {
		return &complete, err
	}

	// No host has an intact copy of a segment. Warn operators, and block the partition.
	s.keeper.ReportLost(&damaged.Segment, err)
	id := damaged.Segment.ID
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
func (b *backlog) isBlockedByLostBodies(id queue.PartitionID) bool {
	lost, wasBlocked := b.lostBodies[id]
	if !wasBlocked {
		return false
	}
	if segment, inUse := b.state.BodySegment(lost); inUse && !b.keeper.Store().Has(&segment) {
		return true
	}
	delete(b.lostBodies, id)
	return false
}
