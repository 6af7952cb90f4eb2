package peek

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAReplayOrdersEachGroupAndKeepsItsPlaces(t *testing.T) {
	var found []selected
	for i, m := range []struct {
		group      string
		enqueuedMs int64
		seq        uint64
	}{{"a", 20, 1}, {"b", 30, 2}, {"a", 10, 9}, {"c", 5, 3}, {"a", 10, 8}, {"b", 40, 4}} {
		found = append(found, selectedOf(&Message{
			Address: Address{Seq: uint64(i)}, Group: m.group, Sent: time.UnixMilli(m.enqueuedMs),
			Arrived: time.UnixMilli(m.enqueuedMs), Seq: m.seq,
		}))
	}
	require.Equal(t, []Address{{Seq: 4}, {Seq: 1}, {Seq: 2}, {Seq: 3}, {Seq: 0}, {Seq: 5}}, inGroupOrder(found))
}

func TestAReplayRestoresTheOrderOfAGroup(t *testing.T) {
	type kept struct {
		sentMs, arrivedMs int64
		seq               uint64
		replayed          bool
		source            string
	}
	// Each list is in the right order.
	for name, group := range map[string][]kept{
		"a restore enqueues an earlier message than one that is kept": {
			{sentMs: 10, arrivedMs: 10, seq: 7}, {sentMs: 11, arrivedMs: 90, seq: 1}, {sentMs: 12, arrivedMs: 12, seq: 9},
		},
		"a restore divides a batch": {{sentMs: 10, arrivedMs: 10, seq: 7}, {sentMs: 10, arrivedMs: 90, seq: 1}},
		"a replay divides a batch": {
			{sentMs: 10, arrivedMs: 50, seq: 9, replayed: true}, {sentMs: 10, arrivedMs: 10, seq: 2},
		},
		"a restored message precedes a replayed one": {
			{sentMs: 10, arrivedMs: 90, seq: 1}, {sentMs: 11, arrivedMs: 95, seq: 2, replayed: true},
		},
		"a backup from the future": {{sentMs: 500, arrivedMs: 90, seq: 1}, {sentMs: 95, arrivedMs: 95, seq: 2}},
		"dead letters": {
			{sentMs: 80, arrivedMs: 90, seq: 1, source: "q"}, {sentMs: 10, arrivedMs: 90, seq: 2, source: "q", replayed: true},
		},
		"a redrive of a message that was once replayed": {
			{sentMs: 90, arrivedMs: 90, seq: 1}, {sentMs: 90, arrivedMs: 90, seq: 2, replayed: true},
		},
	} {
		var found []selected
		var want []Address
		for i, m := range group {
			want = append(want, Address{Seq: uint64(i)})
			found = append(found, selectedOf(&Message{
				Address: want[i], Sent: time.UnixMilli(m.sentMs), Arrived: time.UnixMilli(m.arrivedMs), Seq: m.seq,
				Replayed: m.replayed, Source: m.source,
			}))
		}
		slices.Reverse(found)
		require.Equal(t, want, inGroupOrder(found), name)
	}
}

func TestThePartitionsOfAStandardQueueAreReplayedAtTheSamePace(t *testing.T) {
	var found []selected
	for partition, batches := range []int{4, 2} {
		for seq := range uint64(batches * TakeMax) {
			found = append(found, selected{address: Address{Partition: partition, Seq: seq}})
		}
	}
	var firsts []Address
	for batch := range slices.Chunk(inTurns(found), TakeMax) {
		firsts = append(firsts, batch[0])
		require.Equal(t, Address{Partition: batch[0].Partition, Seq: batch[0].Seq + TakeMax - 1}, batch[TakeMax-1])
	}
	require.Equal(t, []Address{
		{}, {Partition: 1}, {Seq: TakeMax}, {Seq: 2 * TakeMax}, {Partition: 1, Seq: TakeMax}, {Seq: 3 * TakeMax},
	}, firsts)
}
