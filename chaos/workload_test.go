package chaos

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/stretchr/testify/require"

	"chasqui/chaos/procs"
)

// workload is producers and consumers on standard and FIFO queues that keep account of what they did.
type workload struct {
	endpoint string
	pause    time.Duration // between two sends of a producer
	standard []*string     // URLs
	fifo     *string
	probe    *string

	produce, consume context.CancelFunc
	producers        sync.WaitGroup
	consumers        sync.WaitGroup

	mu         sync.Mutex // guards the fields below
	sent       map[string]bool
	offered    map[string]bool // acknowledged or of unknown outcome
	received   map[string]int
	groups     map[string][]int     // FIFO: the numbers received, in the order of their first deliveries
	deliveries map[string]*delivery // FIFO: by body
	groupEnd   map[string]int       // FIFO: how many were acknowledged
	accepted   map[string]time.Time // when a send of each producer was accepted last
	gap        time.Duration        // the longest time that a producer had to wait for that, since it was reset
	broken     []string
}

// delivery is what consumers know about a FIFO message.
type delivery struct {
	messageID string
	requested time.Time // when the first receive that returned it began
	deleted   time.Time // when a delete was acknowledged, or zero
}

const (
	standardQueues = 4 // on different slots, so that every backend leads some of the work
	fifoGroups     = 6
	// progressMin is how many standard messages, and how many FIFO messages, count as progress.
	progressMin = 50
	// visibilityTimeout is that of all queues. A consumer on a busy machine can exceed it.
	visibilityTimeout = 10 * time.Second
	// surelyHidden is visibilityTimeout less a margin for the clock of a new leader.
	surelyHidden = visibilityTimeout - time.Second
)

func startWorkload(t testing.TB, c *procs.Cluster, pause time.Duration) *workload {
	w := &workload{
		endpoint: c.Endpoint, sent: map[string]bool{}, offered: map[string]bool{}, received: map[string]int{},
		groups: map[string][]int{}, groupEnd: map[string]int{}, accepted: map[string]time.Time{},
		deliveries: map[string]*delivery{}, pause: pause,
	}
	timeout := fmt.Sprint(visibilityTimeout.Seconds())
	for i := range standardQueues {
		url := w.createQueue(t, fmt.Sprintf("standard-%d", i), map[string]string{"VisibilityTimeout": timeout})
		w.standard = append(w.standard, url)
	}
	w.fifo = w.createQueue(t, "groups.fifo", map[string]string{"FifoQueue": "true", "VisibilityTimeout": timeout})
	w.probe = w.createQueue(t, "probe", nil)
	produce, cancelProduce := context.WithCancel(t.Context())
	consume, cancelConsume := context.WithCancel(t.Context())
	w.produce, w.consume = cancelProduce, cancelConsume
	for i, url := range w.standard {
		w.producers.Go(func() { w.sendStandard(produce, url, i) })
		w.consumers.Go(func() { w.receiveStandard(consume, url) })
	}
	for g := range fifoGroups {
		w.producers.Go(func() { w.sendGroup(produce, fmt.Sprintf("group-%d", g)) })
	}
	for range 3 {
		w.consumers.Go(func() { w.receiveFIFO(consume) })
	}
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
	standardBefore, fifoBefore := w.acknowledged()
	eventually(t, "sends are acknowledged", func() bool {
		standard, fifo := w.acknowledged()
		return standard > standardBefore+progressMin && fifo > fifoBefore+progressMin
	})
}

func (w *workload) acknowledged() (standard, fifo int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, n := range w.groupEnd {
		fifo += n
	}
	return len(w.sent), fifo
}

// untilAnswered returns how long it takes until the endpoint has done a send to every queue in use.
func (w *workload) untilAnswered(t testing.TB) time.Duration {
	t.Helper()
	start := time.Now()
	for _, url := range append([]*string{w.probe}, w.standard...) {
		for {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			_, err := newClient(w.endpoint).SendMessage(ctx, &sqs.SendMessageInput{QueueUrl: url,
				MessageBody: aws.String("probe")})
			cancel()
			if err == nil {
				break
			}
			require.Less(t, time.Since(start), patience, "no answer: %v", err)
		}
	}
	return time.Since(start)
}

