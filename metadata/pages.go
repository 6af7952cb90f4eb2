package metadata

import (
	"context"
	"maps"
	"slices"

	"chasqui/metadata/catalog"
)

// This file reads paginated lists to their end.

// EachRecord calls visit with the records of all queues, topics and subscriptions, until it returns an error. shards is
// the number of the catalog's shards, which is the length of Topology.ShardVersions.
func (c *Client) EachRecord(ctx context.Context, shards int, visit func(*catalog.Queue) error) error {
	for shard := min(shards, 1); shard <= shards; shard++ { // 0 alone if there are none
		var last QueueKey
		for more := true; more; {
			var records []*catalog.Queue
			var err error
			records, more, err = c.Records(ctx, shard, last)
			if err != nil {
				return err
			}
			for _, record := range records {
				if err := visit(record); err != nil {
					return err
				}
				last = QueueKey{Account: record.Account, Name: record.Name}
			}
		}
	}
	return nil
}

// IdentityFeed has the changes of identities. See Client.IdentityChanges.
type IdentityFeed interface {
	IdentityChanges(ctx context.Context, after uint64) (changed []*catalog.Identity, more bool, err error)
}

// EachIdentityChange calls visit with each change whose version is above after, in the order of their versions.
func EachIdentityChange(ctx context.Context, feed IdentityFeed, after uint64, visit func(*catalog.Identity)) error {
	for more := true; more; {
		var changed []*catalog.Identity
		var err error
		changed, more, err = feed.IdentityChanges(ctx, after)
		if err != nil {
			return err
		}
		for _, i := range changed {
			after = i.Version
			visit(i)
		}
	}
	return nil
}

// Identities returns all accounts, users, roles and keys, in order. It reads the change feed to its end, which gives a
// consistent view.
func Identities(ctx context.Context, feed IdentityFeed) ([]*catalog.Identity, error) {
	latest := map[catalog.IdentityID]*catalog.Identity{}
	err := EachIdentityChange(ctx, feed, 0, func(i *catalog.Identity) {
		latest[i.IdentityID] = i
		if i.DeletedMs != 0 {
			delete(latest, i.IdentityID)
		}
	})
	if err != nil {
		return nil, err
	}
	return slices.SortedFunc(maps.Values(latest), func(a, b *catalog.Identity) int { return a.Compare(b.IdentityID) }), nil
}
