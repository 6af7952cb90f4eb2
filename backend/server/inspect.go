package server

import (
	"errors"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/backend/slot"
	"chasqui/node/replication"
	"chasqui/node/rpc"
)

func (s *Server) list(call *rpc.Call, q *backend.ListQuestion) (*backend.Listed, error) {
	return s.listSlot(call.Context(), q.Slot, &q.Query)
}

func (s *Server) peek(call *rpc.Call, q *backend.PeekQuestion) (*backend.PeekAnswer, error) {
	if !q.Partition.HasLeader() {
		if q.After == queue.Latest {
			return nil, &rpc.RemoteError{
				Code:    rpc.CodeBadRequest,
				Message: "the messages of a queue without a leader have no order that could be followed",
			}
		}
		member, err := s.servingMember(q.Slot)
		if err != nil {
			return nil, err
		}
		return &backend.PeekAnswer{Found: member.Peek(q.Partition.Queue, q.After, q.Most)}, nil
	}
	slot, err := s.slot(q.Slot)
	if err != nil {
		return nil, err
	}
	found, err := slot.Peek(call.Context(), q.Partition, q.After, q.Most)
	return &backend.PeekAnswer{Found: found}, remoteError(slot, err)
}

func (s *Server) groups(call *rpc.Call, q *backend.GroupsQuestion) (*backend.GroupsAnswer, error) {
	if !q.Partition.HasLeader() { // its tenants are not told apart
		return &backend.GroupsAnswer{}, nil
	}
	slot, err := s.slot(q.Slot)
	if err != nil {
		return nil, err
	}
	found, spentMs, err := slot.Groups(call.Context(), q.Partition, q.Most)
	return &backend.GroupsAnswer{SpentMs: spentMs, Found: found}, remoteError(slot, err)
}

func (s *Server) usage(call *rpc.Call, q *backend.UsageQuestion) (*backend.UsageAnswer, error) {
	slot, err := s.slot(q.Slot)
	if err != nil {
		return nil, err
	}
	records, hour, ok, err := slot.Usage(call.Context(), q.Hour, q.Skip, q.Now)
	return &backend.UsageAnswer{Found: ok, Hour: hour, Records: records}, remoteError(slot, err)
}

func (s *Server) lost(call *rpc.Call, q *backend.LostQuestion) (*backend.LostAnswer, error) {
	target, err := s.slot(q.Slot)
	if err != nil {
		return nil, err
	}
	runs, err := target.Lost(call.Context(), q.Partition, q.Run)
	return &backend.LostAnswer{Runs: runs}, lostError(target, err)
}

func (s *Server) giveUp(call *rpc.Call, q *backend.LostQuestion) (*backend.GiveUpAnswer, error) {
	if q.Run == 0 {
		return nil, badRequest(errors.New("no run is named"))
	}
	target, err := s.slot(q.Slot)
	if err != nil {
		return nil, err
	}
	messages, refusal, err := target.GiveUp(call.Context(), q.Partition, q.Run, call.Peer().ID)
	return &backend.GiveUpAnswer{Messages: messages, Refusal: refusal}, lostError(target, err)
}

func lostError(target *slot.Slot, err error) error {
	if errors.Is(err, slot.ErrTooEarly) { // another attempt makes no sense
		return badRequest(err)
	}
	return remoteError(target, err)
}

func (s *Server) capture(call *rpc.Call, q *backend.CaptureQuestion) (*backend.Nothing, error) {
	target, err := s.slot(q.Slot)
	if err != nil {
		return nil, err
	}
	if !target.Replica().IsLeader() {
		return nil, remoteError(target, replication.ErrNotLeader)
	}
	member, err := s.placedMember(q.Slot)
	if err != nil {
		return nil, err
	}
	if err := member.Capture(call.Context(), q.Backup); err != nil { // first, while the slot's messages do not move
		return nil, err
	}
	err = target.Capture(call.Context(), q.Backup)
	if errors.Is(err, slot.ErrNotCaptured) { // another attempt makes no sense
		return nil, badRequest(err)
	}
	return &backend.Nothing{}, remoteError(target, err)
}

func (s *Server) readCapture(call *rpc.Call, q *backend.ReadCaptureQuestion) (*backend.CapturePart, error) {
	target, err := s.slot(q.Slot)
	if err != nil {
		return nil, err
	}
	var part *queue.Saved
	ok := false
	if q.Partition.HasLeader() {
		part, ok, err = target.ReadCapture(call.Context(), q.Backup, q.Partition, q.From)
	} else if member := s.allMembers()[q.Slot]; member != nil {
		part, ok = member.ReadCapture(q.Backup, q.Partition, q.From)
	}
	switch {
	case err != nil:
		return nil, &rpc.RemoteError{Code: rpc.CodeUnavailable, Message: err.Error()}
	case !ok: // another host of the slot may have it
		return nil, &rpc.RemoteError{Code: rpc.CodeNotLeader}
	}
	return &backend.CapturePart{Saved: *part}, nil
}

func (s *Server) listCapture(_ *rpc.Call, q *backend.ListCaptureQuestion) (*backend.CaptureList, error) {
	target, err := s.slot(q.Slot)
	if err != nil {
		return nil, err
	}
	all, ok := target.ListCapture(q.Backup)
	if !ok { // another host of the slot may have it
		return nil, &rpc.RemoteError{Code: rpc.CodeNotLeader}
	}
	list := backend.CaptureList(all[min(q.Skip, len(all)):min(q.Skip+backend.CaptureListMax, len(all))])
	return &list, nil
}
