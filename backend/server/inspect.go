package server

import (
	"errors"
	"fmt"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/backend/slot"
	"chasqui/node/replication"
	"chasqui/node/rpc"
)

func (s *Server) list(call *rpc.Call, q *backend.ListRequest) (*backend.ListResponse, error) {
	return s.listSlot(call.Context(), q.Slot, &q.Query)
}

func (s *Server) peek(call *rpc.Call, q *backend.PeekRequest) (*backend.PeekResponse, error) {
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
		return &backend.PeekResponse{Found: member.Peek(q.Partition.Queue, q.After, q.Most)}, nil
	}
	slot, err := s.slot(q.Slot)
	if err != nil {
		return nil, err
	}
	found, err := slot.Peek(call.Context(), q.Partition, q.After, q.Most)
	return &backend.PeekResponse{Found: found}, remoteError(slot, err)
}

func (s *Server) groups(call *rpc.Call, q *backend.GroupsRequest) (*backend.GroupsResponse, error) {
	if !q.Partition.HasLeader() { // its tenants are not told apart
		return &backend.GroupsResponse{}, nil
	}
	slot, err := s.slot(q.Slot)
	if err != nil {
		return nil, err
	}
	found, spentMs, err := slot.Groups(call.Context(), q.Partition, q.Most)
	return &backend.GroupsResponse{SpentMs: spentMs, Found: found}, remoteError(slot, err)
}

func (s *Server) usage(call *rpc.Call, q *backend.UsageRequest) (*backend.UsageResponse, error) {
	slot, err := s.slot(q.Slot)
	if err != nil {
		return nil, err
	}
	records, hour, ok, err := slot.Usage(call.Context(), q.Hour, q.Skip, q.Now)
	return &backend.UsageResponse{Found: ok, Hour: hour, Records: records}, remoteError(slot, err)
}

func (s *Server) lost(call *rpc.Call, q *backend.LostRequest) (*backend.LostResponse, error) {
	target, err := s.slot(q.Slot)
	if err != nil {
		return nil, err
	}
	segments, err := target.LostSegments(call.Context(), q.Partition, q.Segment)
	return &backend.LostResponse{Runs: segments}, lostError(target, err)
}

func (s *Server) giveUp(call *rpc.Call, q *backend.LostRequest) (*backend.GiveUpResponse, error) {
	if q.Segment == 0 {
		return nil, badRequest(errors.New("no run is named"))
	}
	target, err := s.slot(q.Slot)
	if err != nil {
		return nil, err
	}
	messages, refusal, err := target.GiveUp(call.Context(), q.Partition, q.Segment, call.Peer().ID)
	return &backend.GiveUpResponse{Messages: messages, Refusal: refusal}, lostError(target, err)
}

func lostError(target *slot.Slot, err error) error {
	if errors.Is(err, slot.ErrTooEarly) { // a retry would fail too
		return badRequest(err)
	}
	return remoteError(target, err)
}

func (s *Server) capture(call *rpc.Call, q *backend.CaptureRequest) (*backend.EmptyResponse, error) {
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
	if errors.Is(err, slot.ErrNotCaptured) { // a retry would fail too
		return nil, badRequest(err)
	}
	return &backend.EmptyResponse{}, remoteError(target, err)
}

func (s *Server) readCapture(call *rpc.Call, q *backend.ReadCaptureRequest) (*backend.CapturePart, error) {
	part, err := s.readIntact(call, q)
	if err != nil {
		return nil, err
	}
	if part.Lost > 0 { // this caller would take the backup for complete
		return nil, &rpc.RemoteError{Code: rpc.CodeUnavailable, Message: fmt.Sprintf("%d messages are damaged or missing "+
			"on all hosts that answer; chasqui status names their queue", part.Lost)}
	}
	return &backend.CapturePart{CapturedPart: part.CapturedPart}, nil
}

func (s *Server) readIntact(call *rpc.Call, q *backend.ReadCaptureRequest) (*backend.IntactPart, error) {
	target, err := s.slot(q.Slot)
	if err != nil {
		return nil, err
	}
	var part *backend.IntactPart
	ok := false
	// Every read keeps the capture of the leaderless queues, which a backup reads after all others.
	if member := s.leaderlessMembers()[q.Slot]; member != nil {
		if whole, found := member.ReadCapture(q.Backup, q.Partition, q.From); found {
			part, ok = &backend.IntactPart{CapturedPart: *whole}, true
		}
	}
	if q.Partition.HasLeader() {
		part, ok, err = target.ReadCapture(call.Context(), q.Backup, q.Partition, q.From)
	}
	switch {
	case err != nil:
		return nil, &rpc.RemoteError{Code: rpc.CodeUnavailable, Message: err.Error()}
	case !ok: // another host of the slot may have it
		return nil, &rpc.RemoteError{Code: rpc.CodeNotLeader}
	}
	return part, nil
}

func (s *Server) listCapture(_ *rpc.Call, q *backend.ListCaptureRequest) (*backend.CaptureList, error) {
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

func (s *Server) releaseCapture(_ *rpc.Call, q *backend.CaptureRequest) (*backend.EmptyResponse, error) {
	target, err := s.slot(q.Slot)
	if err != nil {
		return nil, err
	}
	target.ReleaseCapture(q.Backup)
	if member := s.leaderlessMembers()[q.Slot]; member != nil {
		member.ReleaseCapture(q.Backup)
	}
	return &backend.EmptyResponse{}, nil
}
