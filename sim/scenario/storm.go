package scenario

import (
	"cmp"
	"slices"
	"time"

	"chasqui/linearizability"
	"chasqui/sim/witness"
	"chasqui/sim/workload"
	"chasqui/sim/world"
)

// A storm is a plain cluster under several rounds of faults. It boots and drains once for all of them, so it spends
// most of its CPU time while faults meet requests. Its faults are moderate: denser ones find bugs no sooner, because
// the cluster then serves nothing in most seconds.

// StormSeeds + n is the storm number n, for each n below SmallSeeds.
const StormSeeds = 2 * SmallSeeds

// IsStorm reports whether a seed draws a storm.
func IsStorm(seed uint64) bool { return seed/SmallSeeds == StormSeeds/SmallSeeds }

const (
	// Faults begin during the first roundFaulty of a round. In the rest of it, the cluster can serve again.
	roundLength, roundFaulty       = 10 * time.Second, 8 * time.Second
	roundFaultsMin, roundFaultsMax = 2, 5
	// transientRounds come before the last round, which has the faults of a small seed.
	transientRounds = 4
	// A fault that misses the backend hosts is drawn again up to targetRetries times. On the only balancer or frontend it
	// would mostly just stop the requests.
	targetRetries = 2
	// With this many threads, a request that hangs stops only a small part of the load.
	stormProducers, stormConsumers = 8, 6
	stormRate                      = 30
	// Consumers work and hide messages so briefly that they keep up with the producers, and the drain is short.
	stormThinkMs, stormVisibilitySeconds, stormWaitSeconds = 60, 3, 2
)

// drawStorm draws a storm. Only its last round damages disks or breaks hosts permanently, so the limits on such faults
// hold as in other seeds.
func drawStorm(seed uint64) *Scenario {
	d := &drawer{size: small, random: world.Stream(seed, "storm")}
	usesServe := seed%2 == 0
	for d.Scenario == nil || d.HasEnding() || d.Versions != "" || d.Topology.Tiebreaker {
		d.Scenario = drawCandidate(d.random)
		if d.Topology.Together != usesServe || !d.suitsStorm() {
			d.Scenario = nil
			continue
		}
		d.Seed = seed
		d.reduceTo([]feature{{has: (*Scenario).hasPlainQueues}})
	}
	d.mergeLeaders(witness.SlotGroup, d.Topology.Slots-1, witness.SlotGroup(0))
	d.Topology.Slots = 1 // so that each fault of a leader meets all requests
	d.stormClients()
	d.sharpen(small)

	lastRound, lastPhase := d.Faults, d.FaultyPhase
	var all []Fault
	var start time.Duration
	for range transientRounds {
		all = append(all, delayed(d.transientRound(), start)...)
		start += roundLength
	}
	d.Faults, d.FaultyPhase = append(all, delayed(lastRound, start)...), start+lastPhase
	slices.SortStableFunc(d.Faults, func(a, b Fault) int { return cmp.Compare(a.At, b.At) })
	return d.Scenario
}

// suitsStorm reports whether a scenario has frequent snapshots, and no fault that needs a calm cluster before it.
func (s *Scenario) suitsStorm() bool {
	needsCalm := slices.Contains(s.Kinds(), OldDisk) || s.twoRot() != nil
	return s.Topology.SnapshotEntries > 0 && !needsCalm && s.hasPlainQueues()
}

// hasPlainQueues reports whether clients send to a standard queue and to a FIFO queue that keep all their messages.
func (s *Scenario) hasPlainQueues() bool {
	has := func(fifo bool) bool {
		return slices.ContainsFunc(s.Workload.Queues, func(q workload.Queue) bool {
			sends := func(p workload.Producer) bool { return p.Queue == q.Name && p.Source == nil && !p.Posts }
			plain := !q.Exempt && !q.Leaderless && q.Delivery == linearizability.DeliveredAtLeastOnce
			return plain && q.FIFO() == fifo && slices.ContainsFunc(s.Workload.Producers, sends)
		})
	}
	return has(false) && has(true)
}

