package topics_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/frontendtest"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/servicetest"
	"chasqui/frontend/services/topics"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// Each pass over this body allocates once for each of its names, because they have escapes.
func TestAPublishParsesItsBodyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const names = 5000
		_, c, topic := servicetest.NewTopic(t, "orders")
		for i := range 30 {
			c.SubscribeQueue(topic, fmt.Sprint("q", i), servicetest.WithAttributes(
				"FilterPolicyScope", "MessageBody", "FilterPolicy", fmt.Sprintf(`{"shop":[%d]}`, i))...)
		}
		body := "{" + strings.Repeat(`"\n":1,`, names) + `"shop":-1}`
		allocations := testing.AllocsPerRun(3, func() { c.Topic("Publish", "TopicArn", topic, "Message", body) })
		require.InDelta(t, 2*names, allocations, names)
	})
}

func TestActionsOnASubscriptionReadNoOtherSubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c, topic := servicetest.NewTopic(t, "orders")
		var arn string
		for i := range 30 {
			_, arn = c.SubscribeQueue(topic, fmt.Sprint("q", i))
			c.Topic("SetSubscriptionAttributes", "SubscriptionArn", arn, "AttributeName", "RawMessageDelivery",
				"AttributeValue", "true")
		}
		again := c.Topic("Subscribe", "TopicArn", topic, "Protocol", "sqs", "Endpoint", frontendtest.ARNOf("q29"))
		require.Equal(t, arn, again.Get(t, "SubscriptionArn"))
		require.EqualValues(t, 1, w.SubscriptionsRead.Load())
	})
}

// The first signature would make the key.
func TestARawDeliveryIsNotSigned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, unsigned, topic := servicetest.NewTopic(t, "orders")
		unsigned.SubscribeServer(w, topic, servicetest.Answering(http.StatusOK), servicetest.RawDelivery...)
		records, err := w.Subscriptions(t.Context(), testAccount, "orders")
		require.NoError(t, err)
		signing, got := topics.New(unsigned.ForServices(), topics.Config{}, w), ""
		_, err = topics.DeliverQueued(signing, t.Context(), records[0],
			[]protocol.ReceivedMessage{{Body: []byte("hello")}},
			func(_ context.Context, header http.Header, body []byte) (int, error) {
				got = header.Get("X-Amz-Sns-Message-Type") + " " + string(body)
				return http.StatusOK, nil
			})
		require.NoError(t, err)
		require.Equal(t, "Notification hello", got)
		_, err = w.GetQueue(t.Context(), "000000000000", catalog.TopicRecord(catalog.SignerTopic))
		require.ErrorIs(t, err, metadata.ErrNoSuchQueue)
	})
}
