package chaos

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/stretchr/testify/require"

	"chasqui/chaos/procs"
)

// movedVariable is how many messages the tests below move, 100,000 if it is not set. The gate has less time.
const movedVariable = "CHASQUI_MOVED"

// TestAMoveSurvivesKills moves the consumers of a queue from an old cluster to a new one, whose frontends and leading
// backends are killed, while producers go on at the old one. None of the messages is lost, or stored twice.
func TestAMoveSurvivesKills(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	old, c := startCluster(t), startCluster(t, "--push-allow=127.0.0.1/32")
	from, to := queueOf(t, old, "orders"), queueOf(t, c, "orders")
	consumedThere := moveConsumers(t, from, to, c, map[string]string{"ChasquiSourceUrl": *from.url,
		"ChasquiSourceKey": "any:any"})
	untilHealthy(t, c) // then each host tells what it has counted
	// A batch that a busy machine answers late is sent again, and the old queue then has it twice.
	eventually(t, "all that was stored there is stored here, once", func() bool {
		return sentTo(t, c, "orders") == sentTo(t, old, "orders")-consumedThere
	})
}

// TestTheWayBackSurvivesKills moves consumers back to the old cluster, while producers go on at the new one. It gives
// its messages to the old one and loses none, although its hosts are killed.
func TestTheWayBackSurvivesKills(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	old, c := startCluster(t), startCluster(t, "--push-allow=127.0.0.1/32")
	from, to := queueOf(t, c, "orders"), queueOf(t, old, "orders")
	moveConsumers(t, from, to, c, map[string]string{"ChasquiPushUrl": *to.url, "ChasquiPushFormat": "sqs",
		"ChasquiPushKey": "any:any"})
}

// usedQueue is a queue with a client of its cluster.
type usedQueue struct {
	client *sqs.Client
	url    *string
}

func queueOf(t *testing.T, c *procs.Cluster, name string) usedQueue {
	t.Helper()
	client := newClient(c.Endpoint)
	return usedQueue{client, createQueue(t, client, name, nil)}
}

// moveConsumers has producers send to one queue and consumers receive from it. Then it links the queues, with
// attributes of the one in the new cluster, and the consumers change to the other queue while hosts of the new cluster
// are killed. It returns how many messages were consumed before the change, once all have come.
func moveConsumers(t *testing.T, from, to usedQueue, killed *procs.Cluster, link map[string]string) (before int) {
	t.Helper()
	const producers, consumers, killsMin = 4, 8, 4
	messages := 100_000
	if given := os.Getenv(movedVariable); given != "" {
		var err error
		messages, err = strconv.Atoi(given)
		require.NoError(t, err)
	}
	wanted := max(killsMin, messages/10_000)
	between := messages/(wanted+1) + 1 // messages between two kills
	var working sync.WaitGroup
	var kills atomic.Int64
	for p := range producers {
		working.Go(func() {
			for n := p * batchMax; n < messages; n += producers * batchMax {
				for n/between > int(kills.Load()) && t.Context().Err() == nil {
					time.Sleep(sendPause)
				}
				from.send(t.Context(), n)
			}
		})
	}
	var mu sync.Mutex // guards bodies, there, latest and gap
	locked := func(f func()) {
		mu.Lock()
		defer mu.Unlock()
		f()
	}
	bodies := map[string]bool{}
	var at atomic.Pointer[usedQueue]
	at.Store(&from)
	there := map[string]bool{} // messages that consumers have got before they changed
	latest, gap := time.Now(), time.Duration(0)
	consuming, stop := context.WithCancel(t.Context())
	defer stop()
	for range consumers {
		working.Go(func() {
			for consuming.Err() == nil {
				q := at.Load()
				// A long poll at the queue that the consumers leave would count as a gap.
				out, err := q.client.ReceiveMessage(consuming, &sqs.ReceiveMessageInput{QueueUrl: q.url,
					MaxNumberOfMessages: batchMax})
				if err != nil || len(out.Messages) == 0 {
					time.Sleep(sendPause)
					continue
				}
				locked(func() {
					for _, m := range out.Messages {
						bodies[*m.Body] = true
						if q == &from {
							there[*m.MessageId] = true
						}
					}
					latest, gap = time.Now(), max(gap, time.Since(latest))
				})
				deleteAll(consuming, q.client, q.url, out.Messages)
			}
		})
	}
	received := func() (count int) {
		locked(func() { count = len(bodies) })
		return count
	}
	eventually(t, "the first messages come", func() bool { return received() > between/4 })
	locked(func() { gap = 0 })
	linked := to
	if link["ChasquiPushUrl"] != "" {
		linked = from
	}
	_, err := linked.client.SetQueueAttributes(t.Context(), &sqs.SetQueueAttributesInput{QueueUrl: linked.url,
		Attributes: link})
	require.NoError(t, err)
	at.Store(&to)
	eventually(t, "messages come from the other queue", func() bool { return received() > between/2 })
	locked(func() { t.Logf("at the change, consumers got no message for %v", gap.Round(time.Millisecond)) })

	began := time.Now()
	for n := range wanted {
		var status *procs.Status
		eventually(t, "messages come, and the cluster is whole", func() bool {
			var err error
			status, err = killed.Status(t.Context())
			return err == nil && status.Healthy && received() > n*between+between/2
		})
		victim := "frontend-" + strconv.Itoa(1+n/2%2)
		if n%2 == 1 {
			victim = leadingBackend(status)
		}
		require.NoError(t, killed.Kill(victim))
		kills.Add(1)
	}
	eventually(t, "all messages have come", func() bool { return received() == messages })
	t.Logf("%d messages in %v, with %d kills", messages, time.Since(began).Round(time.Second), wanted)
	stop()
	working.Wait()
	return len(there)
}

