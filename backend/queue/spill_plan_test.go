package queue

import (
	"fmt"
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

// Sends arrive between the plan of a round and its commands. The rounds must still reach the older messages and end,
// and must not give each new message a segment.
func TestSpillingEndsWhileSendsOvertakeIt(t *testing.T) {
	const minute, hour = 60_000, 3_600_000
	shapes := map[string]func(n int) Send{
		"plain":         func(int) Send { return Send{} },
		"tenants":       func(n int) Send { return Send{Group: fmt.Sprint(n % 3)} },
		"short delay":   func(int) Send { return Send{DelayMs: minute} },
		"longer delay":  func(int) Send { return Send{DelayMs: 5 * minute} },
		"long delay":    func(int) Send { return Send{DelayMs: hour} },
		"rising delays": func(n int) Send { return Send{DelayMs: hour * int64(1+n)} },
		"mixed delays":  func(n int) Send { return Send{DelayMs: hour << (n % 4)} },
	}
	keeps := map[string]Keep{
		"by count": {Messages: 80, Bytes: math.MaxInt64, FreedBytesMin: 64 << 10},
		"by bytes": {Messages: 1536, Bytes: 200 << 10, FreedBytesMin: 64 << 10},
		"nothing":  {FreedBytesMin: 16 << 10},
	}
	for old, oldSend := range shapes {
		for fresh, freshSend := range shapes {
			if testing.Short() && old != fresh && old != "plain" {
				continue
			}
			for limit, keep := range keeps {
				for _, overtaking := range []int{1, 4} {
					t.Run(fmt.Sprintf("%s/%s/%s/%d", old, fresh, limit, overtaking), func(t *testing.T) {
						keep.Bodies, keep.SegmentMessages = 65_536, SegmentMessagesMax
						keep.LongFromMs, keep.ShortFromMs = 10*minute, minute/3
						requireSpillingEnds(t, keep, oldSend, freshSend, overtaking)
					})
				}
			}
		}
	}
}

// requireSpillingEnds spills a backlog of old messages, while so many fresh ones overtake each round.
func requireSpillingEnds(t *testing.T, keep Keep, old, fresh func(n int) Send, overtaking int) {
	const backlog, roundsMax = 450, 10
	l, id := &limitTest{T: t, machine: NewState()}, PartitionID{Queue: 1}
	settings := configure(id, false)
	settings.Settings.Flow.MaxDelayMs = LongDelayMsMax
	require.Equal(t, OK, l.machine.ApplyCommand(1, settings).Code)
	sent, body := 0, make([]byte, 1000)
	send := func(shape func(n int) Send, messages int) {
		for range messages {
			s := shape(sent)
			s.Body, sent = body, sent+1
			require.Equal(t, OK, l.apply(1, Command{Kind: KindSend, Sends: []Send{s}}).Code)
		}
	}
	send(old, backlog)
	var sizes [][]int
	for {
		commands := l.machine.PlanSpills(0, func(PartitionID) (Keep, bool) { return keep, true })
		if len(commands) == 0 {
			break
		}
		require.Less(t, len(sizes), roundsMax, "the messages that each command took: %v", sizes)
		send(fresh, overtaking)
		var round []int
		for _, c := range commands {
			result := l.apply(1, c)
			round = append(round, max(len(result.SpilledSeqs), len(result.EvictedSeqs)))
		}
		sizes = append(sizes, round)
	}
	require.NotEmpty(t, sizes)
}
