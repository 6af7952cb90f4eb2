package caps

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/nodetest"
)

func TestReportsFollowManyQueuesWithoutVisitingThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := make([]queue.Stored, 10*partitionsPerPause)
		for i := range all {
			all[i] = queue.Stored{ID: queue.PartitionID{Queue: uint64(i)}, Account: "1", Name: fmt.Sprint(i), Bytes: 1}
		}
		counts, changed := 0, map[uint16][]queue.Stored{0: nil}
		measure := func(func(string) bool) map[uint16][]queue.Stored {
			counts++
			return map[uint16][]queue.Stored{0: all}
		}
		changes := func(func(string) bool) (map[uint16][]queue.Stored, bool) { return changed, true }
		k := New(nodetest.RealHost(t), measure, changes)
		k.Take(&metadata.StoredResponse{Version: 1,
			Accounts: []metadata.AccountCaps{{Account: "1", Caps: catalog.Caps{Bytes: 30_000}}}})
		reported := func() int64 {
			time.Sleep(time.Second)
			return k.Report(1).Slots[0].Stored[metadata.Holder{Account: "1", Name: metadata.WholeAccount}]
		}
		require.EqualValues(t, 20_000, reported())

		grown := all[1]
		grown.Bytes = 10_002
		changed[0] = []queue.Stored{grown, {ID: all[2].ID}}
		require.EqualValues(t, 30_000, reported())
		require.NotEmpty(t, k.Check(0, all[3], false))
		changed[0] = all[1:2]
		require.EqualValues(t, 19_999, reported())
		require.Empty(t, k.Check(0, all[3], false))
		require.Equal(t, 1, counts)

		changed = map[uint16][]queue.Stored{1: nil}
		require.EqualValues(t, 20_000, reported(), "the host leads another slot")
		require.Equal(t, 2, counts)
	})
}