// send sends ten messages whose bodies are n and the next numbers, until all of them are stored.
func (q usedQueue) send(ctx context.Context, n int) {
	entries := make([]types.SendMessageBatchRequestEntry, batchMax)
	for i := range entries {
		body := strconv.Itoa(n + i)
		entries[i] = types.SendMessageBatchRequestEntry{Id: &body, MessageBody: &body}
	}
	for ctx.Err() == nil {
		out, err := q.client.SendMessageBatch(ctx, &sqs.SendMessageBatchInput{QueueUrl: q.url, Entries: entries})
		if err == nil && len(out.Failed) == 0 {
			return
		}
	}
}

// TestAMoveKeepsTheOrder moves a FIFO queue whose producers change to the new cluster one after the other, while a
// frontend and the leading backend are killed there.
func TestAMoveKeepsTheOrder(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	const groups, each = 40, 100
	old, c := startCluster(t), startCluster(t, "--push-allow=127.0.0.1/32")
	source := createQueue(t, newClient(old.Endpoint), "orders.fifo", map[string]string{"FifoQueue": "true"})
	target := createQueue(t, newClient(c.Endpoint), "orders.fifo",
		map[string]string{"FifoQueue": "true", "ChasquiSourceUrl": *source, "ChasquiSourceKey": "any:any"})
	h := newHistory() // the two queues have one name, and so count as one
	h.spansClusters = true
	var producers, consumers sync.WaitGroup
	t.Cleanup(consumers.Wait)
	consuming, stop := context.WithCancel(t.Context())
	defer stop()
	for range 3 {
		consumers.Go(func() { h.consume(t, consuming, newClient(c.Endpoint), target, visibilityTimeout) })
	}
	for g := range groups {
		producers.Go(func() {
			group := "group-" + strconv.Itoa(g)
			client, to := h.record(newClient(old.Endpoint)), source
			for n, attempt := 0, 0; n < each && t.Context().Err() == nil; attempt++ {
				if n == each/4+g { // each producer changes at another time
					client, to = h.record(newClient(c.Endpoint)), target
				}
				if _, err := client.SendMessage(t.Context(), &sqs.SendMessageInput{
					QueueUrl: to, MessageBody: new(fmt.Sprint(group, " ", attempt)), MessageGroupId: &group,
					MessageDeduplicationId: new(fmt.Sprint(group, "-", n)),
				}); err == nil {
					n++
				}
			}
		})
	}
	for i, pick := range []func(*procs.Status) string{
		func(*procs.Status) string { return "frontend-1" }, leadingBackend,
		func(*procs.Status) string { return "frontend-2" },
	} {
		eventually(t, "the cluster is whole before a kill", func() bool {
			status, err := c.Status(t.Context())
			if err != nil || !status.Healthy || h.finished() < (i+1)*groups*each/5 {
				return false
			}
			return c.Kill(pick(status)) == nil
		})
	}
	producers.Wait()
	h.awaitDeletes()
	stop()
	consumers.Wait()
	h.requireCorrect(t)
	require.Equal(t, groups*each, h.finished())
}

// batchMax is the most messages of one request.
const batchMax = 10
