package replication

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node/nodetest"
)

// requireLeaderStays checks that one of some hosts leads after a time, and for a while after that.
func (c *faultyCluster) requireLeaderStays(t *testing.T, after time.Duration, hosts string) {
	t.Helper()
	c.work(after)
	require.Contains(t, hosts, c.leader(t).id)
	term := c.leader(t).replica.Status().Term
	c.work(aWhile())
	require.Equal(t, term, c.leader(t).replica.Status().Term)
}

func TestATiebreakerLeadsOnlyWhenItMust(t *testing.T) {
	const tiebreaker, sites, soon = "host-0", "host-1 host-2", 7 * time.Second
	broken := func(links ...[2]int) func(*testing.T, *faultyCluster) {
		return func(t *testing.T, c *faultyCluster) {
			for _, link := range links {
				c.lose(nodetest.AllPackets, link[0], link[1])
			}
			c.requireLeaderStays(t, soon, tiebreaker)
			c.loseNothing()
			c.work(10 * time.Second)
			require.Equal(t, tiebreaker, c.leader(t).id, "the link may break again")
			c.requireLeaderStays(t, time.Minute, sites)
		}
	}
	for name, test := range map[string]func(*testing.T, *faultyCluster){
		"the link between the sites": broken([2]int{1, 2}, [2]int{2, 1}),
		"one direction":              broken([2]int{1, 2}),
		"the other direction":        broken([2]int{2, 1}),
		"a site is lost": func(t *testing.T, c *faultyCluster) {
			c.leader(t).stop()
			c.requireLeaderStays(t, soon, sites)
		},
		"a leader chooses its successor": func(t *testing.T, c *faultyCluster) {
			for range 4 {
				require.NoError(t, c.leader(t).replica.HandOver(t.Context(), ""))
				require.Contains(t, sites, c.leader(t).id)
				time.Sleep(time.Second)
			}
		},
		"a drained leader does not get the group back": func(t *testing.T, c *faultyCluster) {
			for range 2 {
				drained := c.leader(t)
				require.NoError(t, drained.replica.HandOver(t.Context(), c.hosts[0].name()))
				c.requireLeaderStays(t, soon, sites)
				require.NotSame(t, drained, c.leader(t))
			}
		},
		"the disks of both sites stutter": func(t *testing.T, c *faultyCluster) {
			c.stutter(time.Second, 4*time.Second, 1, 2)
			c.requireLeaderStays(t, 30*time.Second, tiebreaker)
		},
	} {
		runVirtual(t, name, func(t *testing.T) {
			shortRunsOnly(t, name, "one direction", "a leader chooses its successor")
			c := newFaultyCluster(t, 3)
			c.hosts[0].node.BecomeTiebreaker()
			c.requireLeaderStays(t, soon, sites)
			test(t, c)
		})
	}
}
