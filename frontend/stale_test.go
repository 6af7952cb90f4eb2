package frontend

import (
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/frontendtest"
)

// TestAChangeHoldsAtEveryFrontend changes a queue by one frontend. Then the next request to another frontend, which has
// the old record in its cache, is judged by the new one.
func TestAChangeHoldsAtEveryFrontend(t *testing.T) {
	large, plain := strings.Repeat("x", 2000), document{"MessageBody": "a", "MessageGroupId": "g"}
	for name, test := range map[string]struct {
		old, changed, message document
		sent                  bool
	}{
		"larger messages": {document{"MaximumMessageSize": "1024"}, document{"MaximumMessageSize": "4096"},
			document{"MessageBody": large}, true},
		"smaller messages": {document{"MaximumMessageSize": "4096"}, document{"MaximumMessageSize": "1024"},
			document{"MessageBody": large}, false},
		"deduplication by content": {document{"FifoQueue": "true"}, document{"ContentBasedDeduplication": "true"}, plain,
			true},
		"no deduplication by content": {
			document{"FifoQueue": "true", "ContentBasedDeduplication": "true"}, document{"ContentBasedDeduplication": "false"},
			plain, false,
		},
	} {
		for _, batch := range []bool{false, true} {
			t.Run(name, func(t *testing.T) {
				w := newWorld(t)
				s, other := w.frontend(t), w.frontend(t)
				queue := "q"
				if test.old["FifoQueue"] != nil {
					queue = "q.fifo"
				}
				s.OK("CreateQueue", document{"QueueName": queue, "Attributes": test.old})
				require.Empty(t, other.Receive(queue), "the record is in the cache")
				s.OK("SetQueueAttributes", document{"QueueUrl": queue, "Attributes": test.changed})
				action, request := "SendMessage", document{"QueueUrl": queue}
				maps.Copy(request, test.message)
				if batch {
					action, request = "SendMessageBatch", document{"QueueUrl": queue, "Entries": entries(test.message)}
				}
				switch {
				case !test.sent && (!batch || queue == "q.fifo"):
					require.Contains(t, other.Fails(action, request), "InvalidParameterValue")
				case !test.sent:
					require.Len(t, other.OK(action, request)["Failed"], 1)
				default:
					require.Nil(t, other.OK(action, request)["Failed"])
				}
				found := s.Receive(queue)
				require.Equal(t, test.sent, len(found) == 1)
			})
		}
	}
}

func TestAGrantHoldsAtEveryFrontend(t *testing.T) {
	w := newWorld(t)
	_, root, _, _ := protected(t, w)
	_, _, _, foreign := protected(t, w) // by another frontend
	root.May("CreateQueue", document{"QueueName": "q"})
	url := "http://sqs.test/" + testAccount + "/q"
	send := document{"QueueUrl": url, "MessageBody": "a"}
	require.Contains(t, foreign.MayNot("SendMessage", send), "AccessDenied")
	root.May("AddPermission", document{"QueueUrl": url, "Label": "l",
		"AWSAccountIds": []string{frontendtest.ForeignAccount},
		"Actions":       []string{"SendMessage"}})
	foreign.May("SendMessage", send)
	root.May("RemovePermission", document{"QueueUrl": url, "Label": "l"})
	require.Contains(t, foreign.MayNot("SendMessage", send), "AccessDenied")
}

// TestARefusalNeedsACurrentRecord checks that a frontend which cannot know does not call a valid message invalid, and
// that messages which need no question are stored.
func TestARefusalNeedsACurrentRecord(t *testing.T) {
	w := newWorld(t)
	s := w.frontend(t)
	url := s.Create("q", "MaximumMessageSize", "1024")
	w.Unreachable = true
	large := document{"MessageBody": strings.Repeat("x", 2000)}
	require.Contains(t, s.Fails("SendMessage", document{"QueueUrl": url, "MessageBody": large["MessageBody"]}),
		"not carried out")
	answer := s.OK("SendMessageBatch", document{"QueueUrl": url, "Entries": entries(document{"MessageBody": "a"}, large,
		maps.Clone(large))})
	require.Len(t, answer["Successful"], 1)
	for _, failed := range answer["Failed"].([]any) {
		require.Equal(t, false, failed.(document)["SenderFault"])
	}
}

// TestALongPollFollowsItsQueue deletes a queue for whose messages a receive waits, and makes another one of the name.
func TestALongPollFollowsItsQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		s, other := w.frontend(t), w.frontend(t)
		url := s.Create("q")
		ended := make(chan string, 2)
		for _, frontend := range []*testServer{s, other} {
			go func() { ended <- frontend.Fails("ReceiveMessage", document{"QueueUrl": url, "WaitTimeSeconds": 20}) }()
		}
		synctest.Wait()
		time.Sleep(time.Second)
		w.Cooldown = 0
		s.OK("DeleteQueue", document{"QueueUrl": url})
		s.Create("q")
		require.Contains(t, <-ended, "QueueDoesNotExist")
		require.Contains(t, <-ended, "QueueDoesNotExist")
		s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "a"})
		handle := s.Receive(url)[0]["ReceiptHandle"]
		other.OK("DeleteMessage", document{"QueueUrl": url, "ReceiptHandle": handle})
	})
}
