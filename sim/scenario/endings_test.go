package scenario

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestABatchHasEachClusterEndingRegularlyAndMostlyInSmallSeeds(t *testing.T) {
	if testing.Short() {
		t.Skip("draws hundreds of small seeds, which takes seconds")
	}
	const seeds, seedsPerEnding = 1000, 250
	counts := map[Size]map[string]int{Small: {}, Large: {}}
	for place := range uint64(seeds) {
		if seed := DefaultMix().Seed(1, place); !IsStorm(seed) {
			s := Draw(seed)
			require.NoError(t, s.Validate(), "seed %d", seed)
			for _, name := range s.Features() {
				counts[SizeOf(seed)][name]++
			}
		}
	}
	inSmall, inLarge := 0, 0
	for _, name := range clusterEndings {
		small, large := counts[Small][name], counts[Large][name]
		t.Logf("%s: %d small and %d large seeds", name, small, large)
		assert.GreaterOrEqual(t, small+large, seeds/seedsPerEnding, name)
		inSmall += small
		inLarge += large
	}
	assert.Greater(t, inSmall, inLarge)
}
