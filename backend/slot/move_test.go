package slot

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/node/health"
	"chasqui/node/level"
)

// transferTimeout is the longest time that package moves gives a transfer.
const transferTimeout = 10 * time.Second

// nowhere is a Mover whose targets do not exist.
type nowhere struct{}

func (nowhere) Transfer(_ context.Context, messages []queue.PendingMove) (through uint64, returned bool, err error) {
	return messages[len(messages)-1].Moved.Number, true, nil
}

// Each receive sets the message aside, and when it comes back, that wakes the next one.
func TestConsumersDoNotSpinWhenTheDeadLetterQueueIsGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startWith(t, nowhere{})
		settings := &queue.Settings{Name: "q", Version: 1, RetentionMs: time.Hour.Milliseconds(),
			Redrive: queue.Redrive{Target: queue.Target{Account: "1", Name: "dead"}, MaxReceives: 1,
				SourceARN: "arn:aws:sqs:us-east-1:1:q"}}
		(*machine)(s).SetLevel(level.Newest)
		require.Equal(t, queue.OK, s.do(t, queue.Command{Kind: queue.KindConfigure, Settings: settings}).Code)
		require.Equal(t, queue.OK, s.do(t, queue.Command{Kind: queue.KindSend, SettingsVersion: 1,
			Sends: []queue.Send{{Body: []byte("a")}}}).Code)
		receive := queue.Command{Kind: queue.KindReceive, SettingsVersion: 1, Receive: &queue.Receive{Max: 1}}
		require.Len(t, s.do(t, receive).Messages, 1)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		receives := 0
		for ctx.Err() == nil {
			woken := make(chan bool, 1)
			s.Wait(ctx, partition, 1, 1, func(receivable bool, err error) { woken <- receivable && err == nil })
			if <-woken {
				require.Empty(t, s.do(t, receive).Messages)
				receives++
			}
		}
		require.InDelta(t, 10, receives, 2)
		problems := s.host.Problems.Problems()
		require.Len(t, problems, 1)
		require.Contains(t, problems[0].Text,
			"dead letters of 1/q are stuck, because its dead-letter queue dead does not exist")
		time.Sleep(time.Minute)
		require.Empty(t, s.host.Problems.Problems())
	})
}

// closed is a Mover whose targets are unavailable until they open.
type closed struct {
	open  atomic.Bool
	moved atomic.Int32
}

func (c *closed) Transfer(_ context.Context, messages []queue.PendingMove) (through uint64, returned bool, err error) {
	if !c.open.Load() {
		return 0, false, backend.ErrUnavailable
	}
	c.moved.Add(int32(len(messages)))
	return messages[len(messages)-1].Moved.Number, false, nil
}

func TestAMoveThatWaitsIsAProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target := new(closed)
		s := startWith(t, target)
		(*machine)(s).SetLevel(level.Newest)
		settings := &queue.Settings{Name: "dead", Version: 1, RetentionMs: time.Hour.Milliseconds()}
		require.Equal(t, queue.OK, s.do(t, queue.Command{Kind: queue.KindConfigure, Settings: settings}).Code)
		require.Equal(t, queue.OK, s.do(t, queue.Command{Kind: queue.KindSend, SettingsVersion: 1,
			Sends: []queue.Send{{Body: []byte("a")}}}).Code)
		require.Equal(t, queue.OK, s.do(t, queue.Command{Kind: queue.KindMoveTask, SettingsVersion: 1,
			MoveTask: &queue.MoveTask{Operation: queue.TaskStart, ID: queue.TaskID{1},
				Target: queue.Target{Account: "1", Name: "q"}}}).Code)
		time.Sleep(time.Minute)
		problems := s.host.Problems.Problems()
		require.Len(t, problems, 1)
		require.Equal(t, health.DeliveryWaits, problems[0].Code)
		require.Equal(t, "messages cannot be moved to queue 1/q: backend unavailable", problems[0].Text)
		target.open.Store(true)
		time.Sleep(2 * failedInterval)
		require.EqualValues(t, 1, target.moved.Load())
		require.Empty(t, s.host.Problems.Problems())
	})
}

