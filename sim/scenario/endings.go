package scenario

import (
	"slices"

	"chasqui/sim/world"
)

// Some endings test the cluster itself, after the clients are done. They need no feature of clients, and their cost
// grows with the number of hosts. So most of them run in small seeds. The other endings, such as backups and sleeps,
// check what the features have stored, and stay in the large seeds.

// clusterEndings names the endings that test the cluster itself.
var clusterEndings = []string{"core", "catch-up", "still-leaders", "relapses", "restarts",
	LossHosts, LossCatalog, LossMetadataHost, LossDispensable}

const (
	// Of so many large seeds in a row, the first keeps all its cluster endings.
	allEndingsEvery = 3
	// smallEndingChance is the share of the small seeds that keep one besides their features, if they have drawn any.
	smallEndingChance = 0.75
)

func (f *feature) isClusterEnding() bool { return slices.Contains(clusterEndings, f.name) }

// thinEndings removes the cluster endings from most large seeds. An ending stays if another feature needs it.
func (s *Scenario) thinEndings() *Scenario {
	if s.Seed%allEndingsEvery == 1 {
		return s
	}
	for _, f := range slices.Backward(features) {
		if !f.isClusterEnding() || !f.has(s) {
			continue
		}
		without := *s
		without.take(f.remove)
		if len(without.Features()) == len(s.Features())-1 && without.Validate() == nil {
			*s = without
		}
	}
	return s
}

// extraEnding returns the cluster ending that a small seed keeps besides the features that it has picked, or none. The
// rows are the features that it has drawn, in random order.
func extraEnding(seed uint64, rows []feature) []feature {
	at := slices.IndexFunc(rows, func(f feature) bool { return f.isClusterEnding() })
	if at < 0 || world.Stream(seed, "small/ending").Float64() >= smallEndingChance {
		return nil
	}
	return rows[at : at+1]
}
