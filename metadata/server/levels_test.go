package server

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/hoststatus"
	"chasqui/node/level"
	"chasqui/node/msgpack"
	"chasqui/node/replicas"
)

// setLevel sets the level of the catalog.
func (c *cluster) setLevel(level int) {
	for _, s := range c.servers {
		s.machine.SetLevel(level)
	}
}

// beatWith sends heartbeats of a backend host, and of a frontend that is a balancer too. They have programs of these
// levels.
func (c *cluster) beatWith(backend, frontend int) {
	slot := replicas.Status{Group: 0, HostID: "backend-0", Role: replicas.RoleLeader, Leader: "backend-0", Term: 1,
		Level: c.servers[0].level()}
	c.send(metadata.HeartbeatInfo{Host: backendHost(0), Groups: []replicas.Status{slot},
		Vitals: hoststatus.Vitals{Level: backend}})
	for _, role := range []string{metadata.RoleFrontend, metadata.RoleBalancer} {
		info := metadata.EdgeInfo{Role: role, ID: "frontend-1", Vitals: hoststatus.Vitals{Level: frontend}}
		_, err := c.Call(c.t.Context(), metaAddress(0), metadata.MethodAnnounce, msgpack.Encode(&info))
		require.NoError(c.t, err)
	}
}

func TestTheLevelRisesWhenEveryHostHasSupportedItForTenMinutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		newest := level.Range{Oldest: 1, Newest: 1} // of the other metadata host
		c := newCluster(t, 2, func(cfg *Config) {
			cfg.Slots, cfg.ExpectBackends = 1, 1
			cfg.Replication.Supports = level.Range{Oldest: 1, Newest: 2}
			cfg.PeerLevels = func(string) (level.Range, bool) { return newest, newest.Newest > 0 }
		})
		leader := c.servers[0]
		beat := func(backend, frontend int, d time.Duration) (note string) {
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(metadata.HeartbeatInterval) {
				c.beatWith(backend, frontend)
			}
			return leader.levelNote(c.host.Clock.Now())
		}
		require.Equal(t, "level 2 is blocked: an earlier version runs on meta-1, backend-0, frontend-1",
			beat(1, 1, 5*time.Second))
		newest.Newest = 2
		require.Equal(t, "level 2 is blocked: an earlier version runs on frontend-1", beat(2, 1, 5*time.Second))
		require.Regexp(t, "^all hosts support level 2, and will activate it in 1m.* a version that supports level 1$",
			beat(2, 2, 9*time.Minute), "after an upgrade with all hosts stopped, the earlier version does not")
		require.Equal(t, "level 2 is blocked: an earlier version runs on backend-0", beat(1, 2, time.Second),
			"the time begins anew")
		newest = level.Range{}
		require.Equal(t, "level 2 is blocked: no answer from meta-1"+silentHostsAdvice, beat(2, 2, time.Second))
		newest = level.Range{Oldest: 1, Newest: 2}
		beat(2, 2, 9*time.Minute)
		require.Zero(t, leader.machine.targetLevel.Load())
		beat(2, 2, 2*time.Minute)
		require.EqualValues(t, 2, leader.machine.targetLevel.Load())
		c.setLevel(2)
		require.Empty(t, beat(2, 2, time.Second), "nobody has a later version")
		c.setLevel(3)
		note := leader.levelNote(c.host.Clock.Now())
		require.Equal(t, "level 3 is not yet active in slot-0", note, "an upgrade ends when each slot has the level")
		time.Sleep(leader.cfg.DeadAfter)
		require.Empty(t, leader.levelNote(c.host.Clock.Now()), "silent hosts are no upgrade")
		c.setLevel(2)

		leader.cfg.HoldLevel = true
		c.setLevel(1)
		require.Equal(t, "level 2 is blocked: --hold-level is set on meta-0", beat(2, 2, time.Second))
		require.Zero(t, leader.machine.targetLevel.Load())
	})
}

// TestTheLevelRisesToTheNewestThatAllHostsSupport has a version between that runs on one host at first.
func TestTheLevelRisesToTheNewestThatAllHostsSupport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, func(cfg *Config) {
			cfg.Slots, cfg.ExpectBackends = 1, 1
			cfg.Replication.Supports = level.Range{Oldest: 1, Newest: 4}
		})
		leader := c.servers[0]
		beat := func(backend int) string {
			for end := time.Now().Add(9 * time.Minute); time.Now().Before(end); time.Sleep(metadata.HeartbeatInterval) {
				c.beatWith(backend, 4)
			}
			return leader.levelNote(c.host.Clock.Now())
		}
		require.Equal(t, "level 4 is blocked: an earlier version runs on backend-0", beat(1))
		require.Contains(t, beat(2), "all hosts support level 2, and will activate it in 1m")
		require.Contains(t, beat(4), "all hosts support level 4, and will activate it in 1m",
			"the version between can come back")
		require.Zero(t, leader.machine.targetLevel.Load())
		beat(4)
		require.EqualValues(t, 4, leader.machine.targetLevel.Load())
	})
}

