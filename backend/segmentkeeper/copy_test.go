package segmentkeeper

import (
	"bytes"
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/backend/segmentstore"
	"chasqui/node"
	"chasqui/node/memdisk"
	"chasqui/node/replication"
)

func TestOnlyABusyHostStoresCopiesInSmallSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, disk := startAlone(t)
		records, number := bytes.Repeat([]byte{1}, busyPutBytes/2+1), uint64(0)
		// store returns with how many syncs four segments were stored.
		store := func() (syncs int) {
			segments := make([]queue.Segment, 4)
			for i := range segments {
				number++
				segments[i] = segmentOf(number, records)
			}
			disk.SetFault(func(op memdisk.Op) error {
				if op.Kind == memdisk.OpSync && segmentstore.IsFile(op.Name) {
					syncs++
				}
				return nil
			})
			defer disk.SetFault(nil)
			require.NoError(t, (&copier{Keeper: h.Keeper}).writeSegments(segments))
			return syncs
		}
		time.Sleep(time.Second)
		require.Equal(t, 1, store())

		h.spill(t, 0)
		send := queue.Command{Partition: partition, Kind: queue.KindSend, SettingsVersion: 1, Sends: make([]queue.Send, 1)}
		clients := h.host.Tasks.Group()
		defer clients.Stop()
		clients.Go("keep the host busy", func(ctx context.Context) {
			for node.Wait(ctx, h.host.Clock, 10*time.Millisecond) == nil {
				h.replica.Submit(replication.Operation{Data: send.Encode(), Done: func(any, error) {}})
			}
		})
		time.Sleep(time.Second)
		require.Equal(t, 4, store())
	})
}

func TestACopyLeavesTheRoomInWhichFilesAreRepacked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, disk := startAlone(t)
		disk.SetCapacity(38 << 20)
		records := bytes.Repeat([]byte{1}, 1<<20)
		time.Sleep(time.Second)
		var err error
		for number := uint64(1); err == nil; number++ { // between two measurements
			err = (&copier{Keeper: h.Keeper}).writeSegments([]queue.Segment{segmentOf(number, records)})
		}
		require.ErrorIs(t, err, node.ErrDiskFull)
		free, err := disk.Free()
		require.NoError(t, err)
		require.Greater(t, free, h.replicas.Space().Needed-2*int64(len(records)))
	})
}

func segmentOf(number uint64, records []byte) queue.Segment {
	return queue.Segment{ID: queue.SegmentID{Partition: partition, Number: number}, Size: len(records),
		Sum: xxhash.Sum64(records), Records: records}
}

// A follower needs the segments of a snapshot, and both its own copies and the leader's have rotted. The third host has
// them.
func TestASnapshotNeedsOneGoodCopy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		slots, disks := startThree(t)
		at := leaderOf(t, slots)
		leader, follower := slots[at], slots[(at+1)%3]
		runs := fill(t, slots, leader, 304)
		leader.rot(t, disks[at])
		follower.rot(t, disks[(at+1)%3])
		for i := range runs {
			_, err := follower.store.Get(&runs[i])
			require.ErrorIs(t, err, segmentstore.ErrMissing)
		}
		lost, err := follower.copySegments(t.Context(), leader.replica.Name(), runs,
			follower.noteFetched, func(int64) {})
		require.NoError(t, err)
		require.Empty(t, lost)
		for i := range runs {
			_, err := follower.store.Get(&runs[i])
			require.NoError(t, err)
		}
	})
}
