package server

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/metadata"
	"chasqui/node/health"
	"chasqui/node/hoststatus"
	"chasqui/node/msgpack"
	"chasqui/node/replicas"
)

// seen returns the problems that metadata host 0 reports, as "code subject".
func (c *cluster) seen() []string {
	var seen []string
	for _, p := range c.servers[0].status().Problems {
		seen = append(seen, string(p.Code)+" "+p.Subject)
	}
	return seen
}

func TestProblemsOfACluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *Config) { cfg.Slots = 2 })
		require.Equal(t, []string{"slots-unassigned "}, c.seen())
		c.ready()
		beat := func(hosts ...int) {
			for _, host := range hosts {
				c.beat(backendHost(host), replicas.Status{Group: 0, Term: 2, Leader: "backend-0"},
					replicas.Status{Group: 1, Term: 2, Leader: "backend-1"})
			}
		}
		beat(0, 1, 2)
		require.Empty(t, c.seen())

		for range 4 { // backend-2 falls silent
			time.Sleep(time.Second)
			beat(0, 1)
		}
		require.Equal(t, []string{"host-down backend-2"}, c.seen())
		require.Equal(t, 4*time.Second, c.servers[0].status().Problems[0].Age, "since its last heartbeat")
		c.set(func() { c.leader = 1 })
		require.NoError(t, c.servers[1].replica.ReadBarrier(t.Context()))
		require.Equal(t, 4*time.Second, c.servers[1].status().Problems[0].Age, "the next leader knows it too")
		c.set(func() { c.leader = 0 })
		beat(2)
		require.Empty(t, c.seen())

		for host := range 3 {
			c.beat(backendHost(host), replicas.Status{Group: 0, Term: 3}, replicas.Status{Group: 1, Term: 2,
				Leader: "backend-1"})
		}
		require.Equal(t, []string{"no-leader slot-0"}, c.seen())

		digest := func(hash uint64) replicas.Status {
			return replicas.Status{Group: 1, Term: 2, Leader: "backend-1", Digest: replicas.StateDigest{Index: 5, Hash: hash}}
		}
		leads := replicas.Status{Group: 0, Term: 4, Leader: "backend-0"}
		c.beat(backendHost(0), leads, digest(1))
		c.beat(backendHost(1), leads, digest(2))
		require.Equal(t, []string{"state-mismatch slot-1"}, c.seen())

		beat(0, 1, 2)
		impostor := backendHost(1)
		impostor.Incarnation = 999
		c.beat(impostor)
		require.Equal(t, []string{"host-refused backend-1"}, c.seen())

		c.set(func() { c.leader = -1 })
		require.Contains(t, c.seen(), "no-leader catalog")
	})
}

// TestARestartedHostIsNotRefused restarts a host. The last heartbeat of its old process has an older state than that
// of the new one, and must not be reported as a problem.
func TestARestartedHostIsNotRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *Config) { cfg.Slots = 2 })
		c.ready()
		send := func(boot, reached uint64) {
			for host := range 3 {
				c.send(metadata.HeartbeatInfo{Host: backendHost(host), Boot: boot, DurableFrame: reached, Groups: []replicas.Status{
					{Group: 0, Term: 2, Leader: "backend-0"}, {Group: 1, Term: 2, Leader: "backend-1"},
				}})
			}
		}
		const first, second = 1<<24 | 5, 2<<24 | 3
		for range 3 {
			send(first, 10)
			time.Sleep(time.Second)
		}
		for range 4 { // killed and started again at once
			send(second, 20)
			time.Sleep(100 * time.Millisecond)
			require.Empty(t, c.seen())
			require.Len(t, c.servers[0].status().Backends, 3)
		}
	})
}

// TestAHeartbeatCarriesProblems also checks that the problems of a silent host are not shown, because it is unknown
// whether it still has them.
func TestAHeartbeatCarriesProblems(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		c.ready()
		problems := hoststatus.Problems{{Code: health.DiskFull, Subject: "journal", Text: "full", Age: time.Minute}}
		info := heartbeatOf(backendHost(1))
		info.Accepted, info.Problems = true, problems
		_, err := c.Call(t.Context(), metaAddress(0), metadata.MethodHeartbeat, msgpack.Encode(&info))
		require.NoError(t, err)
		require.Equal(t, problems, c.servers[0].status().Backends[1].Problems)
		time.Sleep(DeadAfter)
		require.Empty(t, c.servers[0].status().Backends[1].Problems)
	})
}
