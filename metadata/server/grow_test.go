package server

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/hoststatus"
	"chasqui/node/level"
	"chasqui/node/replicas"
)

func TestACellGetsMoreSlotsThatUseNewHosts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &backends{hosts: []int{0, 1, 2}}
		b.cluster = newCluster(t, threeHostsOr(2), func(cfg *Config) { cfg.RequestAction, cfg.Slots = b.ask, 3 })
		b.run(5 * time.Second)
		leader := func() *Server { return b.cluster.servers[b.cluster.leader] }
		grow := func(slots uint16) error {
			return b.cluster.client().ChangeCell(t.Context(), catalog.CellChange{ID: catalog.FirstCell, TotalSlots: slots})
		}

		b.hosts = []int{0, 1}
		b.run(10 * time.Second)
		require.NoError(t, grow(12))
		b.run(5 * time.Second)
		require.Contains(t, strings.Join(leader().status().Placement, "\n"),
			"9 new slots are waiting: 3 reachable backend hosts with free space are needed")
		require.Len(t, leader().fullTopology().Slots, 3)

		b.cluster.set(func() { b.cluster.leader = 1 })
		b.hosts = []int{0, 1, 2, 3, 4, 5}
		b.run(5 * time.Second)
		require.NoError(t, grow(12), "an operator repeats it")
		whole := leader().fullTopology()
		require.Len(t, whole.Slots, 12)
		require.Equal(t, []string{catalog.FirstCell}, []string{whole.Cells[0].ID})
		b.run(3 * time.Minute)
		require.Equal(t, "[6 6 6 6 6 6] [2 2 2 2 2 2]", b.held())
		require.Empty(t, leader().status().Placement)
		require.ErrorIs(t, grow(11), metadata.ErrInvalidRequest)
	})
}

func TestANewFolderRejoinsASlotThatHasHadNoLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, func(cfg *Config) { cfg.Slots = 1 })
		c.ready()
		require.NoError(t, c.client().ChangeCell(t.Context(), catalog.CellChange{ID: catalog.FirstCell, TotalSlots: 2}))
		for range 10 {
			for host := range 3 {
				c.send(metadata.HeartbeatInfo{Host: backendHost(host)})
			}
			time.Sleep(metadata.HeartbeatInterval)
		}
		kept, lost, next := backendHost(0), backendHost(1), backendHost(1)
		next.Incarnation, next.RejoinMs = 999, 5000
		c.send(metadata.HeartbeatInfo{Host: next})
		synctest.Wait()
		requireFolder := func(host catalog.Host, folder uint64) {
			require.Contains(t, c.servers[0].ownCellTopology().Slot(1).Replicas,
				replicas.Placed{Name: replicas.NameOf(host.ID, 0), Incarnation: folder})
		}
		requireFolder(kept, kept.Incarnation)
		requireFolder(lost, 0)

		c.servers[0].proposeAndLog(t.Context(), &catalog.Command{Kind: catalog.KindChangeCell,
			CellChange: catalog.CellChange{ID: catalog.FirstCell, UsableAdded: 1}}, "queues can use new slots")
		requireFolder(lost, lost.Incarnation)
	})
}

// The numbers behind those of the first cell belong to the second one, which gets others later.
func TestAFurtherCellGetsMoreSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root := newInstallation(t)
		cell := newCell(t, root)
		beatFor(cell, registerRetryAfter+5*time.Second)
		for _, change := range []catalog.CellChange{{ID: catalog.FirstCell, TotalSlots: 10}, {ID: "cell-2", TotalSlots: 5}} {
			require.NoError(t, root.client().ChangeCell(t.Context(), change))
		}
		beatFor(cell, 5*time.Second)
		var own []uint16
		for _, slot := range cell.servers[0].ownCellTopology().Slots {
			own = append(own, slot.Slot)
			require.Len(t, slot.Members, 3)
		}
		require.Equal(t, []uint16{8, 9, 10, 13, 14}, own)
		require.Len(t, root.servers[0].fullTopology().Slots, 8+3, "the new ones have had no leader")

		for range 10 {
			h := backendHost(5)
			info := metadata.HeartbeatInfo{Host: h, Vitals: hoststatus.Vitals{Level: level.Newest}}
			for _, slot := range own {
				info.Groups = append(info.Groups, replicas.Status{Group: uint32(slot), HostID: h.ID, Role: replicas.RoleLeader,
					Leader: h.ID, Term: 4})
			}
			cell.send(info)
			time.Sleep(metadata.HeartbeatInterval)
		}
		whole := root.servers[0].fullTopology()
		require.Len(t, whole.Slots, 8+5)
		address, ok := whole.Slot(13).LeaderAddress()
		require.True(t, ok)
		require.Equal(t, backendHost(5).Address, address)
	})
}
