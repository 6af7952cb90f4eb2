package judge

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestTheCourseCanBeSolved has the judge of docs/build examine the starts and the solutions. Each passes its level, and
// the next level finds what is missing.
func TestTheCourseCanBeSolved(t *testing.T) {
	bin := t.TempDir()
	run := func(name string, args ...string) {
		output, err := exec.Command(name, args...).CombinedOutput()
		require.NoError(t, err, "%s", output)
	}
	source := filepath.Join(bin, "server.go")
	run("cp", "../../examples/queue/server.go", source)
	build := func(program, from string) {
		if !testing.Short() {
			run("go", "build", "-o", filepath.Join(bin, program), from)
		}
	}
	build("judge", "../../cmd/judge")
	build("start", source)
	for _, level := range []string{"level2", "level3", "level4"} { // each changes the one before
		solution, err := filepath.Abs("../../examples/queue/solutions/" + level + ".patch")
		require.NoError(t, err)
		run("git", "-C", bin, "apply", solution)
		build(level, source)
	}
	if testing.Short() {
		t.Skip("the solutions apply; building and examining the servers takes up to half a minute")
	}
	python, err := filepath.Abs("../../examples/queue/server.py")
	require.NoError(t, err)
	for i, row := range []struct {
		server, command string
		level           int
		breaks          string // the rule; empty if all hold
	}{
		{"start", "", 1, ""},
		{"start", "", 2, "hold-overlap"},
		{"start.py", "exec python3 " + python, 1, ""},
		{"start.py", "exec python3 " + python, 2, "hold-overlap"},
		{"level2", "", 2, ""},
		{"level2", "", 3, "impossible-answer"},
		{"level3", "", 3, ""},
		{"level4", "", 4, ""},
		{"level4", "", 5, "duplicate-send-fifo"},
	} {
		if row.command == "" {
			row.command = filepath.Join(bin, row.server)
		}
		judge := exec.CommandContext(
			t.Context(), filepath.Join(bin, "judge"), "--run", row.command, "--level", fmt.Sprint(row.level),
			"--port", fmt.Sprint(23000+10*i), "--keep", t.TempDir(), "-o", "json",
		)
		var output bytes.Buffer
		judge.Stdout, judge.Stderr = &output, os.Stderr
		require.NoError(t, judge.Start()) // All of them mostly wait, so they go on at the same time.
		defer t.Run(fmt.Sprintf("%s on level %d", row.server, row.level), func(t *testing.T) {
			err := judge.Wait()
			var verdict struct{ Broken []struct{ Rule string } }
			require.NoError(t, json.Unmarshal(output.Bytes(), &verdict), "%v: %s", err, &output)
			if row.breaks == "" {
				require.NoError(t, err, "%s", &output)
			} else {
				require.NotEmpty(t, verdict.Broken)
				require.Equal(t, row.breaks, verdict.Broken[0].Rule, "%s", &output)
			}
		})
	}
}
