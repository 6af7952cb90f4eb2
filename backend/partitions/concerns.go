package partitions

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"chasqui/backend"
	"chasqui/backend/queue"
)

// QueueObserver reports the health of queues. *Client implements it.
type QueueObserver interface {
	TopQueues(ctx context.Context, slots []uint16, selection Selection, by queue.Column,
		most int) (first []QueueStats, total queue.Sum, err error)
	Activity(ctx context.Context, question *backend.ActivityRequest) (*backend.Activity, error)
	Work(ctx context.Context, slots []uint16) (map[uint64]backend.QueueWork, error)
	MostReceived(ctx context.Context, account, name string) (most queue.Message, leaderless bool, err error)
}

// oldestLooked is how many of the oldest messages MostReceived looks at.
const oldestLooked = 4

// MostReceived returns the one of a queue's oldest messages that was received most often, without its content.
func (c *Client) MostReceived(ctx context.Context, account,
	name string) (most queue.Message, leaderless bool, err error) {
	record, err := c.records.Queue(ctx, account, name)
	if err != nil {
		return most, false, err
	}
	oldest, err := c.Peek(ctx, record, nil, oldestLooked)
	for i := range oldest {
		if m := &oldest[i].Message; m.Receive > most.Receive {
			most = queue.Message{MessageID: m.MessageID, Receive: m.Receive, Group: m.Group,
				FirstReceiveMs: m.FirstReceiveMs}
		}
	}
	return most, !record.HasLeader(), err
}

// Activity returns how busy queues were.
func (c *Client) Activity(ctx context.Context, question *backend.ActivityRequest) (*backend.Activity, error) {
	return c.backend.Activity(ctx, question)
}

// notableMax is how many queues NotableQueues finds by each column.
const notableMax = 200

// NotableQueues returns the selected queues that may need attention: those with the oldest messages, those with the
// most, and those that were used last. total is over all queues of the account.
func NotableQueues(ctx context.Context, from QueueObserver, slots []uint16,
	selection Selection) (found []QueueStats, total queue.Sum, err error) {
	seen := map[uint64]bool{}
	for _, by := range []queue.Column{queue.ByAge, queue.ByVisible, queue.ByLast} {
		var first []QueueStats
		if first, total, err = from.TopQueues(ctx, slots, selection, by, notableMax); err != nil {
			return nil, total, err
		}
		for i := range first {
			if !seen[first[i].ID] {
				seen[first[i].ID] = true
				found = append(found, first[i])
			}
		}
	}
	return found, total, nil
}

// ReadByGroups reports whether only the consumer groups of a log receive its messages, which are then no backlog.
func ReadByGroups(visible int, oldestSentMs int64) bool { return visible > 0 && oldestSentMs == 0 }

// FormatCount formats a number with commas as thousands separators.
func FormatCount(n int) string {
	text := strconv.Itoa(n)
	for at := len(text) - 3; at > 0; at -= 3 {
		text = text[:at] + "," + text[at:]
	}
	return text
}

// FormatDuration writes a duration in its largest unit.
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
