package topics_test

import (
	"net/http"
	"path"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/frontend/frontendtest"
	"chasqui/frontend/services/servicetest"
	"chasqui/metadata/catalog"
)

// countsAfterThree publishes three messages, and returns the counts by endpoint.
func countsAfterThree(w *servicetest.World, c *servicetest.Server, arn, name string) map[string]backend.Deliveries {
	for i := range 3 {
		parameters := []string{"TopicArn", arn, "Message", `{"n":` + strconv.Itoa(i) + `}`}
		if path.Ext(name) != "" {
			parameters = append(parameters, "MessageGroupId", "g", "MessageDeduplicationId", strconv.Itoa(i))
		}
		c.Topic("Publish", parameters...)
	}
	time.Sleep(5 * time.Minute)
	records, err := w.Subscriptions(c.T.Context(), testAccount, name)
	require.NoError(c.T, err)
	counts, err := c.ForServices().Partitions.DeliveryStats(c.T.Context(), records)
	require.NoError(c.T, err)
	found := map[string]backend.Deliveries{}
	for i, record := range records {
		endpoint := catalog.RedactURL(record.Attributes.PushUrl)
		if target, isQueue := queue.ParseARN(endpoint); isQueue { // whose ARN has a fixed region there
			endpoint = frontendtest.ARNOf(target.Name)
		}
		found[endpoint] = counts[i].Deliveries
	}
	return found
}

func TestEachSubscriptionCountsWhatBecameOfMessages(t *testing.T) {
	for _, suffix := range []string{"", ".fifo"} {
		synctest.Test(t, func(t *testing.T) {
			w, c, topic := servicetest.NewTopic(t, "orders"+suffix)
			c.PushTo(w, nil)
			arn := func(name string) string { return frontendtest.ARNOf(name + suffix) }
			for name, filter := range map[string]string{"some": `{"n":[1]}`, "misspelt": `{"m":[1]}`} {
				c.SubscribeQueue(topic, name+suffix,
					servicetest.WithAttributes("FilterPolicyScope", "MessageBody", "FilterPolicy", filter)...)
			}
			c.Topic("Subscribe", "TopicArn", topic, "Protocol", "sqs", "Endpoint", arn("gone"))
			c.Topic("Subscribe", append(servicetest.RawAndDeadLetter("some"+suffix),
				"TopicArn", topic, "Protocol", "sqs", "Endpoint", arn("saved"))...)
			require.Equal(t, map[string]backend.Deliveries{
				arn("some"): {Delivered: 1, Filtered: 2}, arn("misspelt"): {Filtered: 3}, arn("gone"): {Lost: 3},
				arn("saved"): {DeadLetters: 3},
			}, countsAfterThree(w, c, topic, "orders"+suffix))
		})
	}
}

func TestConfirmationsAndRetriesAreNotCounted(t *testing.T) {
	for _, one := range []struct {
		status int32
		want   backend.Deliveries
	}{
		{http.StatusOK, backend.Deliveries{Delivered: 3}}, {http.StatusBadGateway, backend.Deliveries{Lost: 3}},
	} {
		synctest.Test(t, func(t *testing.T) {
			w, c, topic := servicetest.NewTopic(t, "orders")
			c.SubscribeServer(w, topic, servicetest.Answering(one.status))
			require.Equal(t, one.want, countsAfterThree(w, c, topic, "orders")["http://shop/****"])
		})
	}
}
