package caps

import (
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/nodetest"
)

func TestAForgottenSubscriberLeavesATenthOfTheCapToQueues(t *testing.T) {
	stored := func(id uint64, name string, bytes int64) queue.Stored {
		return queue.Stored{ID: queue.PartitionID{Queue: id}, Account: "1", Name: name, Bytes: bytes}
	}
	for bytes, full := range map[int64]bool{880: false, 900: true} {
		log, other := stored(1, catalog.TopicRecord("t.fifo"), 10), stored(2, catalog.TopicRecord("other.fifo"), 0)
		subscription, plain := stored(3, catalog.SubscriptionRecord("t.fifo", "7"), bytes), stored(4, "q", 0)
		k := New(nodetest.RealHost(t), func(func(string) bool) map[uint16][]queue.Stored {
			return map[uint16][]queue.Stored{0: {log, other, subscription, plain}}
		}, nil)
		k.Take(&metadata.StoredResponse{Version: 1,
			Accounts: []metadata.AccountCaps{{Account: "1", Caps: catalog.Caps{Bytes: 1000}}}})
		k.Report(1)
		require.Equal(t, full, k.CheckBacklog(subscription) != "")
		require.Equal(t, full, k.CheckBacklog(log) != "")
		require.Empty(t, k.CheckBacklog(other))
		require.Empty(t, k.Check(0, plain, false)+k.CheckBacklog(plain))
	}
}
