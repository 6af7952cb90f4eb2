//go:build unix

package examiner

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/testrun"
	"chasqui/frontend/services/exam"
	"chasqui/frontend/services/exam/search"
)

// idleSystem is a system that is ready at once, and serves nothing.
func idleSystem(*exam.Exam) (testrun.System, error) {
	run := func(ctx context.Context, _ *cli.Global, _, _ string, ready func(*cli.Context)) error {
		ready(new(cli.Context))
		<-ctx.Done()
		return nil
	}
	return testrun.System{Run: run}, nil
}

// TestWhatTestsLeaveBehindEndsWithThem has tests that start a worker in the background, and do not stop it.
func TestWhatTestsLeaveBehindEndsWithThem(t *testing.T) {
	t.Parallel()
	trace := filepath.Join(t.TempDir(), "trace")
	const script = `while sleep 0.05; do echo >> "$0"; done & until [ -s "$0" ]; do sleep 0.05; done; echo passed`
	c := &Config{NewSystem: idleSystem, Flags: Flags{
		Queue: []string{"orders"},
		Tests: []string{"sh", "-c", script, trace},
	}}
	x := examination{Config: c, g: &cli.Global{Stdout: io.Discard, Stderr: io.Discard}}
	run, err := x.runAgain(t.Context(), nil)
	require.NoError(t, err)
	require.False(t, run.Failed)
	require.Equal(t, []string{"passed"}, run.Said)
	before, err := os.ReadFile(trace)
	require.NoError(t, err)
	time.Sleep(300 * time.Millisecond)
	after, err := os.ReadFile(trace)
	require.NoError(t, err)
	require.Equal(t, before, after)
}

// TestWhatDoesNotFailAgainIsNotSaidToRepeat has a first run with a fault or a failure, and six without.
func TestWhatDoesNotFailAgainIsNotSaidToRepeat(t *testing.T) {
	flags := Flags{Queue: []string{"orders"}, Tests: []string{"pytest"}}
	x := examination{Config: &Config{Flags: flags}, g: new(cli.Global)}
	for failed, says := range map[bool]string{
		true: "The tests failed once, and in 0 of 6 runs", false: "A bug was proven once, and in 0 of 6 runs",
	} {
		told := x.tell(&search.Story{Steps: []exam.Step{{Surprise: exam.Copy, Message: 7}}, With: search.Tally{Runs: 6},
			Last: &search.Run{Failed: failed}})
		require.Contains(t, told, says)
		require.Contains(t, told, "To run the same surprises again:\n  ")
		require.NotContains(t, told, "To reproduce it")
	}
	require.Empty(t, tellTried(&search.Found{Story: new(search.Story)}), "tests that fail by themselves end the search")
}

func TestAnExamThatCannotEndWellDoesNotBegin(t *testing.T) {
	missing, damaged := filepath.Join(t.TempDir(), "missing"), filepath.Join(t.TempDir(), "damaged")
	require.NoError(t, os.WriteFile(damaged, []byte("<html>\n"), 0o600))
	queue, tests := []string{"orders"}, []string{"true"}
	for _, c := range []struct {
		Flags
		says string
	}{
		{Flags{Queue: queue, Parallel: 1, Tests: []string{missing}}, missing},
		{Flags{Queue: queue, Tests: []string{"sh"}, JUnit: filepath.Join(missing, "exam.xml")}, missing},
		{Flags{Parallel: 1, Tests: tests}, "--queue is empty"},
		{Flags{Queue: queue, Parallel: 1, Tests: tests, Only: "copy:7,copies:9"}, `"copies:9"`},
		{Flags{Queue: queue, Parallel: 1, Tests: tests, Only: "copy:7", For: time.Minute}, "cannot be combined"},
		{Flags{Queue: queue, Parallel: 1, Tests: tests, Trace: damaged}, "the output of \"chasqui msg trace -o json\""},
		{Flags{Queue: queue, Parallel: 1, Tests: tests, For: time.Minute, Tried: damaged},
			"line 1 begins with neither passed nor broke"},
		{Flags{Queue: []string{"http://127.0.0.1:9324/0/orders"}, Parallel: 1, Tests: tests},
			"is not a valid queue name"},
	} {
		err := Run(t.Context(), new(cli.Global), &Config{Flags: c.Flags})
		require.ErrorContains(t, err, c.says)
		require.Equal(t, cli.ExitMisused, cli.ExitCode(err, 0))
	}
}
