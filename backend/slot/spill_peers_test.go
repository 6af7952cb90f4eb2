package slot

import (
	"encoding/binary"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/budget"
	"chasqui/backend/queue"
	"chasqui/backend/segmentstore"
	"chasqui/node"
	"chasqui/node/memdisk"
	"chasqui/node/nodetest/raftgroup"
	"chasqui/node/replication"
)

// startThree starts a slot on three hosts, and returns their replicas and disks.
func startThree(t *testing.T) (slots []*Slot, disks []*memdisk.Disk) {
	t.Helper()
	disks = []*memdisk.Disk{memdisk.New(), memdisk.New(), memdisk.New()}
	slots, _ = startOn(t, disks)
	return slots, disks
}

// startOn starts the hosts of a slot on their disks, as raftgroup.Start does.
func startOn(t *testing.T, disks []*memdisk.Disk, adjust ...func(*replication.Config)) (slots []*Slot, stop []func()) {
	t.Helper()
	start := func(host node.Host, groups *replication.Groups, config replication.Config) (*Slot, func()) {
		s, err := Start(
			host, groups, 0, config, nil, nil,
			Backlog{ResidentMax: 40, SegmentMessages: 8, Ahead: time.Minute, FileBytes: 1 << 20, Budget: budget.New(0)},
		)
		require.NoError(t, err)
		return s, s.Close
	}
	return raftgroup.Start(t, disks, start, adjust...)
}

// leaderOf waits until one of the slots leads, and returns its number.
func leaderOf(t *testing.T, slots []*Slot) (leader int) {
	t.Helper()
	require.Eventually(t, func() bool {
		leader = slices.IndexFunc(slots, func(s *Slot) bool {
			return s.replica.IsLeader() && s.replica.ReadBarrier(t.Context()) == nil
		})
		return leader >= 0
	}, time.Minute, 10*time.Millisecond)
	return leader
}

// fill sends messages to the queue q, which are numbered, and waits until all hosts have stored most of them.
func fill(t *testing.T, slots []*Slot, leader *Slot, messages uint64) {
	t.Helper()
	leader.do(t, queue.Command{Kind: queue.KindConfigure, Settings: &queue.Settings{Name: "q", Version: 1,
		RetentionMs: 3600_000}})
	for i := range messages {
		leader.do(t, queue.Command{Kind: queue.KindSend, SettingsVersion: 1,
			Sends: []queue.Send{{Body: binary.BigEndian.AppendUint64(nil, i)}}})
	}
	require.Eventually(t, func() bool {
		stored := true
		for _, s := range slots {
			stored = stored && s.keeper.Store().Len() > 10 && s.keeper.UnwrittenBytes() == 0
		}
		return stored
	}, time.Minute, 10*time.Millisecond)
}

// rot damages all stored messages of a slot.
func (s *Slot) rot(t *testing.T, disk *memdisk.Disk) {
	t.Helper()
	folder := segmentsDir
	names, err := disk.List(folder)
	require.NoError(t, err)
	for _, name := range names {
		if !strings.HasSuffix(name, ".runs") {
			continue
		}
		file, err := disk.Open(path.Join(folder, name))
		require.NoError(t, err)
		size, err := file.Size()
		require.NoError(t, err)
		for at := int64(65_536); at < size; at += 20 {
			require.NoError(t, disk.Corrupt(path.Join(folder, name), at, []byte{'#'}))
		}
	}
}

// The leader's copies of all stored messages rot. It gets them from another host, and consumers notice nothing.
func TestRottenMessagesComeFromAnotherHost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		slots, disks := startThree(t)
		at := leaderOf(t, slots)
		leader := slots[at]
		const messages = 300
		fill(t, slots, leader, messages)
		leader.rot(t, disks[at])
		_, err := leader.keeper.ReadLocal(&slices.Collect(leader.stateSegments().All())[0])
		require.ErrorIs(t, err, segmentstore.ErrMissing)
		next := uint64(0)
		for next < messages {
			receive := queue.Command{Partition: partition, Kind: queue.KindReceive, SettingsVersion: 1,
				Receive: &queue.Receive{Max: 10, VisibilityMs: 60_000}}
			if leader.PredictReceive(&receive) == MessagesOnDisk {
				require.NoError(t, node.Wait(t.Context(), leader.host.Clock, time.Millisecond))
				continue
			}
			result := leader.do(t, receive)
			for i := range result.Messages {
				require.Equal(t, next, binary.BigEndian.Uint64(result.Messages[i].Body))
				next++
			}
		}
	})
}
