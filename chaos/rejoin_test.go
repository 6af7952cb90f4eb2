package chaos

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"chasqui/chaos/procs"
	"chasqui/node/nodetest/panics"
)

// start runs a program that is killed when the test ends. If the test has failed, it shows what the program has said.
func start(t *testing.T, command *exec.Cmd) *procs.Process {
	t.Helper()
	p, err := procs.Run(command, filepath.Join(t.TempDir(), "log"))
	require.NoError(t, err)
	t.Cleanup(func() {
		_ = p.End(syscall.SIGKILL) // which returns no error
		assert.NoError(t, panics.Check(p.Output()))
		if t.Failed() {
			t.Logf("%s:\n%s", command, p.Words())
		}
	})
	return p
}

// runByHand starts a host of a cluster as its supervisor would, with further flags, and ends it with the test.
func runByHand(t *testing.T, c *procs.Cluster, id string, flags ...string) *procs.Process {
	t.Helper()
	file, err := c.File()
	require.NoError(t, err)
	return start(t, exec.Command(binary, append(file.Args(*file.Find(id), c.Dir), flags...)...))
}

// requireRefused starts a host that must end by itself, and returns what it says.
func requireRefused(t *testing.T, c *procs.Cluster, id string, flags ...string) string {
	t.Helper()
	host := runByHand(t, c, id, flags...)
	select {
	case <-host.Ended():
		require.Error(t, host.Wait())
	case <-time.After(patience):
		require.FailNow(t, "it ends by itself")
	}
	return host.Output()
}

// killAndWait ends hosts and waits until the supervisor knows.
func killAndWait(t *testing.T, c *procs.Cluster, ids ...string) {
	t.Helper()
	require.NoError(t, c.Kill(ids...))
	eventually(t, "they are dead", func() bool {
		file, err := c.File()
		return !slices.ContainsFunc(ids, func(id string) bool { return err != nil || file.Find(id).PID != 0 })
	})
}

// lose kills a host and removes its data folder.
func lose(t *testing.T, c *procs.Cluster, id string) {
	t.Helper()
	killAndWait(t, c, id)
	require.NoError(t, os.RemoveAll(filepath.Join(c.Dir, id)))
}

// rejoin starts a host with --rejoin on its empty folder and waits until the cluster is whole again.
func rejoin(t *testing.T, c *procs.Cluster, id string) {
	t.Helper()
	runByHand(t, c, id, "--rejoin")
	start := time.Now()
	untilHealthy(t, c)
	t.Logf("%s has rejoined; the cluster was whole after %s", id, time.Since(start).Round(time.Millisecond))
}

func untilHealthy(t *testing.T, c *procs.Cluster) {
	t.Helper()
	eventually(t, "the cluster is whole", func() bool {
		status, err := c.Status(t.Context())
		return err == nil && status.Healthy
	})
}

// TestALostDiskIsReplaced loses the disk of a backend and then of a metadata host; both come back with --rejoin and
// then count: with another host of their kind dead, everything that was acknowledged is there.
func TestALostDiskIsReplaced(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	c := startCluster(t, "--no-restart")
	client := newClient(c.Endpoint)
	var urls []*string
	for i := range standardQueues {
		urls = append(urls, createQueue(t, client, fmt.Sprintf("lost-%d", i), nil))
	}
	sent := map[string]bool{}
	const batches = 20
	send := func(phase string) {
		t.Helper()
		for n := range batches {
			for q, url := range urls {
				entries := make([]types.SendMessageBatchRequestEntry, 5)
				for i := range entries {
					entries[i] = types.SendMessageBatchRequestEntry{
						Id: aws.String(fmt.Sprint(i)), MessageBody: aws.String(fmt.Sprintf("%s %d %d %d", phase, q, n, i)),
					}
				}
				eventually(t, "a batch is acknowledged", func() bool {
					out, err := client.SendMessageBatch(t.Context(), &sqs.SendMessageBatchInput{QueueUrl: url, Entries: entries})
					return err == nil && len(out.Failed) == 0
				})
				for _, entry := range entries {
					sent[*entry.MessageBody] = true
				}
			}
		}
	}
	send("before")
	lose(t, c, "backend-1")
	send("without")

	// An empty folder alone is refused, and the refusal says what to do.
	require.Contains(t, requireRefused(t, c, "backend-1"), "--rejoin")
	require.NoError(t, os.RemoveAll(filepath.Join(c.Dir, "backend-1")))

	rejoin(t, c, "backend-1")
	send("rejoined")
	require.NoError(t, c.Kill("backend-2"))
	send("after")

	lose(t, c, "metadata-1")
	// The status is not healthy with a backend dead; the catalog has its own line.
	runByHand(t, c, "metadata-1", "--rejoin")
	eventually(t, "the metadata host has rejoined", func() bool {
		status, err := c.Status(t.Context())
		if err != nil {
			return false
		}
		for _, m := range status.Metadata {
			if m.ID == "metadata-1" {
				return m.Role == "follower" || m.Role == "leader"
			}
		}
		return false
	})
	require.NoError(t, c.Kill("metadata-2"))
	eventually(t, "the catalog takes changes", func() bool {
		_, err := client.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: aws.String("after")})
		return err == nil
	})

	received := map[string]bool{}
	for _, url := range urls {
		idle := 0
		for idle < 2 {
			out, err := client.ReceiveMessage(t.Context(), &sqs.ReceiveMessageInput{QueueUrl: url, MaxNumberOfMessages: 10,
				WaitTimeSeconds: 1})
			if err != nil {
				continue
			}
			idle++
			for _, m := range out.Messages {
				idle = 0
				received[*m.Body] = true
			}
		}
	}
	for body := range sent {
		require.True(t, received[body], "acknowledged and lost: %s", body)
	}
	t.Logf("%d messages acknowledged, all received", len(sent))
}
