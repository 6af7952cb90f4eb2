package bench

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/sim/bugs"
	"chasqui/sim/scenario"
)

func TestASearchEndsAtASeedThatFailsOnlyWithTheBug(t *testing.T) {
	var log, out strings.Builder
	m := Mix{Bugs: []bugs.Bug{{Name: "a", Hunks: []bugs.Hunk{{File: "node/wal/writer.go"}}}},
		Seeds: scenario.Mix{Storms: 50}, Rounds: 2, CPU: 30 * time.Second, Log: &log}
	run := func(bug string, seed uint64) (violated []string, cpu time.Duration, err error) {
		if seed == 1 || seed == scenario.StormSeeds+2 && bug != "" {
			violated = []string{"lost"}
		}
		if scenario.IsStorm(seed) {
			return violated, 2 * time.Second, nil
		}
		return violated, 10 * time.Second, nil
	}
	found, err := m.search("a", 1, run)
	require.NoError(t, err)
	missed, err := m.search("a", 100, run)
	require.NoError(t, err)
	require.Equal(t, `seed 1 violates [lost] without a bug, and does not count
a from seed 1: found after 14.0 s, by seed 2000000000000002: [lost]
a from seed 100: not found after 36.0 s
`, log.String())

	require.NoError(t, m.print(&out, [][]search{{found, missed}}))
	text := strings.Join(strings.Fields(out.String()), " ")
	require.Contains(t, text, "a journal 14 >36 50")
	require.Contains(t, text, "storm 5 10 1 small 0 0 0 large 4 40 0")
}
