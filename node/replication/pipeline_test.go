package replication

import (
	"errors"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

// farTrip is the round trip of a far cluster.
const farTrip = 10 * time.Millisecond

// layFarCluster is layTestCluster with three hosts that are far from each other.
func layFarCluster(t *testing.T) *testCluster {
	c := layTestCluster(t, 3, testConfig())
	c.far.Store(true)
	return c
}

// startAll starts the hosts, and returns the leader when it knows the round trip.
func (c *testCluster) startAll(t *testing.T) *testHost {
	for _, h := range c.hosts {
		h.start()
	}
	leader := c.leader(t)
	time.Sleep(c.cfg.HeartbeatTimeout)
	return leader
}

// stream submits an operation each millisecond. It returns the operations, and the median time that they took.
func (h *testHost) stream(t *testing.T, first, count int) (operations []string, median time.Duration) {
	var all sync.WaitGroup
	times := make([]time.Duration, count)
	for i := range count {
		operations = append(operations, strconv.Itoa(first+i))
		start := time.Now()
		all.Add(1)
		h.replica.Submit(Operation{Data: []byte(operations[i]), Done: func(_ any, err error) {
			defer all.Done()
			if times[i] = time.Since(start); err != nil {
				t.Errorf("operation %d: %v", first+i, err)
			}
		}})
		time.Sleep(time.Millisecond)
	}
	all.Wait()
	slices.Sort(times)
	return operations, times[count/2]
}

func TestEntriesOverlapOnAFarNetwork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := layFarCluster(t)
		operations, median := c.startAll(t).stream(t, 0, 300)
		require.LessOrEqual(t, median, farTrip*12/10)
		c.requireEqualStates(t, operations)
	})
}

func TestEntriesOverlapWhileAFollowerIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := layFarCluster(t)
		c.hosts = c.hosts[:2]
		_, median := c.startAll(t).stream(t, 0, 300)
		require.LessOrEqual(t, median, farTrip*12/10)
	})
}

// A link between data centers fails over to a much longer route.
func TestEntriesOverlapSoonAfterTheNetworkHasBecomeFar(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := layFarCluster(t)
		c.far.Store(false)
		leader := c.startAll(t)
		c.far.Store(true)
		heartbeatIntervalMax := c.cfg.HeartbeatTimeout*3/10 + farTrip
		time.Sleep((roundTripSamples + 1) * heartbeatIntervalMax)
		_, median := leader.stream(t, 0, 300)
		require.LessOrEqual(t, median, farTrip*12/10)
	})
}

func TestOneFastHeartbeatAmongSlowOnesShowsThatTheNetworkIsNear(t *testing.T) {
	const fast, slow = 100 * time.Microsecond, 20 * time.Millisecond
	var filter roundTripFilter
	require.Zero(t, filter.estimate())
	filter.add(slow)
	require.Equal(t, slow, filter.estimate())
	filter.add(fast)
	for range roundTripSamples {
		require.Equal(t, fast, filter.estimate())
		filter.add(slow)
	}
	require.Equal(t, slow, filter.estimate())
}

// Heartbeats of busy hosts on loopback take more than wanRoundTrip.
func TestEntriesDoNotOverlapOnBusyHosts(t *testing.T) {
	require.False(t, waitsForNetwork(5*time.Millisecond, 2*wanRoundTrip))
	require.True(t, waitsForNetwork(3*time.Millisecond, 2*wanRoundTrip))
	require.False(t, waitsForNetwork(0, 0))
}

func TestEntriesDoNotOverlapOnANearNetwork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := layFarCluster(t)
		c.far.Store(false)
		require.Zero(t, c.startAll(t).replica.currentRaft().transport.pipelineRoundTrip())
	})
}

// Both followers refuse an append while more are on their way, and reject those. raft's own pipeline stops there.
func TestReplicationGoesOnAfterAPipelineFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := layFarCluster(t)
		var appends atomic.Int64
		c.cfg.CheckBackpressure = func() error {
			if appends.Add(1)%50 < 2 {
				return errors.New("not now")
			}
			return nil
		}
		operations, _ := c.startAll(t).stream(t, 0, 1000)
		require.Greater(t, appends.Load(), int64(200))
		c.requireEqualStates(t, operations)
	})
}

// The only follower takes an append so late that it rejects the next one. No further entry makes raft send again.
func TestAnAppendThatCameTooEarlyIsSentAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := layFarCluster(t)
		var late atomic.Bool
		c.hosts, c.cfg.CommitTimeout = c.hosts[:2], time.Second
		c.cfg.CheckBackpressure = func() error {
			if late.Swap(false) {
				time.Sleep(2 * predecessorWait)
			}
			return nil
		}
		leader := c.startAll(t)
		leader.stream(t, 0, 50)
		late.Store(true)
		start := time.Now()
		leader.stream(t, 50, 5)
		require.Less(t, time.Since(start), c.cfg.CommitTimeout/2)
	})
}

// The follower misses more appends than a pipeline holds. Then no new entry comes that would make raft send.
func TestAFollowerCatchesUpAfterAFullPipeline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := layFarCluster(t)
		for _, h := range c.hosts {
			h.disk = newHeldDisk()
		}
		leader := c.startAll(t)
		slow := c.hosts[(slices.Index(c.hosts, leader)+1)%3]
		before, _ := leader.stream(t, 0, 20)
		slow.disk.(*heldDisk).hold(true)
		operations, median := leader.stream(t, 20, 20*pipelineDepth)
		slow.disk.(*heldDisk).hold(false)
		require.LessOrEqual(t, median, farTrip*12/10)
		start := time.Now()
		c.requireEqualStates(t, append(before, operations...))
		require.Less(t, time.Since(start), time.Second)
	})
}

func TestAPipelineWithoutAConsumerDoesNotBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := layFarCluster(t)
		leader := c.startAll(t)
		p, err := leader.replica.currentRaft().transport.AppendEntriesPipeline(raft.ServerID(leader.id), "")
		require.NoError(t, err)
		for range pipelineDepth {
			_, err = p.AppendEntries(&raft.AppendEntriesRequest{}, nil)
			require.NoError(t, err)
		}
		_, err = p.AppendEntries(&raft.AppendEntriesRequest{}, nil)
		require.ErrorIs(t, err, errTooFarBehind)
	})
}

func TestAnAppendWaitsForTheOneThatItHasOvertaken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := newTestCluster(t, 1, testConfig()).leader(t)
		waits := func(ahead uint64) time.Duration {
			start := time.Now()
			leader.replica.awaitPrevious(t.Context(),
				&raft.AppendEntriesRequest{PrevLogEntry: leader.replica.logs.lastIndex() + ahead})
			return time.Since(start)
		}
		require.Zero(t, waits(0))
		require.Equal(t, predecessorWait, waits(1))
		time.AfterFunc(time.Millisecond, func() { _, _ = leader.propose("overtaken") })
		require.Equal(t, time.Millisecond, waits(1))
	})
}
