package partitions

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/metadata/catalog"
	"chasqui/node/nodetest"
)

// recorded is a backend.Partitions with empty partitions, which records the methods that are called.
type recorded map[string]bool

func (r recorded) Do(context.Context, backend.Call, uint16, *queue.Command) (*queue.Result, error) {
	r["Do"] = true
	return &queue.Result{}, nil
}

func (r recorded) Wait(ctx context.Context, _ uint16, _ queue.PartitionID, _ uint64, _ int,
	wait time.Duration) (bool, error) {
	r["Wait"] = true
	select {
	case <-ctx.Done():
	case <-time.After(wait):
	}
	return false, nil
}

func (r recorded) Stats(context.Context, uint16, queue.PartitionID) (queue.Stats, error) {
	r["Stats"] = true
	return queue.Stats{}, nil
}

func (r recorded) Scan(context.Context, uint16, queue.PartitionID, *queue.ScanQuery) (*queue.ScanPage, error) {
	r["Scan"] = true
	return &queue.ScanPage{}, nil
}

func (r recorded) Groups(context.Context, uint16, queue.PartitionID, int) ([]queue.GroupStats, int64, error) {
	r["Groups"] = true
	return nil, 0, nil
}

// twoBackends is a Backend that records the calls of each replication mode separately.
type twoBackends struct {
	recorded
	slotMethods
	leaderless recorded
}

// slotMethods is nil: the other methods of a Backend are not called.
type slotMethods struct{ Backend }

func (b *twoBackends) Leaderless() backend.Partitions { return b.leaderless }

func TestTheRecordChoosesTheBackend(t *testing.T) {
	all := recorded{"Do": true, "Wait": true, "Stats": true, "Scan": true, "Groups": true}
	for mode, hasLeader := range map[string]bool{
		catalog.ReplicateLeader: true, catalog.ReplicateLeaderless: false, catalog.ReplicateAsynchronous: false,
	} {
		synctest.Test(t, func(t *testing.T) {
			record := &catalog.Queue{ID: 1, Name: "q", Slots: []uint16{0}}
			record.Attributes.Replication = mode
			backends := &twoBackends{recorded: recorded{}, leaderless: recorded{}}
			c := NewClient(nodetest.RealHost(t), fixedRecords{"q": record}, backends)
			defer c.Close()
			_, _, err := c.Receive(t.Context(), record, &queue.Receive{Max: 1}, time.Second, new(time.Duration))
			require.NoError(t, err)
			_, err = c.Stats(t.Context(), record)
			require.NoError(t, err)
			_, err = c.Scan(t.Context(), record, Cursor{}, queue.ScanQuery{Limit: 1})
			require.NoError(t, err)
			_, _, err = c.Groups(t.Context(), record, 1)
			require.NoError(t, err)

			used, unused := backends.recorded, backends.leaderless
			if !hasLeader {
				used, unused = unused, used
			}
			require.Equal(t, all, used, mode)
			require.Empty(t, unused, mode)
		})
	}
}
