package chaos

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/stretchr/testify/require"

	"chasqui/chaos/procs"
	"chasqui/node/level"
	"chasqui/sim/bugs"
	"chasqui/sim/scenario"
)

// TestWhatReleasesStoredOpens has each released version store messages in all states, ends it, and goes on with this
// version.
func TestWhatReleasesStoredOpens(t *testing.T) {
	t.Parallel()
	failed := t.Failed
	for _, release := range scenario.Releases() {
		program := filepath.Join(t.TempDir(), release.Name())
		require.NoError(t, bugs.BuildRelease("..", t.TempDir(), program, release.Commit))
		for _, command := range []string{"dev", "up"} {
			for _, signal := range []syscall.Signal{syscall.SIGINT, syscall.SIGKILL} {
				t.Run(fmt.Sprintf("%s/%s/%v", release.Name(), command, signal), func(t *testing.T) {
					t.Parallel()
					if failed() {
						t.Skip("another case has failed, and each case may wait for minutes")
					}
					address, err := procs.FreeAddress()
					require.NoError(t, err)
					folder, client := t.TempDir(), newClient(address)
					t.Cleanup(func() { showLogsIfFailed(t, folder) })
					old := startReleased(t, program, command, folder, address)
					stored := store(t, client)
					_ = old.End(signal) // an interrupted release may have an exit code
					now := startReleased(t, binary, command, folder, address)
					stored.compare(t, client)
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
		if command == "up" {
			text, err := os.ReadFile(filepath.Join(folder, "logs", "metadata-1.log"))
			if err != nil {
				return false
			}
			said = string(text)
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

// storedMessages is what a released version was left with.
type storedMessages struct {
	bodies map[string]map[string]bool // by queue's URL: what must still be received
	held   map[string]*string         // by queue's URL: a receipt handle of a message that is in flight
	fifo   *string
}

// heldSeconds is longer than a restart takes.
const heldSeconds = 120

func store(t *testing.T, client *sqs.Client) *storedMessages {
	t.Helper()
	s := &storedMessages{bodies: map[string]map[string]bool{}, held: map[string]*string{}}
	dead := createQueue(t, client, "dead", map[string]string{"VisibilityTimeout": "1"})
	orders := createQueue(t, client, "orders", map[string]string{
		"VisibilityTimeout": "1",
		"RedrivePolicy":     `{"deadLetterTargetArn":"arn:aws:sqs:us-east-1:000000000000:dead","maxReceiveCount":"1"}`,
	})
	s.fifo = createQueue(t, client, "payments.fifo", map[string]string{"FifoQueue": "true"})
	for _, url := range []*string{dead, orders, s.fifo} {
		s.bodies[*url] = map[string]bool{}
	}
	send := func(url *string, body string, delay int32) {
		t.Helper()
		message := &sqs.SendMessageInput{QueueUrl: url, MessageBody: &body, DelaySeconds: delay}
		_, err := client.SendMessage(t.Context(), message)
		require.NoError(t, err)
		s.bodies[*url][body] = true
	}
	receive := func(url *string, hiddenSeconds int32) types.Message {
		t.Helper()
		got := receiveSome(t, client, url, 1, hiddenSeconds)
		require.Len(t, got, 1)
		return got[0]
	}

	send(orders, "poison", 0)
	receive(orders, 0)
	eventually(t, "it moves to the dead-letter queue", func() bool {
		receiveSome(t, client, orders, 1, 0)
		got := receiveSome(t, client, dead, 1, 0)
		return len(got) == 1 && *got[0].Body == "poison"
	})
	delete(s.bodies[*orders], "poison")
	s.bodies[*dead]["poison"] = true

	for i := range 30 {
		send(orders, fmt.Sprintf("order %d", i), 0)
	}
	send(orders, "later", 15)
	held := receive(orders, heldSeconds)
	s.held[*orders] = held.ReceiptHandle
	deleted := receive(orders, heldSeconds)
	deleteMessage(t, client, orders, deleted.ReceiptHandle)
	delete(s.bodies[*orders], *held.Body)
	delete(s.bodies[*orders], *deleted.Body)

	for i := range 20 {
		s.pay(t, client, i)
	}
	first := receive(s.fifo, heldSeconds)
	require.Equal(t, "payment 0", *first.Body)
	s.held[*s.fifo] = first.ReceiptHandle
	delete(s.bodies[*s.fifo], *first.Body)
	return s
}

// pay sends a payment. One that was sent before is a duplicate.
func (s *storedMessages) pay(t *testing.T, client *sqs.Client, number int) {
	t.Helper()
	body, id := fmt.Sprintf("payment %d", number), fmt.Sprintf("id-%d", number)
	group := fmt.Sprintf("group-%d", number%2)
	_, err := client.SendMessage(t.Context(), &sqs.SendMessageInput{
		QueueUrl: s.fifo, MessageBody: &body, MessageGroupId: &group, MessageDeduplicationId: &id,
	})
	require.NoError(t, err)
	s.bodies[*s.fifo][body] = true
}

// compare receives what was stored, uses the receipt handles from before, and goes on.
func (s *storedMessages) compare(t *testing.T, client *sqs.Client) {
	t.Helper()
	for url, handle := range s.held {
		deleteMessage(t, client, &url, handle)
	}
	for i := range 25 {
		s.pay(t, client, i) // 5 of them are new
	}
	delete(s.bodies[*s.fifo], "payment 0")
	for url, bodies := range s.bodies {
		next := map[string]int{}
		eventually(t, fmt.Sprintf("%s is received", url), func() bool {
			for _, m := range receiveSome(t, client, &url, 10, heldSeconds) {
				require.True(t, bodies[*m.Body], "%q was not stored, or was deleted, or is here twice", *m.Body)
				delete(bodies, *m.Body)
				if url == *s.fifo {
					var number int
					_, err := fmt.Sscanf(*m.Body, "payment %d", &number)
					require.NoError(t, err)
					group := m.Attributes["MessageGroupId"]
					require.Greater(t, number, next[group]-1, "the order in %s", group)
					next[group] = number + 1
				}
				deleteMessage(t, client, &url, m.ReceiptHandle)
			}
			return len(bodies) == 0
		})
		require.Empty(t, receiveSome(t, client, &url, 10, 0), "%s has nothing more", url)
	}
}

func deleteMessage(t *testing.T, client *sqs.Client, url, handle *string) {
	t.Helper()
	_, err := client.DeleteMessage(t.Context(), &sqs.DeleteMessageInput{QueueUrl: url, ReceiptHandle: handle})
	require.NoError(t, err)
}

// receiveSome hides messages for as long as their queue says if hiddenSeconds is 0.
func receiveSome(t *testing.T, client *sqs.Client, url *string, most, hiddenSeconds int32) []types.Message {
	t.Helper()
	got, err := client.ReceiveMessage(t.Context(), &sqs.ReceiveMessageInput{
		QueueUrl: url, MaxNumberOfMessages: most, VisibilityTimeout: hiddenSeconds, WaitTimeSeconds: 1,
		MessageSystemAttributeNames: []types.MessageSystemAttributeName{types.MessageSystemAttributeNameAll},
	})
	require.NoError(t, err)
	return got.Messages
}
