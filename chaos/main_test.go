package chaos

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"chasqui/chaos/procs"
	"chasqui/chaos/sdk"
)

// binary is the chasqui that the tests run: the one that CHASQUI_BINARY names, or else one that TestMain builds.
var binary string

func TestMain(m *testing.M) { os.Exit(run(m)) }

func run(m *testing.M) int {
	binary = os.Getenv("CHASQUI_BINARY")
	if binary != "" {
		if !filepath.IsAbs(binary) { // tests run it in other directories
			fmt.Fprintf(os.Stderr, "chaos: CHASQUI_BINARY must be an absolute path, not %q\n", binary)
			return 1
		}
		return m.Run()
	}
	dir, err := os.MkdirTemp("", "chasqui-chaos-")
	if err != nil {
		fmt.Fprintln(os.Stderr, "chaos:", err)
		return 1
	}
	defer os.RemoveAll(dir)
	binary = filepath.Join(dir, "chasqui")
	build := exec.Command("go", "build", "-o", binary, "chasqui/cmd/chasqui")
	if output, err := build.CombinedOutput(); err != nil {
		fmt.Fprintf(os.Stderr, "chaos: build chasqui: %v\n%s", err, output)
		return 1
	}
	return m.Run()
}

// skipIfShort skips a test with -short. Clusters of processes cost too much for "make test", which has only the small
// one of TestKillsLoseNothing.
func skipIfShort(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip(`"make test-all" runs this test`)
	}
}

// startCluster starts a cluster that is stopped, and whose logs are shown if the test failed, when the test ends.
func startCluster(t testing.TB, flags ...string) *procs.Cluster {
	t.Helper()
	return startClusterOf(t, binary, flags...)
}

// startClusterOf is startCluster with another program.
func startClusterOf(t testing.TB, program string, flags ...string) *procs.Cluster {
	t.Helper()
	return startClusterWith(t, procs.Options{Binary: program, Dir: t.TempDir(), Flags: flags})
}

// startClusterWith is startCluster with other options.
func startClusterWith(t testing.TB, o procs.Options) *procs.Cluster {
	t.Helper()
	c, err := procs.Start(o)
	require.NoError(t, err)
	t.Cleanup(func() {
		if err := c.Stop(); err != nil {
			t.Errorf("stop the cluster: %v", err)
		}
		showLogsIfFailed(t, o.Dir)
	})
	return c
}

// showLogsIfFailed prints the end of each host's log in the folder of a cluster.
func showLogsIfFailed(t testing.TB, folder string) {
	if !t.Failed() {
		return
	}
	logs, _ := filepath.Glob(filepath.Join(folder, "logs", "*.log"))
	for _, log := range logs {
		content, _ := os.ReadFile(log)
		t.Logf("%s:\n%s", filepath.Base(log), content[max(0, len(content)-4000):])
	}
}

// newClient returns an SDK client as an application would make it: only the endpoint differs.
func newClient(endpoint string) *sqs.Client {
	return sdk.Client("http://"+endpoint, [2]string{"chasqui", "chasqui"})
}

func createQueue(t testing.TB, client *sqs.Client, name string, attributes map[string]string) *string {
	t.Helper()
	created, err := client.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: &name, Attributes: attributes})
	require.NoError(t, err)
	return created.QueueUrl
}

// patience is the longest wait for what takes seconds on an idle machine. A cluster whose disk needs two seconds for a
// sync may look for a leader for minutes.
const patience = 5 * time.Minute

// pollInterval is the time between two checks of a condition.
const pollInterval = 20 * time.Millisecond

// eventually waits for a condition that the cluster brings about.
func eventually(t testing.TB, what string, condition func() bool) {
	t.Helper()
	require.Eventually(t, condition, patience, pollInterval, what)
}
