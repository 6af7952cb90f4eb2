package partitions

import (
	"context"
	"fmt"
	"slices"

	"chasqui/backend"
	"chasqui/metadata/catalog"
)

// Deliveries is what all running frontends have counted for a subscription.
type Deliveries struct {
	backend.Deliveries
	// PerSecond and DeadLettersPerSecond are the rates of deliveries and dead letters in the last minute or so.
	PerSecond, DeadLettersPerSecond float64
}

// Failed returns how many messages will never reach the subscriber.
func (d *Deliveries) Failed() uint64 { return d.DeadLetters + d.Lost }

// deliveriesAtOnce bounds the concurrent requests of Deliveries.
const deliveriesAtOnce = 32

// Deliveries returns the counts of each subscription. They are zero before feature.DeliveryReports.
func (c *Client) Deliveries(ctx context.Context, subscriptions []*catalog.Queue) ([]Deliveries, error) {
	counts, indexes := make([]Deliveries, len(subscriptions)), make([]int, len(subscriptions))
	for i := range indexes {
		indexes[i] = i
	}
	for some := range slices.Chunk(indexes, deliveriesAtOnce) {
		err := c.each(some, func(i int) error {
			reported, err := c.backend.Consumers(ctx, subscriptions[i].Slots[0], subscriptions[i].ID)
			for _, one := range reported {
				if seconds := max(1, one.Lately.Over.Seconds()); one.Deliveries != nil {
					counts[i].Add(*one.Deliveries)
					counts[i].PerSecond += float64(one.Lately.Received) / seconds
					counts[i].DeadLettersPerSecond += float64(one.Lately.Deleted) / seconds
				}
			}
			return err
		})
		if err != nil {
			return nil, fmt.Errorf("count the deliveries of subscriptions: %w", err)
		}
	}
	return counts, nil
}
