package scenario

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyTheLastRoundOfAStormLeavesDamage(t *testing.T) {
	const lastRound = firstFault + transientRounds*roundLength
	for seed := StormSeeds; seed < StormSeeds+30; seed++ {
		s := Draw(seed)
		require.Equal(t, seed, s.Seed)
		require.Equal(t, s, Draw(seed))
		require.NoError(t, s.Validate(), "seed %d", seed)
		require.NoError(t, s.Workload.Validate(), "seed %d", seed)
		require.False(t, s.HasEnding(), "seed %d", seed)
		require.Empty(t, s.Versions, "seed %d", seed)
		require.True(t, s.hasPlainQueues(), "seed %d", seed)
		require.Len(t, s.RoundRemovals(), transientRounds, "seed %d", seed)
		rounds := map[int]bool{}
		for _, f := range s.Faults {
			if f.At < lastRound {
				rounds[int((f.At-firstFault)/roundLength)] = true
				require.True(t, f.Kind.row().isTransient() && !f.Stays, "seed %d: %v", seed, f)
			}
		}
		require.Len(t, rounds, transientRounds, "seed %d", seed)
	}
}
