//go:build unix

package slot

import (
	"math"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
)

// processorTime does not depend on other programs, as the wall clock does.
func processorTime(t *testing.T) time.Duration {
	var usage syscall.Rusage
	require.NoError(t, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// replayTime returns the least processor time that a slot with so many queues takes for the entries of an hour.
func replayTime(t *testing.T, queues uint64) time.Duration {
	least := time.Duration(math.MaxInt64)
	synctest.Test(t, func(t *testing.T) {
		s := startAlone(t)
		s.fillUp(t, 0)
		nowMs := s.replica.NowMs()
		synctest.Wait()
		apply := func(id uint64, c queue.Command) {
			c.Partition = queue.PartitionID{Queue: 100 + id}
			if result := (*machine)(s).Apply(nowMs, [][]byte{c.Encode()})[0].(*queue.Result); result.Code != queue.OK {
				t.Fatal(result.Code)
			}
		}
		for id := range queues {
			apply(id, queue.Command{Kind: queue.KindConfigure,
				Settings: &queue.Settings{Name: "q", Version: 1, RetentionMs: 60_000}})
		}
		for range 5 {
			before := processorTime(t)
			for range 3600 {
				nowMs += 1000
				apply(0, queue.Command{Kind: queue.KindSend, SettingsVersion: 1, Sends: make([]queue.Send, 1)})
			}
			least = min(least, processorTime(t)-before)
		}
	})
	return least
}

func TestAReplayCostsWhatTheLogHoldsHoweverManyQueuesExist(t *testing.T) {
	one, many := replayTime(t, 1), replayTime(t, 1000)
	t.Logf("%v with one queue, %v with 1,000", one, many)
	require.Less(t, many, 4*one+10*time.Millisecond) // some kernels count in ticks
}
