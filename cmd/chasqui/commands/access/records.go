package access

import (
	"context"
	"maps"
	"slices"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// Identities returns all accounts, users, roles and keys, in order.
func Identities(ctx context.Context, service *metadata.Client) ([]*catalog.Identity, error) {
	latest := map[catalog.IdentityID]*catalog.Identity{}
	for after, more := uint64(0), true; more; {
		var changed []*catalog.Identity
		var err error
		if changed, more, err = service.IdentityChanges(ctx, after); err != nil {
			return nil, err
		}
		for _, i := range changed {
			after = i.Version
			if latest[i.IdentityID] = i; i.DeletedMs != 0 {
				delete(latest, i.IdentityID)
			}
		}
	}
	return slices.SortedFunc(maps.Values(latest), func(a, b *catalog.Identity) int { return a.Compare(b.IdentityID) }), nil
}

// EachRecord calls use with the records of all queues, topics and subscriptions.
func EachRecord(ctx context.Context, service *metadata.Client, use func(*catalog.Queue)) error {
	topology, err := service.Topology(ctx)
	if err != nil {
		return err
	}
	shards := len(topology.ShardVersions)
	for shard := min(shards, 1); shard <= shards; shard++ { // 0 alone if there are none
		var last metadata.QueueKey
		for more := true; more; {
			var records []*catalog.Queue
			if records, more, err = service.Records(ctx, shard, last); err != nil {
				return err
			}
			for _, record := range records {
				use(record)
				last = metadata.QueueKey{Account: record.Account, Name: record.Name}
			}
		}
	}
	return nil
}
