package liveness

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
)

// ruleMoves: a slot moves messages to available queues while the target of another move has no quorum.
const ruleMoves = "moves-independent"

const (
	// movesWithin is how long the healthy move may take. It allows for an election in its slot.
	movesWithin = 5 * time.Second
	// outageFor is how long the target has no quorum. Its hosts must not be replaced meanwhile.
	outageFor = cluster.ReplaceAfter - 2*time.Second
	// stallLead is the time between the starts of the two moves, and movesInterval between two looks at the second.
	stallLead, movesInterval = 300 * time.Millisecond, 200 * time.Millisecond
)

// outage is the loss of a slot's quorum, which another slot survives with its leader.
type outage struct {
	healthy, unavailable string
	victims              []*cluster.Member
}

// stalledMoves names the queues of the check. All but unavailableTarget are in the healthy slot.
type stalledMoves struct{ stalledSource, unavailableTarget, source, target string }

// stallAMove lets one slot begin two moves of dead letters, of which the first cannot end.
func (l *Liveness) stallAMove() {
	t := &l.Scenario.Topology
	_, hasRelease := scenario.ReleaseOf(l.Scenario.Versions)
	queuesStay := t.MigrateEvery == 0 && !t.Rebalances
	if hasRelease || !queuesStay || t.Together || l.Scenario.Yields {
		return
	}
	o := l.findOutage("", "")
	if o == nil {
		return
	}
	client := workload.NewProbe(l.Operator, "moves", cluster.Endpoint, l.frontends()[0].Spec.HTTP(), l.key)
	defer client.Close()
	queues, err := l.prepareMoves(client, o)
	if !l.holds(outcome.RuleServes, err) || queues == nil {
		return
	}
	o = l.findOutage(o.healthy, o.unavailable)
	if o == nil { // the leader has changed
		return
	}

	l.Cluster.Tell(o.victims, "fault", o.unavailable+" loses its quorum, and "+o.healthy+" has dead letters for it")
	var heal func()
	l.inWorld(func() { heal = l.Faults.Separate(o.victims, l.Cluster.Others(o.victims)) })
	healAt := l.Operator.Now() + outageFor
	l.World.After(outageFor, func() {
		heal()
		l.Balancing.Disturbed()
	})
	l.judgeMoves(client, queues, healAt)
	l.Operator.Sleep(max(0, healAt-l.Operator.Now()) + remission)
	l.holds(outcome.RuleCatchesUp, l.AwaitReplicas())
}

// findOutage returns an outage between two slots that get new queues, or nil. The slots may be given.
func (l *Liveness) findOutage(healthy, unavailable string) *outage {
	slots := slices.DeleteFunc(slices.Sorted(maps.Keys(l.queues)), func(group string) bool { return !isSlot(group) })
	for _, a := range slots {
		for _, b := range slots {
			if healthy != "" && (a != healthy || b != unavailable) {
				continue
			}
			if victims := chooseVictims(l.groups[b], l.groups[a], l.leaderOf(a).host); victims != nil {
				return &outage{healthy: a, unavailable: b, victims: victims}
			}
		}
	}
	return nil
}

// chooseVictims returns hosts without which the group lost has no quorum, while the group spared keeps its quorum and
// its leader. It returns nil if there are none.
func chooseVictims(lost, spared []*cluster.Member, leader *cluster.Member) []*cluster.Member {
	var victims, shared []*cluster.Member
	for _, m := range lost {
		if !slices.Contains(spared, m) {
			victims = append(victims, m)
		} else if m != leader {
			shared = append(shared, m)
		}
	}
	victims = append(victims, shared[:min(len(shared), (len(spared)-1)/2)]...)
	needed := (len(lost) + 1) / 2
	if leader == nil || len(victims) < needed {
		return nil
	}
	return victims[:needed]
}

// prepareMoves creates the queues, and gives each source a message whose next receive makes it a dead letter. It
// returns nil if new queues are not placed in the two slots.
func (l *Liveness) prepareMoves(client *workload.Probe, o *outage) (*stalledMoves, error) {
	inSlot := map[string][]string{}
	const inHealthy = 3
	for made := 0; len(inSlot[o.healthy]) < inHealthy || len(inSlot[o.unavailable]) == 0; made++ {
		if made == inHealthy*queuesPerSlot*len(l.queues) {
			return nil, nil
		}
		queue := fmt.Sprint("moves-", made)
		if err := l.persist(func() error {
			slot, err := l.makeQueue(client, queue)
			if err == nil {
				inSlot[slot] = append(inSlot[slot], queue)
			}
			return err
		}); err != nil {
			return nil, err
		}
	}
	healthy := inSlot[o.healthy]
	q := &stalledMoves{stalledSource: healthy[0], unavailableTarget: inSlot[o.unavailable][0], source: healthy[1],
		target: healthy[2]}
	if err := l.persist(func() error { return client.Exhaust(q.stalledSource, q.unavailableTarget) }); err != nil {
		return nil, err
	}
	return q, l.persist(func() error { return client.Exhaust(q.source, q.target) })
}

// persist repeats a step on a healthy cluster, for at most preparedWithin.
func (l *Liveness) persist(step func() error) error {
	for until := l.Operator.Now() + preparedWithin; ; l.Operator.Sleep(busyPause) {
		err := step()
		if err == nil {
			return nil
		}
		if l.Operator.Now() > until {
			return fmt.Errorf("no fault is left, and after %v a new queue does not work: %w", preparedWithin, err)
		}
	}
}

// judgeMoves begins the two moves, and watches the second until the outage ends. It judges only responses: a request
// that fails says nothing about the move.
func (l *Liveness) judgeMoves(client *workload.Probe, q *stalledMoves, healAt time.Duration) {
	if _, err := client.Poll(q.stalledSource); err != nil {
		return
	}
	l.Operator.Sleep(stallLead)
	if _, err := client.Poll(q.source); err != nil {
		return
	}
	for due := l.Operator.Now() + movesWithin; l.Operator.Now() < healAt; l.Operator.Sleep(movesInterval) {
		isLate := l.Operator.Now() > due
		arrived, err := client.Poll(q.target)
		switch {
		case err != nil:
		case arrived:
			l.holds(ruleMoves, nil)
			return
		case isLate:
			l.holds(ruleMoves, fmt.Errorf("the dead letter of %s has not reached %s in the same slot within %v, while that "+
				"of %s waits for the unavailable queue %s", q.source, q.target, movesWithin, q.stalledSource, q.unavailableTarget))
			return
		}
	}
}
