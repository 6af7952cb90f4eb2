package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/sim/outcome"
	"chasqui/sim/report"
	"chasqui/sim/scenario"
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
	drawn, err := loadScenario(7, "")
	require.NoError(t, err)
	require.EqualValues(t, 7, drawn.Seed)
	named, err := loadScenario(9, "split-brain")
	require.NoError(t, err)
	require.EqualValues(t, 9, named.Seed)
	require.Equal(t, "split-brain", named.Name)
	var exit *exitError
	_, err = loadScenario(0, "no-such-scenario")
	require.ErrorAs(t, err, &exit)
	require.Equal(t, exitUsage, exit.code)
	_, err = loadScenario(0, "./no-such-file.json")
	require.ErrorAs(t, err, &exit)
	_, err = loadScenario(0, t.TempDir())
	require.ErrorAs(t, err, &exit, "a folder without config.json")
}

func TestAReplayKnowsWhetherItDiffersFromTheKeptRun(t *testing.T) {
	folder, kept := t.TempDir(), &outcome.Result{Scenario: scenario.Draw(7), Hash: 0xabc}
	require.False(t, differsFromKept(folder, kept.Hash), "nothing is kept yet")
	require.NoError(t, report.Write(folder, kept, "make sim SEED=7"))
	require.False(t, differsFromKept(folder, kept.Hash))
	require.True(t, differsFromKept(folder, kept.Hash+1))
}

func TestAScenarioFileIsReadAsEditorsSaveIt(t *testing.T) {
	var drawn strings.Builder
	require.NoError(t, scenario.Draw(7).Write(&drawn))
	for name, text := range map[string]string{"a.json": drawn.String(), "a.txt": scenario.TextExample,
		"a": scenario.TextExample} {
		read := func(text string) *scenario.Scenario {
			file := filepath.Join(t.TempDir(), name)
			require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
			s, err := loadScenario(0, file)
			require.NoError(t, err, name)
			return s
		}
		require.Equal(t, read(text), read("\ufeff"+strings.ReplaceAll(text, "\n", "\r\n")), name)
		require.Equal(t, read(text), read("\xff\xfe"+strings.Join(strings.Split(text, ""), "\x00")+"\x00"), "UTF-16")
	}
}

func TestCountsBelowTheirLimitsAreRefused(t *testing.T) {
	for _, c := range []runCommand{{Workers: 1, Seeds: -1}, {Workers: 1, For: -1}, {Workers: 1, StopAt: -1}, {}} {
		require.ErrorContains(t, c.Run(&commands{}), "must be at least", "%+v", c)
	}
	for _, c := range []explainCommand{{Seed: new(uint64(0))}, {Seeds: new(0)}} {
		require.ErrorContains(t, c.Run(), "must be at least")
	}
}

func TestCompareRefusesMistakesBeforeItRuns(t *testing.T) {
	file := filepath.Join(t.TempDir(), "b.txt")
	require.NoError(t, os.WriteFile(file, []byte("zones 2\n8s kill leader:slot-7"), 0o600))
	for want, c := range map[string]compareCommand{
		"b.txt: line 2": {A: "split-brain", B: file}, "--queue jobs-1": {A: "split-brain", B: "log", Queue: "jobs-1"},
	} {
		var exit *exitError
		require.ErrorAs(t, c.Run(&commands{}), &exit)
		require.Equal(t, exitUsage, exit.code)
		require.Contains(t, exit.text, want)
	}
}
