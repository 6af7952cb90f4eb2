package server

import (
	"errors"
	"fmt"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/backend/slot"
	"chasqui/node/rpc"
)

// This file serves the RPCs of operators and backups. Package backend describes each of them. Most handlers only find
// the slot, call it, and convert its error. For a leaderless queue, they call the slot's leaderless.Member instead.
//
// A capture is the point-in-time view of a slot that a backup reads. A segment of spilled messages is lost if no host
// has an intact copy. An operator can then give it up, which drops its messages.

func (s *Server) list(call *rpc.Call, q *backend.ListRequest) (*backend.ListResponse, error) {
	return s.listSlot(call.Context(), q.Slot, &q.Query)
}

func (s *Server) scan(call *rpc.Call, q *backend.ScanRequest) (*queue.ScanPage, error) {
	if !q.Partition.HasLeader() {
		member, err := s.servingMember(q.Slot)
		if err != nil {
			return nil, err
		}
		return member.Scan(q.Partition.Queue, &q.Query), nil
	}
	slot, err := s.slot(q.Slot)
	if err != nil {
		return nil, err
	}
	page, err := slot.Scan(call.Context(), q.Partition, &q.Query)
	return page, remoteError(slot, err)
}

func (s *Server) groups(call *rpc.Call, q *backend.GroupsRequest) (*backend.GroupsResponse, error) {
	if !q.Partition.HasLeader() { // a leaderless queue does not track message groups
		return &backend.GroupsResponse{}, nil
	}
	slot, err := s.slot(q.Slot)
	if err != nil {
		return nil, err
	}
	found, spentMs, err := slot.Groups(call.Context(), q.Partition, q.MaxCount)
	return &backend.GroupsResponse{SpentMs: spentMs, Found: found}, remoteError(slot, err)
}

func (s *Server) usage(call *rpc.Call, q *backend.UsageRequest) (*backend.UsageResponse, error) {
	slot, err := s.slot(q.Slot)
	if err != nil {
		return nil, err
	}
	records, hour, ok, err := slot.Usage(call.Context(), q.Hour, q.Skip, q.WithCurrentHour)
	return &backend.UsageResponse{HourIsComplete: ok, Hour: hour, Records: records}, remoteError(slot, err)
}

func (s *Server) lost(call *rpc.Call, q *backend.LostRequest) (*backend.LostResponse, error) {
	target, err := s.slot(q.Slot)
	if err != nil {
		return nil, err
	}
	var response backend.LostResponse
	if q.Segment == backend.AllSegments {
		response.Segments, response.Next, err = target.Keeper().ListLost(call.Context(), q.Partition, q.After)
	} else {
		response.Segments, err = target.Keeper().SalvageLost(call.Context(), q.Partition, q.Segment)
	}
	return &response, remoteError(target, err)
}

func (s *Server) giveUp(call *rpc.Call, q *backend.LostRequest) (*backend.GiveUpResponse, error) {
	if q.Segment == backend.AllSegments {
		return nil, badRequest(errors.New("no segment is specified"))
	}
	target, err := s.slot(q.Slot)
	if err != nil {
		return nil, err
	}
	messages, refusal, err := target.Keeper().GiveUp(call.Context(), q.Partition, q.Segment, call.Peer().ID)
	return &backend.GiveUpResponse{Messages: messages, Refusal: refusal}, remoteError(target, err)
}

// capture takes the point-in-time view of a slot that a backup reads.
func (s *Server) capture(call *rpc.Call, q *backend.CaptureRequest) (*backend.EmptyResponse, error) {
	target, err := s.ledSlot(q.Slot)
	if err != nil {
		return nil, err
	}
	member, err := s.placedMember(q.Slot)
	if err != nil {
		return nil, err
	}
	// A capture is valid only while moves of messages between queues are paused. member.Capture, for the leaderless
	// queues, does not check that, but target.Capture does. So target.Capture runs second, and confirms the pause for
	// both.
	if err := member.Capture(call.Context(), q.Backup); err != nil {
		return nil, err
	}
	err = target.Capture(call.Context(), q.Backup)
	if errors.Is(err, slot.ErrMovesNotPaused) { // moves are not paused for this backup, so a retry would fail too
		return nil, badRequest(err)
	}
	return &backend.EmptyResponse{}, remoteError(target, err)
}

// readCapture reads a part of a captured partition, like readIntact below. But it fails if a message is unreadable, for
// callers that cannot handle gaps.
func (s *Server) readCapture(call *rpc.Call, q *backend.ReadCaptureRequest) (*backend.CapturePart, error) {
	part, err := s.readIntact(call, q)
	if err != nil {
		return nil, err
	}
	if part.Lost > 0 { // otherwise the caller would consider its backup complete
		return nil, &rpc.RemoteError{Code: rpc.CodeUnavailable, Message: fmt.Sprintf("%d messages are damaged or missing "+
			"on all reachable hosts; chasqui status shows their queue", part.Lost)}
	}
	return &backend.CapturePart{CapturedPart: part.CapturedPart}, nil
}

// readIntact reads a part of a captured partition, and leaves out the messages that no host can read.
func (s *Server) readIntact(call *rpc.Call, q *backend.ReadCaptureRequest) (*backend.IntactPart, error) {
	target, err := s.slot(q.Slot)
	if err != nil {
		return nil, err
	}
	// The member has only the leaderless queues. Ask it for every partition nevertheless, because each call keeps the
	// member's capture from expiring. A backup reads the leaderless queues last, so that capture must survive until then.
	var part *backend.IntactPart
	hasCapture := false
	if member := s.leaderlessMembers()[q.Slot]; member != nil {
		if captured, found := member.ReadCapture(q.Backup, q.Partition, q.From); found {
			part = &backend.IntactPart{CapturedPart: *captured}
			hasCapture = true
		}
	}
	if q.Partition.HasLeader() {
		part, hasCapture, err = target.ReadCapture(call.Context(), q.Backup, q.Partition, q.From)
		if err != nil {
			return nil, &rpc.RemoteError{Code: rpc.CodeUnavailable, Message: err.Error()}
		}
	}
	if !hasCapture {
		return nil, noCaptureError()
	}
	return part, nil
}

// noCaptureError returns the response of a host that lacks a capture. CodeNotLeader makes the client try another host.
func noCaptureError() error { return &rpc.RemoteError{Code: rpc.CodeNotLeader} }

func (s *Server) listCapture(_ *rpc.Call, q *backend.ListCaptureRequest) (*backend.CaptureList, error) {
	target, err := s.slot(q.Slot)
	if err != nil {
		return nil, err
	}
	all, ok := target.ListCapture(q.Backup)
	if !ok {
		return nil, noCaptureError()
	}
	from := min(q.Skip, len(all))
	to := min(q.Skip+backend.CaptureListMax, len(all))
	list := backend.CaptureList(all[from:to])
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
