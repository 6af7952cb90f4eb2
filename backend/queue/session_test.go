package queue

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

// The first consumer asks again, because the answer was lost. Its messages have timed out, and another consumer has the
// first of them. It must not get those behind.
func TestARepeatedReceiveKeepsTheOrderOfAGroup(t *testing.T) {
	l := newLimitTest(t, true)
	for i := range 3 {
		send := Send{MessageID: [16]byte{byte(i)}, Group: "g", DedupID: strconv.Itoa(i)}
		require.Equal(t, OK, l.apply(1, Command{Kind: KindSend, Sends: []Send{send}}).Code)
	}
	receive := func(nowMs int64, session uint64, most int) (found []Handle) {
		r := &Receive{Max: most, VisibilityMs: 1000}
		command := Command{Session: session, Seq: 1, LowWater: 1, Kind: KindReceive, Receive: r}
		for _, m := range l.apply(nowMs, command).Messages {
			found = append(found, m.Handle())
		}
		return found
	}
	taken := receive(1, 1, BatchMax)
	require.Len(t, taken, 3)
	require.Equal(t, taken, receive(500, 1, BatchMax))
	other := receive(2000, 2, 1)
	require.Equal(t, []Handle{{Seq: taken[0].Seq, Receive: 2}}, other)
	require.Empty(t, receive(2001, 1, BatchMax))
	require.Equal(t, OK, l.apply(2002, Command{Kind: KindDelete, Deletes: other}).Code)
	require.Equal(t, taken[1:], receive(2003, 1, BatchMax), "nothing is before them any more")
}
