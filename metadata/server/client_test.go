package server

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/rpc"

	"github.com/stretchr/testify/require"
)

func createOf(name string, given ...string) metadata.CreateRequest {
	return metadata.CreateRequest{Account: "111122223333", Name: name, Given: given,
		Attributes: catalog.Attributes{DelaySeconds: 5}}
}

func TestClientLifeOfAQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.ready()
		client, ctx := c.client(), t.Context()
		q, err := client.CreateQueue(ctx, createOf("q", "DelaySeconds"))
		require.NoError(t, err)
		require.Equal(t, 5, q.Attributes.DelaySeconds)
		require.Equal(t, 30, q.Attributes.VisibilityTimeout)

		_, err = client.CreateQueue(ctx, metadata.CreateRequest{Account: "111122223333", Name: "q",
			Given: []string{"DelaySeconds"}})
		var exists *metadata.QueueExistsError
		require.ErrorAs(t, err, &exists)
		require.ErrorIs(t, err, metadata.ErrQueueExists)
		require.Equal(t, "DelaySeconds", exists.Attribute)

		changed, err := client.SetAttributes(ctx, metadata.SetRequest{Account: "111122223333", Name: "q",
			Given:      []string{"VisibilityTimeout"},
			Attributes: catalog.Attributes{VisibilityTimeout: 1}, Tags: map[string]string{"a": "b"}})
		require.NoError(t, err)
		require.Greater(t, changed.Version, q.Version)
		got, err := client.GetQueue(ctx, "111122223333", "q")
		require.NoError(t, err)
		require.Equal(t, readAtItsVersion(changed), got)

		_, err = client.SetAttributes(ctx, metadata.SetRequest{Account: "111122223333", Name: "q",
			Given: []string{"FifoQueue"}, Attributes: catalog.Attributes{FifoQueue: true}})
		var invalid *metadata.InvalidAttributeError
		require.ErrorAs(t, err, &invalid)
		require.ErrorIs(t, err, metadata.ErrInvalidAttribute)

		_, err = client.MarkPurged(ctx, "111122223333", "q")
		require.NoError(t, err)
		_, err = client.MarkPurged(ctx, "111122223333", "q")
		require.ErrorIs(t, err, metadata.ErrPurgeInProgress)

		last, err := client.Delete(ctx, metadata.DeleteRequest{Account: "111122223333", Name: "q"})
		require.NoError(t, err)
		require.Equal(t, q.Slots, last.Slots)
		_, err = client.GetQueue(ctx, "111122223333", "q")
		require.ErrorIs(t, err, metadata.ErrNoSuchQueue)
		_, err = client.CreateQueue(ctx, createOf("q"))
		require.ErrorIs(t, err, metadata.ErrDeletedRecently)
		_, err = client.CreateQueue(ctx, createOf(""))
		require.ErrorIs(t, err, metadata.ErrInvalidRequest)
	})
}

