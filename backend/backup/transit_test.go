package backup

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/peek"
	"chasqui/frontend/protocol"
)

const transitSource, transitTarget = "dead.fifo", "orders.fifo"

// takeOldest takes the oldest messages of a queue that are in the state of the take.
func (c *cluster) takeOldest(name string, count int, take peek.Take) {
	c.t.Helper()
	var page peek.Page
	c.inspect(protocol.ScanAction, name, peek.Scan{Filter: peek.Filter{State: take.State}, Limit: count}, &page)
	require.Len(c.t, page.Messages, count)
	for _, m := range page.Messages {
		take.Addresses = append(take.Addresses, m.Address)
	}
	var taken peek.Taken
	c.inspect(protocol.TakeAction, name, take, &taken)
	for _, outcome := range taken.Outcomes {
		require.Equal(c.t, peek.Done, outcome.Status, outcome.Reason)
	}
}

// interruptMove makes a backup in which 45 messages of a queue have reached the take's target, and 15 are in transit.
func (c *cluster) interruptMove(from string, take peek.Take) (want []string, store Store, next *cluster) {
	want = numbered(60)
	c.send(from, want...)
	if take.State == peek.Deleted {
		c.takeOldest(from, len(want), peek.Take{Action: peek.Delete})
	}
	c.takeOldest(from, 45, take)
	time.Sleep(time.Second) // most of them go to disk
	c.transfersFail.Store(true)
	c.takeOldest(from, 15, take)
	store, next = c.lose()
	return want, store, next
}

func TestMessagesInTransitAreRestoredAfterTheirGroup(t *testing.T) {
	for name, c := range map[string]struct {
		slots int
		from  string
		state peek.State
	}{
		"redrive in one slot":        {1, transitSource, peek.Visible},
		"redrive between slots":      {2, transitSource, peek.Visible},
		"replay to another queue":    {2, transitSource, peek.Deleted},
		"replay to the queue itself": {1, transitTarget, peek.Deleted},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				lost := newCluster(t, 1, c.slots).withRoot()
				lost.create(transitSource, "ChasquiKeepDeleted", "3600")
				lost.create(transitTarget, "ChasquiKeepDeleted", "3600")
				want, store, next := lost.interruptMove(c.from, peek.Take{Action: peek.Move, State: c.state, To: transitTarget})

				done, err := next.installation().Restore(t.Context(), store, RestoreOptions{TakeOver: true, Early: true})
				require.NoError(t, err)
				require.EqualValues(t, len(want), done.Messages)
				time.Sleep(identityLag)
				requireInOrder(t, want, next.collect(transitTarget, len(want)))
			})
		})
	}
}

func TestAResumedRestoreStoresNoMessageInTransitTwice(t *testing.T) {
	for name, c := range map[string]struct{ byLevel13, secondPass bool }{
		"begun by a release with one pass": {byLevel13: true},
		"interrupted between the passes":   {},
		"interrupted after the passes":     {secondPass: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				lost := newCluster(t, 1, 1).withRoot()
				lost.create(transitSource)
				lost.create(transitTarget)
				move := peek.Take{Action: peek.Move, State: peek.Visible, To: transitTarget}
				want, store, next := lost.interruptMove(transitSource, move)

				r := &restoring{Installation: next.installation(), choices: takeOver, filling: map[uint64]bool{}}
				require.NoError(t, r.prepare(t.Context(), store))
				for _, q := range r.backup.queues {
					r.filling[q.ID] = true
				}
				if c.byLevel13 {
					clear(r.backup.transitTargets)
				}
				steps := []func(context.Context) error{r.begin, r.bringAll, r.restoreSlots}
				if c.secondPass {
					steps = append(steps, r.restoreInTransit)
				}
				for _, step := range steps {
					require.NoError(t, step(t.Context()))
				}

				require.Empty(t, next.restore(store, RestoreOptions{TakeOver: true, Again: true}))
				got := next.collect(transitTarget, len(want))
				require.ElementsMatch(t, want, got)
				if !c.byLevel13 {
					requireInOrder(t, want, got)
				}
			})
		})
	}
}
