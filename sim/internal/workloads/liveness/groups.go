package liveness

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/outcome"
	"chasqui/sim/witness"
)

const (
	// catchUpWithin is how long a replica may stay behind. A group that changes its members has PlacedTime.
	catchUpWithin = 30 * time.Second
	// vacantMax is how long a group may be without a leader while it is watched: a handover between slow disks.
	vacantMax = 3 * time.Second
	// replicaInterval is the polling interval for the hosts' metrics, and leaderInterval for their logs.
	replicaInterval, leaderInterval = 3 * time.Second, 50 * time.Millisecond
)

func isSlot(group string) bool { return strings.HasPrefix(group, "slot-") }

func isShard(group string) bool { return strings.HasPrefix(group, witness.CatalogGroup+"-") }

// AwaitReplicas waits until all hosts are ready, no group changes its members, and each replica has applied what its
// leader has committed.
func (l *Liveness) AwaitReplicas() error {
	began := l.Operator.Now()
	for placedAt := began; ; l.Operator.Sleep(replicaInterval) {
		placed, err := l.checkReplicas()
		// Lost replicas of a host are replaced one after another, so a replica may wait for the move of another slot.
		if placed && l.Operator.Now() > placedAt+catchUpWithin/2 {
			placed = l.checkMoves() == nil
		}
		now := l.Operator.Now()
		if !placed {
			placedAt = now
		}
		if err == nil {
			if placedAt > began {
				l.Excuse(outcome.UnplacedReplicas, began, placedAt, now > began+catchUpWithin)
			}
			return nil
		}
		if now > placedAt+catchUpWithin || now > began+cluster.PlacedTime {
			return fmt.Errorf("%v after the end of all faults, %w", (now - began).Round(time.Second), err)
		}
	}
}

// checkReplicas notes the hosts of each group, and returns what is not yet as it should be. placed says that the
// reason is a replica that is behind.
func (l *Liveness) checkReplicas() (placed bool, err error) {
	hosts := slices.DeleteFunc(l.Cluster.Servers(), func(m *cluster.Member) bool { return m.Off() || !m.Spec.KeepsData() })
	pages := map[*cluster.Member]cluster.Metrics{}
	l.groups = map[string][]*cluster.Member{}
	for _, m := range hosts {
		if pages[m], err = l.Cluster.Scrape(m); err != nil && !m.Removing { // it counts only while a leader names it
			return false, fmt.Errorf("%s shows no metrics: %w", m.Spec.Name, err)
		}
		for _, line := range pages[m]["chasqui_raft_term"].GetMetric() {
			l.groups[line.Label[0].GetValue()] = nil
		}
	}
	committed, groups := map[string]float64{}, slices.Sorted(maps.Keys(l.groups))
	for _, group := range groups {
		leader := l.leaderOf(group).host
		if pages[leader].Sum("chasqui_raft_is_leader", group) == 0 {
			return false, fmt.Errorf("%s has no leader", group)
		}
		members := l.membersOf(group, leader, pages[leader])
		if l.isChanging(group, len(members)) || len(slices.Compact(slices.Clone(members))) < len(members) ||
			slices.ContainsFunc(members, (*cluster.Member).Off) {
			return false, fmt.Errorf("%s has replicas on %s", group, cluster.NamesOf(members))
		}
		l.groups[group], committed[group] = members, pages[leader].Sum("chasqui_raft_commit_index", group)
	}
	for _, group := range groups {
		for _, m := range l.groups[group] {
			applied := func() float64 { return pages[m].Sum("chasqui_raft_applied_index", group) }
			if applied() >= committed[group] {
				continue
			}
			l.Operator.Sleep(time.Second) // a follower learns of a commit after its leader
			if pages[m], err = l.Cluster.Scrape(m); err != nil {
				return false, fmt.Errorf("%s shows no metrics: %w", m.Spec.Name, err)
			}
			if applied() < committed[group] {
				return true, fmt.Errorf("%s has applied %v of the %v entries of %s", m.Spec.Name, applied(), committed[group],
					group)
			}
		}
	}
	for _, m := range hosts {
		if _, err := l.Cluster.AskAdmin(m, "/readyz"); err != nil && !m.Removing {
			return false, err
		}
	}
	return false, l.checkMoves()
}

// isChanging reports whether a group has one member more or less than in a stable state.
func (l *Liveness) isChanging(group string, members int) bool {
	stable := l.Scenario.Topology.Metadata
	if strings.HasPrefix(group, "slot-") {
		stable = l.Scenario.Topology.ReplicaCount()
	}
	return members%2 != stable%2
}

