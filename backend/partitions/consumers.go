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

// Each frontend reports the consumers and producers that it has seen to the leaders of slots (backend.ConsumersReport).
// This file merges these reports, and describes them for "chasqui status" and the web console.

// Consumers returns the applications that have received from or sent to a queue within the last hour, the busiest
// first.
func (c *Client) Consumers(ctx context.Context, record *catalog.Queue) ([]backend.Consumer, error) {
	reported, err := c.backend.Consumers(ctx, record.Slots[0], record.ID)
	if err != nil {
		return nil, fmt.Errorf("look for the consumers of queue %s: %w", record.Name, err)
	}
	// application identifies an application in one role. toSource is true if it sends to the queue's remote source.
	type application struct {
		key, address    string
		sends, toSource bool
	}
	found := map[application]backend.Consumer{}
	// An application that uses several frontends has an entry from each, so the entries are merged.
	for _, entry := range reported {
		if entry.Deliveries != nil { // this entry has delivery counts, and describes no application
			continue
		}
		id := application{entry.Key, entry.Address, entry.Sends, entry.Source != nil}
		if other, ok := found[id]; ok {
			entry.Received += other.Received
			entry.Deleted += other.Deleted
			entry.Recent.Add(&other.Recent)
			if other.LastMs > entry.LastMs {
				entry.LastMs = other.LastMs
				entry.Client = other.Client
				entry.Source = other.Source
			}
		}
		found[id] = entry
	}
	return slices.SortedFunc(maps.Values(found), busiestFirst), nil
}

func busiestFirst(a, b backend.Consumer) int {
	byTraffic := cmp.Or(cmp.Compare(b.Recent.Received, a.Recent.Received), cmp.Compare(b.LastMs, a.LastMs))
	return cmp.Or(byTraffic, cmp.Compare(a.Key, b.Key), cmp.Compare(a.Address, b.Address))
}

// If at least the fraction idleFractionMin of the receives are empty, the consumers have spare capacity.
const idleFractionMin = 0.1

// DescribeCapacity returns a sentence that says how long the consumers of one queue take for a message, and how many
// more consumers would keep up with the producers. trend is that queue's trend over the same period. The result is ""
// if the queue has no active consumers.
func DescribeCapacity(consumers []backend.Consumer, trend *QueueTrend) string {
	var total backend.QueueWork
	for _, work := range backend.WorkOf(consumers) { // the map is by queue, so it has at most one entry
		total = work
	}
	if late, ok := trend.LateDeletes(); ok {
		return fmt.Sprintf("%s; a timeout of %.0f s would be enough", late, late.SuggestedTimeout.Seconds())
	}
	active := total.Consumers
	noMessages := total.Received == 0 && total.Deleted == 0
	noEmptyReceives := total.Idle == 0 // no receive request had to wait, or was empty
	switch {
	case active == 0:
		return ""
	case noMessages && noEmptyReceives && trend.InFlight > 0:
		return pluralize(active, "consumer is working", "consumers are working") + " on messages"
	case noMessages:
		return fmt.Sprintf("%s for messages", pluralize(active, "consumer is waiting", "consumers are waiting"))
	case total.Deleted > 0 && total.Held == 0: // the time per message is not known
		return pluralize(active, "consumer is receiving messages", "consumers are receiving messages")
	case total.Deleted == 0:
		return pluralize(active, "consumer is receiving messages, but has", "consumers are receiving messages, but have") +
			" deleted none"
	}
	sentence := fmt.Sprintf("%s %s per message", pluralize(active, "consumer needs", "consumers need"),
		formatShortDuration(total.PerMessage()))
	hasSpareCapacity := float64(total.Idle) >= idleFractionMin*float64(total.Receives) || trend.Visible == 0
	throughputUnknown := trend.Over == 0 || trend.Deleted == 0 // no recorded period, or no deletes in it
	if hasSpareCapacity || throughputUnknown {
		return sentence
	}
	// All consumers are saturated, so throughput is proportional to their number. shortfall is the fraction by which the
	// deletes must grow to match the sends. The number of consumers must grow by the same fraction.
	shortfall := float64(trend.Sent)/float64(trend.Deleted) - 1
	more := int(math.Ceil(float64(active) * shortfall))
	switch {
	case more <= 0 && active == 1:
		return sentence + ", and keeps up"
	case more <= 0:
		return sentence + ", and keep up"
	case more == 1:
		return sentence + "; one more would keep up"
	default:
		return fmt.Sprintf("%s; %s more would keep up", sentence, FormatCount(more))
	}
}

// pluralize returns n, followed by the singular or the plural phrase.
func pluralize(n int, singular, plural string) string {
	if n == 1 {
		return "1 " + singular
	}
	return FormatCount(n) + " " + plural
}

// formatShortDuration is FormatDuration with more precision for durations below ten seconds.
func formatShortDuration(d time.Duration) string {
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

// Work returns the recent work of the consumers of all queues in the slots, by queue ID.
func (c *Client) Work(ctx context.Context, slots []uint16) (map[uint64]backend.QueueWork, error) {
	found, err := c.Programs(ctx, slots)
	return backend.WorkOf(found), err
}

// Published returns the recent publishes per second of each topic in the slots. The key is the ID of the topic's
// record.
func (c *Client) Published(ctx context.Context, slots []uint16) (map[uint64]float64, error) {
	found, err := c.Programs(ctx, slots)
	perSecond := map[uint64]float64{}
	for i := range found {
		perSecond[found[i].Queue] += found[i].SentPerSecond()
	}
	return perSecond, err
}

// Programs returns all applications that have sent, published or received within the last hour. The result has one
// entry for each application, queue and frontend.
func (c *Client) Programs(ctx context.Context, slots []uint16) ([]backend.Consumer, error) {
	found := make([][]backend.Consumer, len(slots))
	err := c.fanOut(indexes(len(slots)), func(i int) (err error) {
		found[i], err = c.backend.Consumers(ctx, slots[i], backend.AllQueues)
		return err
	})
	return slices.Concat(found...), err
}
