package metadata

import (
	"context"
	"fmt"
	"sync"
	"time"

	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/metrics"
)

// This file has the API of the cache with which a frontend routes requests without asking the metadata service. The
// cache has two parts: the records of queues (cachequeues.go), and the topology (cachetopology.go). The topology says
// which backend hosts hold and lead each slot, a Raft group that stores partitions of many queues.

// CacheConfig has the limits and timings of a Cache.
type CacheConfig struct {
	// MaxCachedQueues is the largest number of cached queue records. The least recently used one is dropped first.
	// Default 10,000.
	MaxCachedQueues int
	// RefreshAfter is the age at which a lookup triggers a background refresh of the record. The lookup does not wait
	// for the refresh. RefreshAfter bounds how long a changed attribute or a deletion goes unnoticed. Default 5 s.
	RefreshAfter time.Duration
	// TopologyInterval is how often the topology is fetched in the background. Default 2 s.
	TopologyInterval time.Duration
	// FetchTimeout bounds one fetch from the service. It does not depend on how long the callers wait. Default 3 s.
	FetchTimeout time.Duration
}

// DefaultCacheConfig returns the defaults.
func DefaultCacheConfig() CacheConfig {
	return CacheConfig{
		MaxCachedQueues:  10_000,
		RefreshAfter:     5 * time.Second,
		TopologyInterval: 2 * time.Second,
		FetchTimeout:     3 * time.Second,
	}
}

// Validate returns an error that names the first invalid setting.
func (c CacheConfig) Validate() error {
	for _, setting := range []struct {
		name string
		ok   bool
	}{
		{"MaxCachedQueues", c.MaxCachedQueues > 0},
		{"RefreshAfter", c.RefreshAfter > 0},
		{"TopologyInterval", c.TopologyInterval > 0},
		{"FetchTimeout", c.FetchTimeout > 0},
	} {
		if !setting.ok {
			return fmt.Errorf("metadata cache: setting %s must be above zero", setting.name)
		}
	}
	return nil
}

// source provides the data of a Cache. *Client implements it.
type source interface {
	GetQueue(ctx context.Context, account, name string) (*catalog.Queue, error)
	recentQueue(ctx context.Context, key QueueKey) (*catalog.Queue, error)
	Topology(ctx context.Context) (*Topology, error)
	CurrentTopology(ctx context.Context) (*Topology, error)
	CellTopology(ctx context.Context, cell *catalog.Cell) (*Topology, error)
}

// Cache keeps in memory the data that a frontend needs for every request: queue records and the addresses of slot
// leaders. It is safe for concurrent use.
//
// A record is normally refreshed after RefreshAfter. That refresh is not linearizable, so after an election of the
// metadata hosts it may itself be two seconds stale. While the metadata service is unreachable, old records stay in
// use. Staleness is safe, because a backend host rejects commands with outdated settings, and the caller then calls
// Invalidate.
//
// Invariants: a cached record is never replaced by a lower version, and the absence of a queue is never cached.
type Cache struct {
	host   node.Host
	source source
	cfg    CacheConfig
	tasks  *node.Tasks

	queues queueCache
	slots  slotCache

	closeOnce sync.Once
}

// NewCache returns a cache that gets its data from client, and starts to fetch the topology in the background. The
// caller must call Close. The only error is an invalid cfg.
func NewCache(host node.Host, client *Client, cfg CacheConfig) (*Cache, error) {
	return newCache(host, client, cfg)
}

func newCache(host node.Host, from source, cfg CacheConfig) (*Cache, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	c := &Cache{host: host.With("part", "metadata cache"), source: from, cfg: cfg, tasks: host.Tasks.Group()}
	c.queues.init()
	c.tasks.Go("metadata topology", c.refreshLoop)
	return c, nil
}

// Close ends background work and waits for it. Cached data can still be read, but nothing more is fetched.
func (c *Cache) Close() { c.closeOnce.Do(c.tasks.Stop) }

