package queue

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node/msgpack"
)

// list returns a list, after a trip through its format.
func list(t *testing.T, m *State, query Query) ([]PartitionStats, bool) {
	t.Helper()
	require.NoError(t, query.Check())
	steps := m.List(&query)
	steps.Sort()
	for steps.Step(m, m.nowMs) {
		continue
	}
	found, more, sum := steps.Found()
	if query.By != ByID {
		require.GreaterOrEqual(t, sum.Visible, len(found))
	}
	w := msgpack.NewWriter()
	for i := range found {
		w.Value(&found[i])
	}
	r := msgpack.NewReader(w.Finish())
	for i := range found {
		var read PartitionStats
		r.Value(&read)
		require.Equal(t, found[i], read)
	}
	require.NoError(t, r.Finish())
	return found, more
}

// names returns the names of listed queues.
func names(found []PartitionStats) []string {
	var names []string
	for i := range found {
		names = append(names, found[i].Name)
	}
	return names
}

// messagesOf returns how many messages queue i of manyQueues has.
func messagesOf(i int) int {
	if i < 200 {
		return i % 50
	}
	return 0
}

// manyQueues returns a state with queues a000, b001, a002 and so on.
func manyQueues(t *testing.T, count int) *State {
	m := NewState()
	for i := range count {
		id := PartitionID{Queue: uint64(i + 1)}
		settings := &Settings{Version: 1, RetentionMs: 60_000, Account: fmt.Sprint(i % 3),
			Name: fmt.Sprintf("%c%03d", 'a'+i%2, i), Partitions: 1}
		require.Equal(t, OK, m.ApplyCommand(1000, &Command{Partition: id, Kind: KindConfigure, Settings: settings}).Code)
		for n := range messagesOf(i) {
			require.Equal(t, OK, m.ApplyCommand(1000+int64(n), &Command{Partition: id, SettingsVersion: 1, Kind: KindSend,
				Sends: []Send{{}}}).Code)
		}
	}
	return m
}

func TestPagesHaveEveryPartitionOnce(t *testing.T) {
	m := manyQueues(t, 700)
	query, pages := Query{Max: 100}, 0
	var all []PartitionStats
	for more := true; more; pages++ {
		var found []PartitionStats
		found, more = list(t, m, query)
		all = append(all, found...)
		query.After = found[len(found)-1].ID
	}
	require.Equal(t, 7, pages)
	require.Len(t, all, 700)
	for i := range all {
		require.Equal(t, uint64(i+1), all[i].ID.Queue)
		require.Equal(t, messagesOf(i), all[i].Visible)
		require.EqualValues(t, messagesOf(i), all[i].Sent)
	}
}

func TestListsAreOfWhatIsWanted(t *testing.T) {
	m := manyQueues(t, 20)
	found, more := list(t, m, Query{Account: "1", Prefix: "b0", Max: 100})
	require.Equal(t, []string{"b001", "b007", "b013", "b019"}, names(found))
	require.False(t, more)
	found, _ = list(t, m, Query{Queues: []uint64{4, 2, 99}, Max: 100})
	require.Equal(t, []string{"b001", "b003"}, names(found))
	m.ApplyCommand(2000, &Command{Partition: PartitionID{Queue: 2}, Kind: KindDrop, SoftDelete: &SoftDelete{KeepMs: 1000,
		Settings: Settings{Version: 2, RetentionMs: 60_000, Name: "b001"}}})
	found, _ = list(t, m, Query{Queues: []uint64{4, 2}, Max: 100})
	require.Equal(t, []string{"b003"}, names(found), "a deleted queue is not listed")

	hidden := &Settings{Version: 1, RetentionMs: 60_000, Account: "1", Name: "~orders", BelongsToTopic: true,
		Partitions: 1}
	require.Equal(t, OK, m.ApplyCommand(1000, &Command{Partition: PartitionID{Queue: 99}, Kind: KindConfigure,
		Settings: hidden}).Code)
	send := &Command{Partition: PartitionID{Queue: 99}, SettingsVersion: 1, Kind: KindSend, Sends: []Send{{}}}
	require.Equal(t, OK, m.ApplyCommand(1000, send).Code)
	for prefix, want := range map[string]int{"": 0, "b": 0, "~": 1} {
		found, _ = list(t, m, Query{Account: "1", Prefix: prefix, By: ByName, Max: 100})
		require.Equal(t, want, strings.Count(strings.Join(names(found), " "), "~orders"), "prefix %q", prefix)
	}
}

