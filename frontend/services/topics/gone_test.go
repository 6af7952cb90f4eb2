package topics_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/frontend/frontendtest"
	"chasqui/frontend/services/servicetest"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/health"
)

// deleteForGood deletes queues without a restore window, and lets a publish find that out.
func deleteForGood(t *testing.T, w *servicetest.World, c *servicetest.Server, topic string, names ...string) {
	t.Helper()
	for _, name := range names {
		w.Change(t, &catalog.Command{Kind: catalog.KindDeleteQueue, Account: testAccount, Name: name})
		_, err := c.ForServices().Records.Renew(t.Context(), testAccount, name)
		require.ErrorIs(t, err, metadata.ErrNoSuchQueue)
	}
	c.Topic("Publish", "TopicArn", topic, "Message", "lost")
}

func TestGoneSubscribersCostAPublishNoLookup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c, topic := servicetest.NewTopic(t, "orders")
		live, _ := c.SubscribeQueue(topic, "live", servicetest.RawDelivery...)
		var names []string
		for i := range 100 {
			names = append(names, fmt.Sprint("q", i))
			c.SubscribeQueue(topic, names[i])
		}
		lookups := func() int64 {
			before := w.Lookups.Load()
			c.Topic("Publish", "TopicArn", topic, "Message", "m")
			return w.Lookups.Load() - before
		}
		lookups()
		require.EqualValues(t, 1, lookups(), "the topic's record")

		deleteForGood(t, w, c, topic, names...)
		require.EqualValues(t, 2, lookups(), "one request for all queues")
		require.EqualValues(t, 1, lookups())
		c.Create("unrelated")
		require.EqualValues(t, 2, lookups(), "the catalog has changed")
		require.EqualValues(t, 1, lookups())
		require.Equal(t, map[string]int{"m": 6, "lost": 1}, c.ReceiveAll(live))
	})
}

func TestAQueueThatReturnsGetsTheNextPublish(t *testing.T) {
	for _, how := range []string{"created", "restored"} {
		synctest.Test(t, func(t *testing.T) {
			w, c, topic := servicetest.NewTopic(t, "orders")
			w.Cooldown = 0
			other := w.WithServices(t, servicetest.WithoutSignatures)
			// Two queues have had the name. Only the first can be restored, and only by its ID.
			url, _ := c.SubscribeQueue(topic, "billing", servicetest.RawDelivery...)
			first, err := w.Apply(&catalog.Command{Kind: catalog.KindDeleteQueue, Account: testAccount, Name: "billing",
				Deletion: catalog.Deletion{RestoreMs: time.Hour.Milliseconds()}})
			require.NoError(t, err)
			w.Change(t, &catalog.Command{Kind: catalog.KindCreateQueue, Account: testAccount, Name: "billing"})
			deleteForGood(t, w, c, topic, "billing")
			c.Topic("Publish", "TopicArn", topic, "Message", "lost")

			if how == "created" {
				other.Create("billing")
			} else {
				w.Change(t, &catalog.Command{Kind: catalog.KindRestoreQueue, Account: testAccount, Name: "billing",
					Deletion: catalog.Deletion{QueueID: first.ID}})
			}
			c.Topic("Publish", "TopicArn", topic, "Message", "next")
			require.Equal(t, map[string]int{"next": 1}, other.ReceiveAll(url), how)
		})
	}
}

func TestGoneSubscribersCountEachMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c, topic := servicetest.NewTopic(t, "orders")
		filter := servicetest.WithAttributes("FilterPolicyScope", "MessageBody", "FilterPolicy", `{"n":[1]}`)
		c.Topic("Subscribe", "TopicArn", topic, "Protocol", "sqs", "Endpoint", frontendtest.ARNOf("all"))
		c.Topic("Subscribe", append(filter, "TopicArn", topic, "Protocol", "sqs", "Endpoint", frontendtest.ARNOf("some"))...)
		require.Equal(t, map[string]backend.Deliveries{
			frontendtest.ARNOf("all"): {Lost: 3}, frontendtest.ARNOf("some"): {Lost: 1, Filtered: 2},
		}, countsAfterThree(w, c, topic, "orders"))
		require.Len(t, w.Shown(health.TopicLost), 2)
	})
}

// The version of the topic's shard does not change when another shard gets a queue.
func TestWithShardsEachPublishAsksAboutGoneQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		w.Catalog = catalog.NewShard(1, len(w.Slots))
		c := w.WithServices(t, servicetest.WithoutSignatures)
		topic := c.Topic("CreateTopic", "Name", "orders").Get(t, "TopicArn")
		for i := range 10 {
			c.Topic("Subscribe", "TopicArn", topic, "Protocol", "sqs", "Endpoint", frontendtest.ARNOf(fmt.Sprint("q", i)))
		}
		for range 3 {
			before := w.Lookups.Load()
			c.Topic("Publish", "TopicArn", topic, "Message", "m")
			require.EqualValues(t, 2, w.Lookups.Load()-before)
		}
	})
}
