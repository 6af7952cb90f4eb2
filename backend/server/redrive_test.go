package server

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/metadata/catalog"
	"chasqui/node/nodetest"
)

var deadPartition = queue.PartitionID{Queue: 2}

// deadQueue returns the record of a dead-letter queue whose partitions are all in slot 0.
func deadQueue(id, version uint64, partitions int) *catalog.Queue {
	return &catalog.Queue{ID: id, Account: "1", Name: "dead", Version: version,
		Attributes: catalog.DefaultAttributes(false), Slots: make([]uint16, partitions)}
}

// TestSlotsMoveMessages runs all steps of a move on a real slot: the receive, the transfer to a target that does not
// know its settings yet, and the settle.
func TestSlotsMoveMessages(t *testing.T) {
	w := newWorld(t)
	w.records.set("dead", deadQueue(2, 1, 1))
	redrive := queue.Redrive{MaxReceives: 1, Target: queue.Target{Account: "1", Name: "dead"},
		SourceARN: "arn:aws:sqs:r:1:q"}
	w.do(queue.Command{Kind: queue.KindConfigure, Partition: partition, Settings: &queue.Settings{Name: "q", Version: 1,
		RetentionMs: 345_600_000, Redrive: redrive}}, 0)
	for i := range 25 {
		w.send(queue.Send{Body: []byte(fmt.Sprint(i))})
	}
	for range 3 {
		require.NotEmpty(t, w.do(receive(10, 0), 0).Messages)
	}
	require.Empty(t, w.do(receive(10, 0), 0).Messages)
	counts := func(id queue.PartitionID) queue.Stats {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		stats, err := w.client.Stats(ctx, slot0, id)
		require.NoError(t, err)
		return stats
	}
	require.Eventually(t, func() bool { return counts(deadPartition).Visible == 25 }, patience, time.Millisecond)
	require.Eventually(t, func() bool { return counts(partition).Bytes == 0 }, patience, time.Millisecond,
		"they are removed from the source")
	got := w.do(queue.Command{Kind: queue.KindReceive, Partition: deadPartition, SettingsVersion: 1,
		Receive: &queue.Receive{Max: 10}}, 0).Messages
	require.Equal(t, redrive.SourceARN, got[0].SourceARN)

	// The target's settings change, and then another queue takes its name. Both times the slot must refresh its
	// cache.
	w.do(queue.Command{Kind: queue.KindConfigure, Partition: deadPartition, Settings: &queue.Settings{Name: "q",
		Version: 5, RetentionMs: 345_600_000}}, 0)
	w.records.set("dead", deadQueue(2, 5, 1))
	move := func() {
		w.send(queue.Send{Body: []byte("more")})
		require.Len(t, w.do(receive(10, 0), 0).Messages, 1)
		require.Empty(t, w.do(receive(10, 0), 0).Messages)
	}
	move()
	require.Equal(t, 26, counts(deadPartition).Visible, "the empty answer comes after the dead letter")
	w.do(queue.Command{Kind: queue.KindDrop, Partition: deadPartition}, 0)
	w.records.set("dead", deadQueue(3, 7, 1))
	move()
	require.Eventually(t, func() bool { return counts(queue.PartitionID{Queue: 3}).Visible == 1 }, patience,
		time.Millisecond)

	// If the target is deleted, the message comes back.
	w.do(queue.Command{Kind: queue.KindDrop, Partition: queue.PartitionID{Queue: 3}}, 0)
	w.records.set("dead", nil)
	move()
	require.Eventually(t, func() bool { return counts(partition).Visible == 1 }, patience, time.Millisecond)

	// A move task moves the messages to the target that it names.
	w.records.set("dead", deadQueue(4, 9, 1))
	start := &queue.MoveTask{Operation: queue.TaskStart, ID: queue.TaskID{1}, Target: queue.Target{Account: "1",
		Name: "dead"}}
	require.Equal(t, queue.OK, w.do(queue.Command{Kind: queue.KindMoveTask, Partition: partition, SettingsVersion: 1,
		MoveTask: start}, 0).Code)
	list := queue.Command{Kind: queue.KindMoveTask, Partition: partition, SettingsVersion: 1,
		MoveTask: &queue.MoveTask{Operation: queue.TaskList}}
	require.Eventually(t, func() bool { return w.do(list, 0).Tasks[0].Status == queue.TaskCompleted }, patience,
		time.Millisecond)
	require.Equal(t, uint64(1), w.do(list, 0).Tasks[0].Moved)
	require.Equal(t, 1, counts(queue.PartitionID{Queue: 4}).Visible)
}

// A search takes seconds, and there may be a hundred partitions whose messages go to such a queue.
func TestAQueueThatCannotBeFoundIsSearchedForOnceInARound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const sources = 10
		w := newWorldOn(t, nodetest.MemoryHost(t, "host", new(nodetest.MemoryNetwork)), 4<<20, stateBytesMax)
		w.records.lost, w.records.searches = "lost", make(chan struct{})
		w.records.set("dead", deadQueue(2, 1, 1))
		w.do(queue.Command{Kind: queue.KindConfigure, Partition: deadPartition, Settings: &queue.Settings{Name: "dead",
			Version: 1, RetentionMs: 345_600_000}}, 0)
		giveUp := func(id uint64, target string) {
			from := queue.PartitionID{Queue: id}
			w.do(queue.Command{Kind: queue.KindConfigure, Partition: from, Settings: &queue.Settings{Name: "q",
				Version: 1, RetentionMs: 345_600_000,
				Redrive: queue.Redrive{MaxReceives: 1, Target: queue.Target{Account: "1", Name: target},
					SourceARN: "arn:aws:sqs:r:1:q"}}}, 0)
			w.do(queue.Command{Kind: queue.KindSend, Partition: from, SettingsVersion: 1,
				Sends: []queue.Send{{Body: []byte("x")}}}, 0)
			for range 2 {
				w.do(queue.Command{Kind: queue.KindReceive, Partition: from, SettingsVersion: 1,
					Receive: &queue.Receive{Max: 1}}, 0)
			}
		}
		for i := range sources { // the first search waits meanwhile
			giveUp(uint64(10+i), "lost")
		}
		giveUp(10+sources, "dead")
		searches := 0
		require.Eventually(t, func() bool {
			select {
			case <-w.records.searches:
				searches++
			default:
			}
			stats, err := w.client.Stats(t.Context(), slot0, deadPartition)
			return err == nil && stats.Visible == 1
		}, patience, 10*time.Millisecond)
		require.LessOrEqual(t, searches, 3)
	})
}
