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

// This file recovers a slot (a Raft group that stores queues) that has permanently lost its quorum. Such a recovery can
// lose acknowledged messages, so only an operator can start it, by "giving up" the lost hosts (chasqui host give-up):
//
//  1. PlanForcedRecovery checks that there is no safer way, and picks the surviving replicas.
//  2. The caller records in the catalog that the slot has only these survivors.
//  3. Cell.Next notices that (survivorToForce), and tells the best survivor to force a new Raft configuration.

// giveUpSilenceMin is how long a host must have sent no heartbeat before it can be given up. A short silence proves
// nothing, because the metadata leader may have just started.
const giveUpSilenceMin = 10 * time.Second

// ForcedRecovery is the plan for one recovery: a slot that has lost its quorum, and the replicas from which it can be
// recovered.
type ForcedRecovery struct {
	*Slot
	// BestSurvivor has the most up-to-date log, and BestStatus is its Raft status.
	BestSurvivor catalog.Replica
	BestStatus   *replicas.Status
	// OtherSurvivors will follow BestSurvivor.
	OtherSurvivors []catalog.Replica
	// MissingMessages describes the stored messages that BestSurvivor lacks. It is "" if it has them all.
	MissingMessages string
}

// PlanForcedRecovery assumes that the given hosts never come back. It returns the slots that must then continue with a
// minority of their replicas, which may lack acknowledged writes.
//
// If the hosts must not be given up, rejection says why: one of them is reachable, a slot would have no replica left,
// or a recovery without loss is possible. If the hosts hold no replicas, both results are empty.
func (c *Cell) PlanForcedRecovery(hosts []string) (recoveries []ForcedRecovery, rejection string) {
	for _, id := range hosts {
		h := c.host(id)
		switch {
		case h == nil:
			return nil, fmt.Sprintf("no backend host is named %s", id)
		case h.Alive || c.followsSomeLeader(id): // it sends heartbeats, or still replicates a slot
			return nil, c.rejectRunningHost(id)
		case h.SilentFor < giveUpSilenceMin:
			return nil, fmt.Sprintf("%s has been unreachable for only %v: try again in %v", id,
				h.SilentFor.Round(time.Second), giveUpSilenceMin)
		}
	}

	for i := range c.Slots {
		s := &c.Slots[i]
		remaining := slices.DeleteFunc(slices.Clone(s.Placed()), func(r catalog.Replica) bool {
			return slices.Contains(hosts, r.HostID)
		})
		isAffected := len(remaining) < len(s.Placed())
		if !isAffected || s.Leader() != nil { // a slot with a leader still has its quorum
			continue
		}
		if s.survivorToForce() != nil { // an earlier attempt has already recorded the survivors
			continue
		}
		recovery, rejection := c.planSlotRecovery(s, remaining)
		if rejection != "" {
			return nil, rejection
		}
		recoveries = append(recoveries, recovery)
	}

	if len(recoveries) == 0 && c.anyHoldsReplica(hosts) {
		return nil, fmt.Sprintf("every slot can continue without %s, so nothing needs to be lost: chasqui host remove",
			strings.Join(hosts, " and "))
	}
	return recoveries, ""
}

// planSlotRecovery picks the survivors of a slot without a leader. remaining are the slot's replicas on the hosts that
// are not given up. If the recovery is impossible or unnecessary, rejection says why.
func (c *Cell) planSlotRecovery(s *Slot, remaining []catalog.Replica) (recovery ForcedRecovery, rejection string) {
	var silentHosts []string
	for _, r := range remaining {
		if s.statusOf(r) == nil {
			silentHosts = append(silentHosts, r.HostID)
		}
	}
	survivors := slices.DeleteFunc(slices.Clone(remaining), func(r catalog.Replica) bool { return !s.isComplete(r) })
	remainingAreQuorum := len(remaining) > len(s.Placed())/2
	switch {
	case len(silentHosts) > 0 && remainingAreQuorum:
		return recovery, fmt.Sprintf("slot %d needs only %s to continue without loss: start it again", s.Number,
			strings.Join(silentHosts, " or "))
	case len(silentHosts) > 0:
		return recovery, fmt.Sprintf("%s has a replica of slot %d and is not responding: start it again, or give it up too",
			silentHosts[0], s.Number)
	case len(survivors) == 0:
		return recovery, fmt.Sprintf("no reachable host has a complete replica of slot %d: start one of %s again", s.Number,
			strings.Join(hostsOf(s.Placed()), ", "))
	}

	best := s.mostUpToDate(survivors)
	status := s.statusOf(best)
	// A replica that was removed from the group while its host was down still believes that it is a voter. So drop the
	// survivors that are not voters according to the most up-to-date replica.
	members := &status.Configuration
	survivors = slices.DeleteFunc(survivors, func(r catalog.Replica) bool { return !members.Votes(nameOf(r)) })
	if len(survivors) > len(members.Voters)/2 { // the survivors are a quorum
		return recovery, fmt.Sprintf("slot %d is about to elect a leader: try again in a moment", s.Number)
	}
	return ForcedRecovery{
		Slot:            s,
		BestSurvivor:    best,
		BestStatus:      status,
		OtherSurvivors:  slices.DeleteFunc(survivors, func(r catalog.Replica) bool { return r == best }),
		MissingMessages: health.MissingMessages(c.host(best.HostID).Problems, status.Name),
	}, ""
}

// isComplete reports whether a replica is a running voter that still has every entry that it acknowledged. A replica
// that is still copying, or that has lost its disk, is not complete.
func (s *Slot) isComplete(r catalog.Replica) bool {
	status := s.statusOf(r)
	return status != nil && !isStartingUp(status) && status.Configuration.Votes(nameOf(r))
}

