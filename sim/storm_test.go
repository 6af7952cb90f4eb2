package sim

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/linearizability"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
)

// TestStormsServeInMostSeconds fails if storms have become so dense that faults seldom meet requests.
func TestStormsServeInMostSeconds(t *testing.T) {
	const storms, unservedShareMax = 12, 0.45
	seconds, served := 0, 0
	batch := Batch{First: scenario.StormSeeds + 1, Seeds: storms, Workers: 2, Repeat: RepeatNone}
	var results []*outcome.Result
	summary := batch.Run(product(t), func(seed uint64, result *outcome.Result, err error) {
		if err != nil {
			t.Errorf("seed %d: %v", seed, err)
			return
		}
		results = append(results, result)
	})
	require.Equal(t, storms, summary.Verdicts[outcome.Pass])
	for _, result := range results {
		phase := result.Scenario.FaultyPhase.Truncate(time.Second)
		hasSend := map[time.Duration]bool{}
		for _, op := range result.History {
			at := time.Duration(op.Return)
			if op.Kind == linearizability.Send && op.Outcome == linearizability.OK && at < phase {
				hasSend[at.Truncate(time.Second)] = true
			}
		}
		seconds += int(phase / time.Second)
		served += len(hasSend)
	}
	t.Logf("%d of %d seconds had a successful send", served, seconds)
	require.Less(t, float64(seconds-served), unservedShareMax*float64(seconds))
}
