package liveness

import (
	"slices"
	"time"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
)

const (
	// relapseWatched is how long each fault stays after servesWithin.
	relapseWatched = 3 * time.Second
	// remission is the time without faults in which hosts notice that all is well again.
	remission = 6 * time.Second
)

// relapse lets a fault hit the leader of a group until a host has had it twice. A host that has failed seldom leads
// again unless its successors fail too.
func (l *Liveness) relapse(r *scenario.Relapse) {
	random, hits := l.World.Stream("relapse"), map[*cluster.Member]int{}
	for again := false; !again; {
		leader := l.Cluster.Member(l.Cluster.Witness.Leader(r.Group))
		followers := slices.DeleteFunc(slices.Clone(l.groups[r.Group]), func(m *cluster.Member) bool { return m == leader })
		if leader == nil || len(followers) < 2 {
			l.FailPreparation(outcome.RuleLeaders, r.Group+" lacks a leader with two followers", l.Cluster.Ailment())
			return
		}
		hits[leader]++
		again = hits[leader] > 1
		f := scenario.Fault{Kind: r.Kind, Arg: r.Arg, On: []string{leader.Spec.Name}}
		if r.OneLink {
			f.And = []string{followers[random.IntN(len(followers))].Spec.Name}
		}
		l.plan = &scenario.Liveness{Staying: []scenario.Fault{f}}
		l.inWorld(l.beginStaying)
		kept := l.judge(relapseWatched)
		l.inWorld(l.Heal)
		l.Operator.Sleep(remission)
		if !kept || !l.holds(outcome.RuleCatchesUp, l.AwaitReplicas()) {
			return
		}
	}
}
