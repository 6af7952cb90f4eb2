package backup

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/metadata/catalog"
)

// transferRecorder records how many messages each successful transfer has. It serves one file at a time.
type transferRecorder struct {
	*backend.Client
	sizes []int
}

// Do executes a command.
func (r *transferRecorder) Do(ctx context.Context, call backend.Call, slot uint16,
	c *queue.Command) (*queue.Result, error) {
	result, err := r.Client.Do(ctx, call, slot, c)
	if c.Kind == queue.KindTransfer && err == nil && result.Code == queue.OK {
		r.sizes = append(r.sizes, len(c.Transfer.Messages))
	}
	return result, err
}

func TestARestoreTransfersLargeBatches(t *testing.T) {
	const messages = 250
	synctest.Test(t, func(t *testing.T) {
		lost := newCluster(t, 1, 1).withRoot()
		lost.create("q")
		lost.send("q", numbered(messages)...)
		store := lost.take(lost.installation())
		lost.stop()

		c := lost.another(1, 1)
		in := c.installation()
		client := c.client(in.Host)
		_, cache, slots := c.reach(in.Host, client, client)
		transfers := &transferRecorder{Client: slots}
		in.Partitions = partitions.NewClient(in.Host, cache, transfers)
		in.Partitions.AllowRestoring = true
		c.atStop(in.Partitions.Close)
		_, err := in.Restore(t.Context(), store, RestoreOptions{TakeOver: true})
		require.NoError(t, err)
		require.Equal(t, []int{100, 100, 50}, transfers.sizes)
		time.Sleep(identityLag)
		require.ElementsMatch(t, numbered(messages), bodiesOf(c.drain("q")))
	})
}

func TestBatchesOfLargeMessagesAndOfLeaderlessQueuesAreSmaller(t *testing.T) {
	to := &catalog.Queue{Account: account, Name: "q"}
	l := &lane{waiting: []queue.PendingMove{{Target: nameOf(to)}}, waitingBytes: batchBytesMax - 1}
	require.True(t, l.batchTakes(queue.PartitionID{}, to))
	l.waitingBytes++
	require.False(t, l.batchTakes(queue.PartitionID{}, to))

	l = &lane{waiting: slices.Repeat(l.waiting, queue.BatchMax)}
	require.True(t, l.batchTakes(queue.PartitionID{}, to))
	to.Attributes.Replication = catalog.ReplicateLeaderless
	require.False(t, l.batchTakes(queue.PartitionID{}, to))
}
