package slot

import (
	"encoding/binary"
	"path"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/backend/segmentstore"
	"chasqui/node"
	"chasqui/node/memdisk"
)

// rotSegment damages one byte of a segment on a disk.
func rotSegment(t *testing.T, s *Slot, disk *memdisk.Disk, run *queue.Segment, at int) {
	t.Helper()
	folder := segmentsDir
	names, err := disk.List(folder)
	require.NoError(t, err)
	for _, name := range names {
		if !segmentstore.IsFile(name) {
			continue
		}
		name = path.Join(folder, name)
		stored, err := segmentstore.List(disk, name)
		require.NoError(t, err)
		for _, one := range stored {
			if one.Segment != run.ID || one.Sum != run.Sum {
				continue
			}
			content, err := disk.Contents(name)
			require.NoError(t, err)
			offset := one.Offset + int64(at)
			require.NoError(t, disk.Corrupt(name, offset, []byte{content[offset] ^ 0xff}))
		}
	}
}

// storedSegments returns the segments of the leader once all hosts have stored them.
func storedSegments(t *testing.T, slots []*Slot, leader *Slot) []queue.Segment {
	t.Helper()
	runs := slices.Collect(leader.stateSegments().All())
	for i := range runs {
		for _, s := range slots {
			require.Eventually(t, func() bool { return s.keeper.Store().Has(&runs[i]) }, time.Minute, 10*time.Millisecond)
		}
	}
	return runs
}

// receiveNumbers receives messages until none comes any more, and returns their numbers.
func (s *Slot) receiveNumbers(t *testing.T, last uint64) (numbers []uint64) {
	t.Helper()
	for len(numbers) == 0 || numbers[len(numbers)-1] != last {
		receive := queue.Command{Partition: partition, Kind: queue.KindReceive, SettingsVersion: 1,
			Receive: &queue.Receive{Max: 10, VisibilityMs: 600_000}}
		if s.PredictReceive(&receive) == MessagesOnDisk {
			require.NoError(t, node.Wait(t.Context(), s.host.Clock, time.Millisecond))
			continue
		}
		for _, m := range s.do(t, receive).Messages {
			numbers = append(numbers, binary.BigEndian.Uint64(m.Body))
		}
	}
	return numbers
}

// No host has any stored segment whole, and consumers notice nothing.
func TestHostsHaveASegmentTogetherThatEachHasDamaged(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		slots, disks := startThree(t)
		leader := slots[leaderOf(t, slots)]
		const messages = 300
		fill(t, slots, leader, messages)
		for _, run := range storedSegments(t, slots, leader) {
			for i := range slots {
				rotSegment(t, slots[i], disks[i], &run, (i+1)*run.Size/4)
			}
		}
		numbers := leader.receiveNumbers(t, messages-1)
		for i := range uint64(messages) {
			require.Equal(t, i, numbers[i])
		}
	})
}

// Two segments are damaged at the same byte on all hosts. The queue goes on without them only if an operator wants it,
// and if no host may yet have them.
func TestASegmentIsGivenUpWhenNoHostCanHaveIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		slots, disks := startThree(t)
		leader := slots[leaderOf(t, slots)]
		const messages = 300
		fill(t, slots, leader, messages)
		runs := storedSegments(t, slots, leader)
		damaged := []queue.Segment{runs[0], runs[5]}
		for i, s := range slots {
			require.NoError(t, s.replica.Snapshot())
			for k := range damaged {
				rotSegment(t, s, disks[i], &damaged[k], damaged[k].Size/2)
			}
		}

		giveUp := func(number uint64) (int, string) {
			messages, refusal, err := leader.keeper.GiveUp(t.Context(), partition, number, "alice")
			require.NoError(t, err)
			return messages, refusal
		}
		_, refusal := giveUp(damaged[0].ID.Number)
		require.Contains(t, refusal, "had it after its start")

		for i := range disks { // each host starts again
			disks[i] = disks[i].CrashKeepingEverything()
		}
		slots, stop := startOn(t, disks)
		at := leaderOf(t, slots)
		leader = slots[at]
		number := damaged[0].ID.Number
		lost, err := leader.keeper.SalvageLost(t.Context(), partition, number)
		require.NoError(t, err)
		require.Len(t, lost, 1)
		require.Empty(t, lost[0].PossibleHolders)
		require.Equal(t, damaged[0].Messages, lost[0].Messages)
		require.Equal(t, lost[0].Messages-1, lost[0].Readable, "only one message has the wrong byte")
		require.Len(t, lost[0].Found, lost[0].Readable)
		without, refusal := giveUp(number)
		require.Empty(t, refusal)
		require.Equal(t, damaged[0].Messages, without)
		without, refusal = giveUp(number)
		require.Empty(t, refusal)
		require.Zero(t, without, "it is gone already")
		without, refusal = giveUp(runs[1].ID.Number)
		require.Empty(t, refusal)
		require.Zero(t, without, "it is whole")

		stop[(at+1)%3]()
		_, refusal = giveUp(damaged[1].ID.Number)
		require.Contains(t, refusal, "does not answer")

		stats, _, err := leader.Stats(t.Context(), partition)
		require.NoError(t, err)
		require.Equal(t, messages-damaged[0].Messages, stats.Visible, "all others are there")
	})
}