// checkMoves returns an error while a replica joins a slot. Metrics do not show that it has no vote yet.
func (l *Liveness) checkMoves() error {
	operator := cmp.Or(l.Cluster.HostOperator(), l.Cluster.LastOperator())
	if operator == nil || l.Cluster.OperatorBusy {
		return nil
	}
	said := operator.Status()
	status, ok := cluster.ReadPlacement(said)
	if !ok {
		return fmt.Errorf("the status has no slots: %.300s", said)
	}
	for _, slot := range status.Slots {
		if slot.Moving {
			return fmt.Errorf("slot %d changes its members: %s", slot.Slot, strings.Join(status.Placement, "; "))
		}
	}
	return nil
}

// membersOf reads the hosts of a group's replicas from the metrics of its leader. They are in the topology's order.
func (l *Liveness) membersOf(group string, leader *cluster.Member, page cluster.Metrics) []*cluster.Member {
	members := []*cluster.Member{leader}
	for _, line := range page["chasqui_raft_follower_lag_entries"].GetMetric() {
		if line.Label[0].GetValue() == group {
			name, _, _ := strings.Cut(line.Label[1].GetValue(), "#") // the number of the replica follows
			members = append(members, l.Cluster.Member(name))
		}
	}
	slices.SortFunc(members, func(a, b *cluster.Member) int { return a.Index - b.Index })
	return members
}

// reign is a leader with its term. The host is nil if the group has no leader.
type reign struct {
	host *cluster.Member
	term uint64
}

func (l *Liveness) leaderOf(group string) reign {
	term, over := l.Cluster.Witness.Term(group)
	if over {
		return reign{}
	}
	return reign{l.Cluster.Member(l.Cluster.Witness.Leader(group)), term}
}

// watchLeaders returns the first breach of outcome.RuleLeaders until the time end.
func (l *Liveness) watchLeaders(end time.Duration) error {
	reigns, vacant := map[string][]reign{}, map[string]time.Duration{}
	for ; l.Operator.Now() < end; l.Operator.Sleep(leaderInterval) {
		for _, group := range slices.Sorted(maps.Keys(l.groups)) {
			now, at := l.leaderOf(group), l.Operator.Now().Round(time.Millisecond)
			if now.host == nil {
				if vacant[group] += leaderInterval; vacant[group] > vacantMax {
					return fmt.Errorf("%s at %v: it has had no leader for %v", group, at, vacantMax)
				}
			}
			if now.host == nil || slices.Contains(reigns[group], now) {
				continue
			}
			if err := l.checkLeader(group, now.host, reigns[group]); err != nil {
				return fmt.Errorf("%s at %v: %w", group, at, err)
			}
			reigns[group] = append(reigns[group], now)
		}
	}
	return nil
}

// checkLeader judges the host that leads a group after some earlier reigns.
func (l *Liveness) checkLeader(group string, leader *cluster.Member, earlier []reign) error {
	faults := stayingFaults(l.plan.Staying)
	if len(earlier) == 0 {
		unfit := faults.checkLeader(leader, l.groups[group])
		if unfit == nil {
			return nil
		}
		if page, err := l.Cluster.Scrape(leader); err == nil { // a replica may have moved since the faults began
			if members := l.membersOf(group, leader, page); len(members) > 1 {
				return faults.checkLeader(leader, members)
			}
		}
		return unfit
	}
	before := earlier[len(earlier)-1].host
	// A leader may notice a hidden fault late, also just after the balancer has chosen it. A third move is flapping.
	if leader != before && len(earlier) <= 2 && faults.hideFrom(before, l.groups[group]) {
		l.ExcuseNow(outcome.HiddenLink, true)
		return faults.checkLeader(leader, l.groups[group])
	}
	if slices.ContainsFunc(earlier, func(r reign) bool { return r.host == leader }) {
		return fmt.Errorf("%s is elected again, after %s", leader.Spec.Name, before.Spec.Name)
	}
	evens := !leader.Spec.Tiebreaker && (isShard(group) || isSlot(group) && l.slotsLed(before)+1 >= l.slotsLed(leader))
	if before.Spec.Tiebreaker { // it leads only until another host is as fit
		return faults.checkLeader(leader, l.groups[group])
	}
	page, err := l.Cluster.Scrape(leader)
	if err != nil {
		return fmt.Errorf("%s becomes the leader, but cannot be reached: %w", leader.Spec.Name, err)
	}
	members := l.membersOf(group, leader, page)
	if len(members) > 1 && !slices.Equal(members, l.groups[group]) { // a replica moves to another host
		l.ExcuseNow(outcome.MovedLeader, !evens && faults.works(before))
		return nil
	}
	if !evens && faults.works(before) {
		return fmt.Errorf("%s takes the leadership from %s without a reason", leader.Spec.Name, before.Spec.Name)
	}
	return faults.checkLeader(leader, l.groups[group])
}

func (l *Liveness) slotsLed(m *cluster.Member) (count int) {
	for group := range l.groups {
		if isSlot(group) && l.leaderOf(group).host == m {
			count++
		}
	}
	return count
}
