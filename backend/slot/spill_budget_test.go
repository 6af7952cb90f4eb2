package slot

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/queue"
)

func TestAPurgeFreesAShortDiskAlthoughQueuesShareFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, other := startAlone(t), queue.PartitionID{Queue: 2}
		s.fillUp(t, 0)
		s.doAt(t, other, queue.Command{Kind: queue.KindConfigure,
			Settings: &queue.Settings{Name: "other", Version: 1, RetentionMs: 3600_000}})
		const rounds, each = 16, 200
		for i := range uint64(rounds) {
			s.sendNumbers(t, i*each, (i+1)*each)
			s.doAt(t, other, queue.Command{Kind: queue.KindSend, SettingsVersion: 1,
				Sends: slices.Repeat([]queue.Send{{Body: make([]byte, 12<<10)}}, queue.BatchMax)})
		}
		s.doAt(t, other, queue.Command{Kind: queue.KindPurge, SettingsVersion: 1})
		time.Sleep(2 * sweepInterval)
		require.Greater(t, s.keeper.Store().Wasted(), int64(1<<20), "a disk with room is spared the writes")
		s.limits.Budget.SetHeadroom(0, 0)
		time.Sleep(sweepInterval + time.Second)
		require.Less(t, s.keeper.Store().Wasted(), s.limits.FileBytes/8)
		s.receiveAll(t, rounds*each)
	})
}

func TestAReplayDoesNotMeasureAllPartitionsForEachEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startAlone(t)
		s.fillUp(t, 0)
		send := queue.Command{Partition: partition, Kind: queue.KindSend, SettingsVersion: 1, Sends: make([]queue.Send, 1)}
		sizes, nowMs := map[int64]bool{}, s.replica.NowMs()
		synctest.Wait()
		for i := range int64(20) {
			result := (*machine)(s).Apply(nowMs+i*1000, [][]byte{send.Encode()})
			require.Equal(t, queue.OK, result[0].(*queue.Result).Code)
			sizes[s.limits.Budget.Used()] = true
		}
		require.Len(t, sizes, 1)
	})
}

func TestAQueueAtItsLimitOfMessagesInFlightIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startAlone(t)
		s.fillUp(t, 0)
		nowMs := s.replica.NowMs()
		s.mu.Lock()
		defer s.mu.Unlock()
		for range queue.InFlightMax / queue.BatchMax {
			s.state.ApplyCommand(nowMs, &queue.Command{Partition: partition, Kind: queue.KindSend, SettingsVersion: 1,
				Sends: make([]queue.Send, queue.BatchMax)})
			s.state.ApplyCommand(nowMs, &queue.Command{Partition: partition, Kind: queue.KindReceive, SettingsVersion: 1,
				Receive: &queue.Receive{Max: queue.BatchMax, VisibilityMs: 1000}})
		}
		s.computeSize()
		require.Contains(t, s.backlog.describeInFlightLimit(nowMs), "/q has reached the limit of 120000 messages in flight")
		require.Empty(t, s.backlog.describeInFlightLimit(nowMs+2000))
	})
}

// measuringSlot takes every partition. It notes the bytes of the segments, and the most room that was asked for.
type measuringSlot struct {
	Migrator
	mu             sync.Mutex
	asked, brought int64
}

func (m *measuringSlot) Do(_ context.Context, _ uint16, c *queue.Command) (*queue.Result, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.asked = max(m.asked, c.Import.Disk); c.Import.Parts == 0 {
		m.brought += int64(len(c.Import.Data))
	}
	return &queue.Result{}, nil
}

func TestAMigrationAsksForTheRoomOfItsSegments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, target := startAlone(t), &measuringSlot{}
		configure := queue.Command{Kind: queue.KindConfigure, Partition: partition,
			Settings: &queue.Settings{Name: "q", Version: 1, RetentionMs: 600_000, Partitions: 1}}
		s.migrator = locator{Migrator: target, where: backend.Location{Configure: &configure}}
		s.do(t, configure)
		s.sendNumbers(t, 0, 200)
		<-s.migrations.start(backend.Migration{Number: 1, Partition: partition, To: 1}).ended
		require.Positive(t, target.brought)
		require.Equal(t, target.brought, target.asked)
	})
}
