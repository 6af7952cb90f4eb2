package chaos

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"chasqui/chaos/procs"
	"chasqui/node/level"
	"chasqui/node/nodetest/ports"
	"chasqui/sim/bugs"
)

// TestEveryCommandWorksAtEveryStepOfAnUpgrade upgrades from the last release to this version, and from this version to
// the next. A line of testdata/commands.txt that works before the upgrade must work at each step, and all must at the
// end.
func TestEveryCommandWorksAtEveryStepOfAnUpgrade(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	t.Run("last", func(t *testing.T) {
		t.Parallel()
		upgradeWithCommands(t, buildLastRelease(t), binary, level.Newest)
	})
	t.Run("next", func(t *testing.T) {
		t.Parallel()
		next := filepath.Join(t.TempDir(), "next")
		require.NoError(t, bugs.BuildNative("..", t.TempDir(), next, bugs.NextVersion))
		upgradeWithCommands(t, binary, next, level.Newest+1)
	})
}

func upgradeWithCommands(t *testing.T, earlier, later string, risesTo int) {
	u := &upgrade{t: t, earlier: earlier, folder: t.TempDir(), lacks: map[int]bool{}}
	u.program = filepath.Join(u.folder, "chasqui")
	replaceProgram(t, u.program, earlier)
	options := procs.Options{Binary: u.program, Dir: t.TempDir(), Auth: "on",
		Flags: []string{"--slots=2", "--push-allow=127.0.0.1/32", "--raise-after=24h"}}
	u.cluster = startClusterWith(t, options)
	u.prepare()
	u.step("before the upgrade", earlier)

	replaceProgram(t, u.program, later)
	u.step("the program is replaced", earlier)
	file, err := u.cluster.File()
	require.NoError(t, err)
	for half, name := range []string{"some hosts are restarted", "all hosts are restarted"} {
		for i := half; i < len(file.Processes); i += 2 {
			restartHost(t, u.cluster, file.Processes[i].ID)
		}
		u.step(name, earlier, later)
	}
	folder, _, stop := u.spare(earlier)
	code, said := u.run(earlier, nil, "restore", fmt.Sprint("backup-", u.steps-1), "--data", folder)
	assert.Zero(t, code, "after a rollback, the earlier program restores the latest backup: %s", said)
	stop()

	require.NoError(t, u.cluster.Stop())
	options.Listen, options.Flags[2] = u.cluster.Endpoint, "--raise-after=1s"
	u.cluster = startClusterWith(t, options)
	eventually(t, "the level rises", func() bool {
		status, err := u.cluster.Status(t.Context())
		return err == nil && status.Level == risesTo
	})
	clear(u.lacks)
	u.hasRisen = true
	u.step("the level has risen", later)
}

// upgrade is a cluster whose operator types commands.
type upgrade struct {
	t                        *testing.T
	cluster                  *procs.Cluster
	earlier, program, folder string
	stopped                  string // a data folder of the earlier program
	steps                    int
	lacks                    map[int]bool // the lines that the earlier program cannot do
	hasRisen                 bool         // the level has risen
}

// prepare makes the files that commands read.
func (u *upgrade) prepare() {
	require.NoError(u.t, os.CopyFS(u.folder, os.DirFS("../cmd/chasqui/commands/testdata")))
	for name, text := range map[string]string{
		"key": "export AWS_ACCESS_KEY_ID=chasqui\nexport AWS_SECRET_ACCESS_KEY=chasqui\n", "empty.yaml": "{}",
		"queues.yaml": "queues:\n  declared: {}\n",
	} {
		require.NoError(u.t, os.WriteFile(filepath.Join(u.folder, name), []byte(text), 0o600))
	}
	code, said := u.run(u.earlier, nil, "user", "create", "alice") // whom trust.json names
	require.Zero(u.t, code, said)
	folder, address, stop := u.spare(u.earlier)
	createQueue(u.t, newClient(address), "orders", nil)
	stop()
	u.stopped = folder
}

// spare starts an empty system with the cluster's keyring, with one program after the other.
func (u *upgrade) spare(programs ...string) (folder, address string, stop func()) {
	keyring, err := os.ReadFile(filepath.Join(u.cluster.Dir, "keyring"))
	require.NoError(u.t, err)
	folder, stop = u.t.TempDir(), func() {}
	require.NoError(u.t, os.WriteFile(filepath.Join(folder, "keyring"), keyring, 0o600))
	address = ports.ForTest(u.t)
	for _, program := range programs {
		stop()
		stop = u.startSpare(program, folder, address)
	}
	return folder, address, stop
}

