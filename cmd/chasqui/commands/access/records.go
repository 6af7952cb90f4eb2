package access

import (
	"context"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// EachRecord calls use with the records of all queues, topics and subscriptions.
func EachRecord(ctx context.Context, service *metadata.Client, use func(*catalog.Queue)) error {
	topology, err := service.Topology(ctx)
	if err != nil {
		return err
	}
	return service.EachRecord(ctx, len(topology.ShardVersions), func(record *catalog.Queue) error {
		use(record)
		return nil
	})
}