func TestClientLists(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		c.ready()
		client := c.client()
		for i := range 5 {
			_, err := client.CreateQueue(t.Context(), createOf(fmt.Sprintf("q%d", i)))
			require.NoError(t, err)
		}
		var all []string
		after := ""
		for pages := 1; ; pages++ {
			names, next, err := client.ListQueues(t.Context(), "111122223333", "q", after, 2)
			require.NoError(t, err)
			all = append(all, names...)
			if after = next; next == "" {
				require.Equal(t, 3, pages)
				break
			}
		}
		require.Equal(t, []string{"q0", "q1", "q2", "q3", "q4"}, all)

		const arn = "arn:aws:sqs:r:111122223333:q0"
		for _, name := range []string{"q2", "q3", "q4"} {
			_, err := client.SetAttributes(t.Context(), metadata.SetRequest{Account: "111122223333", Name: name,
				Given:      []string{"RedrivePolicy"},
				Attributes: catalog.Attributes{RedrivePolicy: `{"deadLetterTargetArn":"` + arn + `","maxReceiveCount":3}`}})
			require.NoError(t, err)
		}
		names, next, err := client.ListSources(t.Context(), "111122223333", "q0", "", 2)
		require.NoError(t, err)
		require.Equal(t, []string{"q2", "q3"}, names)
		names, next, err = client.ListSources(t.Context(), "111122223333", "q0", next, 2)
		require.NoError(t, err)
		require.Equal(t, []string{"q4"}, names)
		require.Empty(t, next)
		names, _, err = client.ListSources(t.Context(), "111122223333", "q", "", 2)
		require.NoError(t, err)
		require.Empty(t, names)
		names, _, err = client.ListSources(t.Context(), "111122223333", "", "", 9)
		require.NoError(t, err)
		require.Equal(t, []string{"q2", "q3", "q4"}, names, "of all dead-letter queues")

		push := metadata.SetRequest{Account: "111122223333", Name: "q1", Given: []string{"PushUrl"},
			Attributes: catalog.Attributes{PushUrl: "http://shop/"}}
		for _, push.Name = range []string{"q1", "q3"} {
			_, err := client.SetAttributes(t.Context(), push)
			require.NoError(t, err)
		}
		pushed, err := client.ListPushed(t.Context())
		require.NoError(t, err)
		require.Equal(t, []metadata.QueueKey{{Account: "111122223333", Name: "q1"}, {Account: "111122223333", Name: "q3"}},
			pushed)

		// A change that depends on a version is refused if another change came first.
		q, err := client.GetQueue(t.Context(), "111122223333", "q1")
		require.NoError(t, err)
		change := metadata.SetRequest{Account: "111122223333", Name: "q1", IfVersion: q.Version, Given: []string{"Policy"},
			Attributes: catalog.Attributes{Policy: "{}"}}
		_, err = client.SetAttributes(t.Context(), change)
		require.NoError(t, err)
		_, err = client.SetAttributes(t.Context(), change)
		require.ErrorIs(t, err, metadata.ErrConflict)
	})
}

// TestClientFollowsTheLeader counts the calls. The first request follows one hint, and later ones go to the leader
// directly.
func TestClientFollowsTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.set(func() { c.leader = 2 })
		c.ready()
		client := c.client()
		c.takeCalls()
		get := func() {
			_, err := client.GetQueue(t.Context(), "1", "none")
			require.ErrorIs(t, err, metadata.ErrNoSuchQueue)
		}
		start := c.host.Clock.Now()
		get()
		require.Equal(t, []string{"meta-0:1 21", "meta-2:1 21"}, c.takeCalls())
		require.Zero(t, node.Since(c.host.Clock, start), "a hint is followed at once")
		get()
		require.Equal(t, []string{"meta-2:1 21"}, c.takeCalls())
		// The leader dies and another is elected.
		c.set(func() { c.leader, c.down[metaAddress(2)] = 0, true })
		get()
		calls := c.takeCalls()
		require.Equal(t, "meta-2:1 21", calls[0])
		require.Equal(t, "meta-0:1 21", calls[len(calls)-1])
		get()
		require.Equal(t, []string{"meta-0:1 21"}, c.takeCalls())
	})
}

// TestReadsAreLinearizable reads from a host that has just won an election, and has not yet applied all committed
// entries.
func TestReadsAreLinearizable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.ready()
		client := c.client()
		q, err := client.CreateQueue(t.Context(), createOf("q"))
		require.NoError(t, err)
		c.set(func() { c.leader = 1 })
		got, err := client.GetQueue(t.Context(), "111122223333", "q")
		require.NoError(t, err)
		require.Equal(t, readAtItsVersion(q), got)
		c.set(func() { c.leader = 2 })
		names, _, err := client.ListQueues(t.Context(), "111122223333", "", "", 10)
		require.NoError(t, err)
		require.Equal(t, []string{"q"}, names)
	})
}