// mostUpToDate returns the candidate that Raft would elect: the one whose last entry has the highest term, and then the
// highest index. The length alone is not enough, because a deposed leader may have a longer log that lacks acknowledged
// entries. Every candidate must have reported its status.
//
// There are two fallbacks. A replica that still follows a leader does not report the term of its last entry. The commit
// index then takes the place of the term, because a deposed leader has committed less than the followers of its
// successor. If a candidate does not know its commit index either, only the lengths of the logs are compared.
func (s *Slot) mostUpToDate(candidates []catalog.Replica) catalog.Replica {
	allHaveTerms := true
	allHaveCommits := true
	for _, r := range candidates {
		allHaveTerms = allHaveTerms && s.statusOf(r).LastTerm > 0
		allHaveCommits = allHaveCommits && s.statusOf(r).CommitIndex > 0
	}
	return slices.MaxFunc(candidates, func(one, other catalog.Replica) int {
		a := s.statusOf(one)
		b := s.statusOf(other)
		switch {
		case allHaveTerms:
			return cmp.Or(cmp.Compare(a.LastTerm, b.LastTerm), cmp.Compare(a.LastIndex, b.LastIndex))
		case allHaveCommits:
			return cmp.Or(cmp.Compare(a.CommitIndex, b.CommitIndex), cmp.Compare(a.LastIndex, b.LastIndex))
		default:
			return cmp.Compare(a.LastIndex, b.LastIndex)
		}
	})
}

// rejectRunningHost tells the operator what to do instead of giving up a host that is still reachable.
//
// Usually the host can be removed without loss. The exception is a host that runs on a new, empty disk, in a slot
// without a leader. Without a leader the host can neither leave the slot nor copy it, so the operator must stop it.
func (c *Cell) rejectRunningHost(id string) string {
	for i := range c.Slots {
		s := &c.Slots[i]
		isIncompleteOnHost := func(r catalog.Replica) bool { return r.HostID == id && !s.isComplete(r) }
		if s.Leader() == nil && slices.ContainsFunc(s.Placed(), isIncompleteOnHost) {
			return fmt.Sprintf("%s is responding, but has no complete replica of slot %d, which has no leader. If hosts run "+
				"on new, empty disks, stop these hosts, wait %v, and run this command again", id, s.Number, giveUpSilenceMin)
		}
	}
	return fmt.Sprintf("%s is responding: remove a running host without data loss with chasqui host remove %s", id, id)
}

// anyHoldsReplica reports whether one of the hosts holds a replica of any slot.
func (c *Cell) anyHoldsReplica(hosts []string) bool {
	return slices.ContainsFunc(c.Slots, func(s Slot) bool { return slices.ContainsFunc(hosts, s.HasReplicaOn) })
}

// clockAheadMax is how far the clock of a surviving replica may be ahead of most other clocks.
const clockAheadMax = 30 * time.Second

// FastClockRejection returns why the recoveries must wait for an operator to correct a clock, or "" if they need not.
// clocks has the current time of each host whose clock is known, by host ID.
//
// A slot takes its time from a majority of its replicas, so one fast clock normally does no harm. After a recovery, the
// survivor's clock alone sets the slot's time. That time never runs backwards, so messages would expire early.
func FastClockRejection(recoveries []ForcedRecovery, clocks map[string]time.Time) (rejection string) {
	for _, r := range recoveries {
		// An unknown clock is the zero time, which is ahead of no other.
		survivorClock := clocks[r.BestSurvivor.HostID]
		var behind []string // the hosts whose clocks are far behind the survivor's
		for id, other := range clocks {
			if survivorClock.Sub(other) > clockAheadMax {
				behind = append(behind, id)
			}
		}
		if len(behind) > (len(clocks)-1)/2 { // a majority of the other clocks
			example := slices.Min(behind)
			ahead := survivorClock.Sub(clocks[example]).Round(time.Second)
			return fmt.Sprintf("the clock of %s is %v ahead of the clock of %s, so messages of slot %d would expire early: "+
				"correct the clocks, and run this command again", r.BestSurvivor.HostID, ahead, example, r.Number)
		}
	}
	return ""
}

// survivorToForce detects a forced recovery that is recorded in the catalog, but not yet in the Raft group. In that
// state, the replicas that the catalog lists are too few for a quorum of the group's configuration. It then returns the
// status of the most up-to-date of these replicas. Otherwise it returns nil.
func (s *Slot) survivorToForce() *replicas.Status {
	if s.Changing() || len(s.Replicas) == 0 {
		return nil
	}
	// Every survivor must be running, and none may know a leader.
	for _, r := range s.Replicas {
		if status := s.statusOf(r); status == nil || status.Leader != "" || isStartingUp(status) {
			return nil
		}
	}
	survivor := s.statusOf(s.mostUpToDate(s.Replicas))
	if len(s.Replicas) > len(survivor.Configuration.Voters)/2 {
		return nil // the replicas can elect a leader by themselves
	}
	return survivor
}

// forceStep returns the step that makes a survivor replace its Raft configuration with the replicas in the catalog.
func (s *Slot) forceStep(survivor *replicas.Status) Step {
	name := replicas.NameOf(survivor.HostID, survivor.Number)
	if len(s.Replicas) > 1 {
		text := fmt.Sprintf("slot %d continues with the %d remaining replicas", s.Number, len(s.Replicas))
		return s.actionStep(survivor, replicas.ForceMembers, name, text)
	}
	text := fmt.Sprintf("slot %d continues with only the replica on %s", s.Number, survivor.HostID)
	return s.actionStep(survivor, replicas.ForceSingleMember, name, text)
}
