package scenario

import (
	"cmp"
	"math/rand/v2"
	"reflect"
	"slices"
	"time"

	"chasqui/sim/workload"
	"chasqui/sim/world"
)

// SmallSeeds + n is the small seed number n, for each n below SmallSeeds.
const SmallSeeds uint64 = 1e15

// IsSmall reports whether a seed draws a small scenario: few hosts and slots, few features, and dense faults.
func IsSmall(seed uint64) bool { return seed/SmallSeeds == 1 }

// size has the bounds in which the draws of small and large seeds differ.
type size struct {
	faultyMin, faultyMax, lastingMax time.Duration
	faultsMin                        int
	quietChance                      float64
	// sharpChance is the share of the seeds with a repeated fault, and the share with aimed faults.
	sharpChance float64
}

var (
	large = size{faultyMin: 15 * time.Second, faultyMax: 35 * time.Second, lastingMax: 12 * time.Second, faultsMin: 1,
		quietChance: 0.1, sharpChance: 0.3}
	// The faults of folders need a phase of more than 11 seconds.
	small = size{faultyMin: 12 * time.Second, faultyMax: 14 * time.Second, lastingMax: 4 * time.Second, faultsMin: 7,
		sharpChance: 0.75}
)

const (
	// smallRate is the requests per second of a small seed. Requests cost more than the start of hosts and idle time.
	smallRate = 20
	// smallFeatures is the most features with which a small seed keeps its second feature.
	smallFeatures = 3
	// candidatesMax bounds the search for a scenario with a feature. The rarest feature is in about 1 scenario of 200.
	candidatesMax = 500
)

// drawSmall picks a feature, each with the same chance, and draws scenarios until one has it. It picks a second feature
// of that scenario and often an ending, and removes all that these do not need. So a row need not say what its feature
// depends on.
func drawSmall(seed uint64) *Scenario {
	if t := turnOf(seed); t != nil {
		return t.draw(seed)
	}
	rows, random := rankedFeatures(seed), world.Stream(seed, "small")
	for tried := 0; ; tried++ {
		s := drawCandidate(random)
		if !rows[tried/candidatesMax].has(s) {
			continue
		}
		rows = slices.DeleteFunc(rows, func(f feature) bool { return !f.has(s) })
		s.Seed = seed
		ending := extraEnding(seed, rows)
		s.reduceTo(slices.Concat(rows[:min(2, len(rows))], ending))
		if s.countFeatures() > smallFeatures+len(ending) {
			s.reduceTo(slices.Concat(rows[:1], ending))
		}
		workload.DrawRates(&s.Workload, random, smallRate)
		s.Recovery = s.recoveryBound()
		if s.BackupSchedule != nil && s.aimAtSchedule() {
			return s
		}
		return s.sharpen(small)
	}
}

func drawCandidate(random *rand.Rand) *Scenario {
	return drawOn(random.Uint64(), small, Topology{Balancers: 1 + random.IntN(3)/2, Frontends: 1 + random.IntN(2),
		Backends: 3, Slots: 2})
}

// pickableFeatures returns the features that a small seed can pick.
func pickableFeatures() []feature {
	return slices.DeleteFunc(allFeatures(), func(f feature) bool { return f.name == "" || f.isCommon })
}

// countFeatures returns how many of the pickableFeatures a scenario has.
func (s *Scenario) countFeatures() int {
	return len(slices.DeleteFunc(pickableFeatures(), func(f feature) bool { return !f.has(s) }))
}

// rankedFeatures returns the pickableFeatures in a random order. A new row does not change the order of the others.
func rankedFeatures(seed uint64) []feature {
	rows, ranks := pickableFeatures(), map[string]uint64{}
	for _, f := range rows {
		ranks[f.name] = world.Stream(seed, "small/"+f.name).Uint64()
	}
	slices.SortFunc(rows, func(a, b feature) int { return cmp.Compare(ranks[a.name], ranks[b.name]) })
	return rows
}

// reduceTo removes what some features do not need. A producer stays, so that the history has messages to judge.
func (s *Scenario) reduceTo(wanted []feature) {
	optional := func(rows []feature) []Removal {
		return removalsOf(slices.DeleteFunc(slices.Clone(rows), func(f feature) bool { return f.staysSmall }))
	}
	// A queue of any kind may be the last.
	queues, random := s.QueueRemovals(), world.Stream(s.Seed, "small-queues")
	random.Shuffle(len(queues), func(i, j int) { queues[i], queues[j] = queues[j], queues[i] })
	for _, remove := range slices.Concat(optional(features), queues, optional(clientFeatures()), optional(features)) {
		smaller := *s
		remove(&smaller)
		if !slices.ContainsFunc(wanted, func(f feature) bool { return !f.has(&smaller) }) &&
			!reflect.DeepEqual(&smaller, s) && len(smaller.Workload.Producers) > 0 &&
			smaller.Validate() == nil && smaller.Workload.Validate() == nil {
			*s = smaller
		}
	}
}
