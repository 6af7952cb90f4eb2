package messages

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/frontend/fields"
	"chasqui/frontend/peek"
)

// redriveOfCHF returns a redrive of the messages in CHF. Each message is "GROUP CURRENCY", which may be followed by its
// state. Their sequence numbers count from 1.
func redriveOfCHF(t *testing.T, messages ...string) (*filteredRedrive, *fakeQueue) {
	q := &fakeQueue{outcome: alwaysDone}
	for i, text := range messages {
		words := strings.SplitN(text, " ", 3)
		m := messageAt(uint64(i+1), text, words[0])
		m.Body = `{"currency":"` + words[1] + `"}`
		if len(words) == 3 {
			m.State = words[2]
		}
		q.messages = append(q.messages, m)
	}
	r := redriveOf(t, q, "dead.fifo")
	r.take.Change.Where = &fields.Condition{Field: fields.Field{Name: "currency", Value: "CHF"}}
	return r, q
}

func TestASelectedRedriveLetsNoMessageOvertakeItsGroup(t *testing.T) {
	messages := []string{"a CHF", "a EUR", "a CHF", "b CHF in flight", "b CHF", "c EUR moving", "c CHF", "c EUR"}
	r, q := redriveOfCHF(t, messages...)
	require.NoError(t, r.run(t.Context()))
	require.Equal(t, []uint64{1, 7}, q.taken)
	require.ErrorContains(t, r.left(), "2 messages left in dead.fifo to keep the order")
	require.Equal(t, cli.ExitIncomplete, cli.ExitCode(r.left(), 0))

	r, q = redriveOfCHF(t, messages...)
	r.take.Change.Where = nil // only -n or --set
	require.NoError(t, r.run(t.Context()))
	require.Equal(t, []uint64{1, 2, 3, 7, 8}, q.taken)

	r, q = redriveOfCHF(t, messages...)
	r.want = 2
	require.NoError(t, r.run(t.Context()))
	require.Equal(t, []uint64{1, 7}, q.taken)
	require.NoError(t, r.left(), "the trial has all its messages")

	r, q = redriveOfCHF(t, messages...)
	r.mayOvertake = true
	require.NoError(t, r.run(t.Context()))
	require.Equal(t, []uint64{1, 3, 5, 7}, q.taken)
	require.NoError(t, r.left())
}

func TestOnlyMessagesWithTheSameDestinationHaveAnOrder(t *testing.T) {
	for to, want := range map[string][]uint64{"": {2}, "other.fifo": nil} {
		r, q := redriveOfCHF(t, "a EUR", "a CHF")
		q.messages[0].Source, q.messages[1].Source = "orders.fifo", "refunds.fifo"
		r.take.To = to
		require.NoError(t, r.run(t.Context()))
		require.Equal(t, want, q.taken)
	}
}

func TestAGroupStopsAtAMessageThatCannotBeComparedOrWasJustReceived(t *testing.T) {
	r, q := redriveOfCHF(t, "a CHF", "a CHF")
	q.messages[0].Locked = true
	require.ErrorContains(t, r.run(t.Context()), "no key to decrypt 1 message")
	require.Empty(t, q.taken)

	r, q = redriveOfCHF(t, "a CHF", "a CHF")
	r.want = 1
	q.outcome = func(seq uint64) peek.Status { return map[uint64]peek.Status{1: peek.Skipped, 2: peek.Done}[seq] }
	require.NoError(t, r.run(t.Context()))
	require.Empty(t, q.taken)
}

func TestAPersonIsAskedOnlyIfAMessageWouldOvertake(t *testing.T) {
	for want, wantsQuestion := range map[int]bool{1: false, 2: true} {
		r, q := redriveOfCHF(t, "a CHF", "a EUR", "a CHF")
		r.want = want
		ask := func(question string) (bool, error) {
			require.Contains(t, question, "would overtake an earlier message of group a")
			return true, nil
		}
		require.NoError(t, r.askAboutOvertaking(t.Context(), ask, func() error { return nil }))
		require.Equal(t, wantsQuestion, r.mayOvertake)
		require.Empty(t, q.taken)
	}
}