// The first release wrote no level entry, and its commands must get that release's results.
func TestALogWithoutALevelEntryIsReplayedAtTheFirstLevel(t *testing.T) {
	register := &catalog.Command{Kind: catalog.KindRegisterCell, Cell: catalog.Cell{
		ID: "cell-2", InitialSlots: 1, Managers: []replicas.Member{{ID: "d", Address: "d:1"}}}}
	for _, empty := range []*catalog.Catalog{catalog.New(), catalog.NewShard(1, 4)} {
		m := newMachine(empty)
		require.Equal(t, 1, m.catalog.Level())
		require.Equal(t, 1, m.newEmptyCatalog().Level(), "readers see no later level while a snapshot is installed")
		result := m.Apply(fakeNow, [][]byte{register.Encode()})[0].(*catalog.Result)
		require.Equal(t, "there can be more cells once all hosts run this version", result.Detail)
	}
}

// TestAReplayedLogIsNotOutgrown has a leader that has just been elected, and knows nothing of its log.
func TestAReplayedLogIsNotOutgrown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, func(cfg *Config) {
			cfg.Slots, cfg.ExpectBackends, cfg.HoldLevel = 1, 1, true
			cfg.Replication.Supports = level.Range{Oldest: 3, Newest: 4}
		})
		c.set(func() { c.log = append(c.log, []byte(levelThree)) })
		time.Sleep(time.Second)
		require.Zero(t, c.servers[0].machine.targetLevel.Load(), "the level is held")
	})
}

func TestHostsWithAnEarlierProgramAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, func(cfg *Config) { cfg.Slots, cfg.ExpectBackends = 1, 1 })
		c.setLevel(1)
		c.beatWith(1, 1)
		time.Sleep(time.Second)
		c.beatWith(1, 1)
		c.setLevel(2)
		answer := c.send(metadata.HeartbeatInfo{Host: backendHost(0), Vitals: hoststatus.Vitals{Level: 1}})
		require.Equal(t, metadata.RegistrationRefused, answer.Registration)
		require.Contains(t, answer.Message, "the installation has level 2, which a program of level 1 cannot use")
		answer = c.send(metadata.HeartbeatInfo{Host: backendHost(0), Vitals: hoststatus.Vitals{Level: 2}})
		require.Equal(t, metadata.RegistrationAccepted, answer.Registration)
		require.Equal(t, 2, answer.Topology.Level)

		var refusal error
		announcer := metadata.NewAnnouncer(c.host, c, metadata.At(metaAddress(0)), func() metadata.EdgeInfo {
			return metadata.EdgeInfo{Role: metadata.RoleBalancer, ID: "balancer-1", Vitals: hoststatus.Vitals{Level: 1}}
		}, func(*metadata.EdgeResponse) {}, func(err error) { refusal = err })
		synctest.Wait()
		announcer.Close()
		require.ErrorIs(t, refusal, metadata.ErrRefused)
		require.ErrorContains(t, refusal, "start a newer version of chasqui")
	})
}

// TestALockedOutHostDoesNotHoldTheLevel has lost one of the first machines with its name. Only from a later level on
// can one with another name take its place.
func TestALockedOutHostDoesNotHoldTheLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		both := level.Range{Oldest: 1, Newest: 2}
		c := newCluster(t, 3, func(cfg *Config) {
			cfg.Slots, cfg.ExpectBackends, cfg.Replication.Supports = 1, 1, both
			cfg.PeerLevels = func(address string) (level.Range, bool) { return both, address != metaAddress(2) }
			withTLS(t)(cfg)
		})
		leader := c.servers[0]
		c.beatWith(2, 2)
		time.Sleep(time.Second) // this host gets the slot
		c.beat(catalog.Host{ID: "meta-2", Incarnation: 9, Address: metaAddress(2)})
		beat := func() string {
			for end := time.Now().Add(2 * DeadAfter); time.Now().Before(end); time.Sleep(metadata.HeartbeatInterval) {
				c.beatWith(2, 2)
			}
			return leader.levelNote(c.host.Clock.Now())
		}
		require.Equal(t, "level 2 is blocked: no answer from meta-2"+silentHostsAdvice, beat())
		require.NoError(t, c.client().Revoke(t.Context(), "meta-2", ""))
		require.Contains(t, beat(), "all hosts support level 2")
	})
}
