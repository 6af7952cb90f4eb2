package scenario

import (
	"cmp"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSmallSeedsAreSmallAndDrawAllThatLargeSeedsDraw(t *testing.T) {
	if testing.Short() {
		t.Skip("rare features appear only among thousands of scenarios, which take seconds to draw")
	}
	const seeds = 1000
	rows := allFeatures()
	type census struct {
		met                              map[string]bool
		features, hosts, faults, seconds float64
		seeds                            float64
	}
	count := func(first uint64) census {
		c := census{met: map[string]bool{}}
		for seed := first; seed < first+seeds; seed++ {
			s := Draw(seed)
			require.Equal(t, seed, s.Seed)
			require.NoError(t, s.Validate(), "seed %d", seed)
			require.NoError(t, s.Workload.Validate(), "seed %d", seed)
			for _, f := range rows {
				if f.name != "" && f.has(s) {
					c.met["feature "+f.name] = true
				}
			}
			for _, kind := range s.Kinds() {
				c.met["fault "+string(kind)] = true
			}
			if isPairSeed(seed) {
				assert.LessOrEqual(t, s.countFeatures(), 20, "seed %d", seed)
				continue // it has more features and fewer faults on purpose
			}
			c.seeds++
			c.features += float64(s.countFeatures())
			c.hosts += float64(len(slices.DeleteFunc(s.Topology.Hosts(), func(h Host) bool { return !h.Serves() })))
			if IsSmall(seed) && (s.FaultyPhase == schedulePhase || turnOf(seed) != nil) {
				continue // it has few faults on purpose, because its operations would not succeed otherwise
			}
			for _, f := range s.Faults {
				c.faults += float64(cmp.Or(f.Aim, &Aim{Times: 1}).Times)
			}
			c.seconds += s.FaultyPhase.Seconds()
		}
		c.features, c.hosts, c.faults, c.seconds = c.features/c.seeds, c.hosts/c.seeds, c.faults/c.seeds, c.seconds/c.seeds
		t.Logf("from seed %d on: %.1f features, %.1f hosts, %.1f faults in %.0f s", first, c.features, c.hosts,
			c.faults, c.seconds)
		return c
	}
	large, small := count(1), count(SmallSeeds+1)
	for name := range large.met {
		assert.True(t, small.met[name], "no small seed has the %s", name)
	}
	assert.Less(t, small.features, 3.5)
	assert.Less(t, small.hosts, 9.0)
	assert.Greater(t, small.faults/small.seconds, 1.8*large.faults/large.seconds)
}

func TestASmallSeedIsDrawnFromItsNumberAlone(t *testing.T) {
	for seed := SmallSeeds; seed < SmallSeeds+20; seed++ {
		require.Equal(t, drawOnce(seed), Draw(seed))
	}
	require.False(t, IsSmall(99991231_00000), "the first seed of a night")
}

func TestAReplacementLeavesNoFaultOfAnEarlierSpare(t *testing.T) {
	require.NoError(t, Draw(1000002082250080).Validate())
}

func TestABatchSizeGoesWithItsFunction(t *testing.T) {
	for _, edge := range Draw(1000002082250031).Workload.Network.Edges {
		require.False(t, edge.BatchSize > 0 && edge.Format == "", "%+v", edge)
	}
}

func TestTwoDataCentersAddNoLossToAShortageThatExcludesIt(t *testing.T) {
	for seed := range uint64(20) {
		s := Steady()
		s.Seed, s.Topology.Together, s.Topology.Tiebreaker, s.Topology.Consoles = seed, true, true, 1
		s.Shortage = &Shortage{Resident: ShapeDeduplication}
		require.True(t, s.canLoseDispensable())
		require.Empty(t, s.endWithDataCenters().Losses)
	}
}
