package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/sim/scenario"
)

// orderOf returns an order of the seeds from 1 on, in which mixes says whether a seed needs another version.
func orderOf(places uint64, postponing *bool, mixes func(seed uint64) bool) *seedOrder {
	draw := func(seed uint64) *scenario.Scenario {
		s := &scenario.Scenario{Seed: seed}
		if mixes(seed) {
			s.Versions = scenario.VersionNext
		}
		return s
	}
	return &seedOrder{places: places, draw: draw, seedAt: func(place uint64) uint64 { return place + 1 },
		postponing: func() bool { return *postponing }}
}

func take(order *seedOrder, count int) (seeds []uint64) {
	for range count {
		seeds = append(seeds, order.next().Seed)
	}
	return seeds
}

func odd(seed uint64) bool { return seed%2 == 1 }

func TestSeedsWithOtherVersionsArePostponedAndNotLost(t *testing.T) {
	postponing := true
	order := orderOf(0, &postponing, odd)
	require.Equal(t, []uint64{2, 4}, take(order, 2))
	require.Equal(t, "without 2 seeds, because seeds that mix two versions of chasqui run only in a longer batch: 1 3\n",
		leftOutText(order))
	postponing = false
	require.Equal(t, []uint64{1, 3, 5, 6, 7}, take(order, 5))
	require.Empty(t, leftOutText(order))
}

func TestABatchOfSomeSeedsRunsExactlyThese(t *testing.T) {
	postponing := true
	order := orderOf(5, &postponing, odd)
	require.Equal(t, []uint64{2, 4, 1, 3, 5}, take(order, 5))
	require.Empty(t, leftOutText(order))
}

func TestABatchStartsAlthoughAllSeedsNeedAnotherVersion(t *testing.T) {
	postponing := true
	require.Equal(t, []uint64{1, 2}, take(orderOf(0, &postponing, func(uint64) bool { return true }), 2))
}

func TestABatchThatEndsEarlyNamesWhatItLeftOut(t *testing.T) {
	postponing := false
	order := orderOf(40, &postponing, odd)
	require.Equal(t, []uint64{1, 2, 3}, take(order, 3))
	require.Equal(t, "without 37 seeds, because the batch ended first: 4 5 6 7 8 9 10 11 12 13 ...\n", leftOutText(order))
}

func TestAQuickStartChangesNoScenario(t *testing.T) {
	order, err := (&runCommand{First: 1, Small: 65, Seeds: 12}).order()
	require.NoError(t, err)
	order.postponing = func() bool { return true }
	var versions []string
	for range 12 {
		s := order.next()
		require.Equal(t, scenario.Draw(s.Seed), s)
		versions = append(versions, s.Versions)
	}
	require.Equal(t, make([]string, 6), versions[:6])
	require.NotEmpty(t, versions[11], "these seeds must include one with another version")
}
