package scenario

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// TestSeedsRunWhatUsersRun checks the share of the seeds of each size that have the features of a usual deployment.
func TestSeedsRunWhatUsersRun(t *testing.T) {
	const seeds, tolerance = 1000, 0.07
	firstSeeds := map[string]uint64{"large": 1}
	if !testing.Short() { // each of these takes many candidates to draw
		firstSeeds["small"] = SmallSeeds + 1
		firstSeeds["storm"] = StormSeeds + 1
	}
	wanted := map[string]float64{"serve": 0.5, earlySpillName: 1.0 / 3}
	for size, first := range firstSeeds {
		shares := map[string]float64{}
		for seed, counted := first, 0; counted < seeds; seed++ {
			if isPairSeed(seed) { // it aims at unusual states
				continue
			}
			counted++
			for _, name := range Draw(seed).Features() {
				shares[name] += 1.0 / seeds
			}
		}
		for name, share := range wanted {
			t.Logf("%.0f %% of the %s seeds have %s", 100*shares[name], size, name)
			assert.InDelta(t, share, shares[name], tolerance, "%s seeds with %s", size, name)
		}
	}
}