// TestARetryGetsTheLostAnswer loses the answer to each kind of change. The retry must get the answer of the first
// attempt.
func TestARetryGetsTheLostAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.ready()
		client := c.client()
		lose := func() { c.set(func() { c.loseNext = 2 }) }
		lose()
		q, err := client.CreateQueue(t.Context(), createOf("q", "DelaySeconds"))
		require.NoError(t, err)
		lose()
		purged, err := client.MarkPurged(t.Context(), "111122223333", "q")
		require.NoError(t, err)
		require.Equal(t, q.Version+1, purged.Version)
		lose()
		_, err = client.Delete(t.Context(), metadata.DeleteRequest{Account: "111122223333", Name: "q"})
		require.NoError(t, err)
	})
}

func TestOutcomesAtTheDeadline(t *testing.T) {
	for _, test := range []struct {
		name  string
		spoil func(c *cluster)
		want  error
		not   error
	}{
		{"no host is reachable", func(c *cluster) {
			for i := range c.servers {
				c.down[metaAddress(i)] = true
			}
		}, metadata.ErrUnavailable, metadata.ErrUnknownOutcome},
		{"no leader", func(c *cluster) { c.leader = -1 }, metadata.ErrUnavailable, metadata.ErrUnknownOutcome},
		{"answers are lost", func(c *cluster) { c.loseNext = 1 << 30 }, metadata.ErrUnknownOutcome, metadata.ErrUnavailable},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, nil)
				c.ready()
				c.set(func() { test.spoil(c) })
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				_, err := c.client().CreateQueue(ctx, createOf("q"))
				require.ErrorIs(t, err, test.want)
				require.NotErrorIs(t, err, test.not)
				require.ErrorIs(t, err, context.DeadlineExceeded)
			})
		})
	}
}

// TestAnUnknownOutcomeIsNotCalledUndone loses one answer, and after that no host can be reached. The change may have
// taken effect, so the error must not say that it has not.
func TestAnUnknownOutcomeIsNotCalledUndone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		c.ready()
		c.set(func() { c.loseNext = 1 })
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		client := metadata.NewClient(c.host, afterFirst{c}, metadata.At(metaAddress(0)))
		_, err := client.CreateQueue(ctx, createOf("q"))
		require.ErrorIs(t, err, metadata.ErrUnknownOutcome)
	})
}

// afterFirst lets one call through.
type afterFirst struct{ c *cluster }

func (a afterFirst) Call(ctx context.Context, address string, m rpc.Method, body []byte) ([]byte, error) {
	defer a.c.set(func() { a.c.down[address] = true })
	return a.c.Call(ctx, address, m, body)
}

// TestCreateWaitsForSlots checks that a cluster which is starting answers that it is unavailable, and not with
// another error.
func TestCreateWaitsForSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		created := make(chan error)
		go func() {
			_, err := c.client().CreateQueue(t.Context(), createOf("q"))
			created <- err
		}()
		synctest.Wait()
		c.ready()
		require.NoError(t, <-created)
	})
}

// A metadata host that has just started knows of no slot yet. A client that queries all slots must still learn of every
// slot.
func TestTheNumberOfSlotsIsNeverOld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, nil)
		c.ready()
		topology, err := metadata.NewClient(c.host, c, metadata.At(metaAddress(1))).Topology(t.Context())
		require.NoError(t, err)
		require.Empty(t, topology.Slots)
		slots, err := metadata.NewClient(c.host, c, metadata.At(metaAddress(1), metaAddress(0))).Slots(t.Context())
		require.NoError(t, err)
		require.Len(t, slots, DefaultConfig().Slots)
	})
}

// readAtItsVersion returns a record as a lookup returns it while it is the latest change of the catalog.
func readAtItsVersion(q *catalog.Queue) *catalog.Queue {
	read := *q
	read.AsOf = q.Version
	return &read
}