// Queue returns a queue's record, from memory if it is cached. Otherwise it fetches the record, and concurrent calls
// share one fetch. Errors: ErrNoSuchQueue, ErrUnavailable.
func (c *Cache) Queue(ctx context.Context, account, name string) (*catalog.Queue, error) {
	return c.queue(ctx, QueueKey{Account: account, Name: name})
}

// Renew fetches a queue's record, and returns it with all changes that were acknowledged before the call. Concurrent
// calls share requests to the service. If the service is unreachable, Renew returns the error, and the cached record
// stays in use for other calls. Errors: ErrNoSuchQueue, ErrUnavailable.
func (c *Cache) Renew(ctx context.Context, account, name string) (*catalog.Queue, error) {
	key := QueueKey{Account: account, Name: name}
	f, shared := c.fetchQueue(key) // shared is true if a fetch was already in flight
	found, err := c.await(ctx, key, f)
	// A shared fetch began before this call, so it may have missed a change. It has ended now, so a second fetch begins
	// after this call did, and sees the change.
	if shared {
		f, _ = c.fetchQueue(key)
		found, err = c.await(ctx, key, f)
	}
	return found, err
}

// Invalidate drops the cached record of a queue if its version is below olderThanVersion. It also discards the result
// of a fetch in flight, so the next call of Queue queries the service. If a backend host has rejected the record q as
// outdated, the caller passes q.Version+1.
func (c *Cache) Invalidate(account, name string, olderThanVersion uint64) {
	c.queues.invalidate(QueueKey{Account: account, Name: name}, olderThanVersion)
}

// Store caches a record that the caller got from a Client, unless the cache has a newer version.
func (c *Cache) Store(q *catalog.Queue) {
	c.queues.store(QueueKey{Account: q.Account, Name: q.Name}, q, c.host.Clock.Now(), c.cfg.MaxCachedQueues)
}

// SlotLeader returns the address of the backend host that leads a slot. ok is false if no leader is known. It never
// waits.
func (c *Cache) SlotLeader(slot uint16) (address string, ok bool) { return c.slots.leader(slot) }

// SlotMembers returns the addresses of all backend hosts that hold a slot, or nil if the slot is unknown. Callers try
// these addresses if no leader is known. It never waits, and the slice must not be changed.
func (c *Cache) SlotMembers(slot uint16) []string { return c.slots.members(slot) }

// SlotMembersIn is like SlotMembers, but returns only the hosts in a zone (data center).
func (c *Cache) SlotMembersIn(slot uint16, zone string) []string {
	return c.slots.membersIn(slot, zone)
}

// Slots returns the numbers of all slots. There are none until the topology is known. The slice must not be changed.
func (c *Cache) Slots() []uint16 { return c.slots.allNumbers() }

// Level returns the cluster's feature level (the protocol version on which all hosts agree), or 0 until the topology is
// known. See ConfirmLevel.
func (c *Cache) Level() int {
	c.slots.mu.Lock()
	defer c.slots.mu.Unlock()
	return c.slots.level
}

// ConfirmLevel fetches the level from the leader of the metadata hosts. After its first success it does nothing. Error:
// ErrUnavailable, also while the level is below the range of this binary.
//
// Before that success, Level may return a value that is far too low. The cached topology can come from a metadata host
// that has just started, and such a host knows only level 1, or the level of its snapshot.
func (c *Cache) ConfirmLevel(ctx context.Context) error {
	if c.slots.levelConfirmed.Load() {
		return nil
	}
	return c.refresh(ctx, fromLeader)
}

// Refresh fetches the topology. Concurrent calls share one fetch. If it fails, the known topology stays in use.
// Error: ErrUnavailable.
func (c *Cache) Refresh(ctx context.Context) error { return c.refresh(ctx, fromAnyHost) }

// Metrics adds the cache's counters to a page.
func (c *Cache) Metrics(page *metrics.Page) {
	page.Add("chasqui_cache_lookups_total", float64(c.queues.hits.Load()), "queues", "hit")
	page.Add("chasqui_cache_lookups_total", float64(c.queues.misses.Load()), "queues", "miss")
}
