package judge

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node/nodetest/ports"
)

// solutions are the patches in examples/queue/solutions. Each changes the result of the one before it.
var solutions = []string{
	"level2", "level3", "level4", "level5", "level6-step1", "level6-step2", "level6-step3", "level7",
}

// attempt is one run of the judge on a server of the course.
type attempt struct {
	server string
	flags  string
	// fails is a regular expression for the names of the broken rules, or for the reason why there is no verdict. It is
	// empty if the server passes.
	fails string
}

// attempts has each server pass its own level or step, and fail the next one for the reason that the next page teaches.
var attempts = []attempt{
	{"start", "--level 1", ""},
	{"start", "--level 2", "^hold-overlap"},
	{"start.py", "--level 1", ""},
	{"start.py", "--level 2", "^hold-overlap"},
	{"level2", "--level 2", ""},
	{"level2", "--level 3", "^impossible-answer"},
	{"level3", "--level 3", ""},
	{"level3", "--level 4", "it lacks FIFO queues"},
	{"level4", "--level 4", ""},
	{"level4", "--level 5", "^duplicate-send-fifo"},
	{"level5", "--level 5", ""},
	{"level5", "--level 6 --step 1", "must be known to all"},
	{"level6-step1", "--level 6 --step 1", ""},
	{"level6-step1", "--level 6 --step 2", "impossible-answer"}, // The new leader does not know the queue.
	{"level6-step2", "--level 6 --step 2", ""},
	{"asynchronous", "--level 6 --step 2", "^lost"},
	{"level6-step2", "--level 6 --step 3", "sends-again"},
	{"level6-step3", "--level 6 --step 3", ""}, // Seed 1 kills the leader,
	{"level6-step3", "--level 6 --seed 2", ""}, // and seed 2 a follower.
	{"level6-step3", "--level 7", "differs from the leader's"},
	{"level7", "--level 7", ""},
}

// TestTheCourseCanBeSolved runs the judge on the starter servers and the solutions of docs/build.
func TestTheCourseCanBeSolved(t *testing.T) {
	bin := t.TempDir()
	buildServers(t, bin)
	if testing.Short() {
		t.Skip("the solutions apply; building and examining the servers takes two minutes")
	}
	runIn(t, ".", "go", "build", "-o", filepath.Join(bin, "judge"), "../../cmd/judge")
	python, err := filepath.Abs("../../examples/queue/server.py")
	require.NoError(t, err)
	for i, a := range attempts {
		command := quoted(filepath.Join(bin, a.server))
		if a.server == "start.py" {
			command = "python3 " + quoted(python)
		}
		arguments := append(
			strings.Fields(a.flags),
			"--run", "exec "+command, "--port", fmt.Sprint(ports.First+20*i), "--keep", t.TempDir(), "-o", "json",
		)
		judge := exec.CommandContext(t.Context(), filepath.Join(bin, "judge"), arguments...)
		var stdout, stderr bytes.Buffer
		judge.Stdout, judge.Stderr = &stdout, &stderr
		require.NoError(t, judge.Start()) // The runs mostly wait, so all of them start before the first is checked.
		defer t.Run(a.server+" "+a.flags, func(t *testing.T) {
			err := judge.Wait()
			if a.fails == "" {
				require.NoError(t, err, "%s%s", &stderr, &stdout)
				return
			}
			require.Error(t, err, "the server has passed")
			if judge.ProcessState.ExitCode() == ExitUnable {
				require.Regexp(t, a.fails, stderr.String())
				return
			}
			var verdict summary
			require.NoError(t, json.Unmarshal(stdout.Bytes(), &verdict), "%s", &stderr)
			var broken strings.Builder
			for _, p := range verdict.Broken {
				fmt.Fprintf(&broken, "%s (%d times): %s\n", p.Rule, len(p.Found), p.Found[0])
			}
			t.Log(&broken)
			require.Regexp(t, a.fails, broken.String())
		})
	}
}

// buildServers builds the starter server and each solution as a learner does, in a directory outside the repository.
// With -short it only applies the patches.
func buildServers(t *testing.T, bin string) {
	examples, err := filepath.Abs("../../examples/queue")
	require.NoError(t, err)
	source := t.TempDir()
	build := func(server string) {
		if testing.Short() {
			return
		}
		files, err := filepath.Glob(filepath.Join(source, "*.go"))
		require.NoError(t, err)
		runIn(t, source, "go", append([]string{"build", "-o", filepath.Join(bin, server)}, files...)...)
	}
	runIn(t, source, "cp", filepath.Join(examples, "server.go"), ".")
	build("start")
	for _, solution := range solutions {
		runIn(t, source, "git", "apply", filepath.Join(examples, "solutions", solution+".patch"))
		build(solution)
		if solution != "level6-step2" {
			continue
		}
		// The page of this step suggests an experiment: a leader that does not wait for its followers.
		file := filepath.Join(source, "replication.go")
		correct, err := os.ReadFile(file)
		require.NoError(t, err)
		wrong := bytes.Replace(correct, []byte("copies >= s.majority()"), []byte("copies >= 1"), 1)
		require.NotEqual(t, correct, wrong)
		require.NoError(t, os.WriteFile(file, wrong, 0o600))
		build("asynchronous")
		require.NoError(t, os.WriteFile(file, correct, 0o600))
	}
}

func runIn(t *testing.T, directory, name string, arguments ...string) {
	t.Helper()
	command := exec.Command(name, arguments...)
	command.Dir = directory
	output, err := command.CombinedOutput()
	require.NoError(t, err, "%s", output)
}
