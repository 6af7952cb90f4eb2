package partitions

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/metadata/catalog"
	"chasqui/node/nodetest"
)

// states is a Backend with one state for each slot. A nil one does not answer.
type states struct {
	Backend
	slots []*queue.State
}

var errSilent = errors.New("silent")

func (s states) List(_ context.Context, slot uint16, query *queue.Query) (*backend.ListResponse, error) {
	if s.slots[slot] == nil {
		return nil, errSilent
	}
	list := s.slots[slot].List(query)
	list.Sort()
	for list.Step(s.slots[slot], 1) {
		continue
	}
	found, more, sum := list.Found()
	return &backend.ListResponse{Found: found, More: more, Sum: sum}, query.Check()
}

func (s states) Stats(_ context.Context, slot uint16, id queue.PartitionID) (queue.Stats, error) {
	stats, _ := s.slots[slot].Stats(id, 1)
	return stats, nil
}

func (s states) Scan(_ context.Context, slot uint16, id queue.PartitionID,
	query *queue.ScanQuery) (*queue.ScanPage, error) {
	return s.slots[slot].Scanner(id, 1).Page(query, nil)
}

func (s states) Groups(_ context.Context, slot uint16, id queue.PartitionID,
	most int) (found []queue.GroupStats, spentMs int64, err error) {
	found, spentMs = s.slots[slot].Groups(id, most, 1)
	return found, spentMs, nil
}

// spread returns two slots with a queue "wide" that has a partition in each, and queues "narrow-0" to "narrow-4" in
// slot 0. Queue narrow-n has n messages, and the partitions of wide have 3 each.
func spread(t *testing.T) (states, *catalog.Queue) {
	s := states{slots: []*queue.State{queue.NewState(), queue.NewState()}}
	add := func(slot int, id queue.PartitionID, name string, partitions uint16, messages int) {
		m := s.slots[slot]
		settings := &queue.Settings{Version: 1, RetentionMs: 60_000, Account: "1", Name: name, Partitions: partitions}
		require.Equal(t, queue.OK, m.ApplyCommand(1, &queue.Command{Partition: id, Kind: queue.KindConfigure,
			Settings: settings}).Code)
		for n := range messages {
			send := queue.Send{Body: fmt.Appendf(nil, "%s-%d-%d", name, slot, n)}
			require.Equal(t, queue.OK, m.ApplyCommand(int64(100*partitions)+int64(2*n+slot),
				&queue.Command{Partition: id, SettingsVersion: 1, Kind: queue.KindSend, Sends: []queue.Send{send}}).Code)
		}
	}
	for n := range 5 {
		add(0, queue.PartitionID{Queue: uint64(n + 1)}, fmt.Sprint("narrow-", n), 1, n)
	}
	add(0, queue.PartitionID{Queue: 9}, "wide", 2, 3)
	add(1, queue.PartitionID{Queue: 9, Partition: 1}, "wide", 2, 3)
	return s, &catalog.Queue{ID: 9, Account: "1", Name: "wide", Slots: []uint16{0, 1}}
}

func TestStatisticsOfAllQueues(t *testing.T) {
	slots, _ := spread(t)
	c := NewClient(nodetest.RealHost(t), nil, slots)
	found, err := c.AllQueues(t.Context(), []uint16{0, 1}, Selection{Account: "1"})
	require.NoError(t, err)
	require.Len(t, found, 6)
	require.Equal(t, []any{"wide", 6, uint64(6)}, []any{found[5].Name, found[5].Visible, found[5].Sent})
	found, err = c.AllQueues(t.Context(), []uint16{0, 1}, Selection{Prefix: "narrow"})
	require.NoError(t, err)
	require.Len(t, found, 5)

	slots.slots[1] = nil
	found, err = c.AllQueues(t.Context(), []uint16{0, 1}, Selection{})
	require.ErrorIs(t, err, errSilent)
	require.Len(t, found, 6, "what the other slot has")
}

