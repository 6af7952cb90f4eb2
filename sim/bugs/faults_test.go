package bugs_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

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

// TestTheCatalogueNeedsOnlyWhatSeedsDraw matters because a hunt passes over all other seeds.
func TestTheCatalogueNeedsOnlyWhatSeedsDraw(t *testing.T) {
	all, err := bugs.All()
	require.NoError(t, err)
	for seed := uint64(1); seed <= 1000 && len(all) > 0; seed++ {
		has := scenario.Draw(seed).Features()
		all = slices.DeleteFunc(all, func(b bugs.Bug) bool {
			return !slices.ContainsFunc(b.Features, func(name string) bool { return !slices.Contains(has, name) })
		})
	}
	for _, bug := range all {
		t.Errorf("%s: no seed has all of %v", bug.Name, bug.Features)
	}
}
