package queue

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
)

// Messages that expire unread leave a trace: in the counts at once, and in snapshots.
func TestUnreadMessagesAreCountedWhenTheyExpire(t *testing.T) {
	for _, folded := range []bool{false, true} {
		m, id, nowMs := NewState(), PartitionID{Queue: 7}, int64(1_000_000)
		apply := func(c Command) *Result {
			t.Helper()
			c.Partition, c.SettingsVersion = id, 1
			result := m.ApplyCommand(nowMs, &c)
			require.Equal(t, OK, result.Code)
			return result
		}
		apply(Command{Kind: KindConfigure, Settings: &Settings{Version: 1, Account: "1", Name: "q", Partitions: 1,
			RetentionMs: 60_000}})
		apply(Command{Kind: KindSend, Sends: []Send{{}, {}, {}, {}}})
		apply(Command{Kind: KindReceive, Receive: &Receive{Max: 1, VisibilityMs: 1000}})
		if folded {
			apply(Command{Kind: KindSpill, Spill: &Spill{MaxMessages: 2}})
		}
		stats := func(nowMs int64) PartitionStats {
			found, _ := list(t, m, Query{Max: 1})
			found[0].Stats, _ = m.Stats(id, nowMs)
			return found[0]
		}
		require.Zero(t, stats(nowMs+59_999).Missed)
		require.EqualValues(t, 3, stats(nowMs+60_000).Missed, "before a command has removed them")
		nowMs += 70_000
		apply(Command{Kind: KindExpire})
		restored, _ := restore(t, snapshotOf(t, m)).Stats(id, nowMs)
		require.EqualValues(t, 3, restored.Missed)
		got := stats(nowMs)
		require.Equal(t, []int64{3, 60_000, nowMs}, []int64{int64(got.Missed), got.RetentionMs, got.ExpiredMs})
		apply(Command{Kind: KindPurge})
		require.EqualValues(t, 3, stats(nowMs).Missed)
	}
}

// A host that restarts before the level rises has forgotten what the others have counted.
func TestReplicasAgreeOnUnreadMessagesWhenTheLevelRises(t *testing.T) {
	stored := func(m *State) []byte {
		captured, err := m.Snapshot()
		require.NoError(t, err)
		var to bytes.Buffer
		_, err = captured.WriteTo(&to)
		require.NoError(t, err)
		return to.Bytes()
	}
	restored := func(from []byte, level int) *State {
		m := NewState()
		m.SetLevel(FirstLevel) // as in a replica
		require.NoError(t, m.Restore(bytes.NewReader(from)))
		m.SetLevel(level)
		return m
	}
	running, id := NewState(), PartitionID{Queue: 7}
	running.SetLevel(7)
	apply := func(m *State, nowMs int64, c Command) {
		c.Partition, c.SettingsVersion = id, 1
		require.Equal(t, OK, m.ApplyCommand(nowMs, &c).Code)
	}
	apply(running, 1000, Command{Kind: KindConfigure, Settings: &Settings{Version: 1, Account: "1", Name: "q",
		Partitions: 1, RetentionMs: 60_000}})
	apply(running, 1000, Command{Kind: KindSend, Sends: []Send{{}, {}}})
	apply(running, 70_000, Command{Kind: KindExpire})
	restarted := restored(stored(running), 7)
	for _, m := range []*State{running, restarted} {
		m.SetLevel(8)
	}
	require.Equal(t, stored(running), stored(restarted))
	apply(running, 70_000, Command{Kind: KindSend, Sends: []Send{{}}})
	apply(running, 140_000, Command{Kind: KindExpire})
	again, _ := restored(stored(running), 8).Stats(id, 140_000)
	require.EqualValues(t, 1, again.Missed, "a restart at this level forgets nothing")
}

// A consumer group has loaded more messages than its consumer has received, and then rests.
func TestMessagesThatExpireInAConsumerGroupAreCounted(t *testing.T) {
	for level, want := range map[int]uint64{9: 0, 10: 3, anyLevel: 3} {
		m, log, group := NewState(), PartitionID{Queue: 7}, PartitionID{Queue: 8}
		m.SetLevel(level)
		apply := func(id PartitionID, nowMs int64, c Command) {
			c.Partition, c.SettingsVersion = id, 1
			require.Equal(t, OK, m.ApplyCommand(nowMs, &c).Code)
		}
		for _, id := range []PartitionID{log, group} {
			apply(id, 1000, Command{Kind: KindConfigure, Settings: &Settings{Version: 1, Account: "1", Name: "q",
				Partitions: 1, RetentionMs: 60_000, Log: LogSettings{Queue: log.Queue, RetentionMs: 1_000_000}}})
		}
		apply(log, 1000, Command{Kind: KindSend, Sends: []Send{{}, {}, {}, {}}})
		apply(group, 1000, Command{Kind: KindReceive, Receive: &Receive{Max: 1, VisibilityMs: 1000}})
		for range 2 { // before and after a command has removed them
			captured, err := m.Snapshot()
			require.NoError(t, err)
			var stored bytes.Buffer
			_, err = captured.WriteTo(&stored)
			require.NoError(t, err)
			m = NewState()
			require.NoError(t, m.Restore(&stored))
			m.SetLevel(level)
			got := m.describe(m.partitions[group], 70_000)
			require.Equal(t, want, got.Missed)
			require.Equal(t, want > 0, got.ExpiredMs == 70_000)
			apply(group, 70_000, Command{Kind: KindExpire})
		}
	}
}

func TestAConsumerGroupShowsTheRetentionThatApplies(t *testing.T) {
	for _, logMs := range []int64{30_000, 1_000_000} {
		m, log, group := NewState(), PartitionID{Queue: 7}, PartitionID{Queue: 8}
		apply := func(id PartitionID, nowMs int64, c Command) (retentionMs int64) {
			c.Partition, c.SettingsVersion = id, 1
			c.Settings = &Settings{Version: 1, Account: "1", Name: "q", Partitions: 1, RetentionMs: 60_000,
				Log: LogSettings{Queue: log.Queue}}
			if id == log {
				c.Settings.Log.RetentionMs = logMs
			}
			require.Equal(t, OK, m.ApplyCommand(nowMs, &c).Code)
			return m.describe(m.partitions[group], nowMs).RetentionMs
		}
		require.EqualValues(t, 60_000, apply(group, 1000, Command{Kind: KindConfigure}))
		require.Equal(t, min(60_000, logMs), apply(log, 1000, Command{Kind: KindConfigure}))
		require.Equal(t, logMs, apply(log, 1000, Command{Kind: KindSend, Sends: []Send{{}, {}}}))
		receive := Command{Kind: KindReceive, Receive: &Receive{Max: 1, VisibilityMs: 1000}}
		require.EqualValues(t, 80_000, apply(group, 21_000, receive), "the group has loaded them after 20 s")
	}
}
