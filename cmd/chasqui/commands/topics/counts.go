package topics

import (
	"context"
	"fmt"

	"chasqui/backend/partitions"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/metadata/catalog"
)

// Counts says what became of a topic's messages at one subscription.
type Counts struct {
	Delivered uint64 `json:"delivered"`
	Filtered  uint64 `json:"filtered_out"`
	Failed    uint64 `json:"failed"`
}

func (c *Counts) cells() []string {
	if c == nil {
		return []string{"-", "-", "-"}
	}
	return []string{fmt.Sprint(c.Delivered), fmt.Sprint(c.Filtered), fmt.Sprint(c.Failed)}
}

// addCounts asks the cluster for the counts of the subscriptions. Their queues know how many messages have expired.
func (d *Description) addCounts(ctx context.Context, admin *access.Admin,
	queues []partitions.QueueStats) error {
	records, err := admin.Client.Subscriptions(ctx, access.AccountInARN(d.ARN), d.Name)
	if err != nil {
		return err
	}
	expired := map[uint64]uint64{}
	for i := range queues {
		expired[queues[i].ID] = queues[i].Missed
	}
	return admin.Tell(func(client *partitions.Client) error {
		found, err := client.DeliveryStats(ctx, records)
		if err != nil {
			return err
		}
		byARN := map[string]*Counts{}
		for i, record := range records {
			_, id := catalog.ParseTopicRecord(record.Name)
			byARN[d.ARN+":"+id] = &Counts{found[i].Delivered, found[i].Filtered, found[i].Failed() + expired[record.ID]}
		}
		for i := range d.Subscriptions {
			d.Subscriptions[i].Counts = byARN[d.Subscriptions[i].ARN]
		}
		return nil
	})
}
