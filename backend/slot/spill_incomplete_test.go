package slot

import (
	"context"
	"encoding/binary"
	"path"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/backend/stoppedslot"
	"chasqui/node/memdisk"
	"chasqui/node/nodetest"
	"chasqui/node/replication"
)

// A follower has 30 resident messages, and is down while they spill. Then the leader's segments rot, and the third host
// is down. The slot needs the follower, and the follower needs a snapshot.
func TestLostSegmentsStopNoOtherQueue(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		disks := []*memdisk.Disk{memdisk.New(), memdisk.New(), memdisk.New()}
		slots, stop := startOn(t, disks, noTrailingLog)
		at := leaderOf(t, slots)
		leader, behind, third := slots[at], (at+1)%3, (at+2)%3
		settings := &queue.Settings{Name: "q", Version: 1, RetentionMs: 3600_000}
		leader.do(t, queue.Command{Kind: queue.KindConfigure, Settings: settings})
		sent := uint64(0)
		send := func(messages int, to ...*Slot) {
			for range messages {
				leader.do(t, queue.Command{Kind: queue.KindSend, SettingsVersion: 1,
					Sends: []queue.Send{{Body: binary.BigEndian.AppendUint64(nil, sent)}}})
				sent++
			}
			last := leader.replica.Status().LastIndex
			for _, s := range to {
				require.Eventually(t, func() bool { return s.replica.Status().AppliedIndex >= last }, time.Minute,
					time.Millisecond)
			}
		}
		send(20, slots...)
		require.NoError(t, slots[behind].replica.Snapshot())
		send(10, slots...)
		stop[behind]()
		send(50)
		require.Eventually(t, func() bool { return leader.keeper.Store().Len() > 3 }, time.Minute, time.Millisecond)
		for range 2 { // the log stays behind the older snapshot
			send(1, slots[third])
			require.NoError(t, leader.replica.Snapshot())
		}
		stop[third]()
		stop[at]()
		leader.rot(t, disks[at])

		without := slices.Clone(disks)
		without[third] = nil
		slots, stop = startOn(t, without, noTrailingLog)
		other := queue.Command{Partition: queue.PartitionID{Queue: 99}, Kind: queue.KindConfigure, Settings: settings}
		require.Eventually(t, func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := slots[at].replica.Propose(ctx, other.Encode())
			return err == nil
		}, 30*time.Second, 10*time.Millisecond, "the slot works")

		folders, err := slots[behind].replica.DirsSetAside()
		require.NoError(t, err)
		require.Len(t, folders, 1)
		require.Equal(t, 30, messagesIn(t, disks[behind], folders[0]), "the follower's copies are kept")

		stop[at]()
		stop[behind]()
		slots, _ = startOn(t, disks)
		require.Len(t, slots[leaderOf(t, slots)].receiveNumbers(t, sent-1), int(sent), "the third host has the segments")
	})
}

// messagesIn counts the messages in a folder that was set aside, as chasqui export reads them.
func messagesIn(t *testing.T, disk *memdisk.Disk, folder string) (messages int) {
	t.Helper()
	host := nodetest.RealHost(t)
	host.Disk = disk
	stopped, err := replication.OpenStopped(host, path.Join(folder, "journal"), path.Join(folder, "snapshots"))
	require.NoError(t, err)
	defer stopped.Close()
	require.NoError(t, stopped.Damage)
	require.Equal(t, []uint32{1}, stopped.Numbers())
	read, err := stoppedslot.Read(host, stopped, 1)
	require.NoError(t, err)
	require.NoError(t, read.Messages(partition, func(found []queue.Peeked) error {
		messages += len(found)
		return nil
	}))
	return messages
}
