package catalog

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"

	"chasqui/node/msgpack"
	"chasqui/node/replicas"
)

// The catalog can be split into shards, so that it need not fit into the memory of one host. Each shard stores a part
// of the queue records, and is a separate catalog with its own Raft group of metadata hosts. Everything else stays in
// the root catalog, including the Ring, which maps queue names to shards.
//
// Each shard has its own version counter. Versions from different shards must never be compared. The high bits of a
// queue's ID are the number of its shard, so the ID shows to which counter the queue's versions belong.

const (
	// ShardsMax is the largest number of shards. Their numbers start at 1, because 0 means the root.
	ShardsMax = 64
	// ShardBits is the position of the shard's number in a queue's ID. The lower bits count the queues of that shard.
	ShardBits = 40
	// shardHosts is the number of replicas of each shard, if there are enough metadata hosts.
	shardHosts = 3
	// bucketsMax is the number of buckets. Each queue name hashes to a bucket, and each bucket belongs to one shard.
	bucketsMax = 1024
)

// Ring maps queues to shards, and shards to metadata hosts. It serves the purpose of a consistent-hashing ring, but is
// a table that is computed once.
type Ring struct {
	// Shards[i] has the hosts of shard i+1. The first host is the preferred leader.
	Shards [][]replicas.Member
	// Buckets has the shard of each bucket. In the copy that clients get, it is empty if the metadata hosts forward
	// requests to the right shard themselves.
	Buckets []byte
}

// NewRing spreads the buckets over a number of shards, and the shards over the metadata hosts. zones maps host IDs to
// data centers, as far as they are known. The replicas of each shard are put in as many data centers as possible.
func NewRing(hosts []replicas.Member, zones map[string]string, shards int) *Ring {
	ring := &Ring{Buckets: make([]byte, bucketsMax)}
	for bucket := range ring.Buckets {
		ring.Buckets[bucket] = shardOfBucket(bucket, shards)
	}

	replicaCount := map[string]int{} // by host ID
	leaderCount := map[string]int{}
	for range shards {
		var members []replicas.Member
		for len(members) < min(shardHosts, len(hosts)) {
			next := nextShardHost(hosts, members, zones, replicaCount)
			replicaCount[next.ID]++
			members = append(members, next)
		}
		// The member that leads the fewest shards so far becomes the preferred leader.
		slices.SortStableFunc(members, func(a, b replicas.Member) int {
			return cmp.Compare(leaderCount[a.ID], leaderCount[b.ID])
		})
		leaderCount[members[0].ID]++
		ring.Shards = append(ring.Shards, members)
	}
	return ring
}

// shardOfBucket returns the shard for which the hash of (bucket, shard) is highest. This is rendezvous hashing (Thaler
// and Ravishankar 1998): a further shard would take buckets from all existing shards, and no bucket would move between
// two existing shards.
func shardOfBucket(bucket, shards int) byte {
	var best byte
	var bestWeight uint64
	for shard := 1; shard <= shards; shard++ {
		pair := binary.LittleEndian.AppendUint32(nil, uint32(bucket)<<8|uint32(shard)) // a shard's number fits in 8 bits
		if weight := xxhash.Sum64(pair); weight >= bestWeight {
			best = byte(shard)
			bestWeight = weight
		}
	}
	return best
}

// nextShardHost chooses the next host for a shard that has the given members so far. It prefers the zone with the
// fewest members of this shard. Then it prefers the host that holds the fewest replicas, counted over all shards.
func nextShardHost(hosts, members []replicas.Member, zones map[string]string,
	replicaCount map[string]int) replicas.Member {
	membersInZone := map[string]int{}
	for _, m := range members {
		membersInZone[zones[m.ID]]++
	}
	candidates := slices.DeleteFunc(slices.Clone(hosts), func(m replicas.Member) bool {
		return slices.Contains(members, m)
	})
	return slices.MinFunc(candidates, func(a, b replicas.Member) int {
		byZone := cmp.Compare(membersInZone[zones[a.ID]], membersInZone[zones[b.ID]])
		return cmp.Or(byZone, cmp.Compare(replicaCount[a.ID], replicaCount[b.ID]))
	})
}

// Route returns the shard that stores the queue with this name, or would store it. Frontends call it, or the metadata
// host that forwards their request. The ring must have buckets.
func (r *Ring) Route(account, name string) (shard int) {
	if topic, _ := ParseTopicRecord(name); topic != "" {
		name = TopicRecord(topic) // an SNS topic and its subscriptions are stored as queues, in the same shard
	}
	key := make([]byte, 0, AccountBytesMax+1+NameBytesMax)
	key = append(key, account...)
	key = append(key, 0) // a separator
	key = append(key, name...)
	bucket := xxhash.Sum64(key) % uint64(len(r.Buckets))
	return int(r.Buckets[bucket])
}

// ShardOf returns the shard that created the queue with this ID, or 0 if the catalog has no shards.
func ShardOf(queueID uint64) int { return int(min(queueID>>ShardBits, math.MaxInt32)) }

// Equal reports whether both rings have the same buckets and hosts. Either may be nil.
func (r *Ring) Equal(other *Ring) bool {
	if r == other {
		return true
	}
	if r == nil || other == nil {
		return false
	}
	return bytes.Equal(r.Buckets, other.Buckets) && slices.EqualFunc(r.Shards, other.Shards, slices.Equal)
}

func (r *Ring) validate() error {
	if len(r.Shards) < 1 || len(r.Shards) > ShardsMax {
		return fmt.Errorf("ring of %d shards, must be 1 to %d", len(r.Shards), ShardsMax)
	}
	for i, members := range r.Shards {
		if len(members) < 1 || len(members) > ReplicasMax {
			return fmt.Errorf("shard %d has %d hosts, must be 1 to %d", i+1, len(members), ReplicasMax)
		}
	}
	isUnknown := func(shard byte) bool { return shard < 1 || int(shard) > len(r.Shards) }
	if len(r.Buckets) != bucketsMax || slices.ContainsFunc(r.Buckets, isUnknown) {
		return errors.New("ring with buckets that no shard has")
	}
	return nil
}

// Fields implements msgpack.Record.
func (r *Ring) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.List(&r.Shards, ShardsMax, func(f *msgpack.Fields, members *[]replicas.Member) {
		f.List(members, ReplicasMax, memberFields)
	})
	f.Bytes(&r.Buckets, bucketsMax)
}
