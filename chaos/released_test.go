package chaos

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"chasqui/chaos/procs"
	"chasqui/chaos/stored"
	"chasqui/node/level"
	"chasqui/node/nodetest/ports"
	"chasqui/sim/bugs"
	"chasqui/sim/scenario"
)

// TestWhatReleasesStoredOpens has each released version store messages in all states, ends it, and goes on with this
// version. TestRecordedDataOfReleasesOpens in cmd/chasqui/releases makes the same checks on recorded data, without a
// build.
func TestWhatReleasesStoredOpens(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	failed := t.Failed
	for _, release := range scenario.Releases() {
		program := filepath.Join(t.TempDir(), release.Name())
		workDir := t.TempDir()
		// The first subtest that needs a release builds it, so that -run also selects what is built.
		build := sync.OnceValue(func() error { return bugs.BuildRelease("..", workDir, program, release.Commit) })
		for _, command := range []string{"dev", "up"} {
			for _, signal := range []syscall.Signal{syscall.SIGINT, syscall.SIGKILL} {
				t.Run(fmt.Sprintf("%s/%s/%v", release.Name(), command, signal), func(t *testing.T) {
					t.Parallel()
					if failed() {
						t.Skip("another case has failed, and each case may wait for minutes")
					}
					require.NoError(t, build())
					address := ports.ForTest(t)
					folder, client := t.TempDir(), newClient(address)
					t.Cleanup(func() { showLogsIfFailed(t, folder) })
					old := startReleased(t, program, command, folder, address)
					messages := stored.Store(t, client)
					_ = old.End(signal) // an interrupted release may have an exit code
					now := startReleased(t, binary, command, folder, address)
					messages.Check(t, client)
					if release.Level < level.Supported().Oldest { // it knows no levels, or only earlier ones
						require.NoError(t, now.End(syscall.SIGINT))
						requireShutOut(t, program, command, folder, address)
					}
				})
			}
		}
	}
}

// startReleased starts "dev" or "up" and returns when it answers.
func startReleased(t *testing.T, program, command, folder, address string, flags ...string) *procs.Process {
	t.Helper()
	p, client := launchReleased(t, program, command, folder, address, flags...), newClient(address)
	ctx, cancel := context.WithTimeout(t.Context(), patience+time.Minute) // for a request that gets no answer
	defer cancel()
	require.NoError(t, p.Await(patience, func() error {
		once := func(o *sqs.Options) { o.RetryMaxAttempts = 1 }
		_, err := client.ListQueues(ctx, &sqs.ListQueuesInput{}, once)
		return err
	}))
	return p
}

// requireShutOut starts a release on data that this version has written to. It would drop what it does not know.
func requireShutOut(t *testing.T, program, command, folder, address string) {
	t.Helper()
	p := launchReleased(t, program, command, folder, address)
	eventually(t, "it refuses the folder", func() bool {
		said := p.Output()
		if command == "up" { // later releases check the directories themselves, and earlier ones leave that to the hosts
			text, err := os.ReadFile(filepath.Join(folder, "logs", "metadata-1.log"))
			if err != nil {
				return false
			}
			said += string(text)
		}
		// A version that knows levels names them.
		return strings.Contains(said, "identity has format") || strings.Contains(said, "which a program of level")
	})
}

func launchReleased(t *testing.T, program, command, folder, address string, flags ...string) *procs.Process {
	t.Helper()
	c := exec.Command(program, append([]string{command, "--data", folder, "--listen", address}, flags...)...)
	contexts := filepath.Join(folder, "contexts")
	c.Env = append(os.Environ(), "CHASQUI_AUTH=off", "CHASQUI_ADMIN=127.0.0.1:0", "CHASQUI_CONTEXTS="+contexts)
	return start(t, c)
}
