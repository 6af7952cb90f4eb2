package partitions

import (
	"context"
	"fmt"
	"slices"

	"chasqui/backend"
	"chasqui/metadata/catalog"
)

// Deliveries has the delivery statistics of one subscription of a topic, summed over all running frontends.
type Deliveries struct {
	backend.Deliveries
	// PerSecond and DeadLettersPerSecond are the rates of deliveries and dead letters in the last minute or so.
	PerSecond, DeadLettersPerSecond float64
}

// Failed returns how many messages will never reach the subscriber.
func (d *Deliveries) Failed() uint64 { return d.DeadLetters + d.Lost }

// deliveriesAtOnce bounds the concurrent requests of DeliveryStats.
const deliveriesAtOnce = 32

// DeliveryStats returns the statistics of each subscription, in the order of the argument.
//
// Each frontend regularly reports the consumers of a queue to the slot of its first partition, so only that slot is
// asked. It adds the delivery counts of a subscription to that report, as an entry in which the field Deliveries is
// set.
func (c *Client) DeliveryStats(ctx context.Context, subscriptions []*catalog.Queue) ([]Deliveries, error) {
	counts := make([]Deliveries, len(subscriptions))
	for batch := range slices.Chunk(indexes(len(subscriptions)), deliveriesAtOnce) {
		err := c.fanOut(batch, func(i int) error {
			reported, err := c.backend.Consumers(ctx, subscriptions[i].Slots[0], subscriptions[i].ID)
			for _, entry := range reported {
				if entry.Deliveries != nil {
					counts[i].Add(*entry.Deliveries)
					counts[i].PerSecond += entry.DeliveredPerSecond()
					counts[i].DeadLettersPerSecond += entry.DeadLettersPerSecond()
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
