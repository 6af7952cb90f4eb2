package leaderless

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
)

// deadLetters is a dead-letter queue with one partition. As a real one does, it ignores moves that come behind a later
// one of the same origin.
type deadLetters struct {
	mu       sync.Mutex // guards the fields below
	failures int        // how many transfers fail after they were stored
	away     string     // a target that does not answer
	refused  int        // transfers to it
	missing  bool       // there is no such queue
	last     map[queue.PartitionID]uint64
	bodies   []string
}

// hangingTarget is a queue without a quorum, so that a transfer waits until its end.
const hangingTarget = "hanging"

// Transfer stores messages.
func (d *deadLetters) Transfer(ctx context.Context, messages []queue.PendingMove) (through uint64,
	returned bool, err error) {
	if messages[0].Target.Name == hangingTarget {
		<-ctx.Done()
		return 0, false, ctx.Err()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if messages[0].Target.Name == d.away {
		d.refused++
		return 0, false, errors.New("it is away")
	}
	through = messages[len(messages)-1].Moved.Number
	if d.missing {
		return through, true, nil
	}
	if d.last == nil {
		d.last = map[queue.PartitionID]uint64{}
	}
	for i := range messages {
		if m := &messages[i]; m.Moved.Number > d.last[m.Partition] {
			d.last[m.Partition] = m.Moved.Number
			d.bodies = append(d.bodies, string(m.Moved.Body))
		}
	}
	if d.failures > 0 {
		d.failures--
		return 0, false, errors.New("the answer was lost")
	}
	return through, false, nil
}

func (d *deadLetters) has() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Sorted(slices.Values(d.bodies))
}

var redrive = queue.Redrive{MaxReceives: 2, Target: queue.Target{Account: "1", Name: "dead"},
	SourceARN: "arn:aws:sqs:us-east-1:1:q"}

func TestAMessageThatWasReceivedTooOftenMovesOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.dead.failures = 1
		c.configureWith(redrive)
		c.send("host-0", "a", "b")
		c.send("host-2", "c")
		for range 2 * 3 { // from any host, without deleting
			c.receive("host-1", time.Millisecond)
		}
		nobody := func() bool {
			result, err := c.try("host-1", queue.Command{Kind: queue.KindReceive, Receive: &queue.Receive{Max: 10,
				VisibilityMs: 1}})
			require.NoError(t, err)
			require.Empty(t, result.Messages, "each was received twice")
			return slices.Equal([]string{"a", "b", "c"}, c.dead.has()) && slices.Equal([]int{0, 0, 0}, c.counts())
		}
		eventually(t, nobody)
	})
}

func TestConsumersGetBackWhatHasNoDeadLetterQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		c.dead.missing = true
		c.configureWith(redrive)
		c.send("host-0", "a")
		for range 2 {
			c.receive("host-0", time.Millisecond)
		}
		body, _ := c.receive("host-0", time.Millisecond) // after the first try to move it
		require.Equal(t, "a", body)
		require.Empty(t, c.dead.has())
	})
}

func TestADeadLetterQueueThatIsAwayStopsNobodyElse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		c.dead.away = "dead"
		c.configureWith(redrive)
		c.send("host-0", "bad")
		for range 2 {
			c.receive("host-0", time.Millisecond)
		}
		nobody := func() {
			require.Empty(t,
				c.do("host-0", queue.Command{Kind: queue.KindReceive, Receive: &queue.Receive{Max: 1, VisibilityMs: 1}}).Messages)
		}
		refused := func(times int) {
			eventually(t, func() bool {
				nobody() // the message moves when a receive meets it for the third time
				c.dead.mu.Lock()
				defer c.dead.mu.Unlock()
				return c.dead.refused >= times
			})
		}
		refused(1)
		c.send("host-0", "good")
		body, _ := c.receive("host-0", time.Minute)
		require.Equal(t, "good", body)
		// it stays hidden for longer than hiddenFor, because transferAgain is between two tries
		refused(2 + int(hiddenFor/transferAgain))

		c.dead.mu.Lock()
		c.dead.away = ""
		c.dead.mu.Unlock()
		eventually(t, func() bool { return slices.Equal([]string{"bad"}, c.dead.has()) })
	})
}

func TestAnUnavailableDeadLetterQueueStallsNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		hanging := redrive
		hanging.Target.Name = hangingTarget
		c.configureWith(hanging)
		exhaust := func() {
			receive := queue.Command{Kind: queue.KindReceive, Receive: &queue.Receive{Max: queue.BatchMax, VisibilityMs: 100}}
			for range redrive.MaxReceives + 1 {
				time.Sleep(200 * time.Millisecond)
				for len(c.do("host-0", receive).Messages) > 0 {
				}
			}
		}
		c.send("host-0", slices.Repeat([]string{"stalled"}, asideMax)...)
		exhaust()

		require.Equal(t, queue.OK, c.do("host-0", queue.Command{Kind: queue.KindConfigure, Settings: &queue.Settings{
			Account: "1", Name: "q", Partitions: 1, Version: 2, RetentionMs: 345_600_000, Redrive: redrive,
		}}).Code)
		c.version = 2
		c.send("host-0", "healthy")
		exhaust()
		time.Sleep(100 * time.Millisecond)
		require.Equal(t, []string{"healthy"}, c.dead.has())
	})
}

func TestASparedMessageMovesOnlyWhenItHasFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		c.configureWith(redrive)
		c.send("host-0", "a")
		var got []queue.Message
		for range 5 {
			eventually(t, func() bool {
				got = c.do("host-0", queue.Command{Kind: queue.KindReceive,
					Receive: &queue.Receive{Max: 1, VisibilityMs: 1, NoRedrive: true}}).Messages
				return len(got) == 1
			})
		}
		require.Empty(t, c.dead.has())
		c.do("host-0", queue.Command{Kind: queue.KindVisibility,
			Changes: []queue.VisibilityChange{{Handle: got[0].Handle(), VisibilityMs: 1000, Failed: true}}})
		eventually(t, func() bool { return slices.Equal([]string{"a"}, c.dead.has()) })
	})
}
