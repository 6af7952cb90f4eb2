package queue

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node/level"
)

func TestOldRulesEndBelowTheLevelsAtWhichHostsServe(t *testing.T) {
	require.Zero(t, oldRulesAt(level.Supported().Oldest))
	require.Zero(t, NewState().old)
}

func TestAReplayRejectsACommandBelowItsLevel(t *testing.T) {
	toLog := &Transfer{Origin: LogOrigin(7, 0), Messages: []Moved{{Number: 1, SentMs: 5}}}
	withSource := &Settings{Name: "q", Version: 1, RetentionMs: RetentionMsMax, HasSource: true}
	for _, test := range []struct {
		level   int
		command Command
	}{
		{5, Command{Kind: KindPauseMoves, PauseMoves: &PauseMoves{Backup: 1, ForMs: 100}}},
		{6, Command{Kind: KindReceive, Receive: &Receive{AttemptID: "x"}}},
		{6, Command{Kind: KindGiveUp, GiveUp: &GiveUp{Segment: 1, Sum: 1}}},
		{6, Command{Kind: KindTransfer, Transfer: toLog}},
		{7, Command{Kind: KindSend, Sends: []Send{{}, {DelayMs: DelayMsMax + 1}}}},
		{7, Command{Kind: KindSpill, Spill: &Spill{MaxMessages: 1, DueMs: 1}}},
		{8, Command{Kind: KindConfigure, Settings: withSource}},
		{9, Command{Kind: KindPauseMoves, PauseMoves: &PauseMoves{Backup: 1, ForMs: 100, All: true}}},
		{9, Command{Kind: KindSkip}},
		{10, Command{Kind: KindSpill, Spill: &Spill{MaxMessages: 1, Tenant: "t"}}},
		{10, Command{Kind: KindEvict, Evict: &Evict{MaxMessages: 1}}},
	} {
		c := &test.command
		c.Partition = PartitionID{Queue: 1}
		m := NewState()
		m.SetLevel(test.level - 1)
		require.Equal(t, BadCommand, m.ApplyCommand(1, c).Code, "%v below level %d", c.Kind, test.level)
		m.SetLevel(test.level)
		require.NotEqual(t, BadCommand, m.ApplyCommand(1, c).Code, "%v at level %d", c.Kind, test.level)
	}
}

// If no snapshot of a stopped replica can be read, its Raft log is replayed from the first entry.
func TestAFailedRestoreKeepsTheLevel(t *testing.T) {
	m := NewState()
	m.SetLevel(FirstLevel)
	require.ErrorIs(t, m.Restore(bytes.NewReader([]byte("not a snapshot"))), ErrBadSnapshot)
	require.Equal(t, FirstLevel, m.Level())
	require.Equal(t, oldRulesAt(FirstLevel), m.old)
}
