package server

import (
	"fmt"
	"strings"

	"chasqui/backend"
	"chasqui/backend/budget"
	"chasqui/backend/queue"
	"chasqui/backend/slot"
	"chasqui/node/health"
	"chasqui/node/replication"
	"chasqui/node/rpc"
)

// This file decides which commands a host refuses for lack of memory or disk, and tells operators why.

// Clients see these reasons, so they name no other queue.
const (
	memoryFull = "the messages in this host's memory have reached its limit for this queue, so sends are refused"
	peerFull   = "the messages in another host's memory have reached its limit for this queue, so sends are refused"
	tooFast    = "messages for this queue arrive faster than this host can store them"
	noRoom     = "a host of the slot has too little of --max-memory left for a copy of the partition"
	diskShort  = "this queue's share of the disk is full, so sends are refused"
)

const (
	// lowDiskBytes is what the queues divide while disks are low on space. A message is written three times, and these
	// writes fit into the two default segments of the journal that lie between a low disk and a full disk.
	lowDiskBytes = 32 << 20
	// movedBytesMin is how much a queue may hold before it refuses moves. So a redrive can empty a full host.
	movedBytesMin = 1 << 20
	// memoryLowPercent is how much of MaxStateBytes may be in use before operators are warned.
	memoryLowPercent = 85
	// holdersNamed is how many queues a problem names.
	holdersNamed = 3
)

// overloadReason returns why this host cannot accept the messages of a command, or "" if it can.
func (s *Server) overloadReason(target *slot.Slot, request *backend.Execute) string {
	if !addsMessages(request) && request.Kind != queue.KindTransfer {
		return ""
	}
	reason := s.checkCapacity(target, request)
	if reason != "" && !target.Replica().IsLeader() { // the client must find the leader, which may have room
		return ""
	}
	return s.noteRefusal(reason)
}

// addsMessages reports whether a command adds messages to the cluster. A move between queues does not, because its
// messages are stored already. A transfer from a backup does.
func addsMessages(request *backend.Execute) bool {
	if request.Kind != queue.KindTransfer {
		return request.Kind == queue.KindSend || request.Kind == queue.KindFetch || request.Kind == queue.KindImport
	}
	c, err := request.Decode()
	return err == nil && c.Transfer != nil && c.Transfer.Origin.FromBackup()
}

// checkCapacity returns the reason why a slot does not accept the messages of a command, or "" if it accepts them.
func (s *Server) checkCapacity(slot *slot.Slot, request *backend.Execute) string {
	if addsMessages(request) {
		if err := slot.Replica().CheckDiskSpace(); err != nil {
			return err.Error() + ", so sends are refused"
		}
	}
	if unblocksQueue(slot, request) {
		return ""
	}
	if request.Kind != queue.KindImport {
		return s.checkShares(request, slot.Replica().DisksLow(), slot.Replica().FollowersBehind())
	}
	if slot.HasWriteBacklog() { // many segments await their write
		return "the disk has enough to do"
	}
	if !slot.Replica().IsLeader() { // a follower refuses the import, so it must not reserve memory
		return ""
	}
	if c, err := request.Decode(); err == nil && c.Import != nil && !s.reserveRoom(slot.Number(), c.Partition, c.Import) {
		return noRoom
	}
	return ""
}

// unblocksQueue reports whether a command is a fetch without which a queue cannot drain. Shares and caps let it pass,
// because messages that wait for the source may have filled them.
func unblocksQueue(target *slot.Slot, request *backend.Execute) bool {
	if request.Kind != queue.KindFetch {
		return false
	}
	c, err := request.Decode()
	return err == nil && target.NeedsFetch(c.Partition)
}

// leaderlessOverloadReason is overloadReason for leaderless queues. Each host decides for itself.
func (s *Server) leaderlessOverloadReason(request *backend.Execute) string {
	if !addsMessages(request) && request.Kind != queue.KindTransfer {
		return ""
	}
	space := s.replicas.Space().State
	if space == replication.SpaceFull && addsMessages(request) {
		return s.noteRefusal("the disk of " + s.group.HostID + " is full, so sends are refused")
	}
	return s.noteRefusal(s.checkShares(request, space != replication.SpaceFine, nil))
}

// checkShares returns the reason why the queue of a command must not grow, or "" if it may. A move frees memory in its
// origin, so it may use the whole limit. After that its messages wait in the origin, and count there.
func (s *Server) checkShares(request *backend.Execute, disksLow bool, behind []string) string {
	elsewhere := s.shortages.full.Load()
	if !disksLow && elsewhere == nil && !s.budget.Limits(budget.Send) {
		return ""
	}
	c, err := request.Decode()
	if err != nil {
		return "" // the slot rejects it
	}
	moves := !addsMessages(request)
	fits := func(share budget.Share) bool {
		return share.Fits(int64(len(request.Command))) || moves && share.Held < movedBytesMin
	}
	switch onPeer := elsewhere.held(c.Partition.Queue, behind); {
	case !fits(s.budget.Memory(budget.Send, c.Partition.Queue)) && (!moves || s.budget.Above(100)):
		return memoryFull
	case onPeer > 0 && !fits(budget.Share{Held: onPeer}):
		return peerFull
	case disksLow && !fits(s.budget.Disk(c.Partition.Queue, lowDiskBytes)):
		return diskShort
	}
	return ""
}

