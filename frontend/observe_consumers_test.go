package frontend

import (
	"encoding/json"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
)

// A consumer receives from one frontend and deletes at another. Both count, and the time between comes from the slot.
func TestConsumersAreKnownToEveryFrontend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Second) })
		w := newWorld(t)
		one, two := w.serve(t), w.serve(t)
		url := one.Create("q")
		ask := func(u *user, action, body string) document {
			t.Helper()
			u.write(fmt.Sprintf("POST / HTTP/1.1\r\nHost: x\r\nUser-Agent: shop/1.2\r\nAuthorization: AWS4-HMAC-SHA256 "+
				"Credential=%s/1/r/sqs/aws4_request\r\nContent-Type: application/x-amz-json-1.0\r\nX-Amz-Target: "+
				"AmazonSQS.%s\r\nContent-Length: %d\r\n\r\n%s",
				testAccount, action, len(body), body))
			answer := document{}
			if text := u.body(); text != "" {
				require.NoError(t, json.Unmarshal([]byte(text), &answer))
			}
			return answer
		}
		at := one.dial("10.0.0.7")
		ask(at, "SendMessage", `{"QueueUrl":"`+url+`","MessageBody":"x"}`)
		ask(at, "SendMessageBatch", `{"QueueUrl":"`+url+`","Entries":[{"Id":"1","MessageBody":"y"}]}`)
		got := ask(at, "ReceiveMessage", `{"QueueUrl":"`+url+`"}`)["Messages"].([]any)[0].(document)
		time.Sleep(400 * time.Millisecond)
		ask(two.dial("10.0.0.7"), "DeleteMessage", fmt.Sprintf(`{"QueueUrl":%q,"ReceiptHandle":%q}`, url,
			got["ReceiptHandle"]))
		ask(at, "ReceiveMessage", `{"QueueUrl":"`+url+`"}`)

		var reported []backend.Consumer
		for _, frontend := range []*served{one, two} {
			reports := frontend.observer.consumers.Reports()
			require.Len(t, reports, 1)
			reported = append(reported, reports[0].Found...)
		}
		w.Mu.Lock()
		w.Reported = reported
		w.Mu.Unlock()
		attributes := two.OK("GetQueueAttributes",
			document{"QueueUrl": url, "AttributeNames": []string{consumersAttribute}})["Attributes"].(document)
		var shown consumersView
		require.NoError(t, json.Unmarshal([]byte(attributes[consumersAttribute].(string)), &shown))
		seconds := 0.4
		program := func(seen time.Time) clientView {
			return clientView{AccessKey: testAccount, Address: "10.0.0.7", Client: "shop/1.2", LastSeen: seen}
		}
		require.Len(t, shown.Senders, 1)
		require.Positive(t, shown.Senders[0].PerSecond)
		require.Equal(t, consumersView{Summary: "1 consumer needs 0.4 s per message", Consumers: []consumerView{{
			clientView: program(shown.Consumers[0].LastSeen), Received: 2, Deleted: 1, Seconds: &seconds,
		}}, Senders: []senderView{{program(shown.Senders[0].LastSeen), 2, shown.Senders[0].PerSecond}}}, shown)
		require.NotContains(t, two.OK("GetQueueAttributes",
			document{"QueueUrl": url, "AttributeNames": []string{"All"}})["Attributes"], consumersAttribute)
	})
}
