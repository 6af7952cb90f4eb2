package topics_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/frontendtest"
	"chasqui/frontend/services/servicetest"
)

func TestAQueueARNWithSNSIsAcceptedOnlyWithoutAuthentication(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c, topic := servicetest.NewTopic(t, "events")
		_, subscription := c.SubscribeQueue(topic, "worker")
		withSNS := strings.Replace(frontendtest.ARNOf("worker"), ":sqs:", ":sns:", 1)
		request := []string{"TopicArn", topic, "Protocol", "sqs", "Endpoint", withSNS}
		require.Equal(t, subscription, c.Topic("Subscribe", request...).Get(t, "SubscriptionArn"))

		_, root, _, _ := w.WithSigners(t)
		_, response := root.OnTopic("Subscribe", request...)
		require.Contains(t, response, "SQS endpoint ARN")
	})
}
