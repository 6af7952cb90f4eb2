package chaos

import (
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/chaos/procs"
	"chasqui/node/nodetest/ports"
)

// command runs a command for operators and returns what it prints.
func command(t *testing.T, c *procs.Cluster, words ...string) string {
	t.Helper()
	output, err := exec.Command(binary, append(words, "--data", c.Dir)...).Output()
	failed, ok := errors.AsType[*exec.ExitError](err)
	if ok && words[0] != "status" { // whose code says that something is wrong
		t.Fatalf("chasqui %s: %v: %s", strings.Join(words, " "), err, failed.Stderr)
	}
	return string(output)
}

// join invites a backend host to a cluster that runs, and starts it.
func join(t *testing.T, c *procs.Cluster, id string) *procs.Process {
	t.Helper()
	address := ports.ForTest(t)
	token := strings.TrimSpace(command(t, c, "host", "invite", id, "backend", address))
	return start(t, exec.Command(binary, "backend", "--id", id, "--listen", address, "--data", filepath.Join(c.Dir, id),
		"--join", token))
}

// awaitReplicas waits until no replica moves any more and the hosts hold as many as said, such as "backend-1:3
// backend-2:3".
func awaitReplicas(t *testing.T, c *procs.Cluster, want string) {
	t.Helper()
	began, got := time.Now(), ""
	defer func() { t.Logf("after %v: %s", time.Since(began).Round(time.Second), got) }()
	require.Eventually(t, func() bool {
		var status struct {
			Placement []string
			Slots     []struct{ Replicas []struct{ ID string } }
		}
		if json.Unmarshal([]byte(command(t, c, "status", "-o", "json")), &status) != nil {
			return false
		}
		held := map[string]int{}
		for _, slot := range status.Slots {
			for _, r := range slot.Replicas {
				held[r.ID]++
			}
		}
		var texts []string
		for id, n := range held {
			texts = append(texts, fmt.Sprintf("%s:%d", id, n))
		}
		slices.Sort(texts)
		got = strings.Join(texts, " ") + " " + strings.Join(status.Placement, "; ")
		return strings.Join(texts, " ") == want && !strings.Contains(got, " moves ")
	}, patience, time.Second, "replicas are %s", want)
}

// TestHostsComeAndGo adds backend hosts to a cluster, drains one, removes one, and loses one for good. Clients with the
// retries that their SDK has by default see no error, and no message is lost.
func TestHostsComeAndGo(t *testing.T) {
	skipIfShort(t)
	t.Parallel() // it measures nothing
	c := startCluster(t, "--no-restart", "--slots=4", "--replace-after=10s")
	clients := startTraffic(t, c, 4)

	fourth := join(t, c, "backend-4")
	awaitReplicas(t, c, "backend-1:3 backend-2:3 backend-3:3 backend-4:3")

	require.Contains(t, command(t, c, "host", "drain", "backend-2"), "backend-2 is safe to stop")
	killAndWait(t, c, "backend-2")
	runByHand(t, c, "backend-2")

	require.Contains(t, command(t, c, "host", "remove", "backend-4"), "backend-4 is removed")
	require.NoError(t, fourth.End(syscall.SIGKILL))
	awaitReplicas(t, c, "backend-1:4 backend-2:4 backend-3:4")

	join(t, c, "backend-5")
	awaitReplicas(t, c, "backend-1:3 backend-2:3 backend-3:3 backend-5:3")
	killAndWait(t, c, "backend-1")
	awaitReplicas(t, c, "backend-2:4 backend-3:4 backend-5:4")

	clients.finish(t)
	require.Greater(t, clients.count(), 1000, "the test has tested something")
}
