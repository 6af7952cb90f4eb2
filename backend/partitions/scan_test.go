package partitions

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/metadata/catalog"
	"chasqui/node/nodetest"
)

// scanBodies returns the bodies of a scan that uses at most two messages of each page. It calls beforePage with the
// number of messages so far, and passes the cursor on as a text.
func scanBodies(t *testing.T, c *Client, record *catalog.Queue, query queue.ScanQuery,
	beforePage func(seen int)) (bodies []string) {
	text := ""
	for done := false; !done; {
		beforePage(len(bodies))
		cursor, err := ParseCursor(text)
		require.NoError(t, err)
		page, err := c.Scan(t.Context(), record, cursor, query)
		require.NoError(t, err)
		used := min(2, len(page.Messages))
		for _, m := range page.Messages[:used] {
			bodies = append(bodies, string(m.Body))
		}
		cursor, _, done = page.After(used)
		text = cursor.String()
	}
	return bodies
}

func TestAScanMergesPartitionsByTime(t *testing.T) {
	slots, record := spread(t)
	c := NewClient(nodetest.RealHost(t), nil, slots)
	want := []string{"wide-0-0", "wide-1-0", "wide-0-1", "wide-1-1", "wide-0-2", "wide-1-2"}
	for _, limit := range []int{1, 2, 100} {
		require.Equal(t, want, scanBodies(t, c, record, queue.ScanQuery{Limit: limit}, func(int) {}))
		newest := scanBodies(t, c, record, queue.ScanQuery{Limit: limit, Newest: true}, func(int) {})
		slices.Reverse(newest)
		require.Equal(t, want, newest)
	}

	_, err := c.Scan(t.Context(), record, PartitionCursor(&catalog.Queue{ID: 8}, 0), queue.ScanQuery{Limit: 1})
	require.ErrorIs(t, err, ErrBadCursor, "it belongs to an earlier queue with the same name")
	_, err = ParseCursor("0-17")
	require.ErrorIs(t, err, ErrBadCursor)
}

// A FIFO queue grows twice during a scan, whose record knows neither split. An address from before still works.
func TestAScanFollowsSplits(t *testing.T) {
	for _, newest := range []bool{false, true} {
		state := queue.NewState()
		old := &catalog.Queue{ID: 9, Account: "1", Name: "q.fifo", FIFO: true, Slots: []uint16{0}}
		records := fixedRecords{old.Name: old}
		grow := func(parents ...uint16) {
			grown := *old
			grown.Grown = parents
			grown.Slots = make([]uint16, 1+len(parents))
			records[old.Name] = &grown
			settings := &queue.Settings{
				Version: uint64(len(grown.Slots)), FIFO: true, RetentionMs: 60_000, Name: old.Name,
				Partitions: uint16(len(grown.Slots)), SplitFrom: parents,
			}
			id := queue.PartitionID{Queue: 9, Partition: uint16(len(parents))}
			configure := &queue.Command{Partition: id, Kind: queue.KindConfigure, Settings: settings}
			require.Equal(t, queue.OK, state.ApplyCommand(1, configure).Code)
		}
		grow()
		var want []string
		for n := range 40 {
			want = append(want, fmt.Sprint(n))
			sends := []queue.Send{{Body: []byte(want[n]), Group: want[n], DedupID: want[n]}}
			send := &queue.Command{Partition: IDOf(old, 0), SettingsVersion: 1, Kind: queue.KindSend, Sends: sends}
			require.Equal(t, queue.OK, state.ApplyCommand(int64(n+1), send).Code)
		}
		if newest {
			slices.Reverse(want)
		}

		c := NewClient(nodetest.RealHost(t), records, states{slots: []*queue.State{state}})
		got := scanBodies(t, c, old, queue.ScanQuery{Limit: 5, Newest: newest}, func(seen int) {
			switch grown := len(records[old.Name].Grown); {
			case seen >= 10 && grown == 0:
				grow(0)
			case seen >= 20 && grown == 1:
				grow(0, 1)
			}
		})
		require.Equal(t, want, got)

		partitions := map[int]bool{}
		for seq := range uint64(40) {
			found, err := c.First(t.Context(), old, PartitionCursor(old, 0), queue.ScanQuery{Limit: 9, Seqs: []uint64{seq + 1}})
			require.NoError(t, err)
			require.Len(t, found, 1)
			partitions[found[0].Partition] = true
		}
		require.Len(t, partitions, 3)
	}
}
