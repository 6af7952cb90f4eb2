package server

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/memdisk"
	"chasqui/node/replicas"
	"chasqui/node/replication"
	"chasqui/node/rpc"
	"chasqui/node/wal"
)

// place tells the server's host which replicas a slot has.
func (w *world) place(placed ...replicas.Placed) {
	w.t.Helper()
	require.NoError(w.t, w.server.Ensure([]Placement{{
		Slot: slot0, Members: []replication.Member{{ID: placed[0].Name.HostID(), Address: w.address}}, Replicas: placed,
		Changed: true,
	}}))
}

// deleteAtOnce deletes the data of the slot's founding replica if the host has noted that it is not needed.
func (w *world) deleteAtOnce() {
	w.server.mu.Lock()
	if since, noted := w.server.unlistedSince[groupOf(slot0)]; noted {
		w.server.unlistedSince[groupOf(slot0)] = since.Add(-deleteAfter)
	}
	w.server.mu.Unlock()
	w.server.deleteRemoved()
}

func TestAHostRunsTheReplicasThatTheTopologyNames(t *testing.T) {
	w := newWorld(t)
	w.server.cfg.Incarnation = 5
	running := func() []replicas.MemberName {
		var names []replicas.MemberName
		for _, s := range w.server.Status() {
			require.Equal(t, uint32(slot0), s.Group)
			names = append(names, replicas.NameOf(s.HostID, s.Number))
		}
		return names
	}
	require.Equal(t, []replicas.MemberName{"backend-1"}, running())
	founding := groupOf(slot0)
	w.place(replicas.Placed{Name: "backend-2#65536", Incarnation: 1})
	stopped := func() bool { return len(running()) == 0 }
	require.Eventually(t, stopped, patience, time.Millisecond, "the slot has moved away")
	require.Equal(t, []uint32{founding}, w.server.replicas.StoredReplicas(), "its data stays for a while")
	w.server.deleteRemoved()
	require.Equal(t, []uint32{founding}, w.server.replicas.StoredReplicas())

	w.place(replicas.Placed{Name: "backend-1#65537", Incarnation: 4})
	require.Empty(t, running(), "that replica was on another disk")
	require.Equal(t, 1, w.server.LostReplicas())
	w.place(replicas.Placed{Name: "backend-1#65538", Incarnation: 5})
	require.Equal(t, []replicas.MemberName{"backend-1#65538"}, running())
	require.Zero(t, w.server.LostReplicas(), "a replica that only joins does not count")
	status := w.server.Status()[0]
	require.Zero(t, status.LastIndex, "it waits until the leader sends everything")
	require.Empty(t, status.Configuration.Voters)

	w.deleteAtOnce()
	require.NotContains(t, w.server.replicas.StoredReplicas(), founding)
	require.ErrorIs(t,
		w.server.Ensure([]Placement{{Slot: slot0}, {Slot: slot0 + 1, Members: []replication.Member{{ID: "backend-1"}},
			Replicas: []replicas.Placed{{Name: "backend-1#1"}}, Changed: true}}), replication.ErrRemoved,
		"a deleted number is not used again")
}

func TestANewReplicaWaitsForRoomForItsFolder(t *testing.T) {
	inShortage(t, func(t *testing.T, w *shortage) {
		w.disk.SetFault(func(op memdisk.Op) error {
			if op.Kind == memdisk.OpMakeDir {
				return node.ErrDiskFull
			}
			return nil
		})
		var slots []Placement
		for i, name := range []replicas.MemberName{"backend-1", "backend-1#65536", "backend-1#65537"} {
			slots = append(slots, Placement{Slot: uint16(i), Members: []replication.Member{{ID: "backend-1"}},
				Replicas: []replicas.Placed{{Name: name}}, Changed: true})
		}
		require.NoError(t, w.server.Ensure(slots))
		require.NoError(t, w.server.Ensure(slots[:2]), "the manager gives up on the last replica")
		time.Sleep(5 * retryInterval)
		require.Len(t, w.server.Status(), 1)
		require.Contains(t, w.problem(health.DiskFull), "slots [1]")
		w.disk.SetFault(nil)
		time.Sleep(2 * retryInterval)
		require.Len(t, w.server.Status(), 2)
		require.Empty(t, w.problem(health.DiskFull))
	})
}

func TestANewReplicaWaitsForRoomForItsFirstEntry(t *testing.T) {
	inShortage(t, func(t *testing.T, w *shortage) {
		w.create(1, queue.Settings{})
		require.NoError(t, w.disk.MakeDir("snapshots/group-2"))
		w.disk.SetCapacity(1)
		filler := w.server.replicas.NonRaftLog(0).Log // no slot has this number
		for size := 256 << 10; size > 0; {
			if err := filler.Append([]wal.Entry{{Index: filler.LastIndex() + 1, Data: make([]byte, size)}}); err != nil {
				require.ErrorIs(t, err, node.ErrDiskFull)
				size /= 2
			}
		}
		members, placed := []replication.Member{{ID: "backend-1", Address: w.address}}, []replicas.Placed{{Name: "backend-1"}}
		require.NoError(t, w.server.Ensure([]Placement{
			{Slot: 0, Members: members, Replicas: placed}, {Slot: 1, Members: members, Replicas: placed},
		}))
		time.Sleep(5 * retryInterval)
		require.Contains(t, w.server.replicas.StoredReplicas(), groupOf(1), "the start has stored a term")
		require.Len(t, w.server.Status(), 1)
		w.disk.SetCapacity(1 << 30)
		time.Sleep(10 * time.Second)
		started, err := w.server.slot(1)
		require.NoError(t, err)
		require.True(t, started.Replica().IsLeader())
	})
}

