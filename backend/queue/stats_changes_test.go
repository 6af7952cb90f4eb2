package queue

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestChangesAreThoseSinceTheLastCall(t *testing.T) {
	m, nowMs := NewState(), int64(1_000_000)
	orders, others := PartitionID{Queue: 7}, PartitionID{Queue: 8}
	apply := func(id PartitionID, c Command) *Result {
		t.Helper()
		c.Partition, c.SettingsVersion = id, 1
		result := m.ApplyCommand(nowMs, &c)
		require.Equal(t, OK, result.Code)
		return result
	}
	settings := func(name string) Command {
		return Command{Kind: KindConfigure, Settings: &Settings{Version: 1, Account: "1", Name: name, Partitions: 1,
			RetentionMs: RetentionMsMax, Redrive: Redrive{
				MaxReceives: 1, Target: Target{Account: "1", Name: "dead"}, SourceARN: "arn:aws:sqs:r:1:q",
			}}}
	}
	send := Command{Kind: KindSend, Sends: []Send{{}, {}, {}}}
	receive := Command{Kind: KindReceive, Receive: &Receive{Max: 2, VisibilityMs: 30_000}}
	apply(orders, settings("orders"))
	apply(others, settings("others"))
	apply(orders, send)
	_, ok := m.TakeChanges(0, 10)
	require.False(t, ok, "nothing was noted before")
	take := func(fromMs int64, most int) []Change {
		found, ok := m.TakeChanges(fromMs, most)
		require.True(t, ok)
		return found
	}

	apply(orders, send)
	got := apply(orders, receive).Messages
	apply(orders, Command{Kind: KindDelete, Deletes: []Handle{got[0].Handle()}})
	apply(others, send)
	require.Equal(t, []Change{
		{Partition: orders, Sent: 3, Received: 2, Deleted: 1, Visible: 1, Messages: 2},
		{Partition: others, Sent: 3, Visible: 3, Messages: 3},
	}, take(nowMs, 10))
	require.Empty(t, take(nowMs, 10))

	nowMs += 31_000
	m.AdvanceTime(nowMs)
	require.Empty(t, take(0, 10), "a message that comes back without a command counts with the next one")
	apply(orders, receive) // one was received before and goes to the dead-letter queue
	require.Equal(t, []Change{{Partition: orders, Received: 2, DeadLetters: 1, Visible: -2}}, take(0, 10))

	apply(orders, send)
	apply(others, send)
	require.Equal(t, []Change{{Partition: orders, Sent: 3, Visible: 3, Messages: 3}, {Sent: 3, Visible: 3, Messages: 3}},
		take(0, 1))
	require.Empty(t, take(nowMs+10_000, 10))
	apply(others, send)
	nowMs += 20_000
	apply(others, send)
	require.Equal(t, []Change{{Partition: others, Sent: 3, Visible: 3, Messages: 3}}, take(0, 10),
		"a replica that catches up counts the new commands only")

	apply(others, Command{Kind: KindPurge})
	apply(others, send)
	require.Equal(t, []Change{{Partition: others, Sent: 3, Visible: -9, Messages: -9}}, take(0, 10), "each counts once")
	apply(others, Command{Kind: KindDrop, SoftDelete: &SoftDelete{KeepMs: 1000, Settings: Settings{
		Version: 2, Account: "1", Name: "others", Partitions: 1, RetentionMs: RetentionMsMax,
	}}})
	require.Equal(t, []Change{{Partition: others, Visible: -3, Messages: -3}}, take(0, 10), "a deleted queue is empty")
}

// Each slot has the changes of the time in which it had the partition.
func TestChangesMigrateWithTheirPartition(t *testing.T) {
	const nowMs = int64(1_000_000)
	id, from, to := PartitionID{Queue: 7}, NewState(), NewState()
	send := func(m *State) {
		t.Helper()
		result := m.ApplyCommand(
			nowMs, &Command{Kind: KindSend, Partition: id, SettingsVersion: 1, Sends: []Send{{}, {}, {}}},
		)
		require.Equal(t, OK, result.Code)
	}
	settings := &Settings{Version: 1, Account: "1", Name: "orders", Partitions: 1, RetentionMs: RetentionMsMax}
	require.Equal(
		t, OK, from.ApplyCommand(nowMs, &Command{Kind: KindConfigure, Partition: id, Settings: settings}).Code,
	)
	from.TakeChanges(0, 10)
	to.TakeChanges(0, 10)
	send(from)
	migrateAll(t, from, to, id, nowMs, nil)
	send(to)
	for _, m := range []*State{from, to} {
		found, _ := m.TakeChanges(0, 10)
		require.Equal(t, []Change{{Partition: id, Sent: 3, Visible: 3, Messages: 3}}, found)
	}
}
