package topics

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/backend"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

// A subscription outlives its queue. If that queue is gone for good, and the subscription has no dead-letter queue, its
// messages are only counted as lost. A topic may collect thousands of such subscriptions, so a publish does not visit
// them. But a queue that is created again must get the very next message.
//
// Each publish reads its topic's record from the catalog anyway, and that record has the catalog's version (AsOf). As
// long as the version stays the same, no queue was created or restored. Otherwise one request asks about all queues of
// the topic. With shards, the topic's shard knows nothing of the others, so each publish makes that request.

// goneCountInterval is the least time between two updates of the counts of a topic's gone subscriptions.
const goneCountInterval = 5 * time.Second

// audience divides the subscriptions of a topic into those that a publish visits, and those whose queues are gone. It
// is safe for concurrent use.
type audience struct {
	live []*subscription
	// gone are the gone subscriptions without a filter, and goneFiltered those with one.
	gone, goneFiltered []*subscription

	mu sync.Mutex // guards the fields below
	// published counts the messages since the latest update of the counts. passed[i] is how many of them have passed the
	// filter of goneFiltered[i].
	published int
	passed    []int
	counting  bool // a task runs countGone
}

func (a *audience) hasGone() bool { return len(a.gone)+len(a.goneFiltered) > 0 }

// audienceCache has the latest audience of a topic. The zero value is empty.
type audienceCache struct {
	// outdated is set when a delivery finds that a queue is gone.
	outdated atomic.Bool

	mu     sync.Mutex // guards the fields below
	latest *audience
	// version is a version of the catalog. latest was made from that version or a later one.
	version uint64
}

func (c *audienceCache) get() (latest *audience, version uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.latest, c.version
}

// put caches an audience, unless a newer one is cached. It returns the audience to use, which is the cached one if both
// are equal, so that their counts are updated together.
func (c *audienceCache) put(found *audience, version uint64) *audience {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.latest != nil && slices.Equal(c.latest.live, found.live) {
		found = c.latest
	}
	if version >= c.version {
		c.latest = found
		c.version = version
	}
	return found
}

// audienceOf returns the audience of a standard topic. version is the version of the topic's catalog at some time
// after the request has arrived.
func (s *Service) audienceOf(ctx context.Context, t *topic, version uint64) *audience {
	cached, cachedVersion := t.audience.get()
	if outdated := t.audience.outdated.Swap(false); cached != nil && !outdated {
		hasShards := catalog.ShardOf(t.record.ID) != 0
		catalogUnchanged := !hasShards && version <= cachedVersion
		if catalogUnchanged || !cached.hasGone() {
			return cached
		}
	}
	found, err := s.findAudience(ctx, t)
	if err != nil {
		s.host.Log.Debug("cannot look up the queues of a topic together; looking up each", "topic", t.arn.String(),
			"error", err)
		found = &audience{live: t.subscriptions}
	}
	return t.audience.put(found, version)
}

// findAudience asks the catalog which queues of a topic are gone.
func (s *Service) findAudience(ctx context.Context, t *topic) (*audience, error) {
	var keys []metadata.QueueKey
	for _, sub := range t.subscriptions {
		if sub.dropsIfGone != (metadata.QueueKey{}) {
			keys = append(keys, sub.dropsIfGone)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, directSendTimeout)
	defer cancel()
	present, err := s.subscriptions.PresentQueues(ctx, keys)
	if err != nil {
		return nil, err
	}
	isPresent := make(map[metadata.QueueKey]bool, len(present))
	for _, key := range present {
		isPresent[key] = true
	}

	found := new(audience)
	for _, sub := range t.subscriptions {
		switch {
		case sub.dropsIfGone == metadata.QueueKey{} || isPresent[sub.dropsIfGone]:
			found.live = append(found.live, sub)
		case sub.filter == nil:
			found.gone = append(found.gone, sub)
		default:
			found.goneFiltered = append(found.goneFiltered, sub)
		}
	}
	found.passed = make([]int, len(found.goneFiltered))
	return found, nil
}

// dropForGone records that the gone subscriptions have missed some messages. A background task updates their counts.
func (s *Service) dropForGone(t *topic, a *audience, messages []*published) {
	if !a.hasGone() {
		return
	}
	var passing []int // indexes in a.goneFiltered, once for each message
	for _, m := range messages {
		for i, sub := range a.goneFiltered {
			if t.passes(sub, m) {
				passing = append(passing, i)
			}
		}
	}

	a.mu.Lock()
	a.published += len(messages)
	for _, i := range passing {
		a.passed[i]++
	}
	wasCounting := a.counting
	a.counting = true
	a.mu.Unlock()
	if wasCounting {
		return
	}
	count := func(ctx context.Context) { s.countGone(ctx, a) }
	if !s.host.Tasks.Go("count the messages of gone subscribers", count) { // the frontend is stopping
		stopped, cancel := context.WithCancel(context.Background())
		cancel()
		count(stopped)
	}
}

// countGone updates the counts of the gone subscriptions every goneCountInterval, until no message has been published
// in an interval. After ctx has ended, it does not wait.
func (s *Service) countGone(ctx context.Context, a *audience) {
	for {
		a.mu.Lock()
		published := a.published
		passed := slices.Clone(a.passed)
		a.published = 0
		clear(a.passed)
		a.counting = published > 0
		a.mu.Unlock()
		if published == 0 {
			return
		}

		for _, sub := range a.gone {
			s.countFailed(sub, published, "", goneReason(sub))
		}
		for i, sub := range a.goneFiltered {
			s.countFailed(sub, passed[i], "", goneReason(sub))
			s.count(sub, backend.Deliveries{Filtered: uint64(published - passed[i])})
		}
		_ = node.Wait(ctx, s.host.Clock, goneCountInterval) // it fails only if ctx has ended
	}
}

func goneReason(sub *subscription) string {
	return "queue " + sub.dropsIfGone.Name + " does not exist, and cannot be restored"
}