// sendStandard sends batches. A batch whose answer is lost may or may not arrive.
func (w *workload) sendStandard(ctx context.Context, url *string, producer int) {
	client := newClient(w.endpoint)
	for n := 0; ctx.Err() == nil; n++ {
		entries := make([]types.SendMessageBatchRequestEntry, 5)
		bodies := make([]string, len(entries))
		w.mu.Lock()
		for i := range entries {
			bodies[i] = fmt.Sprintf("standard %d %d %d", producer, n, i)
			entries[i] = types.SendMessageBatchRequestEntry{Id: aws.String(fmt.Sprint(i)), MessageBody: &bodies[i]}
			w.offered[bodies[i]] = true
		}
		w.mu.Unlock()
		out, err := client.SendMessageBatch(ctx, &sqs.SendMessageBatchInput{QueueUrl: url, Entries: entries})
		if err != nil {
			continue
		}
		w.mu.Lock()
		for _, s := range out.Successful {
			var i int
			fmt.Sscan(*s.Id, &i)
			w.sent[bodies[i]] = true
		}
		if len(out.Failed) == 0 {
			w.acceptLocked(*url)
		}
		w.mu.Unlock()
		time.Sleep(w.pause)
	}
}

func (w *workload) receiveStandard(ctx context.Context, url *string) {
	client := newClient(w.endpoint)
	for ctx.Err() == nil {
		requested := time.Now()
		out, err := client.ReceiveMessage(ctx, &sqs.ReceiveMessageInput{QueueUrl: url, MaxNumberOfMessages: 10,
			WaitTimeSeconds: 2})
		if err != nil {
			continue
		}
		for _, m := range out.Messages {
			if *m.Body != "probe" {
				w.note(func() {
					w.received[*m.Body]++
					if !w.offered[*m.Body] {
						w.broken = append(w.broken, "received what nobody sent: "+*m.Body)
					}
				})
			}
		}
		w.delete(ctx, client, url, out.Messages, requested)
	}
}

// sendGroup sends one message after the other, each until it is acknowledged; the deduplication id makes repeats one.
func (w *workload) sendGroup(ctx context.Context, group string) {
	client := newClient(w.endpoint)
	for n := 0; ctx.Err() == nil; {
		body := fmt.Sprintf("%s %d", group, n)
		_, err := client.SendMessage(ctx, &sqs.SendMessageInput{
			QueueUrl: w.fifo, MessageBody: &body, MessageGroupId: &group,
			MessageDeduplicationId: aws.String(fmt.Sprintf("%s-%d", group, n)),
		})
		if err != nil {
			continue
		}
		n++
		w.note(func() {
			w.groupEnd[group] = n
			w.acceptLocked(group)
		})
		time.Sleep(w.pause)
	}
}

func (w *workload) receiveFIFO(ctx context.Context) {
	client := newClient(w.endpoint)
	for ctx.Err() == nil {
		requested := time.Now()
		out, err := client.ReceiveMessage(ctx, &sqs.ReceiveMessageInput{QueueUrl: w.fifo, MaxNumberOfMessages: 10,
			WaitTimeSeconds: 2})
		if err != nil {
			continue
		}
		for _, m := range out.Messages {
			w.note(func() { w.deliverLocked(m, requested) })
		}
		w.delete(ctx, client, w.fifo, out.Messages, requested)
	}
}

// deliverLocked notes a FIFO message that a receive has returned. A message may be delivered again only if its
// visibility timeout has expired before it was deleted. The caller holds mu.
func (w *workload) deliverLocked(m types.Message, requested time.Time) {
	var group string
	var n int
	_, err := fmt.Sscan(*m.Body, &group, &n)
	first := w.deliveries[*m.Body]
	switch {
	case err != nil:
		w.broken = append(w.broken, "received what nobody sent: "+*m.Body)
	case first == nil:
		w.deliveries[*m.Body] = &delivery{messageID: *m.MessageId, requested: requested}
		w.groups[group] = append(w.groups[group], n)
	case first.messageID != *m.MessageId:
		w.broken = append(w.broken, "stored twice: "+*m.Body)
	case !first.deleted.IsZero() && first.deleted.Before(requested):
		w.broken = append(w.broken, "delivered after its deletion: "+*m.Body)
	case max(time.Since(first.requested), time.Since(requested)) < surelyHidden:
		w.broken = append(w.broken, "delivered twice within the visibility timeout: "+*m.Body)
	}
}