// The old replica keeps its data until its group has removed it. Until then it counts as a voter.
func TestAHostReplacesItsOwnLostReplica(t *testing.T) {
	w := newWorld(t)
	mine, ok := w.server.localReplica(slot0, []replicas.Placed{{Name: "backend-1"}, {Name: "backend-2"},
		{Name: "backend-1#65536"}})
	require.True(t, ok)
	require.Equal(t, replicas.MemberName("backend-1#65536"), mine)

	w.place(replicas.Placed{Name: "backend-1"}, replicas.Placed{Name: "backend-1#65536"})
	require.Equal(t, 1, w.server.LostReplicas(), "its group still counts on the lost one")
	stopped := func() bool { return len(w.server.Status()) == 1 }
	require.Eventually(t, stopped, patience, time.Millisecond, "the lost replica has stopped")
	w.deleteAtOnce()
	require.Contains(t, w.server.replicas.StoredReplicas(), groupOf(slot0), "the group has not removed it yet")
	w.place(replicas.Placed{Name: "backend-1#65536"})
	w.deleteAtOnce()
	require.NotContains(t, w.server.replicas.StoredReplicas(), groupOf(slot0))
}

// The first attempt leaves snapshots behind, and there is a new topology before the second one.
func TestADeletionThatFailsIsTriedAgain(t *testing.T) {
	w := newWorld(t)
	w.place(replicas.Placed{Name: "backend-2#65536"})
	stopped := func() bool { return len(w.server.Status()) == 0 }
	require.Eventually(t, stopped, patience, time.Millisecond, "the slot has moved away")
	const obstacle = "snapshots/group-1/full/folder"
	require.NoError(t, w.host.Disk.MakeDir(obstacle))
	w.deleteAtOnce()
	require.Empty(t, w.server.replicas.StoredReplicas())
	w.place(replicas.Placed{Name: "backend-2#65537"})
	require.NoError(t, w.host.Disk.Remove(obstacle))
	w.server.deleteRemoved()
	names, err := w.host.Disk.List("snapshots")
	require.NoError(t, err)
	require.NotContains(t, names, "group-1")
}

func TestTheLeaderOfASlotChangesItsMembers(t *testing.T) {
	w := newWorld(t)
	w.configure(1, false) // so there is a leader
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	ask := func(slot uint16, action replicas.Action, member replicas.MemberName, index uint64) rpc.Code {
		err := backend.ChangeMembers(ctx, w.rpc, w.address, backend.Membership{Slot: slot, Action: action, Member: member,
			Index: index})
		if err == nil {
			return 0
		}
		var answer *rpc.RemoteError
		require.ErrorAs(t, err, &answer)
		return answer.Code
	}
	const added = replicas.MemberName("backend-2#65536")
	first := w.server.Status()[0].Configuration.Index
	require.Zero(t, ask(slot0, replicas.AddLearner, added, first))
	require.Equal(t, []replicas.MemberName{added}, w.server.Status()[0].Configuration.Learners)
	require.Equal(t, rpc.CodeConflict, ask(slot0, replicas.Remove, added, first), "another configuration was meant")
	require.Equal(t, rpc.CodeConflict, ask(slot0, replicas.HandOver, added, 0), "a learner cannot lead")
	require.Zero(t, ask(slot0, replicas.Remove, added, 0))
	require.Equal(t, rpc.CodeConflict, ask(slot0, replicas.Promote, added, 0))
	require.Equal(t, rpc.CodeNotLeader, ask(slot0+1, replicas.Remove, added, 0))
	require.Equal(t, rpc.CodeBadRequest, ask(slot0, 9, added, 0))
}

// A host that has not heard the metadata service for a while does not go by its old topology.
func TestAnOldTopologyShutsNobodyOut(t *testing.T) {
	w := newWorld(t)
	require.True(t, w.server.acceptsRaftPeer(slot0, "backend-9"))
	w.server.ObserveVersion(1, true)
	require.True(t, w.server.acceptsRaftPeer(slot0, "backend-1"))
	require.False(t, w.server.acceptsRaftPeer(slot0, "backend-9"))
	past := time.Now().Add(-metadataFreshFor - time.Second)
	w.server.metadataRespondedAt.Store(&past)
	w.server.ObserveVersion(0, true) // from a metadata host that is cut off too
	require.True(t, w.server.acceptsRaftPeer(slot0, "backend-9"))
}

// The folder may replace an earlier one that has voted. It was there before the slot, so it has forgotten nothing of
// that.
func TestAFolderKnowsWhetherItHasForgottenASlot(t *testing.T) {
	w := newWorld(t)
	w.server.group.Rejoin, w.server.cfg.Incarnation = true, 5
	for incarnation, rejoins := range map[uint64]bool{0: true, 5: false} {
		placed := replicas.Placed{Name: "backend-1", Incarnation: incarnation}
		group, ok, err := w.server.configure(&Placement{Slot: slot0 + 1, Members: []replication.Member{{ID: "backend-1"}},
			Replicas: []replicas.Placed{placed}}, placed.Name)
		require.NoError(t, err)
		require.True(t, ok)
		require.Equal(t, rejoins, group.Rejoin)
		require.Len(t, group.Members, 1)
	}
}

// Otherwise the host would be taken for lost in its own cell, and forget its data here.
func TestAHostOfAnotherCellIsNotLetIn(t *testing.T) {
	w := newWorld(t)
	w.place(replicas.Placed{Name: "backend-1"})
	require.ErrorContains(t, w.server.Ensure([]Placement{{Slot: slot0 + 8}}), "replicas of another cell")
}
