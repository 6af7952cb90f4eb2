package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReplayCommandsCanBePasted(t *testing.T) {
	other := commands{Program: "a b.wasm"}
	require.Equal(t, "bin/sim replay --seed 7 --bug x --program 'a b.wasm'", other.replayOf("", 7, " --bug x"))
	var cli commands
	require.Equal(t, "make sim SEED=7", cli.replayOf("", 7, ""))
	require.Equal(t, "bin/sim replay split-brain --seed 7", cli.replayOf("split-brain", 7, ""))
	require.Equal(t, "bin/sim replay sim-failures/seed-7", cli.replayOf("sim-failures/seed-7", 0, ""))
	require.Equal(t, `bin/sim replay '/tmp/it'\''s here; rm -rf x'`, cli.replayOf("/tmp/it's here; rm -rf x", 0, ""))
}

func TestScenariosComeFromSeedsNamesAndFiles(t *testing.T) {
	drawn, err := scenarioOf(7, "")
	require.NoError(t, err)
	require.EqualValues(t, 7, drawn.Seed)
	named, err := scenarioOf(9, "split-brain")
	require.NoError(t, err)
	require.EqualValues(t, 9, named.Seed)
	require.Equal(t, "split-brain", named.Name)
	var exit *exitError
	_, err = scenarioOf(0, "no-such-scenario")
	require.ErrorAs(t, err, &exit)
	require.Equal(t, exitUsage, exit.code)
	_, err = scenarioOf(0, "./no-such-file.json")
	require.ErrorAs(t, err, &exit)
	_, err = scenarioOf(0, t.TempDir())
	require.ErrorAs(t, err, &exit, "a folder without config.json")
}
