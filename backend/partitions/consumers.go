package partitions

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"time"

	"chasqui/backend"
	"chasqui/metadata/catalog"
)

// Consumers returns the programs that have received messages of a queue within an hour, or sent some to it. The busiest
// come first.
func (c *Client) Consumers(ctx context.Context, record *catalog.Queue) ([]backend.Consumer, error) {
	reported, err := c.backend.Consumers(ctx, record.Slots[0], record.ID)
	if err != nil {
		return nil, fmt.Errorf("look for the consumers of queue %s: %w", record.Name, err)
	}
	type program struct {
		key, address    string
		sends, toSource bool
	}
	found := map[program]backend.Consumer{}
	for _, one := range reported { // it may use several frontends
		if one.Deliveries != nil {
			continue
		}
		id := program{one.Key, one.Address, one.Sends, one.Source != nil}
		if known, ok := found[id]; ok {
			one.Received, one.Deleted = one.Received+known.Received, one.Deleted+known.Deleted
			one.Lately.Add(&known.Lately)
			if known.LastMs > one.LastMs {
				one.LastMs, one.Client, one.Source = known.LastMs, known.Client, known.Source
			}
		}
		found[id] = one
	}
	return slices.SortedFunc(maps.Values(found), func(a, b backend.Consumer) int {
		return cmp.Or(
			cmp.Compare(b.Lately.Received, a.Lately.Received), cmp.Compare(b.LastMs, a.LastMs), cmp.Compare(a.Key, b.Key),
			cmp.Compare(a.Address, b.Address),
		)
	}), nil
}

// idleMin is the share of empty receives from which consumers are not considered the bottleneck.
const idleMin = 0.1

// DescribeCapacity returns a sentence on how long the consumers of a queue need for a message, and how many more would
// keep up with the producers. trend is the queue's trend over the same time. It returns "" if there are no consumers.
func DescribeCapacity(consumers []backend.Consumer, trend *QueueTrend) string {
	var all backend.QueueWork
	for _, work := range backend.WorkOf(consumers) { // of one queue
		all = work
	}
	if late, ok := trend.LateDeletes(); ok {
		return fmt.Sprintf("%s; a timeout of %.0f s would do", late, late.Enough.Seconds())
	}
	active := all.Consumers
	switch {
	case active == 0:
		return ""
	case all.Deleted == 0 && all.Received == 0 && all.Idle == 0 && trend.InFlight > 0:
		return number(active, "consumer works", "consumers work") + " on messages"
	case all.Deleted == 0 && all.Received == 0:
		return fmt.Sprintf("%s for messages", number(active, "consumer waits", "consumers wait"))
	case all.Deleted > 0 && all.Held == 0:
		return number(active, "consumer receives messages", "consumers receive messages")
	case all.Deleted == 0:
		return number(active, "consumer receives messages, and has", "consumers receive messages, and have") +
			" deleted none"
	}
	need := fmt.Sprintf("%s %s for a message", number(active, "consumer needs", "consumers need"), short(all.PerMessage()))
	if float64(all.Idle) >= idleMin*float64(all.Receives) || trend.Over == 0 || trend.Deleted == 0 ||
		trend.Visible == 0 {
		return need
	}
	// All consumers are saturated, so throughput is proportional to their number.
	switch more := int(math.Ceil(float64(active) * (float64(trend.Sent)/float64(trend.Deleted) - 1))); {
	case more <= 0 && active == 1:
		return need + ", and keeps up"
	case more <= 0:
		return need + ", and keep up"
	case more == 1:
		return need + "; one more would keep up"
	default:
		return fmt.Sprintf("%s; %s more would keep up", need, FormatCount(more))
	}
}

func number(n int, one, more string) string {
	if n == 1 {
		return "1 " + one
	}
	return FormatCount(n) + " " + more
}

// short writes a duration of up to some minutes.
func short(d time.Duration) string {
	switch {
	case d < time.Millisecond:
		return "less than 1 ms"
	case d < 100*time.Millisecond:
		return fmt.Sprintf("%d ms", d.Milliseconds())
	case d < 10*time.Second:
		return strconv.FormatFloat(math.Round(d.Seconds()*10)/10, 'f', -1, 64) + " s"
	}
	return FormatDuration(d)
}

// Work returns what the consumers of all queues in some slots did lately, by the ids of the queues.
func (c *Client) Work(ctx context.Context, slots []uint16) (map[uint64]backend.QueueWork, error) {
	found, err := c.reported(ctx, slots)
	return backend.WorkOf(found), err
}

// Published returns how many messages a second were published lately to topics whose records are in some slots, by the
// ids of the records.
func (c *Client) Published(ctx context.Context, slots []uint16) (map[uint64]float64, error) {
	found, err := c.reported(ctx, slots)
	perSecond := map[uint64]float64{}
	for i := range found {
		perSecond[found[i].Queue] += float64(found[i].Lately.Received) / max(1, found[i].Lately.Over.Seconds())
	}
	return perSecond, err
}

// Programs returns all programs that have sent, published or received within an hour, once for each queue and frontend.
func (c *Client) Programs(ctx context.Context, slots []uint16) ([]backend.Consumer, error) {
	return c.reported(ctx, slots)
}

// reported returns what frontends say about the queues of some slots.
func (c *Client) reported(ctx context.Context, slots []uint16) ([]backend.Consumer, error) {
	found := make([][]backend.Consumer, len(slots))
	places := make([]int, len(slots))
	for i := range places {
		places[i] = i
	}
	err := c.each(places, func(i int) (err error) {
		found[i], err = c.backend.Consumers(ctx, slots[i], 0)
		return err
	})
	return slices.Concat(found...), err
}
