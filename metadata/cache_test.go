package metadata

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/level"
	"chasqui/node/nodetest"
	"chasqui/node/replicas"

	"github.com/stretchr/testify/require"
)

// fakeSource answers from maps, or fails, or waits.
type fakeSource struct {
	mu         sync.Mutex // guards the fields below
	queues     map[string]*catalog.Queue
	topology   *Topology
	current    *Topology // that of the leader, nil if there is none
	managed    *Topology // that of the managers of another cell
	err        error
	hold       chan struct{} // if not nil: answers wait until it is closed
	lags       bool          // recentQueue is slow, and never learns of a change
	gets       int
	topologies int
}

func (s *fakeSource) set(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *fakeSource) GetQueue(ctx context.Context, _, name string) (*catalog.Queue, error) {
	s.mu.Lock()
	s.gets++
	q, ok, err, hold := s.queues[name], s.queues[name] != nil, s.err, s.hold
	s.mu.Unlock()
	if err := wait(ctx, hold); err != nil {
		return nil, err
	}
	switch {
	case err != nil:
		return nil, err
	case !ok:
		return nil, ErrNoSuchQueue
	default:
		return q, nil
	}
}

func (s *fakeSource) recentQueue(ctx context.Context, key QueueKey) (*catalog.Queue, error) {
	var lags bool
	s.set(func() { lags = s.lags })
	if !lags {
		return s.GetQueue(ctx, key.Account, key.Name)
	}
	time.Sleep(time.Second)
	return version(key.Name, 5), nil
}

func (s *fakeSource) Topology(ctx context.Context) (*Topology, error) {
	s.mu.Lock()
	s.topologies++
	topology, err, hold := s.topology, s.err, s.hold
	s.mu.Unlock()
	if err := wait(ctx, hold); err != nil {
		return nil, err
	}
	return topology, err
}

func (s *fakeSource) CurrentTopology(context.Context) (*Topology, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current == nil {
		return nil, ErrUnavailable
	}
	return s.current, nil
}

func (s *fakeSource) CellTopology(_ context.Context, cell *catalog.Cell) (*Topology, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.managed == nil {
		return nil, ErrUnavailable
	}
	return s.managed, nil
}

func wait(ctx context.Context, hold chan struct{}) error {
	if hold == nil {
		return nil
	}
	select {
	case <-hold:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", ErrUnavailable, ctx.Err())
	}
}

func version(name string, v uint64) *catalog.Queue {
	return &catalog.Queue{ID: 1, Account: "1", Name: name, Version: v}
}

func newTestCache(t *testing.T, cfg CacheConfig) (*Cache, *fakeSource) {
	t.Helper()
	source := &fakeSource{queues: map[string]*catalog.Queue{"q": version("q", 5)}, topology: &Topology{}}
	c, err := newCache(nodetest.RealHost(t), source, cfg)
	require.NoError(t, err)
	t.Cleanup(c.Close)
	synctest.Wait() // the first fetch of the topology is over
	return c, source
}

// testCache runs a test in a bubble with a cache of the default limits.
func testCache(t *testing.T, test func(t *testing.T, c *Cache, s *fakeSource)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c, s := newTestCache(t, DefaultCacheConfig())
		test(t, c, s)
	})
}

func mustGet(t *testing.T, c *Cache, name string) *catalog.Queue {
	t.Helper()
	q, err := c.Queue(t.Context(), "1", name)
	require.NoError(t, err)
	return q
}

func TestOnlyTheLeaderConfirmsTheLevel(t *testing.T) {
	testCache(t, func(t *testing.T, c *Cache, s *fakeSource) {
		s.set(func() { s.topology = &Topology{Level: 1} }) // from a host that has just started
		require.NoError(t, c.Refresh(t.Context()))
		require.ErrorIs(t, c.ConfirmLevel(t.Context()), ErrUnavailable)
		oldest := level.Supported().Oldest
		s.set(func() { s.current = &Topology{Level: oldest - 1} })
		require.ErrorContains(t, c.ConfirmLevel(t.Context()), "complete the previous upgrade")
		s.set(func() { s.current = &Topology{Level: oldest} })
		require.NoError(t, c.ConfirmLevel(t.Context()))
		s.set(func() { s.current = nil })
		require.NoError(t, c.Refresh(t.Context()))
		require.NoError(t, c.ConfirmLevel(t.Context()), "requests go on without a leader")
		require.Equal(t, oldest, c.Level())
	})
}

