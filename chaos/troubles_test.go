package chaos

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/sns"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"chasqui/chaos/procs"
	"chasqui/node/localcluster"
)

// troubles are what an operator must see first, whatever else is wrong. within is how long it may take until the
// console says so. Machines that test are busy, so a test grants three times as much.
var troubles = []struct {
	name   string
	says   string
	detail string // the verdict of "chasqui status", if it says more than the console
	within time.Duration
	// begin makes the trouble, and ends it with its result.
	begin func(t *testing.T, c *procs.Cluster, consumers map[string]*consumer) (end func())
}{
	{"two of three backend hosts are frozen", "All queues are unavailable", "",
		10 * time.Second, freeze("backend-1", "backend-2")},
	{"a consumer fails at every message", "orders is failing", "orders: every message has failed",
		10 * time.Second, consumes("orders", fails)},
	{"a consumer stops", "billing is without consumers", "billing: its consumer stopped",
		35 * time.Second, consumes("billing", stops)},
	{"unread messages reach their retention", "forgotten is about to lose messages",
		"forgotten: 1 message waiting, and the oldest expires in ", 55 * time.Second, forget},
	{"an HTTP subscriber answers 500", "Failed deliveries can be replayed", "", 10 * time.Second, refuse},
}

// refuse has a topic give two messages to an HTTP server that refuses them.
func refuse(t *testing.T, c *procs.Cluster, _ map[string]*consumer) func() {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var asked struct{ SubscribeURL string }
		if r.Header.Get("X-Amz-Sns-Message-Type") != "SubscriptionConfirmation" {
			w.WriteHeader(http.StatusInternalServerError)
		} else if json.NewDecoder(r.Body).Decode(&asked) == nil {
			if answer, err := http.Get(asked.SubscribeURL); err == nil {
				answer.Body.Close()
			}
		}
	}))
	topics := sns.New(sns.Options{BaseEndpoint: aws.String("http://" + c.Endpoint), Region: "us-east-1",
		Credentials: credentials.NewStaticCredentialsProvider("chasqui", "chasqui", "")})
	topic, err := topics.CreateTopic(t.Context(), &sns.CreateTopicInput{Name: aws.String("events"),
		Attributes: map[string]string{"DeliveryPolicy": `{"http":{"defaultHealthyRetryPolicy":` +
			`{"minDelayTarget":1,"maxDelayTarget":1,"numRetries":0}}}`}})
	require.NoError(t, err)
	_, err = topics.Subscribe(t.Context(), &sns.SubscribeInput{TopicArn: topic.TopicArn, Protocol: aws.String("http"),
		Endpoint: aws.String(server.URL + "/events")})
	require.NoError(t, err)
	eventually(t, "the server has confirmed", func() bool {
		all, err := topics.ListSubscriptionsByTopic(t.Context(), &sns.ListSubscriptionsByTopicInput{
			TopicArn: topic.TopicArn})
		return err == nil && len(all.Subscriptions) == 1 && strings.HasPrefix(*all.Subscriptions[0].SubscriptionArn, "arn:")
	})
	for range 2 {
		_, err = topics.Publish(t.Context(), &sns.PublishInput{TopicArn: topic.TopicArn, Message: aws.String("a")})
		require.NoError(t, err)
	}
	told := func() bool {
		return slices.ContainsFunc(overviewOf(t, c).Problems, func(p problem) bool {
			return strings.Contains(p.Text, "failed deliveries are kept") &&
				strings.Contains(p.Text, server.URL+" responded with 500") && strings.Contains(p.Remedy, "replay")
		})
	}
	return func() {
		eventually(t, "the URL and the status are told", told)
		server.Close()
		_, err = topics.DeleteTopic(t.Context(), &sns.DeleteTopicInput{TopicArn: topic.TopicArn})
		require.NoError(t, err)
	}
}

// forget sends a message that is kept for a minute to a queue without consumers.
func forget(t *testing.T, c *procs.Cluster, _ map[string]*consumer) func() {
	client := newClient(c.Endpoint)
	url := createQueue(t, client, "forgotten", map[string]string{"MessageRetentionPeriod": "60"})
	_, err := client.SendMessage(t.Context(), &sqs.SendMessageInput{QueueUrl: url, MessageBody: aws.String("a")})
	require.NoError(t, err)
	return func() {
		_, err := client.DeleteQueue(t.Context(), &sqs.DeleteQueueInput{QueueUrl: url})
		require.NoError(t, err)
	}
}

