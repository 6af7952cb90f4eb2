package chaos

import (
	"context"
	"crypto/rand"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"chasqui/chaos/procs"
	"chasqui/linearizability"
)

// traffic sends messages and receives them, as applications would, with the retries that their SDK has by default.
type traffic struct {
	*history
	urls                         []*string
	stopProducers, stopConsumers context.CancelFunc
	producers, consumers         sync.WaitGroup
}

const (
	// sendPause is between two messages to a queue.
	sendPause = 20 * time.Millisecond
	// idleReceives is how many receives without a message end a receiver.
	idleReceives = 3
	// hiddenFor is the default visibility timeout. A message whose receive got no response comes again after it.
	hiddenFor = 30 * time.Second
)

// startTraffic uses some queues of its own, with a producer and a consumer for each.
func startTraffic(t *testing.T, c *procs.Cluster, queues int) *traffic {
	t.Helper()
	return startTrafficOf(t, func() *sqs.Client { return newClient(c.Endpoint) }, queues)
}

func startTrafficOf(t *testing.T, newClient func() *sqs.Client, queues int) *traffic {
	t.Helper()
	producing, stopProducers := context.WithCancel(t.Context())
	consuming, stopConsumers := context.WithCancel(t.Context())
	f := &traffic{history: newHistory(), stopProducers: stopProducers, stopConsumers: stopConsumers}
	for range queues {
		client := newClient()
		url := createQueue(t, client, "queue-"+rand.Text(), nil) // earlier traffic may have left messages in its queues
		f.urls = append(f.urls, url)
		f.producers.Go(func() { f.send(t, producing, f.record(client), url) })
		f.consumers.Go(func() { f.consume(t, consuming, newClient(), url, hiddenFor) })
	}
	t.Cleanup(f.consumers.Wait)
	return f
}

func (f *traffic) send(t *testing.T, stop context.Context, client *sqs.Client, url *string) {
	for n := 0; stop.Err() == nil; n++ {
		// The history has the result.
		_, _ = client.SendMessage(t.Context(), &sqs.SendMessageInput{QueueUrl: url, MessageBody: new(fmt.Sprint(*url, n))})
		time.Sleep(sendPause)
	}
}

func (f *traffic) count() int { return f.sent(f.urls...) }

// wait returns when some more messages were sent.
func (f *traffic) wait(t *testing.T, more int) {
	t.Helper()
	before := f.count()
	eventually(t, "sends go on", func() bool { return f.count() >= before+more })
}

// finish is requireComplete, and no request may have failed.
func (f *traffic) finish(t *testing.T) {
	t.Helper()
	f.requireComplete(t)
	for _, op := range f.recorder.History() {
		require.Equal(t, linearizability.OK, op.Outcome, "a %s after %v: %s", op.Kind, time.Duration(op.Call), op.Error)
	}
}

// requireComplete ends the producers, lets the consumers drain the queues, and checks the history.
func (f *traffic) requireComplete(t *testing.T) {
	t.Helper()
	f.stopProducers()
	f.producers.Wait()
	f.awaitDeletes()
	f.stopConsumers()
	f.consumers.Wait()
	f.requireCorrect(t)
}
