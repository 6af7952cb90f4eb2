package topics_test

import (
	"cmp"
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"chasqui/frontend/frontendtest"
	"chasqui/frontend/peek"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/servicetest"
	"chasqui/frontend/services/sns"
	"chasqui/node/health"
	"chasqui/node/level/feature"
)

// inspection returns the request for a scan or a take of a subscription.
func inspection(t *testing.T, subscription string, request any) document {
	text, err := json.Marshal(request)
	require.NoError(t, err)
	return document{"QueueUrl": subscription, "Request": string(text)}
}

// failedOf returns the failed deliveries that a subscription keeps.
func failedOf(t *testing.T, c *servicetest.Server, subscription string) []peek.Message {
	t.Helper()
	scan := peek.Scan{Filter: peek.Filter{State: peek.Deleted}, Limit: peek.ScanMax}
	var page peek.Page
	result := c.OK(protocol.ScanAction, inspection(t, subscription, scan))["Result"].(string)
	require.NoError(t, json.Unmarshal([]byte(result), &page))
	return page.Messages
}

// replayFailed sends all failed deliveries of a subscription again.
func replayFailed(t *testing.T, w *servicetest.World, c *servicetest.Server, subscription string) {
	t.Helper()
	take := peek.Take{Action: peek.Move, State: peek.Deleted}
	for _, m := range failedOf(t, c, subscription) {
		take.Addresses = append(take.Addresses, m.Address)
	}
	c.OK(protocol.TakeAction, inspection(t, subscription, take))
	require.NoError(t, w.Move())
}

func onlySubscription(c *servicetest.Server, topic string) string {
	return c.Topic("ListSubscriptionsByTopic", "TopicArn", topic).All("Subscriptions", "member", "SubscriptionArn")[0]
}

func TestASubscriptionKeepsOnlyWhatItsServerHasFailed(t *testing.T) {
	for status, attempts := range map[int32]int{http.StatusNotFound: 1, http.StatusServiceUnavailable: 4} {
		synctest.Test(t, func(t *testing.T) {
			w, c, topic := servicetest.NewTopic(t, "orders")
			answer := servicetest.Answering(status)
			got := c.SubscribeServer(w, topic, answer, servicetest.RawDelivery...)
			subscription := onlySubscription(c, topic)
			require.Empty(t, failedOf(t, c, subscription))

			c.Topic("Publish", "TopicArn", topic, "Message", "failed")
			time.Sleep(2 * time.Minute)
			require.Len(t, got(), attempts, "the retries are those of AWS")
			answer.Store(http.StatusOK)
			c.Topic("Publish", "TopicArn", topic, "Message", "delivered")
			time.Sleep(time.Minute)
			failed := failedOf(t, c, subscription)
			require.Len(t, failed, 1)
			require.Equal(t, "failed", failed[0].Body)
			require.Contains(t, failed[0].Failure, "http://shop responded with ")
			require.Contains(t, w.Shown(health.TopicKept)[subscription], "chasqui msg replay "+subscription)
			require.Empty(t, w.Shown(health.TopicLost))

			replayFailed(t, w, c, subscription)
			time.Sleep(time.Minute)
			require.Equal(t, []string{"delivered", "failed"}, got()[attempts:])
			require.Empty(t, failedOf(t, c, subscription))
			require.Empty(t, w.Host.Problems.Problems())
		})
	}
}

func TestASubscriptionOfTheLastReleaseKeepsFailuresAfterTheUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c, topic := servicetest.NewTopic(t, "orders")
		w.Agreed.Store(feature.KeptFailures - 1)
		c.SubscribeServer(w, topic, servicetest.Answering(http.StatusNotFound))
		subscription := onlySubscription(c, topic)
		c.Topic("Publish", "TopicArn", topic, "Message", "before")
		time.Sleep(time.Minute)
		require.Contains(t, w.Shown(health.TopicLost)[subscription], "lost messages: 1,")
		require.Empty(t, failedOf(t, c, subscription))

		w.Agreed.Store(feature.KeptFailures)
		for range 20 { // they fail at the same time
			c.Topic("Publish", "TopicArn", topic, "Message", "after")
		}
		time.Sleep(time.Minute)
		require.Len(t, failedOf(t, c, subscription), 20)
	})
}

