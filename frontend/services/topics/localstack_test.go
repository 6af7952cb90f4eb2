package topics_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/frontendtest"
	"chasqui/frontend/services/servicetest"
	"chasqui/metadata/catalog"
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

func TestAQueueHasOneSubscriptionWhateverRegionItsARNHas(t *testing.T) {
	for _, c := range []struct {
		isOld   bool // the first subscription is filed under the ARN of its request, as before level 13
		regions []string
	}{
		{false, []string{"eu-west-2", "us-east-1", "ap-south-1", "eu-west-2"}},
		{true, []string{"eu-west-2", "eu-west-2"}},
		{true, []string{"us-west-2", "eu-west-2"}}, // the first is the region of the server
	} {
		synctest.Test(t, func(t *testing.T) {
			w := servicetest.NewWorld(t)
			client := w.WithServices(t)
			topic := client.Topic("CreateTopic", "Name", "events").Get(t, "TopicArn")
			arnIn := func(region string) string { return "arn:aws:sqs:" + region + ":" + testAccount + ":worker" }
			subscribe := func(region string) string {
				response := client.Topic("Subscribe", "TopicArn", topic, "Protocol", "sqs", "Endpoint", arnIn(region))
				return response.Get(t, "SubscriptionArn")
			}
			first := subscribe(c.regions[0])
			if c.isOld {
				stored, err := w.Subscriptions(t.Context(), testAccount, "events")
				require.NoError(t, err)
				w.Change(t, &catalog.Command{
					Kind: catalog.KindSetAttributes, Account: testAccount, Name: stored[0].Name,
					Patch: catalog.Patch{Given: []string{"PushUrl"}, Values: catalog.Attributes{PushUrl: arnIn(c.regions[0])}},
				})
			}

			time.Sleep(time.Minute)
			for _, region := range c.regions[1:] {
				require.Equal(t, first, subscribe(region), region)
			}
			listed := client.Topic("ListSubscriptionsByTopic", "TopicArn", topic)
			require.Equal(t, arnIn(c.regions[0]), listed.Get(t, "Subscriptions", "member", "Endpoint"),
				"Terraform compares it with its own text")
		})
	}
}

func TestAProtocolThatOnlyAWSHasIsNotBlamedOnAWS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _, topic := servicetest.NewTopic(t, "events")
		_, root, _, _ := w.WithSigners(t)
		for protocol, want := range map[string]string{
			"email": "chasqui does not implement the protocol email", "emial": "Amazon SNS does not support",
		} {
			_, response := root.OnTopic("Subscribe", "TopicArn", topic, "Protocol", protocol, "Endpoint", "a@example.com")
			require.Contains(t, response, want)
		}
	})
}
