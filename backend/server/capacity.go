package server

import (
	"chasqui/backend"
	"chasqui/backend/budget"
	"chasqui/backend/queue"
	"chasqui/backend/slot"
	"chasqui/node/replication"
	"chasqui/node/rpc"
)

// This file asks package budget whether the host has room for the messages of a command.

// kindOf returns the way in which a command brings messages. It decodes no send.
func kindOf(request *backend.Execute) budget.Kind {
	switch request.Kind {
	case queue.KindSend:
		return budget.Send
	case queue.KindFetch, queue.KindTransfer, queue.KindImport:
	default:
		return budget.None
	}
	switch c, err := request.Decode(); {
	case err != nil: // the slot rejects it
	case c.Transfer != nil && c.Transfer.Origin.FromBackup(), c.Fetch != nil && len(c.Fetch.Messages) == 0:
		return budget.Uncapped
	case c.Transfer != nil:
		return budget.Move
	case c.Import != nil && c.Import.Parts > 0:
		return budget.Frozen
	case c.Import != nil:
		return budget.Copy
	}
	return budget.Send
}

// kindIn is kindOf for a queue with a leader, which may wait for a fetch.
func kindIn(target *slot.Slot, request *backend.Execute) budget.Kind {
	if request.Kind == queue.KindFetch {
		if c, err := request.Decode(); err == nil && target.NeedsFetch(c.Partition) {
			return budget.Unblock
		}
	}
	return kindOf(request)
}

// overloadReason returns why this host cannot accept the messages of a command, or "" if it can. A follower names no
// reason: the client must find the leader, which may have room.
func (s *Server) overloadReason(target *slot.Slot, request *backend.Execute, kind budget.Kind) string {
	if kind == budget.None {
		return ""
	}
	refusal := s.checkCapacity(target, request, kind)
	if refusal == "" || !target.Replica().IsLeader() {
		return ""
	}
	return s.noteRefusal(refusal)
}

// checkCapacity returns the reason why a slot does not accept the messages of a command, or "" if it accepts them.
func (s *Server) checkCapacity(target *slot.Slot, request *backend.Execute, kind budget.Kind) budget.Refusal {
	replica := target.Replica()
	if err := replica.CheckDiskSpace(); err != nil && kind.Rules().FullDisk {
		return budget.Refusal(err.Error() + ", so sends are refused")
	}
	if kind.Rules().BusyDisk && target.HasWriteBacklog() {
		return "the disk has enough to do"
	}
	if kind.Rules().Reserve && replica.IsLeader() { // a follower refuses the import, so it must reserve nothing
		if c, err := request.Decode(); err == nil {
			return s.budget.Reserve(c.Partition, budget.Size{Memory: c.Import.Memory, Disk: c.Import.Disk},
				s.hostsOf(target.Number()), replica.FollowersBehind(), s.host.Clock.Now())
		}
	}
	disks := replica.Disks()
	return s.admit(request, kind, budget.Group{Self: s.group.HostID, Voters: disks.Voters, Heard: disks.Heard,
		Low: disks.Low, Behind: replica.FollowersBehind()})
}

// leaderlessOverloadReason is overloadReason for leaderless queues. Each host decides about its own disk.
func (s *Server) leaderlessOverloadReason(request *backend.Execute, kind budget.Kind) string {
	if kind == budget.None {
		return ""
	}
	self, space := s.group.HostID, s.replicas.Space().State
	if space == replication.SpaceFull && kind.Rules().FullDisk {
		return s.noteRefusal(budget.Refusal("the disk of " + self + " is full, so sends are refused"))
	}
	group := budget.Group{Self: self, Voters: 1, Heard: []string{self}}
	if space != replication.SpaceFine {
		group.Low = group.Heard
	}
	return s.noteRefusal(s.admit(request, kind, group))
}

func (s *Server) admit(request *backend.Execute, kind budget.Kind, group budget.Group) budget.Refusal {
	plan := s.budget.Plan()
	if plan.AdmitsAll(group) {
		return ""
	}
	c, err := request.Decode()
	if err != nil {
		return "" // the slot rejects it
	}
	return plan.Admit(kind, c.Partition.Queue, int64(len(request.Command)), group)
}

// arrive counts new messages until they are applied. It fails the call and returns false if too many are on
// their way. A slow disk causes many retries, so these are refused too. Their outcome stays unknown.
func (s *Server) arrive(call *rpc.Call, request *backend.Execute) (budget.Arrival, bool) {
	if kindOf(request) == budget.None {
		return budget.Arrival{}, true
	}
	arrival, ok := s.budget.Arrive(int64(len(request.Command)), func() uint64 {
		if c, err := request.Decode(); err == nil {
			return c.Partition.Queue
		}
		return 0 // the slot rejects it
	})
	if ok {
		return arrival, true
	}
	call.Fail(&rpc.RemoteError{Code: rpc.CodeOverloaded, Message: s.noteRefusal(budget.TooFast)})
	return arrival, false
}

// noteRefusal counts a refusal, unless the reason is "". It returns the reason.
func (s *Server) noteRefusal(reason budget.Refusal) string {
	if reason != "" {
		s.metrics.countRejection(reason.ForMemory())
	}
	if reason == budget.MemoryFull && !s.refused.Swap(true) {
		s.noteMemoryFull()
	}
	return string(reason)
}
