package metadata

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/level/feature"
)

// queueCache is an LRU cache of queue records, with the fetches in flight.
type queueCache struct {
	hits, misses atomic.Uint64 // lookups that found a record, and those that had to ask the service

	mu      sync.Mutex // guards the fields below
	entries map[QueueKey]*list.Element
	recent  *list.List // of *queueEntry, the most recently used in front
	fetches map[QueueKey]*fetch
	// failedAt is the time of the last fetch that the service did not answer.
	failedAt time.Time
}

type queueEntry struct {
	key         QueueKey
	queue       *catalog.Queue
	fetchedAt   time.Time // the last fetch, successful or not
	confirmedAt time.Time // the last successful fetch
}

// fetch is one request to the service, shared by all callers that need its result. queue and err are set before done is
// closed.
type fetch struct {
	done chan struct{}
	// recent is true if the answer may lack the latest changes. No caller waits for such a fetch.
	recent bool
	queue  *catalog.Queue
	err    error
}

func (c *queueCache) init() {
	c.entries = make(map[QueueKey]*list.Element)
	c.recent = list.New()
	c.fetches = make(map[QueueKey]*fetch)
}

// refreshesMax bounds the number of concurrent background refreshes. During an outage of the service every fetch is
// slow.
const refreshesMax = 64

// agedAfter is the age at which a lookup waits for a fresh record, unless the service is unreachable. Slots keep the
// tombstone of a deleted queue for a day (queue.TombstoneMs). After that they would mistake an old record for a new
// queue, and store messages that can never be received.
const agedAfter = 12 * time.Hour

// Cached returns a queue's record if it is in memory, and never waits. ok is false if it is not, or is very old.
func (c *Cache) Cached(account, name string) (q *catalog.Queue, ok bool) {
	q, aged, ok := c.cached(QueueKey{Account: account, Name: name})
	return q, ok && !aged
}

// LeaderlessSlots returns the slots of the cached queues that need no leader, in order.
func (c *Cache) LeaderlessSlots() (slots []uint16) {
	c.queues.mu.Lock()
	defer c.queues.mu.Unlock()
	for element := c.queues.recent.Front(); element != nil; element = element.Next() {
		if q := element.Value.(*queueEntry).queue; !q.HasLeader() {
			slots = append(slots, q.Slots...)
		}
	}
	slices.Sort(slots)
	return slices.Compact(slots)
}

// cached returns a record from memory, and starts a background refresh if the record is stale. aged is true if the
// caller should wait for the refresh.
func (c *Cache) cached(key QueueKey) (q *catalog.Queue, aged, ok bool) {
	found, failedAt, ok := c.queues.lookup(key)
	if ok && node.Since(c.host.Clock, found.fetchedAt) >= c.cfg.RefreshAfter && c.queues.fetching() < refreshesMax {
		c.startFetch(key, c.Level() >= feature.RecentQueues)
	}
	aged = node.Since(c.host.Clock, found.confirmedAt) >= agedAfter &&
		node.Since(c.host.Clock, failedAt) >= c.cfg.RefreshAfter
	return found.queue, ok && aged, ok
}

// queue returns a record from memory if it is cached, and otherwise fetches it.
func (c *Cache) queue(ctx context.Context, key QueueKey) (*catalog.Queue, error) {
	q, aged, ok := c.cached(key)
	if ok && !aged {
		return q, nil
	}
	c.queues.misses.Add(1)
	f, shared := c.fetchQueue(key)
	found, err := c.await(ctx, key, f)
	// The shared fetch may have been answered before the queue was created and this call began.
	if shared && errors.Is(err, ErrNoSuchQueue) {
		f, _ = c.fetchQueue(key)
		found, err = c.await(ctx, key, f)
	}
	if ok && err != nil && !errors.Is(err, ErrNoSuchQueue) {
		return q, nil
	}
	return found, err
}

// await waits for the result of a fetch.
func (c *Cache) await(ctx context.Context, key QueueKey, f *fetch) (*catalog.Queue, error) {
	select {
	case <-f.done:
		return f.queue, f.err
	case <-ctx.Done():
		return nil, fmt.Errorf("get queue %s/%s: %w: %w", key.Account, key.Name, ErrUnavailable, context.Cause(ctx))
	}
}

