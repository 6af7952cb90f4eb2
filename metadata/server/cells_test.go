package server

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/health"
	"chasqui/node/hoststatus"
	"chasqui/node/level"
	"chasqui/node/msgpack"
	"chasqui/node/replicas"
	"chasqui/node/rpc"
)

// newInstallation returns metadata hosts that lead the first cell.
func newInstallation(t *testing.T) *cluster {
	root := newCluster(t, 2, nil)
	root.ready()
	return root
}

// newCell returns managers of a second cell, whose backend hosts are backend-5 to backend-7.
func newCell(t *testing.T, root *cluster) *cluster {
	cell := newCluster(t, 2, func(cfg *Config) {
		cfg.Cell, cfg.Slots = "cell-2", 3
		cfg.Installation = metadata.At(aboveAddress+metaAddress(0), aboveAddress+metaAddress(1))
	})
	cell.set(func() { cell.above = root })
	return cell
}

// beatFor has the backend hosts of a cell send heartbeats for a while.
func beatFor(cell *cluster, d time.Duration) {
	for range d / metadata.HeartbeatInterval {
		for i := range 3 {
			sendFrom(cell, i, hoststatus.Vitals{})
		}
		time.Sleep(metadata.HeartbeatInterval)
	}
}

// sendFrom sends the heartbeat of one of the three backend hosts, which leads one of the slots from 8 on.
func sendFrom(cell *cluster, i int, vitals hoststatus.Vitals) {
	h := backendHost(5 + i)
	vitals.Level = level.Newest + 1
	leads := replicas.Status{Group: uint32(8 + i), HostID: h.ID, Role: replicas.RoleLeader, Leader: h.ID, Term: 3,
		Level: level.Newest}
	cell.send(metadata.HeartbeatInfo{Host: h, Groups: []replicas.Status{leads}, Vitals: vitals})
}

// leadFirst has a backend host report that it leads all slots of the first cell.
func leadFirst(root *cluster) {
	info := metadata.HeartbeatInfo{Host: backendHost(0), Vitals: hoststatus.Vitals{Level: level.Newest}}
	for slot := range DefaultConfig().Slots {
		info.Groups = append(info.Groups, replicas.Status{Group: uint32(slot), HostID: info.Host.ID,
			Role: replicas.RoleLeader, Leader: info.Host.ID, Term: 1})
	}
	root.send(info)
}

func TestACellJoinsAndIsFoundedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root := newInstallation(t)
		cell := newCell(t, root)
		beatFor(cell, registerRetryAfter+5*time.Second)

		whole, err := metadata.NewClient(root.host, root, metadata.At(metaAddress(0))).Topology(t.Context())
		require.NoError(t, err)
		require.Len(t, whole.Slots, 8+3)
		require.Len(t, whole.Hosts, 3+3)
		require.Equal(t, []string{catalog.FirstCell, "cell-2"}, []string{whole.Cells[0].ID, whole.Cells[1].ID})
		require.True(t, whole.Cells[1].Bootstrapped)
		address, ok := whole.Slot(9).LeaderAddress()
		require.True(t, ok)
		require.Equal(t, backendHost(6).Address, address)
		own := cell.servers[0].ownCellTopology()
		require.Len(t, own.Slots, 3, "hosts need their own cell")
		require.EqualValues(t, 8, own.Slots[0].Slot)
		require.Equal(t, root.servers[0].view().catalogVersion, own.Latest)

		_, err = cell.servers[0].root.change(t.Context(), &catalog.Command{Kind: catalog.KindCreateQueue,
			Account: "1", Name: "q"})
		require.ErrorContains(t, err, "ask the metadata hosts")

		// The metadata hosts are away. The managers do not know then which versions the catalog has.
		root.set(func() { root.down[metaAddress(0)], root.down[metaAddress(1)] = true, true })
		beatFor(cell, 2*DeadAfter)
		require.Equal(t, metadata.LatestUnknown, cell.servers[0].ownCellTopology().Latest)
		root.set(func() { clear(root.down) })

		// All managers have lost their data. They must not share the slots out once more.
		for _, s := range cell.servers {
			s.Close()
		}
		forgetful := newCell(t, root)
		beatFor(forgetful, 10*time.Second)
		require.Empty(t, forgetful.servers[0].ownCellTopology().Slots)
		require.Equal(t, health.CellForgotten, forgetful.servers[0].findProblems(time.Now())[0].Code)
	})
}