// startSpare starts a system. The later program holds its level for as long as the cluster does.
func (u *upgrade) startSpare(program, folder, address string) (stop func()) {
	holdsLevel := program != u.earlier && !u.hasRisen
	p := startReleased(u.t, program, "dev", folder, address, fmt.Sprint("--hold-level=", holdsLevel))
	eventually(u.t, "the spare system is healthy", func() bool {
		code, _ := u.run(program, nil, "status", "--data", folder)
		return code == 0
	})
	return func() { _ = p.End(syscall.SIGINT) } // an interrupted release may have an exit code
}

// step runs the script. Its backup is restored into a system that has run the programs in spare.
func (u *upgrade) step(name string, spare ...string) {
	eventually(u.t, "the cluster is whole", func() bool { return isHealthy(u.t, u.cluster) })
	folder, address, stop := u.spare(spare...)
	defer func() { stop() }()
	vip := ports.ForTest(u.t)
	values := map[string]string{"N": fmt.Sprint(u.steps), "SLOTS": fmt.Sprint(3 + u.steps), "DATA": u.cluster.Dir,
		"SPARE": folder, "OTHER": "http://" + address, "STOPPED": u.stopped, "PROGRAM": u.program, "VIP": vip}
	script, err := os.ReadFile("testdata/commands.txt")
	require.NoError(u.t, err)
	for i, line := range strings.Split(string(script), "\n") {
		if line == "" || line[0] == '#' || u.lacks[i] {
			continue
		}
		if line == "RESTART" {
			stop()
			stop = u.startSpare(spare[len(spare)-1], folder, address)
			continue
		}
		line, whileUpgrading, differs := strings.Cut(line, " WHILE UPGRADING => ")
		command, wanted, _ := strings.Cut(line, " => ")
		if differs && u.earlier != binary && u.steps > 0 && !u.hasRisen {
			wanted = whileUpgrading
		}
		wantedCode, pattern, _ := strings.Cut(wanted, " ")
		prints := regexp.MustCompile(pattern)
		code, said := u.run(u.program, prints, strings.Fields(os.Expand(command, func(v string) string {
			return values[v]
		}))...)
		switch found := prints.FindStringSubmatch(said); {
		case found != nil && slices.Contains(strings.Split(cmp.Or(wantedCode, "0"), "|"), fmt.Sprint(code)):
			if len(found) > 1 {
				values["FOUND"] = found[1]
			}
		case u.steps == 0 && u.earlier != binary:
			u.lacks[i] = true
			u.t.Logf("the release lacks %s: exit code %d: %.300s", line, code, said)
		default:
			assert.Failf(u.t, "a command fails", "%s: %s: exit code %d: %s", name, line, code, said)
		}
	}
	u.t.Log(name)
	u.steps++
}

// run runs a command. It interrupts "msg tail" when that has printed a pattern.
func (u *upgrade) run(program string, prints *regexp.Regexp, args ...string) (code int, said string) {
	ctx, interrupt := context.WithTimeout(u.t.Context(), patience)
	defer interrupt()
	c := exec.CommandContext(ctx, program, args...)
	c.Cancel = func() error { return c.Process.Signal(syscall.SIGINT) }
	c.Dir, c.Env = u.folder, []string{"HOME=" + u.folder, "CHASQUI_CONTEXTS=" + filepath.Join(u.cluster.Dir, "contexts")}
	output := &watchedOutput{look: func(text []byte) {
		// A command that has printed its error exits by itself, and a signal would replace its exit code.
		hasFailed := bytes.Contains(text, []byte("chasqui: "))
		if slices.Contains(args, "tail") && prints.Match(text) && !hasFailed {
			interrupt()
		}
	}}
	c.Stdout, c.Stderr = output, output
	if err := c.Run(); c.ProcessState == nil {
		return -1, err.Error()
	}
	return c.ProcessState.ExitCode(), output.text.String()
}

type watchedOutput struct {
	text bytes.Buffer
	look func(text []byte)
}

// Write adds to the output.
func (o *watchedOutput) Write(p []byte) (int, error) {
	defer func() { o.look(o.text.Bytes()) }()
	return o.text.Write(p)
}
