package server

import (
	"chasqui/backend"
	"chasqui/backend/budget"
	"chasqui/backend/queue"
	"chasqui/metadata"
	"chasqui/node/level/feature"
	"chasqui/node/rpc"
)

// This file connects package caps with the slots.

// storer is a slot, or its leaderless queues.
type storer interface {
	Stored(id queue.PartitionID) queue.Stored
}

// capped fails a call and returns true if the command adds messages to a queue or an account that has reached its cap.
func (s *Server) capped(call *rpc.Call, target storer, request *backend.Execute, kind budget.Kind) bool {
	err := s.capError(target, request, kind)
	if err != nil {
		call.Fail(err)
	}
	return err != nil
}

func (s *Server) capError(target storer, request *backend.Execute, kind budget.Kind) error {
	moves := kind == budget.Move
	if !s.caps.Any() || !kind.Rules().Caps {
		return nil
	}
	c, err := request.Decode()
	if err != nil {
		return nil
	}
	stored := target.Stored(c.Partition)
	code, reason := rpc.CodeThrottled, s.caps.Check(request.Slot, stored, moves)
	if reason == "" && !moves && s.Level() >= feature.FullSubscriptions {
		code, reason = rpc.CodeOverloaded, s.caps.CheckBacklog(stored)
	}
	if reason == "" {
		return nil
	}
	s.metrics.aboveCap.Add(1)
	return &rpc.RemoteError{Code: code, Message: reason}
}

// StoredReport returns what to tell the metadata hosts about caps, or nil.
func (s *Server) StoredReport() *metadata.StoredReport {
	if s.Level() < feature.Caps {
		return nil
	}
	return s.caps.Report(s.latest.Load())
}

// TakeCaps records the answer to a StoredReport.
func (s *Server) TakeCaps(answer *metadata.StoredResponse) { s.caps.Take(answer) }

// measureStored is a caps.Measure.
func (s *Server) measureStored(wanted func(account string) bool) map[uint16][]queue.Stored {
	led := map[uint16][]queue.Stored{}
	for _, slot := range s.all() {
		if !slot.Replica().IsLeader() {
			continue
		}
		all := slot.AllStored(wanted)
		if member := s.leaderlessMembers()[slot.Number()]; member != nil {
			all = append(all, member.AllStored(wanted)...)
		}
		led[slot.Number()] = all
	}
	return led
}

// addCaps adds the caps to a list. A queue that was never used has no partition, so a query for one queue by its ID and
// its name gets an empty row.
func (s *Server) addCaps(query *queue.Query, listed *backend.ListResponse) {
	if !s.caps.Any() {
		return
	}
	if len(listed.Found) == 0 && len(query.Queues) == 1 && query.Account != "" && query.Prefix != "" {
		listed.Found = []queue.PartitionStats{
			{ID: queue.PartitionID{Queue: query.Queues[0]}, Account: query.Account, Name: query.Prefix},
		}
	}
	for i := range listed.Found {
		p := &listed.Found[i]
		p.Caps = s.caps.Of(p.Account, p.Name)
	}
}
