package frontend

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
)

// billed returns what frontends have counted, as a list of "account queue action requests".
func (w *world) billed(t *testing.T) (lines []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, slot := range w.slots {
		encoded, _ := slot.UsageNow()
		records, err := queue.DecodeUsage(encoded)
		require.NoError(t, err)
		for _, r := range records {
			if r.Action != "" {
				lines = append(lines, fmt.Sprintf("%s %s/%s %s %d", r.Payer, r.Account, r.Name, r.Action, r.Requests))
			}
		}
	}
	slices.Sort(lines)
	return lines
}

func TestEachRequestIsBilled(t *testing.T) {
	w := newWorld(t)
	s := w.withServices(t)
	url := s.create("q")
	for range 3 {
		s.ok("ReceiveMessage", document{"QueueUrl": url})
	}
	s.ok("SendMessage", document{"QueueUrl": url, "MessageBody": "x"})
	s.ok("ReceiveMessage", document{"QueueUrl": url})
	s.ok("ListQueues", document{})
	s.ok("GetQueueAttributes", document{"QueueUrl": url})
	s.fails("GetQueueAttributes", document{"QueueUrl": url + "x"})
	c := topicClient{s}
	arn := c.topic("CreateTopic", "Name", "news").get(t, "TopicArn")
	c.topic("Publish", "TopicArn", arn, "Message", strings.Repeat("x", 64<<10+1))
	c.topic("ListTopics")
	require.Empty(t, w.billed(t), "frontends report each minute, and when they stop")
	require.NoError(t, s.Shutdown(t.Context()))
	me := testAccount + " " + testAccount
	require.Equal(t, []string{
		me + "/ ListQueues 1", me + "/ ListTopics 1", me + "/q CreateQueue 1", me + "/q EmptyReceive 3",
		me + "/q GetQueueAttributes 1", me + "/~news CreateTopic 1", me + "/~news Publish 2",
	}, w.billed(t))
}
