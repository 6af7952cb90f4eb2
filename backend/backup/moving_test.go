package backup

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/metadata"
	"chasqui/node/rpc"
)

// migrate takes the first partition of a queue to a slot.
func (c *cluster) migrate(name string, slot uint16) {
	c.t.Helper()
	if c.record(name).Slots[0] != slot {
		require.NoError(c.t, c.catalog.Migrate(c.soon(), account, name, 0, slot, "a test wants it"))
		c.await(name+" has migrated", func() bool { return c.record(name).Slots[0] == slot })
		time.Sleep(3 * time.Second) // until the slots know that
	}
}

// A topic feeds its queue during the backup, and a consumer deletes. Either the queue or the subscription is captured
// late.
func TestWhatATopicFeedsDuringABackupComesBackOnce(t *testing.T) {
	for _, kind := range []string{"", ".fifo"} {
		for late, what := range []string{"queue", "subscription"} {
			t.Run(what+kind+" is late", func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { backUpWhileFeeding(t, "news"+kind, "fed"+kind, backendAt(late)) })
			})
		}
	}
}

func backUpWhileFeeding(t *testing.T, topic, name, far string) {
	lost := newCluster(t, 2, 2).withRoot()
	lost.feed(topic, name)
	subscriptions, err := lost.catalog.Subscriptions(lost.soon(), account, topic)
	require.NoError(t, err)
	origin := subscriptions[0].Slots[0]
	lost.migrate(name, 1-origin)
	topology, err := lost.catalog.Topology(lost.soon())
	require.NoError(t, err)
	require.NotEqual(t, topology.Slots[0].Members, topology.Slots[1].Members)
	if origin == 0 == (topology.Slots[0].Members[0].Address == backendAt(0)) { // the queue is on the second host
		far = map[string]string{backendAt(0): backendAt(1), backendAt(1): backendAt(0)}[far]
	}
	all := numbered(300)
	lost.block(name)
	lost.publish(topic, all...)

	// The queue takes ten sends a second, so the topic feeds it for some seconds.
	id, turn := lost.record(name).ID, time.NewTicker(100*time.Millisecond)
	defer turn.Stop()
	slow := func(ctx context.Context, queue uint64) error {
		if queue != id {
			return nil
		}
		select {
		case <-turn.C:
			return nil
		case <-ctx.Done():
			return backend.ErrUnavailable
		}
	}
	in := lost.installation(far)
	for slot := range uint16(2) { // so that the connections are there
		require.NoError(t, (&taking{Installation: in, id: 1}).withhold(t.Context(), slot, 0))
	}
	lost.beforeSend.Store(&slow)
	before := lost.consumeOne(name)
	time.Sleep(200 * time.Millisecond)

	var store Store
	var during []string
	var backup sync.WaitGroup
	ended := make(chan struct{})
	backup.Go(func() {
		defer close(ended)
		store = lost.take(in)
	})
	for running := true; running; {
		select {
		case <-ended:
			running = false
		case <-time.After(300 * time.Millisecond):
			during = append(during, lost.consumeOne(name))
		}
	}
	backup.Wait()
	require.NotNil(t, store)
	rest := lost.collect(name, len(all)-1-len(during))
	require.ElementsMatch(t, all, slices.Concat([]string{before}, during, rest), "a backup makes no repeats")
	lost.stop()

	c := lost.another(1, 3)
	require.Empty(t, c.restore(store, takeOver))
	time.Sleep(settle)
	got := bodiesOf(c.drain(name))
	want := slices.DeleteFunc(all, func(body string) bool {
		return body == before || slices.Contains(during, body) && !slices.Contains(got, body)
	})
	if require.ElementsMatch(t, want, got); isFIFO(name) {
		requireInOrder(t, want, got)
	}
}

// consumeOne waits for a message, and deletes it.
func (c *cluster) consumeOne(name string) string {
	var got []message
	c.await("a message comes", func() bool {
		got = c.receive(name, 1, 30)
		return len(got) > 0
	})
	c.sqs("DeleteMessage", name, document{"ReceiptHandle": got[0].ReceiptHandle})
	return got[0].Body
}

// beforeRecords calls a function before each page of the catalog is read.
type beforeRecords struct {
	metadata.Caller
	do func()
}

// Call asks a metadata host.
func (b beforeRecords) Call(ctx context.Context, address string, m rpc.Method, body []byte) ([]byte, error) {
	if m == metadata.MethodRecords {
		b.do()
	}
	return b.Caller.Call(ctx, address, m, body)
}

func TestAQueueThatMigratesAfterItsCaptureIsSaved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost := newCluster(t, 1, 2).withRoot()
		lost.create("orders.fifo")
		lost.send("orders.fifo", numbered(3*openMax)...)
		in, to := lost.installation(), 1-lost.record("orders.fifo").Slots[0]
		in.Catalog = metadata.NewClient(in.Host, beforeRecords{lost.client(in.Host), func() {
			lost.migrate("orders.fifo", to)
		}}, metadata.At(metadataAt))
		store := lost.take(in)
		require.Equal(t, []uint16{to}, lost.record("orders.fifo").Slots)

		c := lost.another(1, 1)
		require.Empty(t, c.restore(store, takeOver))
		requireInOrder(t, numbered(3*openMax), bodiesOf(c.drain("orders.fifo")))
	})
}
