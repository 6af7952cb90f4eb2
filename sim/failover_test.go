package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/linearizability"
	"chasqui/sim/internal/measure"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/witness"
)

// TestADeadLeaderIsReplacedSoon bounds how long sends wait for the next leader, on average and in the time of the
// simulated world.
func TestADeadLeaderIsReplacedSoon(t *testing.T) {
	program := product(t)
	for _, c := range []struct {
		kind    scenario.FaultKind
		waitMax time.Duration
	}{{scenario.Kill, 750 * time.Millisecond}, {scenario.Power, 850 * time.Millisecond}} {
		t.Run(string(c.kind), func(t *testing.T) {
			const died = 8 * time.Second
			const seeds = 4
			total := time.Duration(0)
			for seed := range uint64(seeds) {
				s := scenario.Steady()
				s.Seed, s.FaultyPhase = seed, died+3*time.Second
				leader := scenario.LeaderPrefix + witness.SlotGroup(0)
				s.Faults = []scenario.Fault{{At: died, For: time.Second, Kind: c.kind, On: []string{leader}}}
				result, err := Run(s, program, Options{})
				require.NoError(t, err)
				require.Equal(t, outcome.Pass, result.Verdict(), "%v", result.Violations)
				longest := time.Duration(0)
				for _, op := range result.History {
					if op.Kind == linearizability.Send && op.Return > int64(died) {
						longest = max(longest, time.Duration(op.Return-op.Call))
					}
				}
				t.Logf("seed %d: the longest send took %v", seed, longest)
				total += longest
			}
			require.Less(t, total/seeds, c.waitMax)
		})
	}
}

// Each majority of four replicas has a host on the other side. Three replicas would have a majority that is near.
func TestASendWaitsForTheDistanceOfAMajority(t *testing.T) {
	s, err := scenario.ReadText(strings.NewReader("backends 4\nreplicas 4\ndistance 20ms backend-1 backend-4\n2s end"))
	require.NoError(t, err)
	result, err := Run(s, product(t), Options{})
	require.NoError(t, err)
	require.Equal(t, outcome.Pass, result.Verdict(), "%v", result.Violations)
	var times []int64
	for _, j := range measure.Journeys(result.History) {
		times = append(times, j.Send.Return-j.Send.Call)
	}
	require.Greater(t, measure.Quantile(times, 0), 40.0)
}
