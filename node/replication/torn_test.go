package replication

import (
	"bytes"
	"context"
	"path"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"chasqui/node"
	"chasqui/node/memdisk"
)

// A disk that is full may store the first of several entries. raft does not learn of them, and offers them again when
// there is room.
func TestAGroupGoesOnAfterAPartOfItsEntriesWasStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := smallDisk(t)
		replica, machine, stop := replicaOn(t, disk)
		defer stop()
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		_, err := replica.Propose(ctx, []byte("a"))
		require.NoError(t, err)
		logs := make([]*raft.Log, 20)
		for i := range logs {
			logs[i] = &raft.Log{Index: replica.logs.lastIndex() + uint64(i) + 1, Term: replica.currentRaft().raft.CurrentTerm(),
				Type: raft.LogNoop, Data: make([]byte, 8*bulk)}
		}
		require.ErrorIs(t, replica.logs.StoreLogs(logs), node.ErrDiskFull)
		require.GreaterOrEqual(t, replica.logs.lastIndex(), logs[0].Index)
		eventually(t, "it is known that the disk is full", func() bool { return replica.groups.Space().State == SpaceFull })
		require.ErrorIs(t, replica.logs.DeleteRange(logs[0].Index, replica.logs.lastIndex()), node.ErrDiskFull,
			"nothing could take their place")
		disk.SetCapacity(1 << 30)
		eventually(t, "work goes on with room", func() bool {
			_, err := replica.Propose(ctx, []byte("b"))
			return err == nil
		})
		require.Equal(t, []string{"a", "b"}, machine.list())
	})
}

// A host may be stopped when it has installed a snapshot, and has not removed its older log yet. Nothing can be
// appended to that.
func TestALogThatEndsBeforeTheSnapshotIsRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := memdisk.New()
		replica, _, stop := replicaOn(t, disk)
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		propose := func(replica *Replica, body string) {
			t.Helper()
			_, err := replica.Propose(ctx, []byte(body))
			require.NoError(t, err)
		}
		propose(replica, "a")
		require.NoError(t, replica.Flush())
		before := disk.CrashKeepingEverything()
		propose(replica, "b")
		propose(replica, "c")
		require.NoError(t, replica.Snapshot())
		stop()
		for _, info := range disk.Files() {
			if !strings.HasSuffix(info.Name, snapshotSuffix) {
				continue
			}
			contents, err := disk.Contents(info.Name)
			require.NoError(t, err)
			require.NoError(t, before.MakeDir(path.Dir(info.Name)))
			file, err := before.Create(info.Name)
			require.NoError(t, err)
			_, err = file.WriteAt(bytes.Clone(contents), 0)
			require.NoError(t, err)
			require.NoError(t, file.Sync())
		}
		replica, machine, stop := replicaOn(t, before)
		defer stop()
		propose(replica, "d")
		require.Equal(t, []string{"a", "b", "c", "d"}, machine.list())
	})
}