func TestAMoveTaskThatHasFailedIsAProblemUntilTheNextOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startWith(t, nowhere{})
		(*machine)(s).SetLevel(level.Newest)
		settings := &queue.Settings{Name: "dead", Version: 1, RetentionMs: time.Hour.Milliseconds()}
		require.Equal(t, queue.OK, s.do(t, queue.Command{Kind: queue.KindConfigure, Settings: settings}).Code)
		require.Equal(t, queue.OK, s.do(t, queue.Command{Kind: queue.KindSend, SettingsVersion: 1,
			Sends: []queue.Send{{Body: []byte("a")}}}).Code)
		start := func(id byte, rateMilli uint32) {
			require.Equal(t, queue.OK, s.do(t, queue.Command{Kind: queue.KindMoveTask, SettingsVersion: 1,
				MoveTask: &queue.MoveTask{Operation: queue.TaskStart, ID: queue.TaskID{id}, RateMilli: rateMilli,
					Target: queue.Target{Account: "1", Name: "gone"}}}).Code)
		}
		start(1, 0)
		time.Sleep(10 * time.Minute)
		problems := s.host.Problems.Problems()
		require.Len(t, problems, 1)
		require.Contains(t, problems[0].Text, "a move task has failed, because its destination 1/gone does not exist")
		start(2, 1)
		time.Sleep(2 * time.Second)
		require.Empty(t, s.host.Problems.Problems())
	})
}

// partlyDown is a Mover whose targets with the prefix "down" have no quorum, so that a transfer waits until its end.
type partlyDown struct {
	recovered atomic.Bool
	moved     atomic.Int32
}

func (d *partlyDown) Transfer(ctx context.Context, messages []queue.PendingMove) (uint64, bool, error) {
	if strings.HasPrefix(messages[0].Target.Name, "down") && !d.recovered.Load() {
		<-ctx.Done()
		return 0, false, backend.ErrUnavailable
	}
	d.moved.Add(int32(len(messages)))
	return messages[len(messages)-1].Moved.Number, false, nil
}

// redrive fills a new queue, and starts a move task.
func (s *Slot) redrive(t *testing.T, number uint64, messages int, target string) {
	id := queue.PartitionID{Queue: number}
	settings := &queue.Settings{Name: fmt.Sprint("q", number), Version: 1, RetentionMs: time.Hour.Milliseconds()}
	require.Equal(t, queue.OK, s.doAt(t, id, queue.Command{Kind: queue.KindConfigure, Settings: settings}).Code)
	for range messages {
		send := queue.Command{Kind: queue.KindSend, SettingsVersion: 1, Sends: []queue.Send{{Body: []byte("a")}}}
		require.Equal(t, queue.OK, s.doAt(t, id, send).Code)
	}
	task := &queue.MoveTask{Operation: queue.TaskStart, ID: queue.TaskID{1},
		Target: queue.Target{Account: "1", Name: target}}
	start := queue.Command{Kind: queue.KindMoveTask, SettingsVersion: 1, MoveTask: task}
	require.Equal(t, queue.OK, s.doAt(t, id, start).Code)
}

func TestUnavailableTargetsStallNoOtherMove(t *testing.T) {
	const messages, stalled = 300, 10
	synctest.Test(t, func(t *testing.T) {
		target := new(partlyDown)
		s := startWith(t, target)
		for i := range uint64(stalled) {
			s.redrive(t, 10+i, 1, fmt.Sprint("down-", i/2))
		}
		for round := range uint64(2) { // during the first transfers, and during their retries
			s.redrive(t, 100+round, messages, "healthy")
			time.Sleep(time.Second)
			require.EqualValues(t, (round+1)*messages, target.moved.Load())
			time.Sleep(transferTimeout + 2*failedInterval)
		}
		require.Contains(t, s.host.Problems.Problems()[0].Text, "cannot be moved to queue 1/down-0")

		target.recovered.Store(true)
		time.Sleep(transferTimeout + 2*failedInterval)
		require.EqualValues(t, 2*messages+stalled, target.moved.Load())
		require.Empty(t, s.host.Problems.Problems())
	})
}