// A metadata host that does not know the latest changes must not let a cell share its slots out.
func TestAnOldAnswerFoundsNoCell(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root := newInstallation(t)
		report := metadata.CellReport{Manager: "m", Term: 1, Cell: catalog.Cell{ID: "cell-2", InitialSlots: 3,
			Managers: []replicas.Member{{ID: "m", Address: "m:1"}}}}
		ask := func(host int) *catalog.Cell {
			body, err := root.Call(t.Context(), metaAddress(host), metadata.MethodReport, msgpack.Encode(&report))
			require.NoError(t, err)
			var answer metadata.CellResponse
			require.NoError(t, msgpack.Decode(body, &answer))
			return answer.Cell
		}
		require.Nil(t, ask(0), "it is not known yet")
		time.Sleep(time.Second)
		require.EqualValues(t, 8, ask(0).FirstSlot)
		root.set(func() { root.servers[1].replica.(*fakeReplica).catchUp() })
		report.Cell.Bootstrapped = true
		require.NotNil(t, ask(0))
		time.Sleep(time.Second)
		require.False(t, ask(0).Bootstrapped, "its slots do not have the level of the installation yet")
		report.Level = level.Newest
		require.NotNil(t, ask(0))
		time.Sleep(time.Second)
		report.Cell.Bootstrapped = false // the managers have lost everything
		require.True(t, ask(0).Bootstrapped)
		require.Nil(t, ask(1), "it does not know that the cell has slots")
	})
}

// A false report would route the messages of a cell to the wrong host.
func TestOnlyItsManagersReportACell(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root := newInstallation(t)
		report := func(sender, manager string) error {
			peer := context.WithValue(t.Context(), peerKey{}, rpc.Peer{Role: "manager", ID: sender})
			_, err := root.servers[0].handleCellReport(peer, &metadata.CellReport{
				Manager: manager, Cell: catalog.Cell{ID: "cell-2", InitialSlots: 3,
					Managers: []replicas.Member{{ID: manager, Address: "m:1"}}},
			})
			return err
		}
		require.NoError(t, report("m", "m"))
		time.Sleep(time.Second)
		require.ErrorContains(t, report("thief", "m"), "may not act on behalf of")
		require.ErrorContains(t, report("thief", "thief"), "does not manage")
	})
}

func TestTheLatestManagerIsHeard(t *testing.T) {
	var c cellReports
	now := time.Now()
	of := func(term uint64) metadata.CellReport {
		return metadata.CellReport{Cell: catalog.Cell{ID: "c"}, Term: term}
	}
	require.True(t, c.record(of(4), now))
	require.True(t, c.record(of(3), now.Add(time.Second)))
	last, _ := c.of("c")
	require.EqualValues(t, 4, last.Term)
	require.True(t, c.record(of(1), now.Add(cellSilentAfter)), "the managers have begun anew")
	last, _ = c.of("c")
	require.EqualValues(t, 1, last.Term)
}

func TestCellsCloseAndOpenAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root := newInstallation(t)
		cell := newCell(t, root)
		beatFor(cell, registerRetryAfter+5*time.Second)
		leader := root.servers[0]
		state := func() catalog.CellState { return leader.currentCells()[1].State }
		used := func(bytes int64) {
			for i := range 3 {
				sendFrom(cell, i, hoststatus.Vitals{MemoryBytes: bytes, MemoryMax: 100})
			}
		}
		during := func(bytes int64, d time.Duration) {
			for range d / metadata.HeartbeatInterval {
				used(bytes)
				leadFirst(root)
				time.Sleep(metadata.HeartbeatInterval)
			}
		}
		during(80, closeAfter-5*time.Second)
		require.Equal(t, catalog.CellOpen, state())
		during(80, 10*time.Second)
		require.Equal(t, catalog.CellClosed, state())
		during(50, openAfter-5*time.Second)
		require.Equal(t, catalog.CellClosed, state())
		during(50, 10*time.Second)
		require.Equal(t, catalog.CellOpen, state())

		for _, s := range cell.servers {
			s.Close()
		}
		time.Sleep(cellSilentAfter + 2*time.Second)
		require.Equal(t, catalog.CellClosed, state(), "nobody knows how it is")
		require.Equal(t, health.CellSilent, leader.cellProblems(time.Now())[0].Code)
		_, obstacles := leader.nextLevelOfCells(level.Newest, time.Now())
		require.Contains(t, obstacles, "no answer from cell-2")

		leader.proposeAndLog(t.Context(), &catalog.Command{Kind: catalog.KindChangeCell, CellChange: catalog.CellChange{
			ID: "cell-2", From: catalog.CellClosed, To: catalog.CellEvacuating}}, "a cell is given up")
		require.Equal(t, catalog.CellEvacuating, state())
		_, obstacles = leader.nextLevelOfCells(level.Newest, time.Now())
		require.Empty(t, obstacles, "a lost cell does not keep the level from rising")
	})
}

// An operator removes a cell, and makes another one with the same machines and their old data folders.
func TestManagersOfAnotherCellAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root := newInstallation(t)
		report := metadata.CellReport{Manager: "m", Term: 1, Cell: catalog.Cell{ID: "cell-3", InitialSlots: 3,
			Bootstrapped: true,
			Managers:     []replicas.Member{{ID: "m", Address: "m:1"}}}}
		_, err := root.Call(t.Context(), metaAddress(0), metadata.MethodReport, msgpack.Encode(&report))
		require.NoError(t, err)
		time.Sleep(time.Second)
		problems := root.servers[0].cellProblems(time.Now())
		require.Len(t, problems, 1)
		require.Equal(t, health.HostRefused, problems[0].Code)
		require.Contains(t, problems[0].Text, "start its hosts with empty data directories")
		require.Empty(t, root.servers[0].cellProblems(time.Now().Add(cellSilentAfter)))
	})
}

func TestMachinesOfARemovedCellDoNotHoldTheLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root := newInstallation(t)
		beatFor(newCell(t, root), registerRetryAfter+5*time.Second)
		root.setLevel(level.Newest - 1)
		leader, machine := root.servers[0], backendHost(5).ID
		beat := func(id string, newest int) {
			leader.edge.recordHeartbeat(metadata.EdgeInfo{ID: id, Role: metadata.RoleFrontend,
				Vitals: hoststatus.Vitals{Level: newest}}, time.Now())
		}
		waitsFor := func() string {
			beat("upgraded", level.Newest)
			return leader.levelNote(time.Now())
		}
		beat(machine, level.Newest-1)
		time.Sleep(DeadAfter)
		require.Contains(t, waitsFor(), machine+silentHostsAdvice)

		for _, to := range []catalog.CellState{catalog.CellEvacuating, catalog.CellRemoved} {
			leader.proposeAndLog(t.Context(), &catalog.Command{Kind: catalog.KindChangeCell, CellChange: catalog.CellChange{
				ID: "cell-2", From: leader.allCells()[1].State, To: to}}, "a cell is "+to.String())
		}
		require.NotContains(t, waitsFor(), machine)
		beat(machine, level.Newest-1)
		require.Contains(t, waitsFor(), "stop or upgrade the machines of removed cells: "+machine)
	})
}
