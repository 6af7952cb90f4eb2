package topics_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/frontend/frontendtest"
	"chasqui/frontend/policy"
	"chasqui/frontend/services/servicetest"
	"chasqui/node/health"
	"chasqui/node/rpc"
)

var errShareFull = fmt.Errorf("%w: %w", backend.ErrUnavailable,
	&rpc.RemoteError{Code: rpc.CodeOverloaded, Message: "no room"})

// fullTopic has a healthy subscriber, and a forgotten one that wants only the message forAll.
type fullTopic struct {
	*servicetest.Server
	w   *servicetest.World
	arn string
	// refusals has the errors of all queues but the healthy one.
	refusals map[backend.Admission]error
}

const forAll = `{"for":"all"}`

func newFullTopic(t *testing.T, refusal error) *fullTopic {
	w, c, arn := servicetest.NewTopic(t, "orders")
	f := &fullTopic{c, w, arn, map[backend.Admission]error{backend.WithinLimits: refusal, backend.CheckOnly: refusal}}
	c.SubscribeQueue(arn, "healthy", servicetest.RawDelivery...)
	c.SubscribeQueue(arn, "forgotten", servicetest.WithAttributes("RawMessageDelivery", "true",
		"FilterPolicyScope", "MessageBody", "FilterPolicy", `{"for":["all"]}`)...)
	healthy, err := w.GetQueue(t.Context(), testAccount, "healthy")
	require.NoError(t, err)
	w.Admit = func(send *queue.Command, admission backend.Admission) error {
		if send.Partition.Queue == healthy.ID {
			return nil
		}
		return f.refusals[admission]
	}
	return f
}

func (f *fullTopic) one(body string) []string { return []string{"TopicArn", f.arn, "Message", body} }

func (f *fullTopic) batch(bodies ...string) []string {
	parameters := []string{"TopicArn", f.arn}
	for i, body := range bodies {
		entry := fmt.Sprint("PublishBatchRequestEntries.member.", i+1)
		parameters = append(parameters, entry+".Id", fmt.Sprint(i), entry+".Message", body)
	}
	return parameters
}

func TestARefusedPublishReachesNoSubscriber(t *testing.T) {
	for want, refusal := range map[string]error{
		"ServiceUnavailable: .*not carried out.* queue forgotten: no room": errShareFull,
		"Throttling: .*at its cap": backend.CapError("at its cap"),
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFullTopic(t, refusal)
			f.Topic("Publish", f.one(forAll)...) // on overdraft
			for range 3 {
				require.Regexp(t, want, f.RefusesTopic("Publish", f.one(forAll)...))
				require.Regexp(t, want, f.RefusesTopic("PublishBatch", f.batch("other", forAll)...))
			}
			require.Equal(t, backend.IsOverloaded(refusal),
				strings.Contains(fmt.Sprint(f.w.Shown(health.SubscriptionFull)), "queue forgotten"))
			f.Topic("Publish", f.one("other")...)
			clear(f.refusals)
			f.Topic("Publish", f.one(forAll)...)
			f.PushTo(f.w, http.NotFound)
			time.Sleep(time.Minute)
			require.Equal(t, map[string]int{forAll: 2, "other": 1}, f.ReceiveAll("healthy"))
			require.Equal(t, map[string]int{forAll: 2}, f.ReceiveAll("forgotten"))
			require.Empty(t, f.w.Shown(health.SubscriptionFull))
		})
	}
}

func TestAFullFIFOTopicNamesTheSubscriberThatIsFurthestBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c, arn := servicetest.NewTopic(t, "orders.fifo", "ContentBasedDeduplication", "true")
		publish := func(body string) []string {
			return []string{"TopicArn", arn, "Message", body, "MessageGroupId", "g"}
		}
		c.SubscribeQueue(arn, "forgotten.fifo", servicetest.RawDelivery...)
		c.Topic("Publish", publish("first")...)
		c.SubscribeQueue(arn, "later.fifo", servicetest.RawDelivery...)
		c.Topic("Publish", publish("second")...)
		w.Admit = func(*queue.Command, backend.Admission) error { return errShareFull }
		for range 2 {
			require.Regexp(t, "not carried out.* queue forgotten.fifo: no room", c.RefusesTopic("Publish", publish("3")...))
			require.Contains(t, fmt.Sprint(w.Shown(health.SubscriptionFull)), "queue forgotten.fifo")
		}
	})
}

func TestASpentOverdraftCausesOneCopyAtMost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFullTopic(t, errShareFull)
		f.refusals[backend.Overdraw] = errShareFull
		require.Contains(t, f.RefusesTopic("Publish", f.one(forAll)...), "may or may not")
		require.Contains(t, f.RefusesTopic("Publish", f.one(forAll)...), "not carried out")
		f.refusals = map[backend.Admission]error{backend.CheckOnly: backend.ErrUnavailable}
		require.Contains(t, f.RefusesTopic("Publish", f.one(forAll)...), "not carried out")
		require.Equal(t, map[string]int{forAll: 1}, f.ReceiveAll("healthy"))
		time.Sleep(time.Minute)
		f.Topic("Publish", f.one(forAll)...) // the queue has room, and the subscription's host is not needed
	})
}

// If even the overdraft is rejected, SDKs must not repeat a batch that a subscriber has got.
func TestABatchThatASubscriberHasGotFailsByEntry(t *testing.T) {
	f := newFullTopic(t, errShareFull)
	f.refusals[backend.Overdraw] = errShareFull
	require.Equal(t, "false", f.Topic("PublishBatch", f.batch(forAll)...).Get(t, "Failed", "member", "SenderFault"))
}

func TestAPublisherLearnsOnlySubscribersThatItMayList(t *testing.T) {
	w := servicetest.NewWorld(t)
	_, root, _, foreign := w.WithSigners(t, servicetest.WithoutSignatures)
	const topic = "arn:aws:sns:" + frontendtest.Region + ":" + testAccount + ":news"
	root.OnTopic("CreateTopic", slices.Concat([]string{"Name", "news"}, servicetest.WithAttributes(
		"MaximumMessageSize", "1048576", "Policy", servicetest.Statements(t, policy.OfTopic,
			`{"Effect":"Allow","Principal":{"AWS":"*"},"Action":"sns:Publish","Resource":"`+topic+`"}`)))...)
	root.Do("CreateQueue", document{"QueueName": "private"})
	root.OnTopic("Subscribe", "TopicArn", topic, "Protocol", "sqs", "Endpoint", frontendtest.ARNOf("private"))
	for want, publisher := range map[string]frontendtest.Signer{"queue private": root, "a subscriber": foreign} {
		_, answer := publisher.OnTopic("Publish", "TopicArn", topic, "Message", strings.Repeat("m", 1<<20))
		require.Contains(t, answer, "Message too long for "+want)
	}
}
