package segmentkeeper

import (
	"path"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/backend/segmentstore"
	"chasqui/backend/stoppedslot"
	"chasqui/node/memdisk"
	"chasqui/node/nodetest"
	"chasqui/node/replication"
)

// The leader may have reloaded a segment, and spilled its messages again into the segment that is lost.
func TestSegmentsThatTheLeaderHasDroppedAreSetAside(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		slots, disks := startThree(t)
		at := leaderOf(t, slots)
		fill(t, slots, slots[at], 200)
		require.NoError(t, slots[at].replica.Snapshot())
		for range 2 { // as after a crash
			require.NoError(t, slots[at].setAside(t.Context(), nil))
		}
		folders, err := slots[at].replica.DirsSetAside()
		require.NoError(t, err)
		require.Contains(t, slots[at].describeSetAside()[0], folders[0])
		require.Equal(t, 200, messagesIn(t, disks[at], folders[0]))
	})
}

func TestOnlyAVoterGoesOnWithoutASegment(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const number = 65536
		disks := []*memdisk.Disk{memdisk.New(), memdisk.New()}
		slots, _ := startOn(t, disks, func(c *replication.Config) {
			if c.Members = c.Members[:1]; c.HostID != c.Members[0].ID {
				c.Members, c.Empty, c.Replica = nil, true, number
				c.IsMember = func(replication.MemberName) bool { return true }
			}
		})
		leader, learner := slots[leaderOf(t, slots)].replica, slots[1]
		prepare := func() error {
			return learner.allowIncompleteInstall(t.Context(), leader.Name(), []queue.Segment{{}}, nil)
		}
		require.NoError(t, leader.AddLearner(t.Context(), learner.replica.Name(), 0))
		require.ErrorIs(t, prepare(), segmentstore.ErrMissing)
		require.Eventually(t, func() bool { return leader.Promote(t.Context(), learner.replica.Name(), 0) == nil },
			time.Minute, 10*time.Millisecond)
		require.NoError(t, prepare())
		voters, err := learner.replica.QueryPeer(t.Context(), leader.Name(), []byte{0x90})
		require.NoError(t, err)
		require.Equal(t, "backend-0\nbackend-1#65536\n", string(voters))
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