// delete retries until the messages are deleted, or their receipt handles have expired. requested is when the receive
// that returned them began.
func (w *workload) delete(ctx context.Context, client *sqs.Client, url *string, messages []types.Message,
	requested time.Time) {
	var entries []types.DeleteMessageBatchRequestEntry
	for i, m := range messages {
		entries = append(entries, types.DeleteMessageBatchRequestEntry{Id: aws.String(fmt.Sprint(i)),
			ReceiptHandle: m.ReceiptHandle})
	}
	for len(entries) > 0 && ctx.Err() == nil {
		out, err := client.DeleteMessageBatch(ctx, &sqs.DeleteMessageBatchInput{QueueUrl: url, Entries: entries})
		if err != nil {
			continue
		}
		if len(out.Failed) == 0 {
			w.note(func() { w.markDeletedLocked(messages) })
			return
		}
		if slices.ContainsFunc(out.Failed, func(f types.BatchResultErrorEntry) bool { return f.SenderFault }) {
			if time.Since(requested) < surelyHidden {
				w.note(func() { w.broken = append(w.broken, "a valid receipt handle was rejected by "+*url) })
			}
			return
		}
	}
}

// markDeletedLocked notes the first acknowledged delete of FIFO messages. The caller holds mu.
func (w *workload) markDeletedLocked(messages []types.Message) {
	for _, m := range messages {
		d := w.deliveries[*m.Body]
		if d != nil && d.deleted.IsZero() {
			d.deleted = time.Now()
		}
	}
}

func (w *workload) note(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

// finish ends the producers, lets the consumers drain the queues, and judges.
func (w *workload) finish(t testing.TB) {
	t.Helper()
	w.produce()
	w.producers.Wait()
	eventually(t, "everything acknowledged drains", func() bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		for body := range w.sent {
			if w.received[body] == 0 {
				return false
			}
		}
		for group, n := range w.groupEnd {
			if len(w.groups[group]) < n {
				return false
			}
		}
		return true
	})
	w.consume()
	w.consumers.Wait()
	require.Empty(t, w.broken)
	twice := 0
	for _, n := range w.received {
		twice += n - 1
	}
	total := 0
	for group, numbers := range w.groups {
		total += len(numbers)
		for i, n := range numbers {
			require.Equal(t, i, n, "%s: message %d came at place %d", group, n, i)
		}
	}
	require.Greater(t, len(w.sent), 100, "the test has tested something")
	require.Greater(t, total, 100, "the test has tested something")
	t.Logf("%d standard messages acknowledged, all received, %d more than once; %d FIFO messages, all in order and once",
		len(w.sent), twice, total)
}

func TestTheWorkloadToleratesOnlyARedeliveryAfterTheVisibilityTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		now := time.Now()
		expired := now.Add(-visibilityTimeout)
		for _, c := range []struct {
			first  delivery
			broken []string
		}{
			{delivery{messageID: "a", requested: expired}, nil},
			{delivery{messageID: "b", requested: expired}, []string{"stored twice: group 0"}},
			{delivery{messageID: "a", requested: expired, deleted: expired},
				[]string{"delivered after its deletion: group 0"}},
			{delivery{messageID: "a", requested: now},
				[]string{"delivered twice within the visibility timeout: group 0"}},
		} {
			w := &workload{deliveries: map[string]*delivery{"group 0": &c.first}}
			w.deliverLocked(types.Message{MessageId: aws.String("a"), Body: aws.String("group 0")}, now)
			require.Equal(t, c.broken, w.broken)
		}
	})
}
