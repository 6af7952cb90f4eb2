package chaos

import (
	"context"
	"fmt"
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

// workload is producers and consumers on standard and FIFO queues, which record a history.
type workload struct {
	*history
	endpoint string
	pause    time.Duration // between two sends of a producer
	standard []*string     // URLs
	fifo     *string
	probe    *string
	probes   atomic.Int64

	stopProducers, stopConsumers context.CancelFunc
	producers, consumers         sync.WaitGroup

	mu       sync.Mutex           // guards the fields below
	accepted map[string]time.Time // when a send of each producer was accepted last
	gap      time.Duration        // the longest time that a producer had to wait for that, since it was reset
}

const (
	standardQueues = 4 // on different slots, so that every backend leads some of the work
	fifoGroups     = 6
	// progressMin is how many standard messages, and how many FIFO messages, count as progress.
	progressMin = 50
	// visibilityTimeout is that of all receives. A consumer on a busy machine can exceed it.
	visibilityTimeout = 10 * time.Second
)

func startWorkload(t testing.TB, c *procs.Cluster, pause time.Duration) *workload {
	w := &workload{history: newHistory(), endpoint: c.Endpoint, accepted: map[string]time.Time{}, pause: pause}
	timeout := fmt.Sprint(visibilityTimeout.Seconds())
	for i := range standardQueues {
		url := w.createQueue(t, fmt.Sprintf("standard-%d", i), map[string]string{"VisibilityTimeout": timeout})
		w.standard = append(w.standard, url)
	}
	w.fifo = w.createQueue(t, "groups.fifo", map[string]string{"FifoQueue": "true", "VisibilityTimeout": timeout})
	w.probe = w.createQueue(t, "probe", nil)

	producing, stopProducers := context.WithCancel(t.Context())
	consuming, stopConsumers := context.WithCancel(t.Context())
	w.stopProducers, w.stopConsumers = stopProducers, stopConsumers
	for i, url := range w.standard {
		w.producers.Go(func() { w.sendStandard(producing, url, i) })
	}
	for g := range fifoGroups {
		w.producers.Go(func() { w.sendGroup(producing, fmt.Sprintf("group-%d", g)) })
	}
	for _, url := range append([]*string{w.probe, w.fifo, w.fifo, w.fifo}, w.standard...) {
		w.consumers.Go(func() { w.consume(t, consuming, newClient(w.endpoint), url, visibilityTimeout) })
	}
	t.Cleanup(w.consumers.Wait)
	return w
}

// createQueue retries, because the cluster may be electing a leader on a busy machine.
func (w *workload) createQueue(t testing.TB, name string, attributes map[string]string) *string {
	t.Helper()
	request := &sqs.CreateQueueInput{QueueName: &name, Attributes: attributes}
	for start := time.Now(); ; time.Sleep(pollInterval) {
		created, err := newClient(w.endpoint).CreateQueue(t.Context(), request)
		if err == nil {
			return created.QueueUrl
		}
		require.Less(t, time.Since(start), patience, "create %s: %v", name, err)
	}
}

// awaitProgress waits until more standard messages and more FIFO messages have been acknowledged.
func (w *workload) awaitProgress(t testing.TB) {
	t.Helper()
	standardBefore, fifoBefore := w.sent(w.standard...), w.sent(w.fifo)
	eventually(t, "sends are acknowledged", func() bool {
		return w.sent(w.standard...) > standardBefore+progressMin && w.sent(w.fifo) > fifoBefore+progressMin
	})
}

// untilAnswered returns how long it takes until the endpoint has done a send to every queue in use.
func (w *workload) untilAnswered(t testing.TB) time.Duration {
	t.Helper()
	start := time.Now()
	for _, url := range append([]*string{w.probe}, w.standard...) {
		for {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			probe := &sqs.SendMessageInput{QueueUrl: url, MessageBody: new(fmt.Sprint("probe ", w.probes.Add(1)))}
			_, err := w.record(newClient(w.endpoint)).SendMessage(ctx, probe)
			cancel()
			if err == nil {
				break
			}
			require.Less(t, time.Since(start), patience, "no answer: %v", err)
		}
	}
	return time.Since(start)
}

// sendStandard sends batches. A batch whose response is lost may or may not arrive.
func (w *workload) sendStandard(ctx context.Context, url *string, producer int) {
	client := w.record(newClient(w.endpoint))
	for n := 0; ctx.Err() == nil; n++ {
		entries := make([]types.SendMessageBatchRequestEntry, 5)
		for i := range entries {
			body := fmt.Sprintf("standard %d %d %d", producer, n, i)
			entries[i] = types.SendMessageBatchRequestEntry{Id: new(strconv.Itoa(i)), MessageBody: &body}
		}
		out, err := client.SendMessageBatch(ctx, &sqs.SendMessageBatchInput{QueueUrl: url, Entries: entries})
		if err != nil {
			continue
		}
		if len(out.Failed) == 0 {
			w.note(func() { w.acceptLocked(*url) })
		}
		time.Sleep(w.pause)
	}
}

// sendGroup sends one message after the other, each until it is acknowledged. All attempts have one deduplication ID.
func (w *workload) sendGroup(ctx context.Context, group string) {
	client := w.record(newClient(w.endpoint))
	acknowledged := 0
	for attempt := 0; ctx.Err() == nil; attempt++ {
		_, err := client.SendMessage(ctx, &sqs.SendMessageInput{
			QueueUrl: w.fifo, MessageBody: new(fmt.Sprintf("%s %d", group, attempt)), MessageGroupId: &group,
			MessageDeduplicationId: new(fmt.Sprintf("%s-%d", group, acknowledged)),
		})
		if err != nil {
			continue
		}
		acknowledged++
		w.note(func() { w.acceptLocked(group) })
		time.Sleep(w.pause)
	}
}

func (w *workload) note(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

// finish ends the producers, lets the consumers drain the queues, and checks the history.
func (w *workload) finish(t testing.TB) {
	t.Helper()
	w.stopProducers()
	w.producers.Wait()
	w.awaitDeletes()
	w.stopConsumers()
	w.consumers.Wait()
	w.requireCorrect(t)
	require.Greater(t, w.sent(w.standard...), 100, "the test has tested something")
	require.Greater(t, w.sent(w.fifo), 100, "the test has tested something")
}
