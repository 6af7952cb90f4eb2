package server

import (
	"chasqui/backend"
	"chasqui/backend/budget"
	"chasqui/backend/queue"
	"chasqui/metadata"
	"chasqui/node/rpc"
)

// An operator can set a cap on the stored bytes of a queue or an account. This file rejects sends above a cap. It also
// measures the sizes of this host's slots for package caps, which adds up the sizes across the cluster.

// storedReporter reports the stored bytes of a partition. A slot and a leaderless.Member both implement it.
type storedReporter interface {
	Stored(id queue.PartitionID) queue.Stored
}

// failIfCapped fails a call and returns true if the command adds messages to a queue or an account that has reached its
// cap.
func (s *Server) failIfCapped(call *rpc.Call, target storedReporter, request *backend.Execute, kind budget.Kind) bool {
	err := s.capError(target, request, kind)
	if err != nil {
		call.Fail(err)
	}
	return err != nil
}

// capError returns the error for a command that a cap rejects, or nil.
func (s *Server) capError(target storedReporter, request *backend.Execute, kind budget.Kind) error {
	if !s.caps.Any() || !kind.Rules().Caps {
		return nil
	}
	c, err := request.Decode()
	if err != nil {
		return nil // the slot rejects the command later
	}
	// A message that is replayed to its own queue counts there since its move began. If the cap stopped the move, such
	// messages could fill the queue forever, because no consumer can receive them. The frontend has checked the cap.
	if c.Transfer != nil && c.Transfer.Origin.Queue == c.Partition.Queue {
		return nil
	}
	stored := target.Stored(c.Partition)
	isMove := kind == budget.Move // the messages come from another queue
	if reason := s.caps.Check(request.Slot, stored, isMove); reason != "" {
		s.metrics.capRejections.Add(1)
		return &rpc.RemoteError{Code: rpc.CodeThrottled, Message: reason}
	}
	if isMove {
		return nil
	}
	// If the queue holds the undelivered messages of a topic's subscription, its size has a limit of its own.
	if reason := s.caps.CheckBacklog(stored); reason != "" {
		s.metrics.capRejections.Add(1)
		return &rpc.RemoteError{Code: rpc.CodeOverloaded, Message: reason}
	}
	return nil
}

// StoredReport returns this host's report of stored bytes for the metadata service, or nil if none is needed.
func (s *Server) StoredReport() *metadata.StoredReport {
	return s.caps.Report(s.catalogVersion.Load())
}

// TakeCaps records the metadata service's response to a StoredReport, with the caps and the sizes of other slots.
func (s *Server) TakeCaps(response *metadata.StoredResponse) { s.caps.Take(response) }

// measureStored implements caps.Measure. For each slot that this host leads, it returns the stored bytes of the queues
// whose accounts are wanted.
func (s *Server) measureStored(wanted func(account string) bool) map[uint16][]queue.Stored {
	bySlot := map[uint16][]queue.Stored{}
	for _, slot := range s.allSlots() {
		if !slot.Replica().IsLeader() {
			continue
		}
		all := slot.AllStored(wanted)
		if member := s.leaderlessMembers()[slot.Number()]; member != nil {
			all = append(all, member.AllStored(wanted)...)
		}
		bySlot[slot.Number()] = all
	}
	return bySlot
}

// measureChanges implements caps.MeasureChanges. Leaderless queues always count as changed.
func (s *Server) measureChanges(wanted func(account string) bool) (bySlot map[uint16][]queue.Stored, ok bool) {
	bySlot = map[uint16][]queue.Stored{}
	for _, slot := range s.allSlots() {
		if !slot.Replica().IsLeader() {
			continue
		}
		changed, known := slot.ChangedStored(wanted)
		if !known {
			return nil, false
		}
		if member := s.leaderlessMembers()[slot.Number()]; member != nil {
			changed = append(changed, member.AllStored(wanted)...)
		}
		bySlot[slot.Number()] = changed
	}
	return bySlot, true
}

// addCaps fills in the caps of the listed partitions.
func (s *Server) addCaps(query *queue.Query, listed *backend.ListResponse) {
	if !s.caps.Any() {
		return
	}
	// A queue that was never used has no partition to list, but it can have a cap. So if the query names exactly one queue
	// and nothing was found, add an empty row to carry the cap. Such a query has both the queue's ID and, in Prefix, its
	// complete name.
	namesOneQueue := len(query.Queues) == 1 && query.Account != "" && query.Prefix != ""
	if namesOneQueue && len(listed.Found) == 0 {
		listed.Found = []queue.PartitionStats{
			{ID: queue.PartitionID{Queue: query.Queues[0]}, Account: query.Account, Name: query.Prefix},
		}
	}
	for i := range listed.Found {
		p := &listed.Found[i]
		p.Caps = s.caps.Of(p.Account, p.Name)
	}
}
