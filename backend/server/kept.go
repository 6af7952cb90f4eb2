package server

import (
	"fmt"
	"math"
	"slices"
	"time"

	"chasqui/backend"
	"chasqui/backend/budget"
	"chasqui/backend/queue"
	"chasqui/backend/slot"
	"chasqui/node/health"
	"chasqui/node/level/feature"
)

// A host that runs short of space asks for the oldest of the deleted messages that queues keep to be erased, and for
// replays to wait (backend/budget/kept.go). These requests are part of its report to its peers (shortage.go). The
// leader of each slot combines the requests of the slot's hosts. It obeys every lasting request. But sends need only a
// quorum of the disks, so it obeys the recent requests only as far as that gives a quorum the space it needs.

// keptNoticeTime is how long operators see that kept messages were erased early.
const keptNoticeTime = time.Hour

// replayPaused is the reason why a batch of a replay is rejected.
const replayPaused = "a disk has too little free space for the replayed messages"

// decideAboutKept returns this host's requests, and frees the space of erased messages if that is urgent. Only the task
// that reports shortages may call it.
func (s *Server) decideAboutKept(policy *budget.KeptPolicy) backend.KeptRequests {
	slots := s.allSlots()
	decision := policy.Decide(s.budget.Plan(), s.host.Clock.Now(), func() (memory int64, sinceReplay time.Duration) {
		var use queue.KeptUse
		for _, slot := range slots {
			use.Add(slot.KeptUse())
		}
		if use.ReplayedMs == 0 {
			return use.Memory, math.MaxInt64
		}
		return use.Memory, s.host.QueueClock().Now().Sub(time.UnixMilli(use.ReplayedMs)).Abs()
	})
	if decision.Sweep {
		for _, slot := range slots {
			slot.Keeper().SweepSoon()
		}
	}

	requests := backend.KeptRequests{Recent: requestFor(decision.Recent, slots)}
	requests.Lasting = requests.Recent
	if decision.Lasting != decision.Recent {
		requests.Lasting = requestFor(decision.Lasting, slots)
	}
	return requests
}

// requestFor turns the bytes of a demand into a cut. The oldest messages go first, whichever slot has them.
func requestFor(demand budget.KeptDemand, slots []*slot.Slot) backend.KeptRequest {
	request := backend.KeptRequest{PauseReplays: demand.PauseReplays}
	if demand.Erase.IsPositive() {
		var oldest []queue.KeptSegment
		for _, slot := range slots {
			oldest = append(oldest, slot.OldestKept(demand.Erase)...)
		}
		request.Erase = queue.CutToFree(oldest, demand.Erase)
	}
	return request
}

// addKeptRequests puts this host's requests into its report, in the form that the cluster's level allows.
func (s *Server) addKeptRequests(shortage *backend.Shortage, requests backend.KeptRequests) {
	if s.level.Load() >= feature.ErasedBytes {
		shortage.Kept = requests
	} else {
		shortage.EraseKeptUntilMs = max(requests.Recent.Erase.UntilMs, requests.Lasting.Erase.UntilMs)
	}
}

// keptRequestsIn reverses addKeptRequests.
func keptRequestsIn(shortage *backend.Shortage) backend.KeptRequests {
	if shortage.EraseKeptUntilMs != 0 {
		return backend.KeptRequests{Lasting: backend.KeptRequest{Erase: queue.KeptCutAfter(shortage.EraseKeptUntilMs)}}
	}
	return shortage.Kept
}

// eraseKept begins to erase what the hosts ask for, in the slots that this host leads.
func (s *Server) eraseKept() {
	byHost := s.shortages.keptRequests(s.group.HostID)
	if len(byHost) == 0 {
		return
	}
	for _, slot := range s.allSlots() {
		if !slot.Replica().IsLeader() {
			continue
		}
		obeyed := s.obeyedIn(slot, byHost)
		if obeyed.Erase == (queue.KeptCut{}) {
			continue
		}
		slot.EraseKept(obeyed.Erase, func(example queue.PartitionID) {
			account, name := slot.QueueOf(example)
			until := time.UnixMilli(obeyed.Erase.UntilMs).UTC().Format(time.RFC3339)
			s.host.Problems.NoteFor(keptNoticeTime, health.KeptErased, "deleted messages", fmt.Sprintf(
				"%s is short of disk space or memory, so messages that were deleted before %s are no longer kept, "+
					"for example in %s/%s", obeyed.host, until, account, name))
		})
	}
}

// pausesReplays reports whether a slot must reject the next batch of a replay.
func (s *Server) pausesReplays(target *slot.Slot) bool {
	byHost := s.shortages.keptRequests(s.group.HostID)
	own := byHost[s.group.HostID]
	own.Recent.PauseReplays = s.budget.Plan().PausesReplays() // a replay can fill a small disk between two reports
	byHost[s.group.HostID] = own
	return target.Replica().IsLeader() && s.obeyedIn(target, byHost).PauseReplays
}

// obeyedIn combines the requests of the hosts of a slot that this host leads.
func (s *Server) obeyedIn(target *slot.Slot, byHost map[string]backend.KeptRequests) obeyedRequest {
	disks := target.Replica().Disks()
	group := budget.Group{Voters: disks.Voters, Responding: disks.Responding}
	return combineKeptRequests(byHost, s.hostsOf(target.Number()), group)
}

// obeyedRequest is what a leader does for the hosts of its slot. host is the one that has asked for the cut.
type obeyedRequest struct {
	backend.KeptRequest
	host string
}

// combineKeptRequests returns the least that satisfies the lasting requests of all hosts, and the recent requests of a
// quorum of the voters.
func combineKeptRequests(byHost map[string]backend.KeptRequests, hosts []string, g budget.Group) obeyedRequest {
	var recent []obeyedRequest
	accepting := 0 // the voters that have space for a replay
	for _, host := range g.Responding {
		recent = append(recent, obeyedRequest{KeptRequest: byHost[host].Recent, host: host})
		if !byHost[host].Recent.PauseReplays {
			accepting++
		}
	}
	var obeyed obeyedRequest
	if quorum := min(g.Voters/2+1, len(recent)); quorum > 0 {
		slices.SortStableFunc(recent, func(a, b obeyedRequest) int { return a.Erase.Compare(b.Erase) })
		obeyed = recent[quorum-1]
		obeyed.PauseReplays = accepting < quorum
	}

	for _, host := range hosts {
		lasting := byHost[host].Lasting
		if lasting.Erase.Compare(obeyed.Erase) > 0 {
			obeyed.Erase = lasting.Erase
			obeyed.host = host
		}
		obeyed.PauseReplays = obeyed.PauseReplays || lasting.PauseReplays
	}
	return obeyed
}
