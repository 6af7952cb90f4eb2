package replication

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node/memdisk"
)

// changingCluster replaces the members of a group one after the other, as the manager of the slots does, under faults.
type changingCluster struct {
	*testCluster
	t      *testing.T
	random *rand.Rand

	joins, leaves *testHost // of the change under way; nil if there is none
	lost          bool      // the disk of the one that leaves is gone
	changes       int

	mu           sync.Mutex // guards the fields below
	proposed     int
	acknowledged []string
}

// Members change all the time, while hosts crash, are cut off, and lose their disks permanently. No acknowledged
// operation is lost, and in the end the group has a leader.
func TestNothingIsLostWhileMembersChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		seed, duration := uint64(1), 5*time.Second
		if !testing.Short() {
			seed, duration = rand.Uint64(), 12*time.Second
		}
		t.Logf("seed %d", seed)
		c := &changingCluster{testCluster: newChangingCluster(t, 3), t: t, random: rand.New(rand.NewPCG(seed, 1))}
		for end := time.Now().Add(duration); time.Now().Before(end); {
			time.Sleep(time.Duration(c.random.IntN(30)) * time.Millisecond)
			c.disturb()
			if leader := c.whoLeads(); leader != nil {
				c.propose(leader)
				c.manage(leader)
			}
		}
		c.heal()
		eventually(t, "the last change ends", func() bool {
			if leader := c.whoLeads(); leader != nil && c.joins != nil {
				c.manage(leader)
			}
			return c.joins == nil
		})
		leader := c.leader(t)
		c.mu.Lock()
		defer c.mu.Unlock()
		t.Logf("%d changes, %d operations, %d acknowledged", c.changes, c.proposed, len(c.acknowledged))
		state := leader.machine.list()
		for _, operation := range c.acknowledged {
			require.Contains(t, state, operation)
		}
		require.NotEmpty(t, c.acknowledged)
		require.Positive(t, c.changes)
		c.requireEqualStates(t, state)
	})
}

// whoLeads returns a host that believes that it leads, or nil.
func (c *changingCluster) whoLeads() *testHost {
	for _, h := range c.hosts {
		if h.running && h.replica.IsLeader() && !h.network.Partitioned() {
			return h
		}
	}
	return nil
}

func (c *changingCluster) propose(leader *testHost) {
	c.mu.Lock()
	c.proposed++
	operation := fmt.Sprint(c.proposed)
	c.mu.Unlock()
	leader.replica.Submit(Operation{Data: []byte(operation), Done: func(_ any, err error) {
		if err == nil {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.acknowledged = append(c.acknowledged, operation)
		}
	}})
}

// disturb crashes a host, cuts one off, or ends what was done before.
func (c *changingCluster) disturb() {
	h := c.hosts[c.random.IntN(len(c.hosts))]
	switch chance := c.random.IntN(60); {
	case chance == 0 && h.running:
		h.stop()
		h.disk = h.disk.(*memdisk.Disk).Crash(c.random)
	case chance == 1 && h.running:
		h.network.Partition()
	case chance < 6:
		c.heal()
	}
}

func (c *changingCluster) heal() {
	for _, h := range c.hosts {
		switch {
		case h.running:
			h.network.Heal()
		case h != c.leaves || !c.lost:
			h.start()
		}
	}
}

// manage makes the next step of a change, or begins one.
func (c *changingCluster) manage(leader *testHost) {
	now := leader.replica.Configuration()
	if c.joins == nil {
		c.begin(now)
		return
	}
	ctx, cancel := context.WithTimeout(c.t.Context(), 300*time.Millisecond)
	defer cancel()
	joins, leaves := c.joins.name(), c.leaves.name()
	var err error
	switch {
	case now.Committed && now.Votes(joins) && !now.Has(leaves):
		c.end()
	case !now.Has(joins):
		err = leader.replica.AddLearner(ctx, joins, now.Index)
	case c.lost && now.Has(leaves): // it cannot help any more
		err = leader.replica.Remove(ctx, leaves, now.Index)
	case !now.Votes(joins):
		if c.joins.running && c.joins.replica.Status().AppliedIndex+20 > leader.replica.Status().AppliedIndex {
			err = leader.replica.Promote(ctx, joins, now.Index)
		}
	case leader == c.leaves:
		err = leader.replica.HandOver(ctx, "")
	default:
		err = leader.replica.Remove(ctx, leaves, now.Index)
	}
	if err != nil && !errors.Is(err, ErrNotLeader) {
		c.t.Logf("change of members: %v", err)
	}
}

// begin chooses who leaves, and perhaps destroys its disk before anything else happens.
func (c *changingCluster) begin(now Configuration) {
	name := now.Voters[c.random.IntN(len(now.Voters))]
	at := slices.IndexFunc(c.hosts, func(h *testHost) bool { return h.name() == name })
	if at < 0 {
		return
	}
	c.leaves = c.hosts[at]
	if c.lost = c.random.IntN(3) == 0; c.lost {
		c.leaves.stop()
	}
	c.joins = c.add(c.t)
}

// end takes the removed replica away permanently.
func (c *changingCluster) end() {
	c.leaves.stop()
	c.testCluster.mu.Lock()
	c.hosts = slices.DeleteFunc(c.hosts, func(h *testHost) bool { return h == c.leaves })
	c.testCluster.mu.Unlock()
	c.joins, c.leaves, c.lost = nil, nil, false
	c.changes++
}
