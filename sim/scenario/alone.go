package scenario

import (
	"slices"
	"time"

	"chasqui/sim/workload"
	"chasqui/sim/world"
)

const (
	// aloneChance is the share of the seeds that begin with one machine.
	aloneChance = 0.04
	// newcomers is how many machines join it.
	newcomers = 2
	// growthPhase covers the copying and the votes of the newcomers.
	growthPhase = 26 * time.Second
	// abandonedWithin is shorter than the time for which newcomers must keep up before they vote.
	abandonedWithin = 8 * time.Second
	// wrongClock names the workload that ends the seeds in which the machine stays alone.
	wrongClock = "wrong-clock"
	// oldCopy names the workload that ends half of the seeds in which the growth is not abandoned.
	oldCopy = "old-copy"
)

// aloneFeatures are the features of clusters and operators that a seed with one machine keeps.
var aloneFeatures = []string{"serve", "host-keys", "backlog", "stored-bodies", "access-keys", "migrations",
	"rebalancing", "small-limits", "small-memory", "mistakes", earlySpillName, scheduledBackupsName,
	reservationsName,
	declaredQueuesName, takesName}

// Alone reports whether the cluster begins with one machine of "chasqui serve --alone".
func (t *Topology) Alone() bool { return t.Together && t.Metadata == 1 }

// canGrow reports whether the cluster can have the fault Growth.
func (s *Scenario) canGrow() bool { return s.Topology.Alone() && s.Topology.SpareMetadata == newcomers }

// canEndWithOldCopy reports whether a single machine grows, and no later finale needs all three machines.
func (s *Scenario) canEndWithOldCopy() bool {
	without := *s
	without.Workloads = nil
	return slices.Contains(s.Kinds(), Growth) && !without.HasEnding() && s.BackupSchedule == nil
}

// beginsAlone reports whether a seed has one machine at first.
func beginsAlone(seed uint64) bool {
	return (!IsSmall(seed) || turnOf(seed) == nil) && world.Stream(seed, "draw/alone").Float64() < aloneChance
}

// drawAlone draws a scenario for three machines, and lets only the first begin. The others mostly join under the
// faults. No disk is damaged, because it may have the only copy.
func drawAlone(seed uint64) *Scenario {
	d := &drawer{size: small, random: world.Stream(seed, "alone")}
	for d.Scenario == nil || !d.Topology.Together {
		d.Scenario = drawCandidate(d.random)
	}
	d.Seed = seed
	others := slices.DeleteFunc(slices.Clone(features), func(f feature) bool {
		return f.name == "" || slices.Contains(aloneFeatures, f.name)
	})
	for _, remove := range removalsOf(others) {
		remove(d.Scenario)
	}
	if IsSmall(seed) {
		rows := slices.DeleteFunc(rankedFeatures(seed), func(f feature) bool { return !f.has(d.Scenario) })
		d.reduceTo(rows[:1])
		workload.DrawRates(&d.Workload, d.random, smallRate)
	}
	d.take(func(s *Scenario) {
		s.editFaults(func(f *Fault) bool {
			// The faults of a small seed are stretched to fill growthPhase.
			f.At = firstFault + 2*(f.At-firstFault)
			leaps := f.Kind == WallJump && max(f.Arg, -f.Arg) >= leap.Milliseconds() // needs a majority
			return !f.Stays && !leaps && !f.Kind.is(movesHosts|losesDisks|damagesData)
		})
		s.Topology.Metadata, s.Topology.SpareMetadata, s.Topology.Spares = 1, newcomers, 0
		s.Haste, s.FaultyPhase = false, growthPhase
	})
	if variant := d.random.IntN(6); variant > 0 {
		growth := Fault{Kind: Growth, At: d.moment(firstFault, 2*firstFault)}
		if variant <= 2 {
			growth.Arg = d.between(time.Second, abandonedWithin).Milliseconds()
		}
		d.Faults = append(d.Faults, growth)
		if variant > 2 && d.random.IntN(2) == 0 && d.canEndWithOldCopy() {
			d.Workloads = append(d.Workloads, oldCopy)
		}
	} else if !d.HasEnding() {
		d.Workloads = append(d.Workloads, wrongClock)
	}
	d.Topology.Consoles, d.Recovery = max(1, d.consoles()), d.recoveryBound()
	return d.sharpen(small)
}
