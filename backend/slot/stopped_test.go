package slot

import (
	"encoding/binary"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/backend/stoppedslot"
	"chasqui/node/memdisk"
	"chasqui/node/replication"
)

// A host is gone, and its disk is left. All messages can be read from it: the open ones, and those that waited on the
// disk.
func TestAStoppedSlotStillHasItsBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startAlone(t)
		const messages = 1000
		s.fillUp(t, messages/2)
		require.NoError(t, s.replica.Snapshot())
		s.sendNumbers(t, messages/2, messages)
		require.Positive(t, s.keeper.Store().Len())
		freeze := queue.Command{Kind: queue.KindMigrate, Migrate: &queue.Migrate{Step: queue.Freeze, Migration: 9}}
		require.Equal(t, queue.OK, s.do(t, freeze).Code) // the partition was about to go to another slot
		require.NoError(t, s.replica.Flush())

		host := s.host
		host.Disk = host.Disk.(*memdisk.Disk).CrashKeepingEverything()
		replicas, err := replication.OpenStopped(host, "journal", "snapshots")
		require.NoError(t, err)
		defer func() { require.NoError(t, replicas.Close()) }()
		stopped, err := stoppedslot.Read(host, replicas, 1)
		require.NoError(t, err)

		require.Empty(t, stopped.Queues())
		require.True(t, stopped.HasMigrants())
		require.Empty(t, stopped.OpenMigrants())

		require.Equal(t, "q", stopped.Queues()[partition].Name)
		next := uint64(0)
		require.NoError(t, stopped.Messages(partition, func(found []queue.Peeked) error {
			for i := range found {
				require.Equal(t, next, binary.BigEndian.Uint64(found[i].Body[300:]))
				next++
			}
			return nil
		}))
		require.Equal(t, uint64(messages), next)
		require.Zero(t, stopped.Unread)
	})
}
