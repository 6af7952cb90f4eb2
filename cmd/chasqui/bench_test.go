//go:build unix

package main

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBenchKeepsARate(t *testing.T) {
	dev := devOf(t, "--slots=1")
	defer start(t, dev.Listen, dev.run).stop()
	t.Setenv("CHASQUI_ENDPOINT", "http://"+dev.Listen)
	var lines []struct {
		Name      string
		PerSecond float64 `json:"messages_per_second"`
		Slowest   float64 `json:"request_max_ms"`
		Errors    int
	}
	_, output, _ := strings.Cut(runCommand(t, "bench --rate 100 --batch 5 --for 1s --size 16 -o json"), "[")
	require.NoError(t, json.NewDecoder(strings.NewReader("["+output)).Decode(&lines))
	require.Len(t, lines, 4)
	require.LessOrEqual(t, lines[0].PerSecond, 105.0)
	require.Equal(t, "send to receive", lines[3].Name)
	for _, line := range lines {
		require.Zero(t, line.Errors, line.Name)
		require.Less(t, line.Slowest, float64(patience.Milliseconds()), line.Name)
	}
	require.Contains(t, runCommand(t, "bench --rate 1 --size 15"), "needs 16 bytes")
	require.Contains(t, runCommand(t, "bench --rate=-1"), "--rate -1")
}
