package topics_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/consequence"
	"chasqui/frontend/services/servicetest"
	"chasqui/metadata/catalog"
	"chasqui/node/level/feature"
)

// The last release would show the memory as an attribute, which "chasqui queue export" would then declare.
func TestATopicRemembersARemovalOnlyAfterTheUpgrade(t *testing.T) {
	for _, level := range []int64{feature.RemovedSubscriptions - 1, feature.RemovedSubscriptions} {
		synctest.Test(t, func(t *testing.T) {
			w := servicetest.NewWorld(t)
			w.Agreed.Store(level)
			c := w.WithServices(t, servicetest.WithoutSignatures)
			topic := c.Topic("CreateTopic", "Name", "orders").Get(t, "TopicArn")
			subscribed := c.Topic("Subscribe", "TopicArn", topic, "Protocol", "sqs",
				"Endpoint", "arn:aws:sqs:us-east-1:"+testAccount+":mail")
			c.Topic("Unsubscribe", "SubscriptionArn", subscribed.Get(t, "SubscriptionArn"))

			left, err := w.Subscriptions(t.Context(), testAccount, "orders")
			require.NoError(t, err)
			require.Empty(t, left)
			record, err := w.GetQueue(t.Context(), testAccount, catalog.TopicRecord("orders"))
			require.NoError(t, err)
			remembers := strings.Contains(record.Attributes.Topic, consequence.RemovedAttribute)
			require.Equal(t, level >= feature.RemovedSubscriptions, remembers)
		})
	}
}
