package server

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/budget"
	"chasqui/backend/queue"
	"chasqui/node/health"
)

// hold receives all messages, and deletes none.
func (w *shortage) hold(id uint64, visibility time.Duration) (held []queue.Message) {
	for got := w.take(id, visibility); len(got) > 0; got = w.take(id, visibility) {
		held = append(held, got...)
	}
	return held
}

// Each backlog has three times the limit of memory.
func TestBodiesWaitOnTheDiskInEveryState(t *testing.T) {
	const messages, size = 240, 100 << 10
	log := queue.LogSettings{Queue: 1, RetentionMs: queue.RetentionMsMax}
	for name, shape := range map[string]struct {
		settings queue.Settings
		like     queue.Send
	}{
		"plain":        {},
		"tenant":       {like: queue.Send{Group: "t"}},
		"brief delay":  {like: queue.Send{DelayMs: 10_000}},
		"delay":        {like: queue.Send{DelayMs: 60_000, Group: "t"}},
		"deferred":     {queue.Settings{Flow: queue.Flow{MaxDelayMs: 3600_000}}, queue.Send{DelayMs: 60_000}},
		"log":          {settings: queue.Settings{Log: log}},
		"at most once": {queue.Settings{Delivery: queue.AtMostOnce}, queue.Send{DelayMs: 60_000, Group: "t"}},
	} {
		t.Run(name, func(t *testing.T) {
			if testing.Short() && name != "delay" {
				t.Skip("each backlog has 24 MB, so -short runs a sample")
			}
			inShortage(t, func(t *testing.T, w *shortage) {
				w.create(1, shape.settings)
				require.Equal(t, messages, w.fill(1, messages, size, shape.like))
				w.requireContained()
				time.Sleep(time.Duration(shape.like.DelayMs+5000) * time.Millisecond)
				require.Len(t, w.hold(1, 30*time.Second), messages)
				w.requireContained()
				if shape.settings.Delivery != queue.AtMostOnce {
					time.Sleep(30 * time.Second)
					require.Equal(t, messages, w.drain(1))
				}
			})
		})
	}
}

// The headers alone would not fit into memory.
func TestAQuietTenantPassesABacklogOnTheDisk(t *testing.T) {
	inShortage(t, func(t *testing.T, w *shortage) {
		w.create(1, queue.Settings{})
		require.Equal(t, 20_000, w.flood(1, 20_000, queue.Send{Group: "noisy"}))
		require.Equal(t, 20_000, w.flood(1, 20_000, queue.Send{Group: "second", DelayMs: 30_000}))
		time.Sleep(35 * time.Second)
		for range 8 {
			require.Len(t, w.take(1, time.Hour), 10)
		}
		w.fill(1, 1, 10, queue.Send{Group: "quiet"})
		require.Equal(t, "quiet", w.take(1, time.Hour)[0].Group)
		served := map[string]int{}
		for range 200 {
			for _, m := range w.take(1, time.Hour) {
				served[m.Group]++
			}
		}
		require.InDelta(t, 1000, served["second"], 100, "noisy tenants take turns")
		w.requireContained()
	})
}

// One segment of each tenant would not fit into memory.
func TestTenantsAtTheirConcurrencyHoldUpNoOthers(t *testing.T) {
	inShortage(t, func(t *testing.T, w *shortage) {
		const tenants, each = 60, 600
		w.create(1, queue.Settings{Flow: queue.Flow{GroupInFlightMax: 1}})
		for i := range tenants {
			require.Equal(t, each, w.flood(1, each, queue.Send{Group: fmt.Sprint(i)}))
		}
		last := map[string]uint64{}
		rounds := 200
		if testing.Short() {
			rounds = 20
		}
		for range rounds {
			held := w.hold(1, time.Hour)
			require.Equal(t, tenants, len(held))
			for _, m := range held {
				require.Greater(t, m.Seq, last[m.Group])
				last[m.Group] = m.Seq
			}
			w.delete(1, held)
		}
		w.requireContained()
	})
}

func TestFIFOFindsAGroupBehindLargeMessages(t *testing.T) {
	inShortage(t, func(t *testing.T, w *shortage) {
		w.create(1, queue.Settings{FIFO: true})
		require.Equal(t, 300, w.fill(1, 300, 100<<10, queue.Send{Group: "locked"}))
		w.fill(1, 1, 10, queue.Send{Group: "free"})
		require.Len(t, w.hold(1, time.Hour), 11)
		require.Empty(t, w.problem(health.DeliveryWaits))

		require.Equal(t, 10_000, w.flood(1, 10_000, queue.Send{Group: "locked"}))
		for range 10 {
			require.Empty(t, w.take(1, time.Hour))
		}
		require.Regexp(t, "messages of 1/q1 .* no more message headers fit", w.problem(health.DeliveryWaits))
		w.requireContained()
	})
}

func TestConsumedLogsLeaveTheMemory(t *testing.T) {
	inShortage(t, func(t *testing.T, w *shortage) {
		for id := uint64(1); id <= 30; id++ {
			w.create(id, queue.Settings{Log: queue.LogSettings{Queue: id, RetentionMs: queue.RetentionMsMax}})
			require.Equal(t, 9, w.fill(id, 9, 60<<10, queue.Send{}), id)
			require.Equal(t, 9, w.drain(id))
		}
		w.requireContained()
	})
}

func TestAFewOldMessagesDoNotKeepTheirSegments(t *testing.T) {
	inShortage(t, func(t *testing.T, w *shortage) {
		w.create(1, queue.Settings{})
		require.Equal(t, 1000, w.fill(1, 1000, 16<<10, queue.Send{}))
		w.delete(1, slices.DeleteFunc(w.hold(1, 30*time.Second), func(m queue.Message) bool { return m.Seq%10 == 0 }))
		time.Sleep(30 * time.Second)
		w.server.CheckMemory()
		require.Less(t, w.server.budget.Largest(budget.OnDisk, 1)[0].Stored, int64(4<<20))
		require.Equal(t, 100, w.drain(1))
	})
}

func TestABacklogDrainsFarAboveTheLimit(t *testing.T) {
	inShortage(t, func(t *testing.T, w *shortage) {
		w.create(1, queue.Settings{})
		require.Equal(t, 100, w.fill(1, 100, 100<<10, queue.Send{}))
		w.server.budget.NewSource().Report(1<<30, nil) // as after a restart with a lower limit
		require.Equal(t, 100, w.drain(1))
	})
}

// flood is fill for many empty messages.
func (w *shortage) flood(id uint64, n int, like queue.Send) int {
	for i := 0; i < n; i += queue.BatchMax {
		sends := slices.Repeat([]queue.Send{like}, queue.BatchMax)
		for k := range sends {
			w.sent++
			sends[k].DedupID = fmt.Sprint(w.sent)
		}
		if _, err := w.at(id, queue.Command{Kind: queue.KindSend, Sends: sends}, 0); err != nil {
			return i
		}
	}
	return n
}