// fetchQueue starts a fetch, or joins the fetch in flight. shared is true in the second case.
func (c *Cache) fetchQueue(key QueueKey) (f *fetch, shared bool) { return c.startFetch(key, false) }

func (c *Cache) startFetch(key QueueKey, recent bool) (f *fetch, shared bool) {
	f, started := c.queues.begin(key, recent)
	if !started {
		return f, true
	}
	if !c.tasks.Go("metadata fetch", func(ctx context.Context) { c.runFetch(ctx, key, f) }) {
		f.err = fmt.Errorf("%w: the cache is closed", ErrUnavailable)
		c.queues.finish(key, f, c.host.Clock.Now(), c.cfg.MaxCachedQueues)
	}
	return f, false
}

func (c *Cache) runFetch(ctx context.Context, key QueueKey, f *fetch) {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.FetchTimeout)
	defer cancel()
	if f.recent {
		f.queue, f.err = c.source.recentQueue(ctx, key)
	} else {
		f.queue, f.err = c.source.GetQueue(ctx, key.Account, key.Name)
	}
	c.queues.finish(key, f, c.host.Clock.Now(), c.cfg.MaxCachedQueues)
}

func (c *queueCache) lookup(key QueueKey) (found queueEntry, failedAt time.Time, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	element, ok := c.entries[key]
	if !ok {
		return queueEntry{}, c.failedAt, false
	}
	c.hits.Add(1)
	c.recent.MoveToFront(element)
	return *element.Value.(*queueEntry), c.failedAt, true
}

// fetching returns the number of fetches in flight.
func (c *queueCache) fetching() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.fetches)
}

func (c *queueCache) begin(key QueueKey, recent bool) (f *fetch, started bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if f, ok := c.fetches[key]; ok && (recent || !f.recent) {
		return f, false
	}
	f = &fetch{done: make(chan struct{}), recent: recent}
	c.fetches[key] = f
	return f, true
}

// finish stores the result of a fetch, unless the record was invalidated after the fetch began, and wakes the waiters.
// If the service was unreachable, the stale record stays in use.
func (c *queueCache) finish(key QueueKey, f *fetch, now time.Time, limit int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.fetches[key] == f {
		delete(c.fetches, key)
		switch {
		case f.err == nil:
			c.put(key, f.queue, now, limit)
		case errors.Is(f.err, ErrNoSuchQueue):
			c.drop(key)
		default:
			c.failedAt = now
			// The next fetch comes after RefreshAfter at the earliest. Otherwise every request would cause one during
			// an outage.
			if element, ok := c.entries[key]; ok {
				element.Value.(*queueEntry).fetchedAt = now
			}
		}
	}
	close(f.done)
}

func (c *queueCache) store(key QueueKey, q *catalog.Queue, now time.Time, limit int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.fetches, key) // its answer may be older than q
	c.put(key, q, now, limit)
}

func (c *queueCache) invalidate(key QueueKey, olderThanVersion uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	element, ok := c.entries[key]
	if ok && element.Value.(*queueEntry).queue.Version >= olderThanVersion {
		return
	}
	delete(c.fetches, key) // it began before the invalidation, so its answer may be outdated too
	c.drop(key)
}

// put stores q, unless the cached record is newer. The caller holds c.mu.
func (c *queueCache) put(key QueueKey, q *catalog.Queue, now time.Time, limit int) {
	if element, ok := c.entries[key]; ok {
		entry := element.Value.(*queueEntry)
		if q.Version >= entry.queue.Version {
			entry.queue = q
		}
		entry.fetchedAt, entry.confirmedAt = now, now
		c.recent.MoveToFront(element)
		return
	}
	c.entries[key] = c.recent.PushFront(&queueEntry{key: key, queue: q, fetchedAt: now, confirmedAt: now})
	for c.recent.Len() > limit {
		c.drop(c.recent.Back().Value.(*queueEntry).key)
	}
}

// drop removes a record. The caller holds c.mu.
func (c *queueCache) drop(key QueueKey) {
	if element, ok := c.entries[key]; ok {
		c.recent.Remove(element)
		delete(c.entries, key)
	}
}
