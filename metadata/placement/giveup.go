package placement

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"chasqui/metadata/catalog"
	"chasqui/node/health"
	"chasqui/node/replicas"
)

// silentBefore is how long a host must have sent no heartbeat before it can be declared permanently lost ("given up").
// The metadata leader may have just started.
const silentBefore = 10 * time.Second

// SurvivingReplica is a slot that has lost its quorum, and the replica from which it can be recovered.
type SurvivingReplica struct {
	*Slot
	Keep   catalog.Replica
	Status *replicas.Status // of that copy
	// Others are the further survivors, which follow Keep.
	Others []catalog.Replica
	// Gap says which stored messages Keep lacks, or is "".
	Gap string
}

// PlanForcedRecovery assumes that the hosts never come back, and returns the slots that must then continue from a
// minority, which may lack acknowledged writes. refusal says why the hosts must not be given up: one of them is
// reachable, a slot has no replica left, or recovery without loss is possible. If the hosts hold no replicas, both
// results are empty.
func (c *Cell) PlanForcedRecovery(hosts []string) (lost []SurvivingReplica, refusal string) {
	for _, id := range hosts {
		h := c.host(id)
		switch {
		case h == nil:
			return nil, fmt.Sprintf("no backend host is called %s", id)
		case h.Alive || c.isHeard(id):
			return nil, c.refuseRunning(id)
		case h.Silent < silentBefore:
			return nil, fmt.Sprintf("%s has been silent for %v only: try again in %v", id,
				h.Silent.Round(time.Second), silentBefore)
		}
	}
	for i := range c.Slots {
		s := &c.Slots[i]
		placed := s.Placed()
		left := slices.DeleteFunc(slices.Clone(placed), func(r catalog.Replica) bool {
			return slices.Contains(hosts, r.HostID)
		})
		if len(left) == len(placed) || s.Leader() != nil || s.left() != nil {
			continue
		}
		var missing []string
		for _, r := range left {
			if s.reported(r) == nil {
				missing = append(missing, r.HostID)
			}
		}
		whole := slices.DeleteFunc(slices.Clone(left), func(r catalog.Replica) bool { return !s.isWhole(r) })
		switch {
		case len(missing) > 0 && len(left) > len(placed)/2:
			return nil, fmt.Sprintf("slot %d needs only %s to continue without loss: start it again", s.Number,
				strings.Join(missing, " or "))
		case len(missing) > 0:
			return nil, fmt.Sprintf("%s has a copy of slot %d and does not answer: start it again, or give it up too",
				missing[0], s.Number)
		case len(whole) == 0:
			return nil, fmt.Sprintf("no host that answers has a whole copy of slot %d: start one of %s again", s.Number,
				strings.Join(hostsOf(placed), ", "))
		}
		keep := s.mostCurrent(whole)
		members := &s.reported(keep).Configuration
		// A replica that was removed while its host was down does not know that it has no vote.
		whole = slices.DeleteFunc(whole, func(r catalog.Replica) bool { return !members.Votes(nameOf(r)) })
		if len(whole) > len(members.Voters)/2 {
			return nil, fmt.Sprintf("slot %d is about to elect a leader: try again in a moment", s.Number)
		}
		lost = append(lost, SurvivingReplica{Slot: s, Keep: keep, Status: s.reported(keep),
			Others: slices.DeleteFunc(whole, func(r catalog.Replica) bool { return r == keep }),
			Gap:    health.MissingMessages(c.host(keep.HostID).Problems, s.reported(keep).Name)})
	}
	if len(lost) == 0 && c.needs(hosts) {
		return nil, fmt.Sprintf("every slot can continue without %s, so nothing needs to be lost: chasqui host remove",
			strings.Join(hosts, " and "))
	}
	return lost, ""
}

// mostCurrent returns the replica that raft would elect: its last entry has the highest term, and then the highest
// index. The log of a deposed leader may be longer, and yet lack acknowledged entries.
//
// Below feature.LastTerms the commit index stands in for the term, because a deposed leader has committed less than the
// followers of its successor. A restarted replica does not know its commit index, so then only the length is left.
func (s *Slot) mostCurrent(whole []catalog.Replica) catalog.Replica {
	haveTerms, haveCommits := true, true
	for _, r := range whole {
		haveTerms = haveTerms && s.reported(r).LastTerm > 0
		haveCommits = haveCommits && s.reported(r).CommitIndex > 0
	}
	return slices.MaxFunc(whole, func(one, other catalog.Replica) int {
		a, b, order := s.reported(one), s.reported(other), 0
		if haveTerms {
			order = cmp.Compare(a.LastTerm, b.LastTerm)
		} else if haveCommits {
			order = cmp.Compare(a.CommitIndex, b.CommitIndex)
		}
		return cmp.Or(order, cmp.Compare(a.LastIndex, b.LastIndex))
	})
}

// clockAheadMax is how far the clock of a surviving replica may be ahead of most other clocks.
const clockAheadMax = 30 * time.Second

// RefuseFastClocks returns why the replicas must not continue alone yet, or "". The other replicas have corrected a
// wrong clock so far. Alone, the clock sets the time of the slot, which never goes back. clocks has the known clocks by
// host.
func RefuseFastClocks(lost []SurvivingReplica, clocks map[string]time.Time) (refusal string) {
	for _, r := range lost {
		own := clocks[r.Keep.HostID] // an unknown clock is ahead of none
		var behind []string
		for id, other := range clocks {
			if own.Sub(other) > clockAheadMax {
				behind = append(behind, id)
			}
		}
		if len(behind) > (len(clocks)-1)/2 {
			other := slices.Min(behind)
			return fmt.Sprintf("the clock of %s is %v ahead of the clock of %s, so messages of slot %d would expire early: "+
				"correct the clocks, and repeat this command", r.Keep.HostID, own.Sub(clocks[other]).Round(time.Second), other,
				r.Number)
		}
	}
	return ""
}

// refuseRunning says what to do about a host that is still reachable. A host on a new disk cannot be removed from a
// slot without a leader, and gets no copy of it either.
func (c *Cell) refuseRunning(id string) string {
	for i := range c.Slots {
		s := &c.Slots[i]
		lacks := func(r catalog.Replica) bool { return r.HostID == id && !s.isWhole(r) }
		if s.Leader() == nil && slices.ContainsFunc(s.Placed(), lacks) {
			return fmt.Sprintf("%s answers, but has no whole copy of slot %d, which has no leader. If hosts run on new, "+
				"empty disks, stop these hosts, wait %v, and repeat this command", id, s.Number, silentBefore)
		}
	}
	return fmt.Sprintf("%s answers: a host that runs is removed without loss by chasqui host remove %s", id, id)
}

// isWhole reports whether a replica still has every entry that it acknowledged. One that still copies, or that has lost
// its disk, has not.
func (s *Slot) isWhole(r catalog.Replica) bool {
	status := s.reported(r)
	return status != nil && status.Role != replicas.RoleRejoining && status.Role != replicas.RoleStarting &&
		status.Configuration.Votes(nameOf(r))
}

func hostsOf(placed []catalog.Replica) (hosts []string) {
	for _, r := range placed {
		hosts = append(hosts, r.HostID)
	}
	return hosts
}

// needs reports whether a slot has a replica on one of the hosts.
func (c *Cell) needs(hosts []string) bool {
	return slices.ContainsFunc(c.Slots, func(s Slot) bool { return slices.ContainsFunc(hosts, s.On) })
}