// freeze returns what freezes processes.
func freeze(ids ...string) func(*testing.T, *procs.Cluster, map[string]*consumer) func() {
	return func(t *testing.T, c *procs.Cluster, _ map[string]*consumer) func() {
		back, err := c.TakeAway(func(p localcluster.Process) bool { return slices.Contains(ids, p.ID) })
		require.NoError(t, err)
		return func() { require.NoError(t, back()) }
	}
}

// regularAfter is how long a consumer must work until its end is noticed soon.
const regularAfter = 35 * time.Second

// consumes returns what lets the consumer of a queue behave in some way.
func consumes(queue string, way int32) func(*testing.T, *procs.Cluster, map[string]*consumer) func() {
	return func(t *testing.T, _ *procs.Cluster, consumers map[string]*consumer) func() {
		began := time.Now()
		eventually(t, "the consumer is a regular one", func() bool { return time.Since(began) > regularAfter })
		consumers[queue].way.Store(way)
		return func() { consumers[queue].way.Store(works) }
	}
}

// TestTheWorstIsSaidFirst makes each trouble while clients use two queues. The console and "chasqui status" begin with
// the same sentence.
func TestTheWorstIsSaidFirst(t *testing.T) {
	skipIfShort(t)
	for _, trouble := range troubles {
		t.Run(trouble.name, func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, "--push-allow=127.0.0.1/32")
			consumers, leave := useQueues(t, newClient(c.Endpoint), "orders", "billing")
			defer leave()
			allIsWell := func() bool { return overviewOf(t, c).Verdict.Text == "All is well" }
			eventually(t, "all is well before", allIsWell)
			end, began := trouble.begin(t, c, consumers), time.Now()
			said := ""
			says := func() bool {
				if text := overviewOf(t, c).Verdict.Text; text != said {
					said = text
					t.Logf("after %v: %s", time.Since(began), said)
				}
				return strings.HasPrefix(said, trouble.says)
			}
			require.Eventually(t, says, 3*trouble.within, 100*time.Millisecond)
			require.Contains(t, "\n"+command(t, c, "status"), "\n"+cmp.Or(trouble.detail, trouble.says))
			end()
			eventually(t, "all is well afterwards", allIsWell)
		})
	}
}

// overview is what the console shows first.
type overview struct {
	Verdict  struct{ Text string }
	Problems []problem
}

type problem struct{ Text, Remedy string }

func overviewOf(t *testing.T, c *procs.Cluster) (found overview) {
	t.Helper()
	file, err := c.File()
	require.NoError(t, err)
	answer, err := http.Get("http://" + file.Find("frontend-1").Admin + "/console/api/overview")
	if err != nil {
		return found
	}
	defer answer.Body.Close()
	_ = json.NewDecoder(answer.Body).Decode(&found) // an error has no verdict
	return found
}

// consumer receives the messages of a queue, and then does one of these.
type consumer struct{ way atomic.Int32 }

const (
	works = iota
	fails // at every message, which comes back at once
	stops
)

// useQueues sends to queues and consumes their messages until end is called.
func useQueues(t *testing.T, client *sqs.Client, names ...string) (consumers map[string]*consumer, end func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	consumers = map[string]*consumer{}
	for _, name := range names {
		url, one := createQueue(t, client, name, nil), &consumer{}
		consumers[name] = one
		clients.Go(func() {
			for ctx.Err() == nil {
				_, _ = client.SendMessage(ctx, &sqs.SendMessageInput{QueueUrl: url, MessageBody: aws.String("a")})
				time.Sleep(sendPause)
			}
		})
		clients.Go(func() {
			for ctx.Err() == nil {
				if one.way.Load() == stops {
					time.Sleep(sendPause)
					continue
				}
				got, err := client.ReceiveMessage(ctx, &sqs.ReceiveMessageInput{QueueUrl: url, MaxNumberOfMessages: 10,
					WaitTimeSeconds: 1})
				for i := 0; err == nil && i < len(got.Messages); i++ {
					handle := got.Messages[i].ReceiptHandle
					if one.way.Load() == fails {
						_, err = client.ChangeMessageVisibility(ctx, &sqs.ChangeMessageVisibilityInput{QueueUrl: url,
							ReceiptHandle: handle})
					} else {
						_, err = client.DeleteMessage(ctx, &sqs.DeleteMessageInput{QueueUrl: url, ReceiptHandle: handle})
					}
				}
			}
		})
	}
	return consumers, func() { cancel(); clients.Wait() }
}