func TestCacheSharesFetches(t *testing.T) {
	testCache(t, func(t *testing.T, c *Cache, s *fakeSource) {
		hold := make(chan struct{})
		s.set(func() { s.hold = hold })
		var group sync.WaitGroup
		for range 50 {
			group.Go(func() { require.EqualValues(t, 5, mustGet(t, c, "q").Version) })
		}
		synctest.Wait()
		close(hold)
		group.Wait()
		require.Equal(t, 1, s.gets)
		mustGet(t, c, "q")
		require.Equal(t, 1, s.gets)
	})
}

// TestARenewedRecordHasEarlierChanges changes a queue while an answer of the service with its old record is under way.
func TestARenewedRecordHasEarlierChanges(t *testing.T) {
	testCache(t, func(t *testing.T, c *Cache, s *fakeSource) {
		hold, renewed := make(chan struct{}), make(chan *catalog.Queue)
		s.set(func() { s.hold = hold })
		c.fetchQueue(QueueKey{Account: "1", Name: "q"})
		synctest.Wait()
		s.set(func() { s.queues["q"] = version("q", 6) })
		go func() {
			q, err := c.Renew(t.Context(), "1", "q")
			require.NoError(t, err)
			renewed <- q
		}()
		synctest.Wait()
		close(hold)
		require.EqualValues(t, 6, (<-renewed).Version)
	})
}

func TestCacheDoesNotRememberAbsence(t *testing.T) {
	testCache(t, func(t *testing.T, c *Cache, s *fakeSource) {
		_, err := c.Queue(t.Context(), "1", "new")
		require.ErrorIs(t, err, ErrNoSuchQueue)
		s.set(func() { s.queues["new"] = version("new", 6) })
		require.EqualValues(t, 6, mustGet(t, c, "new").Version)
	})
}

func TestCacheRefreshesBehindTheCaller(t *testing.T) {
	testCache(t, func(t *testing.T, c *Cache, s *fakeSource) {
		mustGet(t, c, "q")
		s.set(func() { s.queues["q"] = version("q", 9) })
		time.Sleep(DefaultCacheConfig().RefreshAfter - time.Second)
		require.EqualValues(t, 5, mustGet(t, c, "q").Version)
		synctest.Wait()
		require.Equal(t, 1, s.gets, "the record is young")
		time.Sleep(time.Second)
		require.EqualValues(t, 5, mustGet(t, c, "q").Version, "the caller does not wait")
		synctest.Wait()
		require.EqualValues(t, 9, mustGet(t, c, "q").Version)
		// A deletion is noticed in the same way.
		s.set(func() { delete(s.queues, "q") })
		time.Sleep(DefaultCacheConfig().RefreshAfter)
		mustGet(t, c, "q")
		synctest.Wait()
		_, err := c.Queue(t.Context(), "1", "q")
		require.ErrorIs(t, err, ErrNoSuchQueue)
	})
}

func TestOnlyRefreshesDoWithoutABarrier(t *testing.T) {
	testCache(t, func(t *testing.T, c *Cache, s *fakeSource) {
		s.set(func() { s.lags = true })
		for range 10 {
			time.Sleep(2 * DefaultCacheConfig().RefreshAfter)
			mustGet(t, c, "q")
		}
		require.Equal(t, 1, s.gets)
		s.set(func() { delete(s.queues, "q") })
		_, err := c.Renew(t.Context(), "1", "q")
		require.ErrorIs(t, err, ErrNoSuchQueue)
		time.Sleep(2 * time.Second)
		_, ok := c.Cached("1", "q")
		require.False(t, ok, "the late answer to the refresh is dropped")
	})
}

