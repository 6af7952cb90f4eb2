package partitions

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"chasqui/backend"
	"chasqui/backend/queue"
)

// "chasqui status" and the web console point out the queues that need attention. An installation can have a million
// queues, so this file first narrows them down to a few hundred candidates, and trend.go then analyses those. The file
// also formats the numbers in these reports.

// QueueObserver provides the data from which the health of queues is judged. *Client implements it.
type QueueObserver interface {
	TopQueues(ctx context.Context, slots []uint16, selection Selection, by queue.Column,
		limit int) (top []QueueStats, total queue.Sum, err error)
	Activity(ctx context.Context, request *backend.ActivityRequest) (*backend.Activity, error)
	Work(ctx context.Context, slots []uint16) (map[uint64]backend.QueueWork, error)
	MostReceived(ctx context.Context, account, name string) (message queue.Message, leaderless bool, err error)
}

// oldestExamined is how many of the oldest messages MostReceived examines.
const oldestExamined = 4

// MostReceived looks for a poison message. Among the oldest messages of a queue, it returns the one with the highest
// receive count, without its body. leaderless is true if the queue has no leader.
func (c *Client) MostReceived(ctx context.Context, account,
	name string) (message queue.Message, leaderless bool, err error) {
	record, err := c.records.Queue(ctx, account, name)
	if err != nil {
		return message, false, err
	}
	oldest, err := c.First(ctx, record, Cursor{},
		queue.ScanQuery{Limit: oldestExamined, NoBodies: true, Class: queue.Received})
	for i := range oldest {
		if m := &oldest[i].Message; m.Receive > message.Receive { // Receive is the receive count
			message = queue.Message{MessageID: m.MessageID, Receive: m.Receive, Group: m.Group,
				FirstReceiveMs: m.FirstReceiveMs}
		}
	}
	return message, !record.HasLeader(), err
}

// Activity returns the recent traffic of queues. See backend.Client.Activity.
func (c *Client) Activity(ctx context.Context, request *backend.ActivityRequest) (*backend.Activity, error) {
	return c.backend.Activity(ctx, request)
}

// notableMax is how many queues NotableQueues takes from the top of each of its three rankings.
const notableMax = 200

// NotableQueues returns the selected queues that may need attention: those with the oldest messages, those with the
// most visible messages, and those that were used most recently. slots are the numbers of all slots. total is the sum
// over all selected queues.
func NotableQueues(ctx context.Context, observer QueueObserver, slots []uint16,
	selection Selection) (found []QueueStats, total queue.Sum, err error) {
	seen := map[uint64]bool{}
	for _, by := range []queue.Column{queue.ByAge, queue.ByVisible, queue.ByLast} {
		var top []QueueStats
		top, total, err = observer.TopQueues(ctx, slots, selection, by, notableMax)
		if err != nil {
			return nil, total, err
		}
		for i := range top {
			if !seen[top[i].ID] {
				seen[top[i].ID] = true
				found = append(found, top[i])
			}
		}
	}
	return found, total, nil
}

// ReadByGroups reports whether a queue is a log that only consumer groups read. The messages of such a log are not a
// backlog. The arguments are fields of queue.Stats: such a log reports visible messages, but no send time for the
// oldest.
func ReadByGroups(visible int, oldestSentMs int64) bool { return visible > 0 && oldestSentMs == 0 }

// FormatCount formats a number with commas as thousands separators.
func FormatCount(n int) string {
	text := strconv.Itoa(n)
	for at := len(text) - 3; at > 0; at -= 3 {
		text = text[:at] + "," + text[at:]
	}
	return text
}

// FormatDuration formats a duration as a whole number of seconds, minutes, hours or days.
func FormatDuration(d time.Duration) string {
	switch {
	case d < 100*time.Second:
		return fmt.Sprintf("%.0f s", d.Seconds())
	case d < 100*time.Minute:
		return fmt.Sprintf("%.0f min", d.Minutes())
	case d < 48*time.Hour:
		return fmt.Sprintf("%.0f h", d.Hours())
	default:
		return fmt.Sprintf("%.0f days", d.Hours()/24)
	}
}
