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
)

// This file is the part of Cache that holds the records of queues. A lookup that finds a record returns it at once, and
// refreshes it in the background if it is stale. A lookup that finds none waits for a fetch from the metadata service.
// Concurrent lookups of the same queue share one fetch.

// queueCache is an LRU cache of queue records, with the fetches in flight.
type queueCache struct {
	hits, misses atomic.Uint64 // lookups that found a record, and those that had to ask the service

	mu      sync.Mutex // guards the fields below
	entries map[QueueKey]*list.Element
	lru     *list.List // of *queueEntry, the most recently used in front
	fetches map[QueueKey]*queueFetch
	// failedAt is when a fetch last failed because the service was unreachable.
	failedAt time.Time
}

type queueEntry struct {
	key         QueueKey
	queue       *catalog.Queue
	attemptedAt time.Time // the last fetch, successful or not
	confirmedAt time.Time // the last successful fetch
}

// queueFetch is one request to the service, shared by all callers that need its result. queue and err are set before
// done is closed.
type queueFetch struct {
	done        chan struct{}
	consistency readConsistency
	queue       *catalog.Queue
	err         error
}

// readConsistency says whether a fetch must see all acknowledged changes.
type readConsistency int

const (
	linearizableRead readConsistency = iota
	// relaxedRead is cheaper for the service, but may miss the latest changes. Only background refreshes use it, and no
	// caller waits for them.
	relaxedRead
)

func (c *queueCache) init() {
	c.entries = make(map[QueueKey]*list.Element)
	c.lru = list.New()
	c.fetches = make(map[QueueKey]*queueFetch)
}

// refreshesMax bounds the number of concurrent background refreshes. During an outage of the service every fetch is
// slow.
const refreshesMax = 64

// recordAgeMax is the age at which a record is too old to use, so that a lookup waits for a fresh one. The limit does
// not apply while the service is unreachable.
//
// The limit guards against the record of a deleted queue. The backend hosts remember a deletion for only a day
// (queue.TombstoneMs). After that they would mistake the old record for that of a new queue, and store messages that
// can never be received.
const recordAgeMax = 12 * time.Hour

// Cached returns a queue's record if it is in memory, and never waits. ok is false if the record is not cached, or is
// too old to use.
func (c *Cache) Cached(account, name string) (q *catalog.Queue, ok bool) {
	q, tooOld, ok := c.cached(QueueKey{Account: account, Name: name})
	return q, ok && !tooOld
}

// LeaderlessSlots returns the sorted numbers of the slots (groups of backend hosts) that store the cached queues with
// leaderless replication.
func (c *Cache) LeaderlessSlots() (slots []uint16) {
	c.queues.mu.Lock()
	defer c.queues.mu.Unlock()
	for element := c.queues.lru.Front(); element != nil; element = element.Next() {
		if q := element.Value.(*queueEntry).queue; !q.HasLeader() {
			slots = append(slots, q.Slots...)
		}
	}
	slices.Sort(slots)
	return slices.Compact(slots)
}

// cached returns a record from memory, and starts a background refresh if the record is stale. ok is false if there is
// no record. tooOld is true if the caller should fetch the record instead of using this one.
func (c *Cache) cached(key QueueKey) (q *catalog.Queue, tooOld, ok bool) {
	found, failedAt, ok := c.queues.lookup(key)
	stale := ok && node.Since(c.host.Clock, found.attemptedAt) >= c.cfg.RefreshAfter
	if stale && c.queues.fetchCount() < refreshesMax {
		c.startFetch(key, relaxedRead)
	}
	tooOld = c.isTooOld(found.confirmedAt, failedAt)
	return found.queue, ok && tooOld, ok
}

// isTooOld reports whether a record that was last confirmed at confirmedAt must be fetched again before it is used.
// failedAt is the latest failure to fetch any queue.
func (c *Cache) isTooOld(confirmedAt, failedAt time.Time) bool {
	if node.Since(c.host.Clock, confirmedAt) < recordAgeMax {
		return false
	}
	serviceSeemsDown := node.Since(c.host.Clock, failedAt) < c.cfg.RefreshAfter
	return !serviceSeemsDown
}

// queue returns a record from memory if it is cached, and otherwise fetches it.
func (c *Cache) queue(ctx context.Context, key QueueKey) (*catalog.Queue, error) {
	q, tooOld, ok := c.cached(key)
	if ok && !tooOld {
		return q, nil
	}
	c.queues.misses.Add(1)
	f, shared := c.fetchQueue(key)
	found, err := c.await(ctx, key, f)
	// A shared fetch began before this call, so it may have missed the creation of the queue. A second fetch begins after
	// this call did, and cannot miss it.
	if shared && errors.Is(err, ErrNoSuchQueue) {
		f, _ = c.fetchQueue(key)
		found, err = c.await(ctx, key, f)
	}
	unreachable := err != nil && !errors.Is(err, ErrNoSuchQueue)
	if ok && unreachable {
		return q, nil // the old record is better than none
	}
	return found, err
}

