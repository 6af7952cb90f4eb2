package scenario

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAMixedBatchLeavesNoSeedOut(t *testing.T) {
	const s, storm = SmallSeeds, StormSeeds
	for mix, want := range map[Mix][]uint64{
		{}:                      {7, 8, 9},
		{Small: 50}:             {s + 7, 7, s + 8, 8},
		{Small: 75}:             {s + 7, s + 8, s + 9, 7, s + 10},
		{Small: 100}:            {s + 7, s + 8, s + 9},
		{Storms: 100}:           {storm + 7, storm + 8},
		{Storms: 50, Small: 25}: {storm + 7, s + 7, storm + 8, 7, storm + 9, s + 8},
	} {
		require.NoError(t, mix.Validate())
		for place, seed := range want {
			require.Equal(t, seed, mix.Seed(7, uint64(place)), "%+v", mix)
		}
	}
	for _, mix := range []Mix{{Storms: -1}, {Small: -1}, {Small: 101}, {Storms: 60, Small: 41}} {
		require.Error(t, mix.Validate(), "%+v", mix)
	}
}

func TestAHundredSeedsHaveThePercentagesOfTheirMix(t *testing.T) {
	mix, counts := DefaultMix(), map[Size]int{}
	for place := range uint64(100) {
		counts[SizeOf(mix.Seed(1, place))]++
	}
	require.Equal(t, map[Size]int{Storm: mix.Storms, Small: mix.Small, Large: 100 - mix.Storms - mix.Small}, counts)
}