// TestCacheServesThroughAnOutage checks that a record stays usable while the service is down, and that the cache then
// tries only one fetch in each RefreshAfter.
func TestCacheServesThroughAnOutage(t *testing.T) {
	testCache(t, func(t *testing.T, c *Cache, s *fakeSource) {
		mustGet(t, c, "q")
		s.set(func() { s.err = ErrUnavailable })
		for range 100 {
			time.Sleep(time.Second)
			require.EqualValues(t, 5, mustGet(t, c, "q").Version)
		}
		synctest.Wait()
		require.Equal(t, 1+20, s.gets)
		_, err := c.Queue(t.Context(), "1", "other")
		require.ErrorIs(t, err, ErrUnavailable)
	})
}

// Slots forget after some time that a queue was deleted. They would take an old record for that of a new queue.
func TestARecordThatNobodyUsedForLongIsNotUsedUnasked(t *testing.T) {
	testCache(t, func(t *testing.T, c *Cache, s *fakeSource) {
		mustGet(t, c, "q")
		s.set(func() { s.queues["q"] = &catalog.Queue{ID: 2, Account: "1", Name: "q", Version: 9} })
		time.Sleep(recordAgeMax)
		_, ok := c.Cached("1", "q")
		require.False(t, ok)
		require.EqualValues(t, 2, mustGet(t, c, "q").ID)
		s.set(func() { s.err = ErrUnavailable })
		time.Sleep(recordAgeMax)
		require.EqualValues(t, 2, mustGet(t, c, "q").ID, "an outage does not stop the queue")
		s.set(func() { s.err = ErrNoSuchQueue })
		time.Sleep(recordAgeMax)
		_, err := c.Queue(t.Context(), "1", "q")
		require.ErrorIs(t, err, ErrNoSuchQueue)
	})
}

// Another client may have asked for a queue just before it was created.
func TestAQueueThatWasJustCreatedIsFound(t *testing.T) {
	testCache(t, func(t *testing.T, c *Cache, s *fakeSource) {
		hold := make(chan struct{})
		s.set(func() { s.hold = hold })
		early := make(chan error, 1)
		go func() {
			_, err := c.Queue(t.Context(), "1", "new")
			early <- err
		}()
		synctest.Wait()
		s.set(func() { s.queues["new"], s.hold = version("new", 6), nil })
		time.AfterFunc(time.Millisecond, func() { close(hold) })
		require.EqualValues(t, 6, mustGet(t, c, "new").Version)
		require.ErrorIs(t, <-early, ErrNoSuchQueue)
	})
}

func TestAFetchContinuesWhenItsCallerGivesUp(t *testing.T) {
	testCache(t, func(t *testing.T, c *Cache, s *fakeSource) {
		hold := make(chan struct{})
		s.set(func() { s.hold = hold })
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := c.Queue(ctx, "1", "q")
		require.ErrorIs(t, err, ErrUnavailable)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		close(hold) // the fetch continues for other callers
		synctest.Wait()
		require.EqualValues(t, 5, mustGet(t, c, "q").Version)
		require.Equal(t, 1, s.gets)
	})
}

func TestInvalidate(t *testing.T) {
	testCache(t, func(t *testing.T, c *Cache, s *fakeSource) {
		mustGet(t, c, "q")
		c.Invalidate("1", "q", 5)
		mustGet(t, c, "q")
		require.Equal(t, 1, s.gets, "version 5 is not older than 5")
		s.set(func() { s.queues["q"] = version("q", 6) })
		c.Invalidate("1", "q", 6)
		require.EqualValues(t, 6, mustGet(t, c, "q").Version)
		require.Equal(t, 2, s.gets)
		c.Invalidate("1", "unknown", 6)
	})
}

// TestInvalidateOvertakesAFetch checks that the answer of a fetch is not used if Invalidate was called while it was
// under way.
func TestInvalidateOvertakesAFetch(t *testing.T) {
	testCache(t, func(t *testing.T, c *Cache, s *fakeSource) {
		hold := make(chan struct{})
		s.set(func() { s.hold = hold })
		old := make(chan *catalog.Queue)
		go func() { old <- mustGet(t, c, "q") }()
		synctest.Wait()
		c.Invalidate("1", "q", 8)
		s.set(func() { s.queues["q"], s.hold = version("q", 8), nil })
		require.EqualValues(t, 8, mustGet(t, c, "q").Version)
		close(hold)
		require.EqualValues(t, 5, (<-old).Version)
		synctest.Wait()
		require.EqualValues(t, 8, mustGet(t, c, "q").Version)
	})
}