// stormClients divides the load among many threads, which keep the queues short.
func (d *drawer) stormClients() {
	plan := &d.Workload
	plan.Producers = repeatedTo(plan.Producers, stormProducers)
	plan.Consumers = repeatedTo(plan.Consumers, stormConsumers)
	workload.DrawRates(plan, d.random, stormRate)
	for i := range plan.Consumers {
		c := &plan.Consumers[i]
		c.ThinkMs = min(c.ThinkMs, stormThinkMs)
		c.WaitSeconds = min(max(c.WaitSeconds, 1), stormWaitSeconds)
		c.VisibilitySeconds = min(c.VisibilitySeconds, stormVisibilitySeconds)
	}
	for i := range plan.Queues {
		q := &plan.Queues[i]
		q.VisibilitySeconds = min(q.VisibilitySeconds, stormVisibilitySeconds)
	}
	d.Recovery = d.recoveryBound()
}

// repeatedTo appends the elements of a list again, in turn, until it has at least the given length.
func repeatedTo[T any](list []T, length int) []T {
	for i := 0; len(list) < length; i++ {
		list = append(list, list[i])
	}
	return list
}

// transientRound draws the faults of one round, as if it were the first. It has its own kinds of faults, of which one
// is repeated, and a fault that aims at elections.
func (d *drawer) transientRound() []Fault {
	d.Faults, d.FaultyPhase = nil, firstFault+roundFaulty
	var kinds []faultRow
	for len(kinds) == 0 {
		for _, k := range faultRows {
			if k.isTransient() && d.random.Float64() < kindChance {
				kinds = append(kinds, k)
			}
		}
	}
	count := roundFaultsMin + d.random.IntN(roundFaultsMax-roundFaultsMin+1)
	if d.Topology.Together { // each fault then hits all roles at once
		count /= 2
	}
	for range count {
		k := oneOf(d, kinds)
		f := d.transientFault(k)
		for retry := 0; retry < targetRetries && !d.hitsSlot(f); retry++ {
			f = d.transientFault(k)
		}
		if !f.Stays {
			d.Faults = append(d.Faults, f)
		}
	}
	d.repeat()
	d.aim(Election, firstFault)
	return d.Faults
}

// transientFault draws a fault that ends within its round.
func (d *drawer) transientFault(k faultRow) Fault {
	f := Fault{Kind: k.kind, At: d.moment(firstFault, d.FaultyPhase)}
	if k.kind.is(lasts | timed) {
		f.For = d.lasting()
	}
	k.draw(d, &f)
	f.For = min(f.For, firstFault+roundLength-f.At)
	return f
}

// hitsSlot reports whether a fault hits a backend host of a storm.
func (d *drawer) hitsSlot(f Fault) bool {
	hosts := append(d.all(RoleBackend), LeaderPrefix+witness.SlotGroup(0))
	isHost := func(name string) bool { return slices.Contains(hosts, name) }
	return f.Kind.is(everywhere) || slices.ContainsFunc(slices.Concat(f.On, f.And), isHost)
}

// isTransient reports whether a cluster is as before once such a fault has ended. Wrong clocks are not: their errors
// add up in ClockBound, and would weaken the checks of the whole run.
func (k faultRow) isTransient() bool {
	wrongClock := k.kind == WallJump || k.kind == ClockDrift
	return k.draw != nil && !k.kind.is(damagesData|losesDisks|movesHosts|needsVIP) && !wrongClock
}

// delayed moves some faults to a later time, and returns them.
func delayed(faults []Fault, by time.Duration) []Fault {
	for i := range faults {
		faults[i].At += by
	}
	return faults
}

// RoundEnds returns when each round of a storm but the last ends, and nothing for other scenarios.
func (s *Scenario) RoundEnds() (ends []time.Duration) {
	if !IsStorm(s.Seed) {
		return nil
	}
	for end := roundLength; end <= s.FaultyPhase-small.faultyMin; end += roundLength {
		ends = append(ends, firstFault+end)
	}
	return ends
}

// RoundRemovals returns a removal for each round of a storm but the last, and none for other scenarios. The later
// rounds take the place of a round that is removed. The removals must be used in their order.
func (s *Scenario) RoundRemovals() (removals []Removal) {
	for _, end := range slices.Backward(s.RoundEnds()) {
		start := end - roundLength
		removals = append(removals, func(s *Scenario) {
			var faults []Fault
			for _, f := range s.Faults {
				if f.At >= end {
					f.At -= roundLength
				} else if f.At >= start {
					continue
				}
				faults = append(faults, f)
			}
			s.Faults = faults
			s.FaultyPhase -= roundLength
		})
	}
	return removals
}
