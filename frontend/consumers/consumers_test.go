package consumers

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/node/nodetest"
)

// slots is a Hosts that remembers reports.
type slots struct {
	mu  sync.Mutex
	got []backend.ConsumersReport
}

func (s *slots) ReportConsumers(_ context.Context, r *backend.ConsumersReport) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.got = append(s.got, *r)
	return errors.New("nobody hears that it has arrived")
}

func (s *slots) reports() []backend.ConsumersReport {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.got)
}

func TestSlotsLearnWhatTheirConsumersDo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := nodetest.RealHost(t)
		host.Name = "frontend-1"
		to := &slots{}
		table := New(host, to)
		header := "header with a long rest, AKIA1"
		id := ID{Queue: 7, Key: header[len(header)-5:], Address: "10.0.0.1"}
		shop := table.Find(id, 2, "aws-sdk-go-v2/1 "+strings.Repeat("é", 300))
		idle := table.Find(ID{Queue: 7}, 2, "")
		require.False(t, shop.Matches(7, 3, "AKIA1"), "the partition has migrated")
		require.Same(t, shop, table.Find(id, 3, "another"))
		require.True(t, shop.Matches(7, 3, "AKIA1"))
		require.True(t, idle.Matches(7, 3, ""), "all consumers of the queue go with it")
		require.False(t, (*Consumer)(nil).Matches(7, 3, "AKIA1"))
		other := table.Find(ID{Queue: 8}, 1, "")

		time.Sleep(11 * time.Second)
		for range 12 {
			time.Sleep(10 * time.Second)
			shop.Receive(10, false, time.Now())
			shop.Receive(0, true, time.Now())
			shop.Delete(8, 3200, time.Now())
		}
		synctest.Wait()
		last := to.reports()
		last = last[len(last)-2:] // they come at the same time
		slices.SortFunc(last, func(a, b backend.ConsumersReport) int { return int(a.Slot) - int(b.Slot) })
		require.Equal(t, []uint16{1, 3}, []uint16{last[0].Slot, last[1].Slot})
		got := last[1].Found[0]
		require.LessOrEqual(t, len(got.Client), clientBytesMax)
		require.Equal(t, []any{"AKIA1", "10.0.0.1", uint64(7), "frontend-1"}, []any{got.Key, got.Address, got.Queue,
			last[1].Frontend})
		require.EqualValues(t, 110, got.Received)
		require.GreaterOrEqual(t, got.Recent.Over, lately/2)
		require.LessOrEqual(t, got.Recent.Over, lately+backend.ConsumersInterval)
		rounds := got.Recent.Received / 10
		require.Equal(t, backend.Work{
			Over: got.Recent.Over, Received: 10 * rounds, Deleted: 8 * rounds, Held: time.Duration(rounds) * 3200 *
				time.Millisecond,
			Receives: 2 * rounds, Idle: rounds,
		}, got.Recent)

		time.Sleep(keep - time.Minute)
		shop.Receive(1, false, time.Now())
		time.Sleep(2 * time.Minute)
		require.Len(t, table.Reports(), 1)
		require.False(t, other.Matches(8, 1, ""), "it is gone")
		host.Tasks.Stop()
	})
}

func TestTheTableIsBoundedWhateverConnects(t *testing.T) {
	host := nodetest.RealHost(t)
	table := New(host, &slots{})
	var first *Consumer
	for i := range 3 * consumersMax {
		c := table.Find(ID{Queue: 7, Address: fmt.Sprint(i)}, 0, "")
		if i == 0 {
			first = c
		}
		first.lastMs.Store(time.Now().Add(time.Minute).UnixMilli())
		require.LessOrEqual(t, len(table.known), consumersMax)
	}
	require.True(t, first.Matches(7, 0, ""), "it is heard again and again")
	require.Len(t, table.Reports()[0].Found, backend.ConsumersMax)
}

func TestManyQuietConsumersAreReportedLessOften(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		to := &slots{}
		table := New(nodetest.RealHost(t), to)
		for queue := range uint64(quietConsumersMin) {
			table.Find(ID{Queue: queue}, 0, "")
		}
		reportsWithin := func(intervals time.Duration) int {
			before := len(to.reports())
			time.Sleep(intervals * backend.ConsumersInterval)
			return len(to.reports()) - before
		}
		time.Sleep(2*lately + time.Second)
		require.Equal(t, 3, reportsWithin(12))
		require.Less(t, (quietSkipsMax+1)*backend.ConsumersInterval, backend.ConsumersKeep)
		table.Find(ID{}, 0, "").Receive(1, false, time.Now())
		require.Equal(t, 12, reportsWithin(12))
	})
}
