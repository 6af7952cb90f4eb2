package server

import (
	"fmt"
	"slices"

	"chasqui/node/health"
)

// Problems returns the problems of the host, for its heartbeat. It adds the copies that have not been whole since the
// start, so that no heartbeat shows a current replica before its gaps.
func (s *Server) Problems() []health.Problem {
	awaiting := s.AwaitingRepair() // first, because a repair reports its gaps before it ends
	problems := s.host.Problems.Problems()
	add := func(slots []uint16, text string) {
		for _, slot := range slots {
			name := fmt.Sprint("slot-", slot)
			reported := func(p health.Problem) bool { return health.MissingMessages([]health.Problem{p}, name) != "" }
			if !slices.ContainsFunc(problems, reported) {
				problems = append(problems, health.Problem{Code: health.CopyIncomplete, Subject: name, Text: text})
			}
		}
	}
	add(awaiting, "this copy has lacked stored messages since its start")
	add(s.MembersNotReady(), "its queues without a leader have not caught up since its start")
	return health.ForHeartbeat(problems)
}

// AwaitingRepair returns the slots whose replicas still copy stored messages that they lacked at their start.
func (s *Server) AwaitingRepair() (slots []uint16) {
	for _, slot := range s.all() {
		if slot.AwaitsRepair() {
			slots = append(slots, slot.Number())
		}
	}
	return slots
}
