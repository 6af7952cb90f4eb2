package server

import (
	"fmt"
	"slices"

	"chasqui/node/health"
)

// Problems returns the problems of the host, for its heartbeat to the metadata service.
//
// A replica can be up to date with the Raft log and still lack message data, which it then copies from other hosts. The
// metadata service must never take such a replica for complete. So Problems reports each replica as incomplete from its
// start until it is known to have everything.
func (s *Server) Problems() []health.Problem {
	// The order of the next two reads matters, because a repair (the copying of the missing data) may end between them. A
	// repair that could not get all the data reports a problem before it ends. So a replica that lacks data is either
	// still awaiting its repair, or already has a problem. In the opposite order, both reads could miss it.
	awaiting := s.AwaitingRepair()
	problems := s.host.Problems.Problems()
	// add reports the given slots as incomplete, unless a problem already says that they lack messages.
	add := func(slots []uint16, text string) {
		for _, slot := range slots {
			name := fmt.Sprint("slot-", slot)
			reported := func(p health.Problem) bool { return health.MissingMessages([]health.Problem{p}, name) != "" }
			if !slices.ContainsFunc(problems, reported) {
				problems = append(problems, health.Problem{Code: health.CopyIncomplete, Subject: name, Text: text})
			}
		}
	}
	add(awaiting, "this replica has been missing stored messages since it started")
	// A host also keeps a copy of each slot's leaderless queues. MembersNotReady returns the slots where that copy lags.
	add(s.MembersNotReady(), "its leaderless queues have not caught up since it started")
	return health.ForHeartbeat(problems)
}

// AwaitingRepair returns the slots whose replicas are still copying message data that they lacked at their start.
func (s *Server) AwaitingRepair() (slots []uint16) {
	for _, slot := range s.allSlots() {
		if slot.Keeper().AwaitsRepair() {
			slots = append(slots, slot.Number())
		}
	}
	return slots
}
