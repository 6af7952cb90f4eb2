package services_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"chasqui/frontend/frontendtest"
	"chasqui/frontend/services/servicetest"
	"chasqui/metadata/catalog"
)

// TestAnySettingsWorkOrAreRefused draws every setting from the table, alone and together. A refusal names one that was
// given, which is left out then. The queue has all others. Once nothing holds messages back, it delivers those of
// producers, webhooks and topics.
func TestAnySettingsWorkOrAreRefused(t *testing.T) {
	w := servicetest.NewWorld(t)
	s, queues := w.WithServices(t), 0
	rapid.Check(t, func(t *rapid.T) {
		queues++
		url, fifo, among := fmt.Sprintf("q%d", queues), rapid.Bool().Draw(t, "fifo"), rapid.IntRange(0, 9).Draw(t, "among")
		given, usual, defaults := document{}, document{}, catalog.DefaultAttributes(fifo)
		log, others := document{"ChasquiRetention": "log"}, map[string]string{"WebhookSecret": frontendtest.WebhookSecret}
		if fifo {
			url, given["FifoQueue"], log["FifoQueue"] = url+".fifo", "true", "true"
		}
		others["Log"] = "log-" + url
		s.OK("CreateQueue", document{"QueueName": others["Log"], "Attributes": log})
		for _, f := range catalog.Settings() {
			value := cmp.Or(f.RandomValue(func(n int) int { return rapid.IntRange(0, n-1).Draw(t, "value") }), others[f.Name])
			if value != "" && (fifo || !f.FIFOOnly()) && rapid.IntRange(0, among).Draw(t, f.Name) == 0 {
				given[f.API()] = value
			}
			if text := f.Text(&defaults); f.ImmutableReason == "" && (fifo || !f.FIFOOnly()) && text != "" ||
				f.Name == "ReceiveRate" {
				usual[f.API()] = text
			}
		}
		for refused := ""; ; delete(given, refused) {
			body, err := json.Marshal(document{"QueueName": url, "Attributes": given})
			require.NoError(t, err)
			answer := s.Send("CreateQueue", string(body))
			if answer.Status == http.StatusOK {
				break
			}
			_, refused, _ = strings.Cut(s.Failure(answer), "for the parameter ")
			if refused, _, _ = strings.Cut(refused, "."); strings.Contains(string(answer.Body), "(SSE)") {
				refused = "KmsMasterKeyId"
			}
			require.Contains(t, given, refused, "%s", answer.Body)
		}
		for setting, value := range given {
			if setting != "KmsDataKeyReusePeriodSeconds" && setting != "ChasquiWebhookSecret" { // which are not always shown
				require.Equal(t, value, s.Attribute(url, setting), setting)
			}
		}
		if replication := given["ChasquiReplication"]; replication != nil && replication != "leader" {
			return // this world has leaders alone
		}
		to, isGroup := given["ChasquiLog"]
		if !isGroup {
			to = url
		}
		send := func(body string) {
			message := document{"QueueUrl": to, "MessageBody": body, "MessageGroupId": "g"}
			if fifo || given["ChasquiDelivery"] == "exactlyOnce" && !isGroup {
				message["MessageDeduplicationId"] = body
			}
			s.OK("SendMessage", message)
		}
		for _, body := range []string{"a", "b"} {
			send(body)
			s.Receive(url, "WaitTimeSeconds", 0)
		}
		if fifo && s.Attribute(url, "ChasquiPartitions") != "1" {
			delete(usual, "DeduplicationScope") // several partitions reject its default
		}
		s.OK("SetQueueAttributes", document{"QueueUrl": url, "Attributes": usual})
		s.OK("PurgeQueue", document{"QueueUrl": url})
		send("c")
		require.Equal(t, []string{"c"}, frontendtest.Bodies(s.Receive(url)))
		if given["ChasquiWebhookSecret"] != nil {
			require.Equal(t, http.StatusOK, s.Posts(url+"/"+frontendtest.WebhookSecret, "d").Status)
			require.Equal(t, []string{"d"}, frontendtest.Bodies(s.Receive(url)))
		}
		if !fifo && !isGroup {
			topic := s.Topic("CreateTopic", "Name", url).Get(s.T, "TopicArn")
			s.Topic("Subscribe", append(servicetest.RawDelivery, "TopicArn", topic, "Protocol", "sqs",
				"Endpoint", frontendtest.ARNOf(url))...)
			s.Topic("Publish", "TopicArn", topic, "Message", "e")
			waitSeconds := 0
			if given["ChasquiDelivery"] == "atMostOnce" { // such a queue is fed after the publish
				defer s.PushTo(w, nil).Close()
				waitSeconds = 20
			}
			require.Equal(t, []string{"e"}, frontendtest.Bodies(s.Receive(url, "WaitTimeSeconds", waitSeconds)))
		}
	})
}
