package scenario

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// drawnSeeds has the results of drawOnce. No test of this package is parallel.
var drawnSeeds = map[uint64]*Scenario{}

// drawOnce is Draw for tests that do not change the scenario. They share it, because a pair seed of another round than
// the last one takes as long as hundreds of draws.
func drawOnce(seed uint64) *Scenario {
	if drawnSeeds[seed] == nil {
		drawnSeeds[seed] = Draw(seed)
	}
	return drawnSeeds[seed]
}

// arranges reports whether a scenario has what leads to a state.
func arranges(s *Scenario, state State) bool {
	t, kinds := &s.Topology, s.Kinds()
	switch state {
	case BacklogOnDisk:
		return 0 < t.OpenMessages && t.OpenMessages <= 4 && s.Workload.Consumers[0].RestMs > 0
	case EvenVoters:
		return t.ReplicaCount()%2 == 0
	case SubscriberAway:
		return slices.Contains(kinds, SubscriberDown)
	case DroppedLink:
		return slices.Contains(kinds, HalfOpen)
	}
	return t.SnapshotEntries > 0 && slices.Contains(kinds, Kill)
}

// A new feature fails this test until its pairs are drawn, or have a row in the table of impossible pairs.
func TestAny360SmallSeedsDrawEachPossiblePair(t *testing.T) {
	const seeds = 5 * roundSeeds * pairEvery // any five rounds have two complete rounds of each kind
	require.Equal(t, 360, seeds)
	firsts := []uint64{1, 20270516, 777}
	if testing.Short() {
		firsts = firsts[:1]
	}
	for _, first := range firsts {
		drawn := map[StatePair]bool{}
		isMissing := func(pair StatePair) bool { return !drawn[pair] && pair.Impossible() == "" }
		for seed := SmallSeeds + first; seed < SmallSeeds+first+seeds; seed++ {
			if !isPairSeed(seed) {
				continue
			}
			s := drawOnce(seed)
			require.NoError(t, s.Validate(), "seed %d", seed)
			require.NoError(t, s.Workload.Validate(), "seed %d", seed)
			for _, work := range s.Works() {
				for _, state := range States() {
					pair := StatePair{work.Feature, state}
					drawn[pair] = drawn[pair] || arranges(s, state)
				}
			}
			if testing.Short() && !slices.ContainsFunc(StatePairs(), isMissing) {
				break
			}
		}
		for _, pair := range StatePairs() {
			if pair.Impossible() == "" {
				assert.True(t, drawn[pair], "no seed from %d on draws %v", first, pair)
			} else if pair.State == EvenVoters {
				assert.False(t, drawn[pair], "%v is listed as impossible", pair)
			}
		}
	}
}

func TestAPairSeedDoesNotDependOnEarlierDraws(t *testing.T) {
	const seed = SmallSeeds + 1
	first := drawOnce(seed)
	if latestRound.round == 0 { // otherwise another test has drawn a seed of another round since
		Draw(seed + pairEvery*roundSeeds)
	}
	require.Equal(t, first, Draw(seed))
}

func TestTheTablesOfStatesNameFeaturesThatExist(t *testing.T) {
	var names []string
	for _, f := range namedFeatures() {
		names = append(names, f.name)
	}
	for _, row := range impossible {
		assert.Subset(t, names, strings.Fields(row.features))
	}
	for _, features := range commandOfFeatures {
		assert.Subset(t, names, strings.Fields(features))
	}
}

func TestSomeSeedsSetHalfOfTheClocksAhead(t *testing.T) {
	splits := 0
	for number := range uint64(roundSeeds) {
		s := drawOnce(SmallSeeds + 1 + pairEvery*(roundSeeds+number)) // the first round with an even number of voters
		for _, f := range s.Faults {
			if f.Kind == WallJump {
				assert.Len(t, f.On, s.Topology.ReplicaCount()/2, "seed %d", s.Seed)
				splits++
			}
		}
	}
	assert.Positive(t, splits)
}
