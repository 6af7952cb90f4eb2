package queue

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node/msgpack"
)

func TestGroupsOfAFIFOQueueThatWait(t *testing.T) {
	q := newLimitTest(t, true)
	for i, group := range []string{"locked", "other", "locked", "another", "locked"} {
		require.Equal(t, OK,
			q.apply(1, Command{Kind: KindSend, Sends: []Send{{Group: group, DedupID: strconv.Itoa(i)}}}).Code)
	}
	id := PartitionID{Queue: 1}
	look := func(nowMs int64) []GroupStats {
		found, spent := q.machine.Groups(id, GroupsMax, nowMs)
		require.Zero(t, spent)
		return found
	}
	require.Empty(t, look(1))
	require.Equal(t, OK, q.apply(2, Command{Kind: KindReceive, Receive: &Receive{Max: 1, VisibilityMs: 1000}}).Code)
	want := []GroupStats{{Group: "locked", Waiting: 2, InFlight: 1, Blocker: 1, BlockedUntilMs: 1002, Receives: 1}}
	require.Equal(t, want, look(3))
	require.Empty(t, look(1002), "the message can be received again")
	require.Equal(t, OK, q.apply(3, Command{Kind: KindReceive, Receive: &Receive{Max: 10, VisibilityMs: 10}}).Code)
	require.Equal(t, want, look(4), "nothing waits in a group whose only message is in flight")
}

// The groups that matter are found among very many others.
func TestGroupsAmongMany(t *testing.T) {
	id := PartitionID{Queue: 1}
	for _, fifo := range []bool{true, false} {
		q := newLimitTest(t, fifo)
		q.fill(groupStatsScanMax/2, groupStatsScanMax/4)
		p := q.machine.partitions[id]
		for i, visibleAtMs := range []int64{90_000, 1, 1} { // blocked for longer than all others
			m := message{seq: p.lastSeq + 1, sentMs: 1, visibleAtMs: visibleAtMs, content: &storedContent{Group: "last"}}
			if i == 0 {
				m.firstReceiveMs, m.lastReceiveMs, m.receives = 1, 1, 1
			}
			p.lastSeq++
			p.add(&m)
		}
		found, _ := q.machine.Groups(id, 1, 1)
		require.Len(t, found, 1)
		require.Equal(t, []any{"last", 2, 1}, []any{found[0].Group, found[0].Waiting, found[0].InFlight}, "FIFO: %v", fifo)
	}
}

func TestTenantsThatAreBusy(t *testing.T) {
	q := newTenants(t)
	q.send("", 3)
	q.send("crowd", 40)
	q.receive(33)
	q.send("quiet", 2)
	id := PartitionID{Queue: 1}
	found, spent := q.machine.Groups(id, GroupsMax, q.nowMs)
	require.Zero(t, spent)
	require.Equal(t, []GroupStats{{Group: "crowd", Waiting: 10, InFlight: 30, Noisy: true}, {Group: "quiet", Waiting: 2}},
		found)
	found, spent = q.machine.Groups(id, 1, q.nowMs+1000)
	require.EqualValues(t, 33_000, spent)
	require.Equal(t, []GroupStats{{Group: "crowd", Waiting: 10, InFlight: 30, Noisy: true, SpentMs: 30_000}}, found)
	found, _ = q.machine.Groups(id, GroupsMax, q.nowMs+600_000)
	require.Equal(t, []int{40, 0}, []int{found[0].Waiting, found[0].InFlight},
		"their time is over, also if no command has come since")

	encoded, decoded := msgpack.Encode(&found[0]), GroupStats{}
	require.NoError(t, msgpack.Decode(encoded, &decoded))
	require.Equal(t, found[0], decoded)
	for i := range encoded {
		require.Error(t, msgpack.Decode(encoded[:i], &decoded), "cut at %d", i)
	}
}
