package slot

import (
	"fmt"
	"path"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/backend/segmentstore"
	"chasqui/node/health"
	"chasqui/node/memdisk"
)

// listAllLost returns all pages of the lost segments, the number of their messages, and the number of pages.
func (s *Slot) listAllLost(t *testing.T) (lost []backend.LostSegment, messages, pages int) {
	t.Helper()
	for after := uint64(0); pages == 0 || after != 0; pages++ {
		page, next, err := s.keeper.ListLost(t.Context(), partition, after)
		require.NoError(t, err)
		lost = append(lost, page...)
		after = next
	}
	for i := range lost {
		messages += lost[i].Messages
	}
	return lost, messages, pages
}

// reportedLoss returns the details of the problem about lost messages, or nil.
func (s *Slot) reportedLoss() *health.Loss {
	for _, p := range s.host.Problems.Problems() {
		if p.Code == health.MessagesMissing {
			return p.Details.Loss
		}
	}
	return nil
}

// restartWithoutSegments stops all hosts, deletes their segment files, and starts them again.
func restartWithoutSegments(t *testing.T, slots []*Slot, stop []func(), disks []*memdisk.Disk) ([]*Slot, []func()) {
	t.Helper()
	last := slots[leaderOf(t, slots)].replica.Status().LastIndex
	for _, s := range slots {
		require.Eventually(t, func() bool { return s.replica.Status().AppliedIndex >= last }, time.Minute, time.Millisecond)
		require.NoError(t, s.replica.Snapshot())
	}
	for i := range slots {
		stop[i]()
		disk := disks[i]
		dir := segmentsDir
		names, err := disk.List(dir)
		require.NoError(t, err)
		for _, name := range names {
			if segmentstore.IsFile(name) {
				require.NoError(t, disk.Remove(path.Join(dir, name)))
			}
		}
	}
	return startOn(t, disks)
}

// All hosts lose more segments than fit on a page. Some messages have their headers in one lost segment, and their
// bodies in another.
func TestEachLostMessageIsCountedOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		disks := []*memdisk.Disk{memdisk.New(), memdisk.New(), memdisk.New()}
		slots, stop := startOn(t, disks)
		leader := slots[leaderOf(t, slots)]
		leader.fillUp(t, 16)
		leader.evictEight(t)
		leader.evictEight(t)
		leader.do(t, queue.Command{Kind: queue.KindSpill, Spill: &queue.Spill{MaxMessages: 8}})
		const batches = backend.LostPageMax
		for range batches {
			sends := slices.Repeat([]queue.Send{{Body: []byte("12345678")}}, queue.BatchMax)
			leader.do(t, queue.Command{Kind: queue.KindSend, SettingsVersion: 1, Sends: sends})
		}
		const sent = 16 + batches*queue.BatchMax
		require.Eventually(t, func() bool { return leader.keeper.Store().Len() > backend.LostPageMax },
			time.Minute, time.Millisecond)

		slots, stop = restartWithoutSegments(t, slots, stop, disks)
		at := leaderOf(t, slots)
		leader = slots[at]
		lost, counted, pages := leader.listAllLost(t)
		require.Greater(t, pages, 1)
		inSegments := 0
		for segment := range leader.stateSegments().All() {
			inSegments += segment.Messages
		}
		require.Equal(t, inSegments-8, counted, "eight messages are in two segments")
		require.Eventually(t, func() bool {
			loss := leader.reportedLoss()
			return loss != nil && loss.Messages == counted
		}, time.Minute, 100*time.Millisecond)
		require.Equal(t, counted, leader.keeper.UnreadableMessages())

		givenUp := 0
		const kept = 20 // for the host that is down
		for i := range lost[:len(lost)-kept] {
			messages, refusal, err := leader.keeper.GiveUp(t.Context(), partition, lost[i].Segment, "alice")
			require.NoError(t, err)
			require.Empty(t, refusal)
			require.Equal(t, lost[i].Messages, messages)
			givenUp += messages
		}
		stats, _, err := leader.Stats(t.Context(), partition)
		require.NoError(t, err)
		require.Equal(t, sent-givenUp, stats.Visible)

		stop[(at+1)%3]()
		lost, left, _ := leader.listAllLost(t)
		require.Len(t, lost, kept)
		require.Equal(t, counted-givenUp, left, "the count is complete although a host is down")
		for i := range lost {
			require.Len(t, lost[i].PossibleHolders, 1)
			messages, refusal, err := leader.keeper.GiveUp(t.Context(), partition, lost[i].Segment, "alice")
			require.NoError(t, err)
			require.Contains(t, refusal, "does not answer")
			require.Zero(t, messages)
		}
	})
}

