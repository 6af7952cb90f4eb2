package server

import (
	"chasqui/backend"
	"chasqui/backend/budget"
	"chasqui/backend/queue"
	"chasqui/backend/slot"
	"chasqui/node/replication"
	"chasqui/node/rpc"
)

// A leader applies backpressure before a command enters the Raft log, because every replica must store what is
// committed. This file classifies each command by the way in which it adds messages, and asks package budget whether
// the slot's hosts have the memory and disk space for it.

// budgetKind classifies a command for package budget. It does not decode a send, which is the common case.
func budgetKind(request *backend.Execute) budget.Kind {
	switch {
	case request.Kind.Has(queue.AddsNoMessages):
		return budget.None
	case request.Kind == queue.KindSend:
		return budget.Send
	}
	return internalBudgetKind(request)
}

// internalBudgetKind classifies the commands with which chasqui itself adds messages.
func internalBudgetKind(request *backend.Execute) budget.Kind {
	c, err := request.Decode()
	switch {
	case err != nil: // the slot rejects the command later
		return budget.Send
	case c.Transfer != nil && c.Transfer.Origin.FromBackup(): // a backup is being restored
		return budget.Uncapped
	case c.Transfer != nil: // dead letters or a redrive
		return budget.Move
	case c.Fetch != nil && len(c.Fetch.Messages) == 0: // a fetch from a source that brings no messages
		return budget.Uncapped
	case c.Import != nil && c.Import.Parts > 0: // a migration's last step, when its partition is frozen
		return budget.Frozen
	case c.Import != nil: // the bulk copy of a migration
		return budget.Copy
	}
	return budget.Send
}

// budgetKindIn is budgetKind with one exception, which depends on the state of the slot. A fetch imports messages
// from the queue's source (a remote queue), and the partition's consumers may be blocked until the next one. That fetch
// is budget.Unblock: it is exempt from the size limits that operators set, and from the queue's fair share of memory
// and disk. Leaderless queues do not use this function.
func budgetKindIn(target *slot.Slot, request *backend.Execute) budget.Kind {
	if request.Kind == queue.KindFetch {
		if c, err := request.Decode(); err == nil && target.NeedsFetch(c.Partition) {
			return budget.Unblock
		}
	}
	return budgetKind(request)
}

// overloadReason returns why this host cannot accept the messages of a command, or "" if it can. A follower always
// returns "", so that the client is redirected to the leader, which may accept them.
func (s *Server) overloadReason(target *slot.Slot, request *backend.Execute, kind budget.Kind) string {
	if kind == budget.None {
		return ""
	}
	refusal := s.checkCapacity(target, request, kind)
	if refusal == "" || !target.Replica().IsLeader() {
		return ""
	}
	return s.countRefusal(refusal)
}

// checkCapacity returns the reason why a slot cannot accept the messages of a command, or "" if it can. The rules of
// the command's kind say which checks apply.
func (s *Server) checkCapacity(target *slot.Slot, request *backend.Execute, kind budget.Kind) budget.Refusal {
	replica := target.Replica()
	if err := replica.CheckDiskSpace(); err != nil && kind.Rules().FullDisk {
		return budget.Refusal(err.Error() + ", so sends are refused")
	}
	if kind.Rules().BusyDisk && target.Keeper().HasWriteBacklog() { // the disk has not caught up with earlier writes
		return "the disk cannot keep up with the writes"
	}
	// A migration reserves space for the whole partition. Only the leader reserves it, because a follower is going to
	// reject the command.
	if kind.Rules().Reserve && replica.IsLeader() {
		if c, err := request.Decode(); err == nil {
			return s.budget.Reserve(c.Partition, budget.Size{Memory: c.Import.Memory, Disk: c.Import.Disk},
				s.hostsOf(target.Number()), replica.FollowersBehind(), s.host.Clock.Now())
		}
	}
	// Check the queue's share on all hosts of the slot. For that, the budget must know which hosts respond, which are low
	// on disk space, and which lag behind.
	disks := replica.Disks()
	group := budget.Group{Self: s.group.HostID, Voters: disks.Voters, Responding: disks.Responding, Low: disks.Low,
		Behind: replica.FollowersBehind()}
	return s.checkShares(request, kind, group)
}

// leaderlessOverloadReason is overloadReason for leaderless queues. Each host considers only its own disk.
func (s *Server) leaderlessOverloadReason(request *backend.Execute, kind budget.Kind) string {
	if kind == budget.None {
		return ""
	}
	self := s.group.HostID
	space := s.replicas.Space().State
	if space == replication.SpaceFull && kind.Rules().FullDisk {
		return s.countRefusal(budget.Refusal("the disk of " + self + " is full, so sends are refused"))
	}
	group := budget.Group{Self: self, Voters: 1, Responding: []string{self}}
	if space != replication.SpaceFine {
		group.Low = group.Responding // this host, the only one in the group, is low on disk space
	}
	return s.countRefusal(s.checkShares(request, kind, group))
}

// checkShares checks a command against its queue's share of the memory and disks of the hosts in group.
func (s *Server) checkShares(request *backend.Execute, kind budget.Kind, group budget.Group) budget.Refusal {
	plan := s.budget.Plan()
	// The common case needs no decoding.
	if plan.AdmitsAll(group) {
		return ""
	}
	c, err := request.Decode()
	if err != nil {
		return "" // the slot rejects it
	}
	return plan.Admit(kind, c.Partition.Queue, int64(len(request.Command)), group)
}

// trackPending counts the bytes of new messages that are proposed but not yet applied. The caller must call Done on the
// result after the command is applied. If too many bytes are pending, trackPending fails the call and returns false.
//
// This limit applies to retries too, because a slow disk causes many of them. The price is that a client whose retry is
// rejected does not learn the outcome of its first attempt.
func (s *Server) trackPending(call *rpc.Call, request *backend.Execute) (budget.Arrival, bool) {
	if budgetKind(request) == budget.None {
		return budget.Arrival{}, true
	}
	queueID := func() uint64 {
		if c, err := request.Decode(); err == nil {
			return c.Partition.Queue
		}
		return 0 // the slot rejects it
	}
	arrival, ok := s.budget.Arrive(int64(len(request.Command)), queueID)
	if ok {
		return arrival, true
	}
	call.Fail(&rpc.RemoteError{Code: rpc.CodeOverloaded, Message: s.countRefusal(budget.TooFast)})
	return arrival, false
}

// countRefusal counts a rejection in the metrics, unless the reason is "". At the first rejection during a memory
// shortage, it also reports a problem to operators. It returns the reason.
func (s *Server) countRefusal(reason budget.Refusal) string {
	if reason != "" {
		s.metrics.countRejection(reason.ForMemory())
	}
	if reason == budget.MemoryFull && !s.rejectedForMemory.Swap(true) { // CheckMemory resets the flag after the shortage
		s.reportMemoryFull()
	}
	return string(reason)
}