func TestStoreKeepsTheLaterRecord(t *testing.T) {
	testCache(t, func(t *testing.T, c *Cache, s *fakeSource) {
		c.Store(version("q", 7))
		c.Store(version("q", 6))
		require.EqualValues(t, 7, mustGet(t, c, "q").Version)
		require.Zero(t, s.gets)
	})
}

func TestCacheIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := DefaultCacheConfig()
		cfg.MaxCachedQueues = 3
		c, s := newTestCache(t, cfg)
		for i := range 3 {
			c.Store(version(fmt.Sprint(i), 1))
		}
		mustGet(t, c, "0")           // used: "1" is the oldest
		c.Store(version("fresh", 1)) // drops it
		require.Len(t, c.queues.entries, 3)
		require.Equal(t, 3, c.queues.lru.Len())
		mustGet(t, c, "0")
		require.Zero(t, s.gets)
		_, err := c.Queue(t.Context(), "1", "1")
		require.ErrorIs(t, err, ErrNoSuchQueue)
		require.Equal(t, 1, s.gets)
	})
}

func topologyOf(v uint64, leader string, term uint64, addresses ...string) *Topology {
	slot := SlotAssignment{Leader: leader, Term: term}
	for i, address := range addresses {
		slot.Members = append(slot.Members, replicas.Member{ID: fmt.Sprint(i), Address: address})
	}
	return &Topology{Version: v, Slots: []SlotAssignment{slot}}
}

// TestTopologyMerge merges answers of metadata hosts that are newer or older than the one before.
func TestTopologyMerge(t *testing.T) {
	for _, step := range []struct {
		name       string
		topologies []*Topology
		leader     string
	}{
		{"the leader of a later term", []*Topology{topologyOf(1, "0", 4, "a", "b"), topologyOf(1, "1", 5, "a", "b")}, "b"},
		{"an earlier term is ignored", []*Topology{topologyOf(1, "1", 5, "a", "b"), topologyOf(1, "0", 4, "a", "b")}, "b"},
		{"no leader known keeps the known one", []*Topology{topologyOf(1, "1", 5, "a", "b"), topologyOf(1, "", 0, "a", "b")},
			"b"},
		{"the leader has moved", []*Topology{topologyOf(1, "1", 5, "a", "b"), topologyOf(2, "1", 5, "a", "c")}, "c"},
		{"older addresses are ignored, a later leader is not", []*Topology{topologyOf(2, "1", 5, "a", "c"),
			topologyOf(1, "0", 6, "x", "y")}, "a"},
		{"slots disappear from a host that restarts", []*Topology{topologyOf(2, "1", 5, "a", "c"), {}}, "c"},
		{"a leader that is no member", []*Topology{topologyOf(2, "7", 5, "a", "c")}, ""},
		{"nothing is known", nil, ""},
	} {
		t.Run(step.name, func(t *testing.T) {
			var c slotCache
			for _, topology := range step.topologies {
				c.merge(topology, nil)
			}
			leader, ok := c.leader(0)
			require.Equal(t, step.leader, leader)
			require.Equal(t, step.leader != "", ok)
		})
	}
}

func TestTheCacheKnowsTheZonesOfMembers(t *testing.T) {
	var c slotCache
	require.Empty(t, c.membersIn(0, "east"))
	topology := topologyOf(1, "0", 1, "a", "b", "c")
	topology.Hosts = []HostView{{Address: "a", Zone: "east"}, {Address: "b", Zone: "west"}, {Address: "c", Zone: "east"},
		{Address: "no member", Zone: "east"}}
	c.merge(topology, nil)
	require.Equal(t, []string{"a", "c"}, c.membersIn(0, "east"))
	require.Empty(t, c.membersIn(0, "north"))
}

