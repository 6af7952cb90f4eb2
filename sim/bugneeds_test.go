package sim_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/sim"
	"chasqui/sim/bugs"
	"chasqui/sim/scenario"
)

// TestEveryFaultIsNeededByABug checks that for each kind of fault there is a bug that is said to show only with it, or
// with others of its sort, and that bugs name only kinds and scenarios that there are.
func TestEveryFaultIsNeededByABug(t *testing.T) {
	kinds := []string{string(scenario.Failpoint)}
	for _, kind := range scenario.FaultKinds() {
		kinds = append(kinds, string(kind.Kind))
	}
	all, err := bugs.All()
	require.NoError(t, err)
	needed := map[string]bool{}
	for _, bug := range all {
		for _, kind := range bug.Needs {
			require.Contains(t, kinds, kind, bug.Name)
			needed[kind] = true
		}
		if bug.Scenario != "" {
			_, err := scenario.Named(bug.Scenario)
			require.NoError(t, err, bug.Name)
		}
	}
	for _, kind := range kinds {
		switch scenario.FaultKind(kind) {
		case scenario.LyingDisk, scenario.StaleRead: // beyond the model: the product as it is does not survive them
		default:
			require.True(t, needed[kind], "no bug needs %s", kind)
		}
	}
}

// A hunt passes over the seeds that lack what a bug needs. If all of them do, it misses the bug without a single run.
func TestTheHuntForEachBugRunsASeed(t *testing.T) {
	const seedsMax = 1000
	all, err := bugs.All()
	require.NoError(t, err)
	drawn := map[uint64]*scenario.Scenario{}
	for _, bug := range all {
		hunt := sim.Hunt{Needs: bug.Needs, Features: bug.Features}
		if bug.Scenario != "" {
			named, err := scenario.Named(bug.Scenario)
			require.NoError(t, err)
			require.False(t, hunt.PassesOver(named), "%s needs what its scenario lacks", bug.Name)
			continue
		}
		first := uint64(1)
		if bug.Seeds != "" && testing.Short() {
			// Drawing seeds of the other sizes takes seconds. Large seeds have other faults, but the same features.
			hunt.Needs = nil
		} else if bug.Seeds != "" {
			first = scenario.Size(bug.Seeds).Seed(first)
		}
		for seed := first; ; seed++ {
			require.Less(t, seed-first, uint64(seedsMax), "no seed has what %s needs", bug.Name)
			if drawn[seed] == nil {
				drawn[seed] = scenario.Draw(seed)
			}
			if !hunt.PassesOver(drawn[seed]) {
				break
			}
		}
	}
}