// Consumers meet one damaged segment. Another, in a file of its own, has not been read since it was written.
func TestACountOfLostMessagesIsCompleteOrSaysThatItIsNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startAlone(t)
		s.fillUp(t, 100)
		time.Sleep(time.Second)
		s.keeper.Store().Close() // begins a new file
		for range 100 {
			s.do(t, queue.Command{Kind: queue.KindSend, SettingsVersion: 1, Sends: []queue.Send{{Body: []byte("later")}}})
		}
		time.Sleep(time.Second)
		segments := slices.Collect(s.stateSegments().All())
		first, last := segments[0], segments[len(segments)-1]
		for _, segment := range []queue.Segment{first, last} {
			rotSegment(t, s, s.host.Disk.(*memdisk.Disk), &segment, segment.Size/2)
		}

		_, err := s.keeper.Read(t.Context(), &first)
		s.keeper.ReportLost(&first, err)
		require.Contains(t, s.reportedLoss().Text(), "at least 8 messages")
		for range 5 {
			time.Sleep(sweepInterval)
			loss := s.reportedLoss()
			require.True(t, loss.Incomplete || loss.Messages == first.Messages+last.Messages, loss.Text())
		}
		require.False(t, s.reportedLoss().Incomplete)

		for _, segment := range []queue.Segment{first, last} { // the second flip undoes the damage
			rotSegment(t, s, s.host.Disk.(*memdisk.Disk), &segment, segment.Size/2)
		}
		time.Sleep(sweepInterval)
		require.Nil(t, s.reportedLoss())
	})
}

// The latest segments of a log are in memory too, and so are not lost with their file.
func TestTheLostSegmentsOfALogAreGivenUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		disks := []*memdisk.Disk{memdisk.New(), memdisk.New(), memdisk.New()}
		slots, stop := startOn(t, disks)
		leader := slots[leaderOf(t, slots)]
		leader.do(t, queue.Command{Kind: queue.KindConfigure, Settings: &queue.Settings{Name: "q", Version: 1,
			RetentionMs: 3600_000, Log: queue.LogSettings{Queue: partition.Queue, RetentionMs: 3600_000}}})
		const sent, inMemory = 8, 3 // each message fills a segment; two recent segments, and the active one
		for range sent {
			leader.do(t, queue.Command{Kind: queue.KindSend, SettingsVersion: 1,
				Sends: []queue.Send{{Body: make([]byte, 100_000)}}})
		}

		slots, _ = restartWithoutSegments(t, slots, stop, disks)
		leader = slots[leaderOf(t, slots)]
		lost, counted, _ := leader.listAllLost(t)
		require.Equal(t, sent-inMemory, counted)
		for i := range lost {
			messages, refusal, err := leader.keeper.GiveUp(t.Context(), partition, lost[i].Segment, "alice")
			require.NoError(t, err)
			require.Empty(t, refusal)
			require.Equal(t, 1, messages)
		}
		require.Len(t, leader.do(t, receiveEight).Messages, inMemory)
	})
}

func TestTheLossesOfManyQueuesAreCountedTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startAlone(t)
		const queues = health.ProblemsMax + 1
		for i := range uint64(queues) {
			id := queue.PartitionID{Queue: 1 + i}
			settings := &queue.Settings{Name: fmt.Sprint("q", i), Version: 1, RetentionMs: 3600_000}
			s.doAt(t, id, queue.Command{Kind: queue.KindConfigure, Settings: settings})
			s.doAt(t, id, queue.Command{Kind: queue.KindSend, SettingsVersion: 1, Sends: []queue.Send{{Body: []byte("m")}}})
			s.doAt(t, id, queue.Command{Kind: queue.KindEvict, Evict: &queue.Evict{MaxMessages: 1}})
		}
		time.Sleep(time.Second)
		for segment := range s.stateSegments().All() {
			s.keeper.Store().Forget(&segment)
		}
		time.Sleep(3 * sweepInterval)

		problems := s.host.Problems.Problems()
		const named = 16
		require.Len(t, problems, named+1)
		counted := 0
		for _, p := range problems {
			counted += p.Details.Loss.Messages
		}
		require.Equal(t, queues, counted)
	})
}