// arrive counts new messages until they are applied. It fails the call and returns false if too many are on
// their way. A slow disk causes many retries, so these are refused too. Their outcome stays unknown.
func (s *Server) arrive(call *rpc.Call, request *backend.Execute) (budget.Arrival, bool) {
	if request.Kind != queue.KindTransfer && !addsMessages(request) {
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
	call.Fail(&rpc.RemoteError{Code: rpc.CodeOverloaded, Message: s.noteRefusal(tooFast)})
	return arrival, false
}

// noteRefusal counts a refusal, unless the reason is "". It returns the reason.
func (s *Server) noteRefusal(reason string) string {
	if reason != "" {
		s.metrics.countRejection(reason == memoryFull || reason == peerFull || reason == tooFast || reason == noRoom)
	}
	if reason == memoryFull && !s.refused.Swap(true) {
		s.noteMemoryFull()
	}
	return reason
}

func (s *Server) noteMemoryFull() {
	s.host.Problems.Clear(health.MemoryLow, "")
	s.host.Problems.Note(health.MemoryFull, "", s.describeMemory(", so the largest queues refuse sends"))
}

// Memory returns the memory that messages use, and its limit, 0 if there is none.
func (s *Server) Memory() (used, most int64) { return s.budget.Used(), s.cfg.MaxStateBytes }

// CheckMemory measures the messages of all slots, and names the largest queues if memory is short. It must be called
// about every second. Otherwise a host may continue to refuse sends after its queues have been emptied.
func (s *Server) CheckMemory() {
	reloadsWait := s.measure()
	problems := s.host.Problems
	if !s.budget.Limits(budget.Send) {
		s.refused.Store(false)
		problems.Clear(health.MemoryFull, "")
	}
	switch {
	case !s.refused.Load() && !reloadsWait && s.budget.Resident() <= s.budget.Limit()/100*memoryLowPercent:
		problems.Clear(health.MemoryLow, "") // the disk has a problem of its own if segments pile up
	case s.refused.Load() || s.budget.Above(100):
		s.noteMemoryFull()
	case reloadsWait:
		problems.Note(health.MemoryLow, "",
			s.describeMemory(", so the largest queues deliver no messages from the disk until others are deleted"))
	case s.budget.Above(memoryLowPercent):
		problems.Note(health.MemoryLow, "", s.describeMemory(""))
	default:
		problems.Clear(health.MemoryLow, "")
	}
}

// measure brings the budget up to date, and reports whether consumers wait for memory.
func (s *Server) measure() (reloadsWait bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, slot := range s.slots {
		slot.UpdateSize()
	}
	s.budget.Refresh()
	for _, slot := range s.slots {
		reloadsWait = slot.FollowBudget() || reloadsWait
	}
	return reloadsWait
}

func (s *Server) describeMemory(effect string) string {
	if s.budget.Limit() != s.cfg.MaxStateBytes {
		effect = " (the --max-memory of another host)" + effect
	}
	return fmt.Sprintf("messages take %d of %d MiB%s%s", s.budget.Used()>>20, s.budget.Limit()>>20, effect,
		s.describeHolders(budget.InMemory))
}

// describeHolders returns sentences that continue the text of a problem, and name the largest queues.
func (s *Server) describeHolders(r budget.Resource) string {
	var names []string
	const deleteFinally = `"chasqui queue delete NAME --admin --final"`
	advice := `. To free a queue, run "chasqui queue purge NAME" or ` + deleteFinally
	for _, h := range s.budget.LargestApart(r, holdersNamed) {
		bytes := r.Of(&h)
		size := fmt.Sprintf("%d MiB", bytes>>20)
		if bytes < 1<<20 {
			size = fmt.Sprintf("%d KiB", 1+bytes>>10)
		}
		if h.Deleted {
			size += ", deleted"
			advice = `. To free a deleted queue, run "chasqui queue restore NAME" and ` + deleteFinally
		}
		names = append(names, fmt.Sprintf("%s/%s (%s)", h.Account, h.Name, size))
	}
	if len(names) == 0 {
		return ""
	}
	advice += ", in the queue's account"
	if r == budget.OnDisk {
		advice += ". A log needs a lower ChasquiRetentionPeriod, not a purge"
	}
	return ". Largest queues: " + strings.Join(names, ", ") + advice
}
