package chaos

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/stretchr/testify/require"

	"chasqui/chaos/procs"
	"chasqui/metadata"
	"chasqui/node/nodetest"
	"chasqui/node/rpc"
)

// TestAnOldDiskIsRefused: two of three backends acknowledge messages; one of the two comes back with the data folder
// that it had before, while the other is away. Together with the third, which never had the messages, it would be a
// majority that knows nothing of them.
func TestAnOldDiskIsRefused(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	c := startCluster(t, "--no-restart")
	client := newClient(c.Endpoint)
	url := createQueue(t, client, "kept", nil)
	killAndWait(t, c, "backend-3")
	folder, old := filepath.Join(c.Dir, "backend-1"), t.TempDir()
	require.NoError(t, os.CopyFS(old, os.DirFS(folder)), "as a snapshot of the machine has it")
	before := reached(t, c, "backend-1")

	sent := map[string]bool{}
	const batches = 100
	for n := range batches {
		entries := make([]types.SendMessageBatchRequestEntry, 10)
		for i := range entries {
			entries[i] = types.SendMessageBatchRequestEntry{Id: aws.String(fmt.Sprint(i)),
				MessageBody: aws.String(fmt.Sprint(n, i))}
		}
		eventually(t, "a batch is acknowledged", func() bool {
			out, err := client.SendMessageBatch(t.Context(), &sqs.SendMessageBatchInput{QueueUrl: url, Entries: entries})
			return err == nil && len(out.Failed) == 0
		})
		for _, entry := range entries {
			sent[*entry.MessageBody] = true
		}
	}
	eventually(t, "the catalog knows that the journal has come further", func() bool {
		return reached(t, c, "backend-1") >= before+batches // each is a frame at least
	})

	killAndWait(t, c, "backend-1", "backend-2")
	require.NoError(t, os.Rename(folder, folder+".latest"))
	require.NoError(t, os.CopyFS(folder, os.DirFS(old)))
	runByHand(t, c, "backend-3")
	refusal := requireRefused(t, c, "backend-1")
	require.Contains(t, refusal, "its data directory is an old copy or has lost its end")
	require.Contains(t, requireRefused(t, c, "backend-1"), "its data directory is an old copy or has lost its end",
		"it does not ask again")

	runByHand(t, c, "backend-2")
	received := map[string]bool{}
	eventually(t, "all messages are received", func() bool {
		out, err := client.ReceiveMessage(t.Context(), &sqs.ReceiveMessageInput{QueueUrl: url, MaxNumberOfMessages: 10,
			WaitTimeSeconds: 1})
		if err == nil {
			for _, m := range out.Messages {
				received[*m.Body] = true
			}
		}
		return len(received) == len(sent)
	})

	// The others have everything now, so going on with the old folder loses nothing.
	accept := regexp.MustCompile(`--accept-loss ([0-9a-f]{16})`).FindStringSubmatch(refusal)
	require.NotNil(t, accept, refusal)
	runByHand(t, c, "backend-1", "--accept-loss", accept[1])
	untilHealthy(t, c)
}

// withOldMetadata returns a cluster whose metadata hosts are dead. metadata-1 and metadata-2 have acknowledged the
// queue "acknowledged" while metadata-3 was away, and metadata-1 has the data folder that it had before.
func withOldMetadata(t *testing.T) (*procs.Cluster, *sqs.Client) {
	t.Helper()
	c := startCluster(t, "--no-restart")
	client := newClient(c.Endpoint)
	killAndWait(t, c, "metadata-3")
	folder, old := filepath.Join(c.Dir, "metadata-1"), t.TempDir()
	require.NoError(t, os.CopyFS(old, os.DirFS(folder)), "as a snapshot of the machine has it")
	eventually(t, "a queue is created", func() bool {
		_, err := client.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: aws.String("acknowledged")})
		return err == nil
	})
	time.Sleep(2 * time.Second) // metadata-2 notes once a second what is committed
	killAndWait(t, c, "metadata-1", "metadata-2")
	require.NoError(t, os.RemoveAll(folder))
	require.NoError(t, os.CopyFS(folder, os.DirFS(old)))
	return c, client
}

// A host with an old folder and a host that was away must not elect a leader that lacks acknowledged queues.
func TestAnOldMetadataFolderLosesNothing(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	c, client := withOldMetadata(t)
	for _, id := range []string{"metadata-1", "metadata-3", "metadata-2"} {
		runByHand(t, c, id)
	}
	eventually(t, "the queue is there", func() bool {
		_, err := client.GetQueueUrl(t.Context(), &sqs.GetQueueUrlInput{QueueName: aws.String("acknowledged")})
		return err == nil
	})
	untilHealthy(t, c)
}

// The one host that has the queue comes back when the other two have long elected one of them. It must not drop the
// queue in silence.
func TestMetadataHostsThatWentOnWithoutAnother(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	c, client := withOldMetadata(t)
	runByHand(t, c, "metadata-1")
	runByHand(t, c, "metadata-3")
	eventually(t, "the two go on", func() bool {
		_, err := client.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: aws.String("later")})
		return err == nil
	})
	require.Contains(t, requireRefused(t, c, "metadata-2"), "lacks committed entries")
	refusal := requireRefused(t, c, "metadata-2")
	require.Contains(t, refusal, "lacks committed entries", "it does not try again")
	require.Regexp(t, "(?s)only copy.*chasqui export.*--rejoin", refusal)
}

func TestASecondMetadataHostOnACopyIsRefused(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	c := startCluster(t)
	twin := t.TempDir()
	require.NoError(t, os.CopyFS(twin, os.DirFS(filepath.Join(c.Dir, "metadata-2"))))
	require.Contains(t, requireRefused(t, c, "metadata-2", "--data", twin, "--listen", "127.0.0.1:0", "--admin="),
		"another process is running as this host")
}

// reached returns how far the catalog knows a backend's journal to have come.
func reached(t *testing.T, c *procs.Cluster, id string) uint64 {
	t.Helper()
	addresses, err := c.MetadataAddresses()
	require.NoError(t, err)
	host, err := c.Inside(nodetest.RealHost(t))
	require.NoError(t, err)
	client := rpc.NewClient(host, rpc.DefaultConfig())
	defer client.Close()
	status, err := metadata.NewClient(host, client, metadata.At(addresses...)).Status(t.Context())
	require.NoError(t, err)
	for _, b := range status.Backends {
		if b.Host.ID == id {
			return b.DurableFrame
		}
	}
	t.Fatalf("%s is not registered", id)
	return 0
}