func TestASubscriptionKeepsWhatItsQueueRejects(t *testing.T) {
	large := strings.Repeat("x", 2000)
	for _, suffix := range []string{"", ".fifo"} {
		synctest.Test(t, func(t *testing.T) {
			var create, group []string
			if suffix != "" {
				create, group = []string{"ContentBasedDeduplication", "true"}, []string{"MessageGroupId", "g"}
			}
			w, c, topic := servicetest.NewTopic(t, "t"+suffix, create...)
			c.PushTo(w, nil)
			url, subscription := c.SubscribeQueue(topic, "q"+suffix, servicetest.RawDelivery...)
			c.SetAttribute(url, "MaximumMessageSize", "1024")
			for _, body := range []string{large + "1", "small", large + "2"} {
				c.Topic("Publish", append([]string{"TopicArn", topic, "Message", body}, group...)...)
			}
			time.Sleep(time.Minute)
			require.Equal(t, []string{"small"}, c.InOrder(url))

			replayFailed(t, w, c, subscription)
			time.Sleep(time.Minute)
			require.Len(t, failedOf(t, c, subscription), 2, "they have failed again")

			c.SetAttribute(url, "MaximumMessageSize", "4096")
			replayFailed(t, w, c, subscription)
			time.Sleep(time.Minute)
			require.ElementsMatch(t, []string{large + "1", large + "2"}, c.InOrder(url))
			require.Empty(t, failedOf(t, c, subscription))
		})
	}
}

func TestASubscriptionKeepsWhatItsDeadLetterQueueRejects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c, topic := servicetest.NewTopic(t, "orders")
		c.Create("dead", "MaximumMessageSize", "1024")
		c.SubscribeServer(w, topic, servicetest.Answering(http.StatusNotFound), servicetest.RawAndDeadLetter("dead")...)
		c.Topic("Publish", "TopicArn", topic, "Message", strings.Repeat("x", 2000))
		time.Sleep(time.Minute)
		failed := failedOf(t, c, onlySubscription(c, topic))
		require.Len(t, failed, 1)
		require.Contains(t, failed[0].Failure, "; dead-letter queue dead responded: ")
	})
}

func TestAnOldFailedDeliveryGetsAllRetriesAndThenExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const keep = 14 * 24 * time.Hour
		w, c, topic := servicetest.NewTopic(t, "orders")
		got := c.SubscribeServer(w, topic, servicetest.Answering(http.StatusServiceUnavailable))
		subscription := onlySubscription(c, topic)
		c.Topic("Publish", "TopicArn", topic, "Message", "m")
		time.Sleep(2 * time.Minute)
		require.Len(t, got(), 4)

		w.Lead.Add(-int64(keep - 30*time.Minute))
		replayFailed(t, w, c, subscription)
		time.Sleep(2 * time.Minute)
		require.Len(t, got(), 8)

		w.Lead.Add(-int64(keep - 30*time.Minute))
		require.Len(t, failedOf(t, c, subscription), 1)
		time.Sleep(31 * time.Minute)
		require.Empty(t, failedOf(t, c, subscription))
		require.Empty(t, w.Shown(health.TopicKept))
	})
}

func TestADeliveryIsRetriedWhileItsDeadLetterQueueIsMissing(t *testing.T) {
	for _, repair := range []string{"server", "queue"} {
		synctest.Test(t, func(t *testing.T) {
			w, c, topic := servicetest.NewTopic(t, "orders")
			dead := c.Create("dead")
			answer := servicetest.Answering(http.StatusNotFound)
			got := c.SubscribeServer(w, topic, answer, servicetest.RawAndDeadLetter("dead")...)
			subscription := onlySubscription(c, topic)
			c.OK("DeleteQueue", document{"QueueUrl": dead})
			c.Topic("Publish", "TopicArn", topic, "Message", "m")
			time.Sleep(2 * time.Minute)
			attempts := len(got())
			require.Greater(t, attempts, 4)
			require.Less(t, attempts, 10, "the retries back off")
			require.Contains(t, w.Shown(health.DeliveryFails)[subscription], "dead-letter queue dead does not exist")

			if repair == "server" {
				answer.Store(http.StatusOK)
				time.Sleep(10 * time.Minute)
				require.Len(t, got(), attempts+1)
			} else {
				c.Create("dead")
				time.Sleep(10 * time.Minute)
				require.Equal(t, []string{"m"}, frontendtest.Bodies(c.Receive(dead)))
			}
			require.Empty(t, failedOf(t, c, subscription))
		})
	}
}