// TestTenantsAreOnesOfTheWholeQueue has a tenant with messages in both partitions.
func TestTenantsAreOnesOfTheWholeQueue(t *testing.T) {
	slots, wide := spread(t)
	for slot := range slots.slots {
		for _, group := range []string{"everywhere", fmt.Sprint("only-", slot)} {
			send := &queue.Command{Partition: queue.PartitionID{Queue: 9, Partition: uint16(slot)}, SettingsVersion: 1,
				Kind: queue.KindSend, Sends: []queue.Send{{Group: group}}}
			require.Equal(t, queue.OK, slots.slots[slot].ApplyCommand(300, send).Code)
		}
	}
	found, _, err := NewClient(nodetest.RealHost(t), nil, slots).Groups(t.Context(), wide, 2)
	require.NoError(t, err)
	require.Len(t, found, 2)
	require.Equal(t, queue.GroupStats{Group: "everywhere", Waiting: 2}, found[0].GroupStats)
	require.Equal(t, queue.GroupStats{Group: "only-0", Waiting: 1}, found[1].GroupStats)
}

// TestTheFirstQueuesAreComplete has a queue that is large only if its partitions are taken together.
func TestTheFirstQueuesAreComplete(t *testing.T) {
	slots, _ := spread(t)
	c := NewClient(nodetest.RealHost(t), nil, slots)
	for most := 1; most < 7; most++ {
		found, total, err := c.TopQueues(t.Context(), []uint16{0, 1}, Selection{}, queue.ByVisible, most)
		require.NoError(t, err)
		require.Equal(t, []any{6, 16, uint64(16)}, []any{total.Queues, total.Visible, total.Sent})
		require.Len(t, found, min(most, 6))
		require.Equal(t, []any{"wide", 6}, []any{found[0].Name, found[0].Visible}, "of %d", most)
	}
}

// TestNoPartitionsOfOneQueueHideOthers has queues whose partitions are all in one slot, where each takes a place in the
// list.
func TestNoPartitionsOfOneQueueHideOthers(t *testing.T) {
	m := queue.NewState()
	for id := range uint64(4) {
		for partition := range uint16(catalog.PartitionsMax) {
			at := queue.PartitionID{Queue: id + 1, Partition: partition}
			settings := &queue.Settings{Version: 1, RetentionMs: 60_000, Account: "1", Name: fmt.Sprint("q", id),
				Partitions: catalog.PartitionsMax}
			m.ApplyCommand(1, &queue.Command{Partition: at, Kind: queue.KindConfigure, Settings: settings})
			m.ApplyCommand(1, &queue.Command{Partition: at, SettingsVersion: 1, Kind: queue.KindSend,
				Sends: make([]queue.Send, 4-id)})
		}
	}
	c := NewClient(nodetest.RealHost(t), nil, states{slots: []*queue.State{m}})
	found, _, err := c.TopQueues(t.Context(), []uint16{0}, Selection{Account: "1"}, queue.ByVisible, 3)
	require.NoError(t, err)
	require.Len(t, found, 3)
	for i := range found {
		require.Equal(t, []any{fmt.Sprint("q", i), (4 - i) * catalog.PartitionsMax}, []any{found[i].Name, found[i].Visible})
	}
}

// TestAQueueHasANameIfAPartitionKnowsIt has a queue of which only one partition has had a command since an earlier
// program created it.
func TestAQueueHasANameIfAPartitionKnowsIt(t *testing.T) {
	named := queue.PartitionStats{ID: queue.PartitionID{Queue: 1}, Account: "1", Name: "q", Partitions: 2}
	unnamed := queue.PartitionStats{ID: queue.PartitionID{Queue: 1, Partition: 1}}
	for _, found := range [][]queue.PartitionStats{{named, unnamed}, {unnamed, named}} {
		queues := sumByQueue(found)
		require.Len(t, queues, 1)
		require.Equal(t, []string{"1", "q"}, []string{queues[0].Account, queues[0].Name})
	}
}

// The partitions of a consumer group have the retention of the log or that of the group.
func TestAQueueExpiresWithItsFirstPartition(t *testing.T) {
	all := []queue.PartitionStats{
		{Stats: queue.Stats{OldestSentMs: 100}, RetentionMs: 9000},
		{Stats: queue.Stats{OldestSentMs: 200}, RetentionMs: 60},
		{RetentionMs: 10}, {RetentionMs: 99_000},
	}
	for first := range all {
		var q QueueStats
		for i := range all {
			q.add(&all[(first+i)%len(all)])
		}
		require.EqualValues(t, 260, q.OldestSentMs+q.RetentionMs)
	}
}