// await waits for the result of a fetch.
func (c *Cache) await(ctx context.Context, key QueueKey, f *queueFetch) (*catalog.Queue, error) {
	select {
	case <-f.done:
		return f.queue, f.err
	case <-ctx.Done():
		return nil, fmt.Errorf("get queue %s/%s: %w: %w", key.Account, key.Name, ErrUnavailable, context.Cause(ctx))
	}
}

// fetchQueue starts a linearizable fetch, or joins one that is in flight. shared is true in the second case.
func (c *Cache) fetchQueue(key QueueKey) (f *queueFetch, shared bool) {
	return c.startFetch(key, linearizableRead)
}

// startFetch is fetchQueue with a choice of the consistency.
func (c *Cache) startFetch(key QueueKey, consistency readConsistency) (f *queueFetch, shared bool) {
	f, started := c.queues.begin(key, consistency)
	if !started {
		return f, true
	}
	running := c.tasks.Go("metadata fetch", func(ctx context.Context) { c.runFetch(ctx, key, f) })
	if !running {
		f.err = fmt.Errorf("%w: the cache is closed", ErrUnavailable)
		c.queues.finish(key, f, c.host.Clock.Now(), c.cfg.MaxCachedQueues)
	}
	return f, false
}

func (c *Cache) runFetch(ctx context.Context, key QueueKey, f *queueFetch) {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.FetchTimeout)
	defer cancel()
	if f.consistency == relaxedRead {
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
	c.lru.MoveToFront(element)
	return *element.Value.(*queueEntry), c.failedAt, true
}

// fetchCount returns the number of fetches in flight.
func (c *queueCache) fetchCount() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.fetches)
}

// begin returns the fetch in flight for a key, or registers a new one. In the second case started is true, and the
// caller must run the fetch. A caller that needs a linearizable fetch cannot share a relaxed one, so its new fetch
// replaces the relaxed one.
func (c *queueCache) begin(key QueueKey, consistency readConsistency) (f *queueFetch, started bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if inFlight, ok := c.fetches[key]; ok {
		strictEnough := consistency == relaxedRead || inFlight.consistency == linearizableRead
		if strictEnough {
			return inFlight, false
		}
	}
	f = &queueFetch{done: make(chan struct{}), consistency: consistency}
	c.fetches[key] = f
	return f, true
}

// finish stores the result of a fetch, and wakes the waiters. It does not store the result if the fetch was replaced or
// invalidated in the meantime. If the service was unreachable, the stale record stays in use. limit is the capacity of
// the cache.
func (c *queueCache) finish(key QueueKey, f *queueFetch, now time.Time, limit int) {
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
			// Count the failure as a fetch, so that the next refresh waits for RefreshAfter. Otherwise every request would start
			// a fetch during an outage.
			if element, ok := c.entries[key]; ok {
				element.Value.(*queueEntry).attemptedAt = now
			}
		}
	}
	close(f.done)
}

func (c *queueCache) store(key QueueKey, q *catalog.Queue, now time.Time, limit int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.fetches, key) // the result of a fetch in flight may be older than q
	c.put(key, q, now, limit)
}

func (c *queueCache) invalidate(key QueueKey, olderThanVersion uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	element, ok := c.entries[key]
	if ok && element.Value.(*queueEntry).queue.Version >= olderThanVersion {
		return
	}
	delete(c.fetches, key) // a fetch in flight began before the invalidation, so its result may be outdated too
	c.drop(key)
}

// put stores q, unless the cached record is newer. The caller holds c.mu.
func (c *queueCache) put(key QueueKey, q *catalog.Queue, now time.Time, limit int) {
	if element, ok := c.entries[key]; ok {
		entry := element.Value.(*queueEntry)
		if q.Version >= entry.queue.Version {
			entry.queue = q
		}
		entry.attemptedAt = now
		entry.confirmedAt = now
		c.lru.MoveToFront(element)
		return
	}
	c.entries[key] = c.lru.PushFront(&queueEntry{key: key, queue: q, attemptedAt: now, confirmedAt: now})
	for c.lru.Len() > limit {
		c.drop(c.lru.Back().Value.(*queueEntry).key)
	}
}

// drop removes a record. The caller holds c.mu.
func (c *queueCache) drop(key QueueKey) {
	if element, ok := c.entries[key]; ok {
		c.lru.Remove(element)
		delete(c.entries, key)
	}
}