func TestTheFirstByAColumn(t *testing.T) {
	m := manyQueues(t, 2*PageMax+500) // so many that the list is cut on the way
	found, more := list(t, m, Query{By: ByVisible, Max: 3})
	require.Equal(t, []string{"b049", "b099", "b149"}, names(found))
	require.True(t, more)
	m.ApplyCommand(2000, &Command{Partition: PartitionID{Queue: 8}, SettingsVersion: 1, Kind: KindReceive,
		Receive: &Receive{Max: 5, VisibilityMs: 5000}})
	found, _ = list(t, m, Query{By: ByInFlight, Max: 1})
	require.Equal(t, []string{"b007"}, names(found))
	require.Equal(t, 5, found[0].InFlight)
	found, _ = list(t, m, Query{By: ByAge, Max: 1})
	require.EqualValues(t, 1000, found[0].OldestSentMs)
}

// TestAgeOfTheOldestMessage has a message that is received again and again. It must not make the queue look slow.
func TestAgeOfTheOldestMessage(t *testing.T) {
	m := NewState()
	do := func(nowMs int64, c Command) {
		c.SettingsVersion = 1
		require.Equal(t, OK, m.ApplyCommand(nowMs, &c).Code)
	}
	oldest := func() int64 {
		stats, _ := m.Stats(PartitionID{}, m.nowMs)
		return stats.OldestSentMs
	}
	do(1, Command{Kind: KindConfigure, Settings: &Settings{Name: "q", Version: 1, RetentionMs: 60_000}})
	require.Zero(t, oldest())
	do(10, Command{Kind: KindSend, Sends: []Send{{}}})
	for range poisonReceives {
		require.EqualValues(t, 10, oldest())
		do(10, Command{Kind: KindReceive, Receive: &Receive{Max: 1}})
	}
	require.EqualValues(t, 10, oldest(), "there is no other message")
	do(20, Command{Kind: KindSend, Sends: []Send{{}}})
	require.EqualValues(t, 20, oldest())
}

// TestAPartitionLearnsItsName restores what a program wrote that did not know the names of queues.
func TestAPartitionLearnsItsName(t *testing.T) {
	m := restore(t, readGolden(t, "testdata/snapshot-5.golden"))
	id := PartitionID{Queue: 7}
	found, _ := list(t, m, Query{Account: "2", Max: 100})
	require.Contains(t, names(found), "", "whoever lists by ids finds out whose queue it is")
	for column := ByVisible; column <= ByLast; column++ {
		found, _ = list(t, m, Query{Account: "2", By: column, Max: 100})
		require.Empty(t, found, "another account must not see the queue")
		found, _ = list(t, m, Query{By: column, Max: 1})
		require.Equal(t, []string{""}, names(found))
	}
	send := &Command{Partition: id, SettingsVersion: 1, Kind: KindSend, Sends: []Send{{}}}
	require.Equal(t, NeedSettings, m.ApplyCommand(1_021_000, send).Code)
	settings := &Settings{Version: 1, RetentionMs: 600_000, Account: "1", Name: "orders", Partitions: 1}
	require.Equal(t, OK, m.ApplyCommand(1_021_000, &Command{Partition: id, Kind: KindConfigure, Settings: settings}).Code)
	require.Equal(t, OK, m.ApplyCommand(1_021_000, send).Code)
	found, _ = list(t, m, Query{Queues: []uint64{7}, Max: 1})
	require.Equal(t, []any{"orders", uint64(1)}, []any{found[0].Name, found[0].Sent})
}
