package checkers

import (
	"fmt"
	"time"

	"chasqui/linearizability"
	"chasqui/sim/disk"
	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/harness"
	"chasqui/sim/scenario"
	"chasqui/sim/world"
)

// Backend hosts remember how busy their queues were. At the end of a run this is read from their disks, and compared
// with what clients did.

// rulePast: what hosts remember of their queues is what clients have done.
const rulePast = "past-true"

const (
	// pastRound is the time between two rounds of a host's history, and pastSlack how inexact it is.
	pastRound, pastSlack = 10 * time.Second, 2 * time.Second
	// witnessesMin is how many hosts must have watched a slot without a break: one may have been cut off from the
	// others.
	witnessesMin = 2
)

// remembered counts the sent messages of a slot. Each count is the highest that a host of the slot reports.
type remembered struct {
	// all is for the whole run, and calm for the time since the faults have ended, according to hosts that have watched
	// all of this time.
	all, calm uint64
	witnesses int
}

// Past compares the hosts' statistics of queues with the history.
type Past struct{ harness.Base }

// Check compares the messages that were sent. If the clocks differ a lot, hosts mistake new commands for old commands.
// The history does not say how many messages a network stores.
func (c *Past) Check() error {
	if !c.Clients.Drained() || c.Scenario.Versions != "" || c.Scenario.ClockBound() > pastSlack {
		return nil
	}
	slots, until := map[uint16]*remembered{}, c.rememberedUntil()
	for _, m := range c.Cluster.Members {
		c.recall(m, until, slots)
	}
	if len(slots) == 0 { // the run was too short
		return nil
	}
	said, calm := uint64(0), uint64(0)
	// The hosts of a removed cell may have stored nothing, and hosts watch an added slot only from their next round on.
	witnessed := len(slots) >= c.Scenario.SlotCount()
	for _, slot := range slots {
		said, calm, witnessed = said+slot.all, calm+slot.calm, witnessed && slot.witnesses >= witnessesMin
	}
	least, most := c.sends(c.Scenario.FaultyPhase+pastSlack, until-pastSlack) // recall permits a gap of pastSlack
	most += uint64(c.Clients.EpisodeMessages())
	c.Checked[rulePast]++
	if said > most && len(c.Scenario.Workload.Whole().Nodes) == 0 {
		c.Violate(
			rulePast,
			fmt.Sprintf("the hosts report that %d messages were sent, but clients tried to send only %d", said, most),
		)
	}
	if witnessed && calm < least {
		c.Violate(rulePast, fmt.Sprintf(
			"the hosts report that %d messages were sent since the faults ended, but %d were acknowledged", calm,
			least,
		))
	}
	return nil
}

// rememberedUntil returns when the latest round ended that a host has.
func (c *Past) rememberedUntil() (until time.Duration) {
	for _, m := range c.Cluster.Members {
		if rounds := c.past(m); len(rounds) > 0 {
			until = max(until, rounds[len(rounds)-1].at)
		}
	}
	return until
}

// pastCounts is what a host remembers of a time: how many messages were sent, by slot.
type pastCounts struct {
	at   time.Duration
	sent map[uint16]uint64
}

// past reads the statistics on a host's disk, unless a fault has damaged the disk.
func (c *Past) past(m *cluster.Member) (rounds []pastCounts) {
	if m.Disk == nil || m.Harm == cluster.Damaged || !m.Spec.Has(scenario.RoleBackend) {
		return nil
	}
	found, err := disk.Past(m.Disk.View())
	if err != nil {
		c.World.Fail(fmt.Errorf("read the queue history of %s: %w", m.Spec.Name, err))
	}
	for i := range found {
		round := pastCounts{
			time.Duration(found[i].AtMs)*time.Millisecond - time.Duration(world.Epoch) - m.Host.WallSkew(),
			map[uint16]uint64{},
		}
		for _, slot := range found[i].Slots {
			round.sent[slot.Number] += 0 // it was watched
			for _, change := range slot.Changes {
				round.sent[slot.Number] += change.Sent
			}
		}
		rounds = append(rounds, round)
	}
	return rounds
}

// recall adds what a host remembers until a time.
func (c *Past) recall(m *cluster.Member, until time.Duration, slots map[uint16]*remembered) {
	all, calm, watched := map[uint16]uint64{}, map[uint16]uint64{}, map[uint16]int{}
	last, rounds := c.Scenario.FaultyPhase, 0
	for _, round := range c.past(m) {
		if round.at > c.Scenario.FaultyPhase && round.at-last <= pastRound+pastSlack {
			last, rounds = round.at, rounds+1
		}
		for slot, sent := range round.sent {
			all[slot] += sent
			if last == round.at {
				calm[slot] += sent
				watched[slot]++
			}
		}
	}
	for slot, sent := range all {
		of := slots[slot]
		if of == nil {
			of = &remembered{}
			slots[slot] = of
		}
		of.all = max(of.all, sent)
		if until-last < pastSlack && watched[slot] == rounds {
			of.witnesses++
			of.calm = max(of.calm, calm[slot])
		}
	}
}

// sends returns how many messages were acknowledged that were sent in a time, and how many clients may have sent in the
// whole run.
func (c *Past) sends(from, until time.Duration) (least, most uint64) {
	queues := c.Scenario.Workload.Described()
	history := c.Recorder.History()
	for i := range history {
		op := &history[i]
		if op.Kind != linearizability.Send || op.Outcome == linearizability.Failed {
			continue
		}
		most += uint64(max(op.Tries, 1))
		stored := op.Outcome == linearizability.OK && op.DeduplicationID == "" // a send with an ID may be a duplicate
		if stored && !queues[op.Queue].Leaderless && op.Call > int64(from) && op.Return < int64(until) {
			least++
		}
	}
	return least, most
}
