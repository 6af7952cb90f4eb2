package queue

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDeadLettersReturnOnlyToTheirOrigins(t *testing.T) {
	first, second := Target{"1", "~~orders~1"}, Target{"1", "~~orders~2"}
	home := []string{"queue>queue", "~~orders~1>~~orders~1", "~~orders~2>~~orders~2", "~~orders~3>~~orders~3",
		"~~wages~1>~~wages~1"}
	for name, row := range map[string]struct {
		task    MoveTask
		moved   []string
		failure string
	}{
		"back":       {MoveTask{ReturnPolicy: &ReturnPolicy{}}, home, failureNoQueue},
		"a fallback": {MoveTask{Target: first, ReturnPolicy: &ReturnPolicy{}}, append(home, ">~~orders~1"), failureNoQueue},
		"one subscription": {
			MoveTask{Target: first, ReturnPolicy: &ReturnPolicy{
				Prefix: "~~orders~", Excluded: []Exclusion{{second, AllMessages}},
			}},
			[]string{"~~orders~1>~~orders~1", "~~orders~3>~~orders~1", ">~~orders~1"}, ""},
	} {
		for _, fifo := range []bool{false, true} {
			t.Run(fmt.Sprint(name, fifo), func(t *testing.T) {
				r, number := newRedriveRun(t, fifo, 0), uint64(0)
				arrive := func(body, sourceARN, sender string) {
					number++
					r.arrive(Moved{Number: number, SourceARN: sourceARN, Send: Send{Body: []byte(body), Group: "g", SenderID: sender}})
				}
				for range SkippedMax + 1 {
					arrive("gone", "arn:aws:sqs:r:1:gone", "1")
				}
				arrive("queue", "arn:aws:sqs:r:1:queue", SubscriptionSender(second)) // the latest origin counts
				for _, name := range []string{first.Name, second.Name, "~~orders~3", "~~wages~1"} {
					arrive(name, "", SubscriptionSender(Target{"1", name}))
				}
				arrive("", "", "1")
				row.task.Operation = TaskStart
				require.Equal(t, OK, r.task(row.task))
				var moved []string
				for range 2 * SkippedMax / OutgoingMax {
					r.task(MoveTask{Operation: TaskStep})
					for pending := r.source.PendingMoves(); len(pending) > 0; pending = r.source.PendingMoves() {
						m := &pending[0]
						if r.settle(m.Moved.Number, m.Target.Name == "gone"); m.Target.Name != "gone" {
							moved = append(moved, string(m.Moved.Body)+">"+m.Target.Name)
						}
					}
					var snapshot bytes.Buffer
					taken, err := r.source.Snapshot()
					require.NoError(t, err)
					_, err = taken.WriteTo(&snapshot)
					require.NoError(t, err)
					require.NoError(t, r.source.Restore(&snapshot))
				}
				require.Equal(t, row.moved, moved)
				require.Empty(t, r.source.Tasks())
				require.Equal(t, row.failure, r.source.partitions[sourceID].tasks[0].Failure)
			})
		}
	}
}

func TestAMessageOfASubscriptionIsADeadLetterUntilItIsRedriven(t *testing.T) {
	for sender, dead := range map[string]bool{"1": false, SubscriptionSender(Target{"1", "~~orders~1"}): true} {
		letter := Send{Body: []byte("m"), SenderID: sender}
		r := newRedriveRun(t, false, 0)
		r.on(r.source, Command{Kind: KindSend, Sends: []Send{letter}})
		require.Equal(t, dead, r.source.HasDeadLetters(sourceID.Queue))

		r = newRedriveRun(t, false, 0)
		r.arrive(Moved{Number: 1, Send: letter})
		require.False(t, r.source.HasDeadLetters(sourceID.Queue))
	}
}
