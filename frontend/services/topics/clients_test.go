package topics_test

import (
	"encoding/json"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/frontendtest"
	"chasqui/frontend/services/servicetest"
)

func TestTopicsTakeTheSpellingsOfRealClients(t *testing.T) {
	c := servicetest.NewWorld(t).WithServices(t)
	for _, name := range []string{"key", "Key", "name", "Name"} {
		c.Topic("CreateTopic", "Name", "t.fifo", "Attributes.entry.1."+name, "FifoTopic", "Attributes.entry.1.value", "True")
	}
	c.Topic("CreateTopic", "Name", "t")
	url, _ := c.SubscribeQueue(frontendtest.ARNOfT, "q", "Attributes.entry.1.name", "RawMessageDelivery",
		"Attributes.entry.1.value", "True")
	for _, structure := range []string{"string", "raw"} {
		c.Topic("Publish", "TopicArn", frontendtest.ARNOfT, "Message", `{"default":"a"}`, "MessageStructure", structure,
			"MessageAttributes.entry.1.key", "n", "MessageAttributes.entry.1.value.DataType", "String",
			"MessageAttributes.entry.1.value.StringValue", "v")
		got := c.Receive(url, "MessageAttributeNames", []string{"All"})
		require.Equal(t, []string{`{"default":"a"}`}, frontendtest.Bodies(got))
		require.Contains(t, got[0]["MessageAttributes"], "n")
	}
}

func TestEveryAPIAnswersInJSONIfItIsAsked(t *testing.T) {
	c := servicetest.NewWorld(t).WithServices(t)
	c.Topic("CreateTopic", "Name", "t")
	const ofSNS, ofSTS = "Version=2010-03-31&TopicArn=" + frontendtest.ARNOfT + "&Action=", "Version=2011-06-15&Action="
	for query, want := range map[string]string{
		ofSNS + "ListTopics": `{"ListTopicsResponse":{"ListTopicsResult":{"NextToken":null,"Topics":[{"TopicArn":`,

		ofSNS + "ListSubscriptions":        `"Subscriptions":[]`,
		ofSNS + "GetTopicAttributes":       `"Attributes":{"DisplayName":""`,
		ofSNS + "RemovePermission&Label=a": `{"RemovePermissionResponse":{"ResponseMetadata":`,
		ofSNS + "Publish":                  `{"Error":{"Code":"InvalidParameter"`,

		ofSTS + "AssumeRole&RoleSessionName=ab&RoleArn=" + servicetest.RoleARN: `"Expiration":1`,
		"Action=ListQueues": `"queueUrls":null`,
	} {
		for _, answer := range []frontendtest.Reply{
			c.Ask(http.MethodGet, "/?ContentType=JSON&"+query, nil, "Authorization", "Credential="+testAccount+"/"),
			c.Ask(http.MethodGet, "/?"+query, nil, "Authorization", "Credential="+testAccount+"/",
				"Accept", "application/json"),
		} {
			require.Contains(t, string(answer.Body), want)
			require.True(t, json.Valid(answer.Body))
			require.Equal(t, []string{"application/json"}, answer.Header["Content-Type"])
		}
	}
}
