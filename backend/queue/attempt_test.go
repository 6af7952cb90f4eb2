package queue

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAReceiveOfNoMessagesOnlyRepeats(t *testing.T) {
	m, id := NewState(), PartitionID{Queue: 1}
	do := func(c Command) *Result {
		c.Partition, c.SettingsVersion = id, 1
		return m.ApplyCommand(1, &c)
	}
	receive := func(most int) *Result {
		return do(Command{Kind: KindReceive, Receive: &Receive{Max: most, VisibilityMs: 1000, AttemptID: "x"}})
	}
	settings := &Settings{Name: "q.fifo", Version: 1, FIFO: true, RetentionMs: RetentionMsMax}
	do(Command{Kind: KindConfigure, Settings: settings})
	do(Command{Kind: KindSend, Sends: []Send{{Body: []byte("a"), Group: "g", DedupID: "a"}}})
	require.Equal(t, &Result{}, receive(0), "there is nothing to repeat")
	require.False(t, m.HasAttempt(id, "x"))
	require.Len(t, receive(1).Messages, 1)
	require.True(t, m.HasAttempt(id, "x"))
	require.Len(t, receive(0).Messages, 1)
}
