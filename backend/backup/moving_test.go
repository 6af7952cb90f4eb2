package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/msgpack"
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

// grow gives a queue another partition, and splits it from a given one if the queue needs that.
func (c *cluster) grow(name string, partition uint16) {
	c.t.Helper()
	err := metadata.ErrPreparing
	for errors.Is(err, metadata.ErrPreparing) {
		err = c.catalog.Grow(c.soon(), account, name, partition, 0)
	}
	require.NoError(c.t, err)
}

// The halves of a split share their segments. They are split again, migrate to another host, and are backed up.
func TestAQueueGrowsWithABacklogOnDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const name = "orders.fifo"
		lost := newCluster(t, 2, 2).withRoot()
		lost.create(name, "ChasquiPartitions", "1", "DeduplicationScope", "messageGroup")
		var bodies []string
		for i := range 24 * openMax {
			bodies = append(bodies, fmt.Sprintf("g%d:%04d", i%16, i))
		}
		for i, parent := range []uint16{0, 1, 0} {
			lost.send(name, bodies[i*8*openMax:][:8*openMax]...)
			time.Sleep(time.Second) // until most of them are on disk
			lost.grow(name, parent)
			time.Sleep(time.Second)
			lost.migrate(name, 1-lost.record(name).Slots[0])
		}
		time.Sleep(time.Minute) // for sweeps, which must keep the segments of the partitions that have stayed
		store := lost.take(lost.installation())
		requireInOrder(t, bodies, lost.collect(name, len(bodies)))

		_, c := lost.lose()
		require.Empty(t, c.restore(store, takeOver))
		requireInOrder(t, bodies, c.collect(name, len(bodies)))
	})
}

// Programs create their queues at each start, with the number of partitions that these had at first.
func TestAQueueThatHasGrownIsTheSameQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost := newCluster(t, 1, 2).withRoot()
		queues := map[string][]string{
			"orders":      {"ChasquiPartitions", "1"},
			"orders.fifo": {"ChasquiPartitions", "1", "DeduplicationScope", "messageGroup"},
		}
		var bodies []string
		for i := range 8 * openMax {
			bodies = append(bodies, fmt.Sprintf("g%d:%03d", i%16, i))
		}
		for name, attributes := range queues {
			lost.create(name, attributes...)
			for _, partition := range []uint16{0, 1, 0} {
				lost.grow(name, partition)
			}
			lost.send(name, bodies[:len(bodies)-16]...)
			lost.migrate(name, 1-lost.record(name).Slots[0])
		}
		store, c := lost.lose()
		require.Empty(t, c.restore(store, takeOver))
		for name, attributes := range queues {
			c.create(name, attributes...)
			require.Len(t, c.record(name).Slots, 4)
			c.send(name, bodies[len(bodies)-16:]...)
			c.migrate(name, 1-c.record(name).Slots[0])
		}
		require.ElementsMatch(t, bodies, c.collect("orders", len(bodies)))
		requireInOrder(t, bodies, c.collect("orders.fifo", len(bodies)))
	})
}

// A topic feeds its queue during the backup, and a consumer deletes. Either the queue or the subscription is captured
// late.
func TestWhatATopicFeedsDuringABackupComesBackOnce(t *testing.T) {
	for _, kind := range []string{"", ".fifo"} {
		for late, what := range []string{"queue", "subscription"} {
			t.Run(what+kind+" is late", func(t *testing.T) {
				if testing.Short() && (kind == ".fifo") != (what == "subscription") {
					t.Skip("-short runs each kind of queue once, and each late capture once")
				}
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

// atRecords changes how a page of the catalog is read.
type atRecords struct {
	metadata.Caller
	read func(usual func() ([]byte, error)) ([]byte, error)
}

// Call asks a metadata host.
func (a atRecords) Call(ctx context.Context, address string, m rpc.Method, body []byte) ([]byte, error) {
	usual := func() ([]byte, error) { return a.Caller.Call(ctx, address, m, body) }
	if m == metadata.MethodRecords {
		return a.read(usual)
	}
	return usual()
}

// takeReading makes a backup that reads the pages of the catalog with a function.
func (c *cluster) takeReading(read func(usual func() ([]byte, error)) ([]byte, error)) Store {
	in := c.installation()
	in.Catalog = metadata.NewClient(in.Host, atRecords{c.client(in.Host), read}, metadata.At(metadataAt))
	return c.take(in)
}

func TestATopicThatIsMadeBetweenTwoPagesIsLeftOutWhole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost := newCluster(t, 1, 1).withRoot()
		lost.feed("news", "orders")
		store := lost.takeReading(func(usual func() ([]byte, error)) ([]byte, error) {
			var page metadata.RecordsResponse
			answer, err := usual()
			require.NoError(t, err)
			require.NoError(t, msgpack.Decode(answer, &page))
			page.Queues = slices.DeleteFunc(page.Queues, func(q *catalog.Queue) bool {
				return q.Name == catalog.TopicRecord("news") // its place was on a page that had been read
			})
			return msgpack.Encode(&page), nil
		})
		c := lost.another(1, 1)
		require.Empty(t, c.restore(store, takeOver))
		require.Len(t, c.records(), 1)
	})
}

func TestAQueueThatMigratesAfterItsCaptureIsSaved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost := newCluster(t, 1, 2).withRoot()
		lost.create("orders.fifo")
		lost.send("orders.fifo", numbered(3*openMax)...)
		to := 1 - lost.record("orders.fifo").Slots[0]
		store := lost.takeReading(func(usual func() ([]byte, error)) ([]byte, error) {
			lost.migrate("orders.fifo", to)
			return usual()
		})
		require.Equal(t, []uint16{to}, lost.record("orders.fifo").Slots)

		c := lost.another(1, 1)
		require.Empty(t, c.restore(store, takeOver))
		requireInOrder(t, numbered(3*openMax), bodiesOf(c.drain("orders.fifo")))
	})
}
