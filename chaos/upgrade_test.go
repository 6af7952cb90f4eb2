package chaos

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"chasqui/chaos/procs"
	"chasqui/chaos/stored"
	"chasqui/node/level"
	"chasqui/node/localcluster"
	"chasqui/sim/bugs"
	"chasqui/sim/scenario"
)

// TestAnUpgradeHostByHost does what docs/upgrading.md says: it replaces the program, and restarts one host after the
// other. A client with the retries of its SDK sees no error. A host can go back until all have had the next version for
// a while.
func TestAnUpgradeHostByHost(t *testing.T) {
	skipIfShort(t)
	t.Parallel() // it measures nothing
	folder := t.TempDir()
	next, running := filepath.Join(folder, "next"), filepath.Join(folder, "chasqui")
	require.NoError(t, bugs.BuildNative("..", t.TempDir(), next, bugs.NextVersion))
	install := func(program string) { replaceProgram(t, running, program) }
	install(binary)
	c := startClusterOf(t, running, "--raise-after=20s")
	healthy := func() bool { return isHealthy(t, c) }
	eventually(t, "the cluster is whole", healthy)
	clients := startTraffic(t, c, 1)

	install(next)
	file, err := c.File()
	require.NoError(t, err)
	for i, p := range file.Processes {
		restartHost(t, c, p.ID)
		if i == len(file.Processes)/2 {
			install(binary)
			restartHost(t, c, p.ID)
			install(next)
			restartHost(t, c, p.ID)
		}
	}
	eventually(t, "the level rises", func() bool {
		status, err := c.Status(t.Context())
		return err == nil && status.Level == level.Newest+1
	})
	clients.wait(t, 20)
	clients.finish(t)

	install(binary)
	require.NoError(t, c.End("backend-2"))
	eventually(t, "the earlier program is refused", func() bool {
		log, err := c.Log("backend-2")
		return err == nil && strings.Contains(log, "start a newer version of chasqui")
	})
	install(next)
	require.NoError(t, c.Stop()) // nothing else starts a process again that was refused
	startClusterWith(t, procs.Options{Binary: running, Dir: c.Dir, Listen: c.Endpoint})
	eventually(t, "the next version is let in again", healthy)
}

// buildRelease builds the binary of a release, and returns its path.
func buildRelease(t *testing.T, release scenario.Release) string {
	t.Helper()
	program := filepath.Join(t.TempDir(), "chasqui")
	require.NoError(t, bugs.BuildRelease("..", t.TempDir(), program, release.Commit))
	return program
}

// buildLastRelease builds the only release that can work in one cluster with this version.
func buildLastRelease(t *testing.T) string {
	t.Helper()
	last, _ := scenario.ReleaseOf(scenario.VersionPrevious)
	return buildRelease(t, last)
}

// TestTheLastReleaseIsUpgradedHostByHost does the same from the last release, after a rollback to it.
func TestTheLastReleaseIsUpgradedHostByHost(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	released := buildLastRelease(t)
	running := filepath.Join(t.TempDir(), "chasqui")
	replaceProgram(t, running, released)
	c := startClusterOf(t, running, "--raise-after=5s")
	eventually(t, "the cluster is whole", func() bool { return isHealthy(t, c) })
	clients := startTraffic(t, c, 1)
	clients.wait(t, 20)

	file, err := c.File()
	require.NoError(t, err)
	for _, program := range []string{binary, released} { // the first host keeps the level from rising
		replaceProgram(t, running, program)
		for _, p := range file.Processes[1:] {
			restartHost(t, c, p.ID)
		}
		clients.wait(t, 20)
	}

	replaceProgram(t, running, binary)
	for _, p := range file.Processes {
		restartHost(t, c, p.ID)
	}
	eventually(t, "the level rises", func() bool {
		status, err := c.Status(t.Context())
		return err == nil && status.Level == level.Newest
	})
	clients.wait(t, 20)
	clients.finish(t)
}

// TestAnEarlierReleaseIsUpgradedWithoutWaitingForAllHosts stops a cluster of the release before the last. One metadata
// host stays down, and one backend host keeps its binary.
func TestAnEarlierReleaseIsUpgradedWithoutWaitingForAllHosts(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	releases := scenario.Releases()
	earlier := buildRelease(t, releases[len(releases)-2])
	installed := filepath.Join(t.TempDir(), "chasqui")
	replaceProgram(t, installed, earlier)
	c := startClusterOf(t, installed, "--no-restart")
	untilHealthy(t, c)
	client := newClient(c.Endpoint)
	messages := stored.Store(t, client)
	file, err := c.File()
	require.NoError(t, err)
	var all []string
	for _, p := range file.Processes {
		all = append(all, p.ID)
	}
	killAndWait(t, c, all...)
	replaceProgram(t, installed, binary)

	const down, forgotten = "metadata-3", "backend-3"
	for _, id := range all {
		switch {
		case file.Find(id).Role == localcluster.Frontend:
			runByHand(t, c, id, "--auth=off", "--keyring="+filepath.Join(c.Dir, "keyring"))
		case id != down && id != forgotten:
			runByHand(t, c, id)
		}
	}
	eventually(t, "the cluster serves", func() bool {
		_, err := client.ListQueues(t.Context(), &sqs.ListQueuesInput{})
		return err == nil
	})
	messages.Check(t, client)
	status, err := c.Status(t.Context())
	require.NoError(t, err)
	require.Equal(t, level.Supported().Oldest, status.Level)

	old := start(t, exec.Command(earlier, file.Args(*file.Find(forgotten), c.Dir)...))
	eventually(t, "the earlier binary says why it cannot join", func() bool {
		return strings.Contains(old.Output(), "Use the version of chasqui that the hosts run")
	})
}

// replaceProgram puts a program in the place of a file. Processes under way keep the file that they have.
func replaceProgram(t *testing.T, file, program string) {
	t.Helper()
	text, err := os.ReadFile(program)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(file+".new", text, 0o755))
	require.NoError(t, os.Rename(file+".new", file))
}

func isHealthy(t *testing.T, c *procs.Cluster) bool {
	status, err := c.Status(t.Context())
	return err == nil && status.Healthy
}

// restartHost ends a host in order, and waits until it is back.
func restartHost(t *testing.T, c *procs.Cluster, id string) {
	t.Helper()
	before, err := c.File()
	require.NoError(t, err)
	require.NoError(t, c.End(id))
	eventually(t, id+" is back, and the cluster whole", func() bool {
		now, err := c.File()
		return err == nil && now.Find(id).PID != 0 && now.Find(id).PID != before.Find(id).PID && isHealthy(t, c)
	})
}