func TestTopologyRefresh(t *testing.T) {
	testCache(t, func(t *testing.T, c *Cache, s *fakeSource) {
		_, ok := c.SlotLeader(0)
		require.False(t, ok)
		require.Nil(t, c.SlotMembers(0))
		require.Empty(t, c.Slots())
		hold := make(chan struct{})
		s.set(func() { s.topology, s.hold, s.topologies = topologyOf(1, "0", 1, "a", "b"), hold, 0 })
		var group sync.WaitGroup
		for range 20 {
			group.Go(func() { require.NoError(t, c.Refresh(t.Context())) })
		}
		synctest.Wait()
		close(hold)
		group.Wait()
		require.Equal(t, 1, s.topologies)
		require.Equal(t, []string{"a", "b"}, c.SlotMembers(0))
		require.Equal(t, []uint16{0}, c.Slots())

		// The topology is refreshed in the background, also after an outage.
		time.Sleep(node.UntilAligned(c.host.Clock, DefaultCacheConfig().TopologyInterval))
		synctest.Wait()
		s.set(func() { s.topology = topologyOf(1, "1", 2, "a", "b") })
		time.Sleep(DefaultCacheConfig().TopologyInterval)
		synctest.Wait()
		leader, _ := c.SlotLeader(0)
		require.Equal(t, "b", leader)
		s.set(func() { s.err = ErrUnavailable })
		require.ErrorIs(t, c.Refresh(t.Context()), ErrUnavailable)
		leader, _ = c.SlotLeader(0)
		require.Equal(t, "b", leader)
	})
}

// The metadata hosts are away, and the leader of a slot in another cell has changed.
func TestManagersSayWhoLeadsTheirCell(t *testing.T) {
	testCache(t, func(t *testing.T, c *Cache, s *fakeSource) {
		whole := topologyOf(5, "0", 1, "a", "b")
		second := topologyOf(2, "0", 1, "x", "y").Slots[0]
		second.Slot = 1
		whole.Slots = append(whole.Slots, second)
		managed := CellView{Version: 2, Cell: catalog.Cell{ID: "cell-2", FirstSlot: 1, InitialSlots: 1, Bootstrapped: true,
			Managers: []replicas.Member{{ID: "m", Address: "m:1"}}}}
		whole.Cells = []CellView{{Cell: catalog.Cell{ID: catalog.FirstCell, InitialSlots: 1}}, managed}
		s.set(func() { s.topology = whole })
		require.NoError(t, c.Refresh(t.Context()))
		require.Equal(t, []uint16{0, 1}, c.Slots())
		leader, _ := c.SlotLeader(1)
		require.Equal(t, "x", leader)

		its := topologyOf(3, "1", 2, "x", "z")
		its.Slots[0].Slot = 1
		s.set(func() { s.err, s.managed = ErrUnavailable, its })
		time.Sleep(2 * DefaultCacheConfig().TopologyInterval)
		synctest.Wait()
		leader, _ = c.SlotLeader(1)
		require.Equal(t, "z", leader)
		require.Equal(t, []uint16{0, 1}, c.Slots())

		// A metadata host that has just started has not heard of the cell, and must not take its hosts away.
		forgetful := *whole
		forgetful.Slots = []SlotAssignment{whole.Slots[0], {Slot: 1}}
		forgetful.Cells = []CellView{whole.Cells[0], {Cell: managed.Cell, AgeMs: -1}}
		s.set(func() { s.err, s.managed, s.topology = nil, nil, &forgetful })
		require.NoError(t, c.Refresh(t.Context()))
		leader, _ = c.SlotLeader(1)
		require.Equal(t, "z", leader)
	})
}

func TestClosedCache(t *testing.T) {
	testCache(t, func(t *testing.T, c *Cache, s *fakeSource) {
		mustGet(t, c, "q")
		c.Close()
		mustGet(t, c, "q")
		_, err := c.Queue(t.Context(), "1", "other")
		require.ErrorIs(t, err, ErrUnavailable)
		require.ErrorIs(t, c.Refresh(t.Context()), ErrUnavailable)
	})
}

func TestCacheConfigValidate(t *testing.T) {
	cfg := DefaultCacheConfig()
	require.NoError(t, cfg.Validate())
	cfg.MaxCachedQueues = 0
	_, err := newCache(nodetest.RealHost(t), &fakeSource{}, cfg)
	require.ErrorContains(t, err, "setting MaxCachedQueues must be above zero")
}