func TestAReplayToAnEndedSubscriptionLosesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c, topic := servicetest.NewTopic(t, "orders")
		var isEnded atomic.Bool
		c.PushTo(w, func(answer http.ResponseWriter, r *http.Request) {
			var envelope sns.Envelope
			assert.NoError(t, json.NewDecoder(r.Body).Decode(&envelope))
			link := cmp.Or(envelope.SubscribeURL, envelope.UnsubscribeURL)
			if parsed, err := url.Parse(link); assert.NoError(t, err) && !isEnded.Load() {
				isEnded.Store(envelope.Type == "Notification")
				c.OpenLink(parsed)
			}
			answer.WriteHeader(http.StatusNotFound)
		})
		subscription := c.Topic("Subscribe", "TopicArn", topic, "Protocol", "http", "Endpoint", "http://shop/orders",
			"ReturnSubscriptionArn", "true").All("SubscriptionArn")[0]
		time.Sleep(time.Minute)
		c.Topic("Publish", "TopicArn", topic, "Message", "m")
		time.Sleep(time.Minute)

		replayFailed(t, w, c, subscription)
		time.Sleep(time.Minute)
		failed := failedOf(t, c, subscription)
		require.Len(t, failed, 1)
		require.Equal(t, "the subscription is not confirmed", failed[0].Failure)
	})
}

func TestAnARNReachesNothingButFailedDeliveries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c, topic := servicetest.NewTopic(t, "orders")
		c.Create("other")
		c.SubscribeServer(w, topic, servicetest.Answering(http.StatusNotFound))
		subscription := onlySubscription(c, topic)
		c.Topic("Publish", "TopicArn", topic, "Message", "m")
		time.Sleep(time.Minute)
		addresses := []peek.Address{failedOf(t, c, subscription)[0].Address}

		ofWaiting := inspection(t, subscription, peek.Scan{Limit: 1})
		require.Contains(t, c.Fails(protocol.ScanAction, ofWaiting), "InvalidParameter")
		for _, take := range []peek.Take{
			{Action: peek.Move, State: peek.Deleted, Addresses: addresses, To: "other"},
			{Action: peek.Move, Addresses: addresses},
			{Action: peek.Delete, State: peek.Deleted, Addresses: addresses},
			{Action: peek.EraseAll, State: peek.Deleted},
		} {
			require.Contains(t, c.Fails(protocol.TakeAction, inspection(t, subscription, take)), "InvalidParameter")
		}
		require.Len(t, failedOf(t, c, subscription), 1)
	})
}

func TestAReplayOfTheArchiveFailsIfAMessageDoesNotArrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newArchived(t, 1)
		large := strings.Repeat("x", 2000)
		start := a.publish("a", large, "c")
		end := time.Now()
		require.Len(t, a.delivered(), 3)

		a.SetAttribute(a.url, "MaximumMessageSize", "1024")
		a.replay(replayPolicy(start, end))
		require.Equal(t, []string{"a", "c"}, a.delivered())
		require.Equal(t, "Failed", a.status())

		a.SetAttribute(a.url, "MaximumMessageSize", "4096")
		a.replay("{}")
		replayFailed(t, a.w, a.Server, a.subscription)
		require.Equal(t, []string{large}, a.delivered(), "the end of the replay does not drop its failed delivery")

		a.replay(replayPolicy(start))
		require.Len(t, a.delivered(), 3)
		a.SetAttribute(a.url, "MaximumMessageSize", "1024")
		a.publish(large + "new")
		require.Empty(t, a.delivered())
		require.Equal(t, "Completed", a.status(), "the message that has failed is no part of the replay")
	})
}
