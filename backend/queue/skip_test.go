package queue

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node/level/feature"
)

// A copy that lacks the last entries goes on. It must use no number that these entries have given out.
func TestNumbersOfLostEntriesAreNotUsedAgain(t *testing.T) {
	old, later := PartitionID{Queue: 1}, PartitionID{Queue: 2}
	apply := func(m *State, id PartitionID, c Command) *Result {
		c.Partition, c.SettingsVersion = id, 1
		result := m.Apply(1, [][]byte{c.Encode()})[0].(*Result)
		require.Equal(t, OK, result.Code)
		return result
	}
	configure := Command{Kind: KindConfigure, Settings: &Settings{Name: "q", Version: 1, RetentionMs: RetentionMsMax,
		Redrive: Redrive{MaxReceives: 1, Target: Target{"000000000000", "dead"}, SourceARN: "arn"}}}
	// use sends a message, and receives it until it moves.
	use := func(m *State, id PartitionID) StartedMove {
		apply(m, id, configure)
		apply(m, id, Command{Kind: KindSend, Sends: []Send{{Body: []byte("a")}}})
		apply(m, id, Command{Kind: KindReceive, Receive: &Receive{Max: 1}})
		return apply(m, id, Command{Kind: KindReceive, Receive: &Receive{Max: 1}}).MovesStarted[0]
	}
	copyOf := func(m *State) *State {
		copied := NewState()
		require.NoError(t, copied.Restore(bytes.NewReader(snapshotOf(t, m))))
		copied.SetLevel(feature.SkippedNumbers)
		return copied
	}
	lost := NewState()
	lost.SetLevel(feature.SkippedNumbers)
	use(lost, old)
	kept := copyOf(lost)
	apply(kept, PartitionID{}, Command{Kind: KindSkip})
	kept = copyOf(kept)
	for _, id := range []PartitionID{old, later} {
		before, after := use(lost, id), use(kept, id)
		require.Greater(t, after.Seq, before.Seq, "an old receipt handle would delete the message")
		require.Greater(t, after.Number, before.Number, "the dead-letter queue would not store the message")
	}
}
