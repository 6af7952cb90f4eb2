package budget

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
)

const mib = 1 << 20

func report(s *Source, holdings []queue.Holding) {
	var used int64
	for i := range holdings {
		used += holdings[i].Memory
	}
	s.Report(used, holdings)
}

// Drawn queues take all that they can get, one after the other or in turns.
func TestGreedyQueuesLeaveRoomForSmallQueues(t *testing.T) {
	seeds := uint64(40)
	if testing.Short() {
		seeds = 8
	}
	for seed := range seeds {
		random := rand.New(rand.NewPCG(seed, 0))
		limit, accounts := int64(16*mib<<random.IntN(10)), 1+random.IntN(5)
		h := New(limit)
		source := h.NewSource()
		holdings := []queue.Holding{{Queue: 1, Account: "0", Memory: 100}, {Queue: 2, Account: "other", Memory: 100}}
		for i := range 1 << random.IntN(8) {
			holdings = append(holdings, queue.Holding{Queue: uint64(3 + i), Account: fmt.Sprint(i % accounts)})
		}
		request, turn := min(limit/2000, mib), 1<<random.IntN(16)
		for grew := true; grew; {
			grew = false
			for i := 2; i < len(holdings); i++ {
				for n := 0; n < turn && h.Plan().add.share(holdings[i].Queue).Fits(request); n++ {
					holdings[i].Memory, grew = holdings[i].Memory+request, true
					report(source, holdings)
				}
			}
		}
		h.Refresh()
		require.True(t, h.Load().Full(), "seed %d", seed)
		require.Less(t, h.Used(), limit+min(limit/3, adding.overdraft(limit)), "seed %d", seed)
		require.True(t, h.Plan().add.share(1).Fits(1000), "seed %d", seed)
		require.True(t, h.Plan().add.share(2).Fits(100_000), "seed %d", seed)
	}
}

func TestAnAccountGainsNothingByManyQueues(t *testing.T) {
	h := New(100 * mib)
	holdings := []queue.Holding{{Queue: 1, Account: "modest", Memory: 10 * mib}}
	for i := range uint64(85) {
		holdings = append(holdings, queue.Holding{Queue: 2 + i, Account: "greedy", Memory: mib})
	}
	report(h.NewSource(), holdings)
	require.True(t, h.Plan().add.share(1).Fits(mib), "although it is the largest queue")
	require.False(t, h.Plan().add.share(2).Fits(1))
}

func TestTheOverdraftEnds(t *testing.T) {
	for _, c := range []struct {
		limit, held int64
		small       bool
	}{
		{16 * mib, 47 * mib, true}, {16 * mib, 48 * mib, false}, {128 * mib, 191 * mib, true}, {128 * mib, 192 * mib, false},
		{1024 * mib, 1151 * mib, true}, {1024 * mib, 1152 * mib, false}, {0, 1 << 40, true},
	} {
		h := New(c.limit)
		report(h.NewSource(), []queue.Holding{{Queue: 1, Memory: c.held}, {Queue: 2}})
		require.Equal(t, c.limit == 0, h.Plan().add.share(1).Fits(1), c)
		require.Equal(t, c.small, h.Plan().add.share(2).Fits(1), c)
	}
}

func TestPartitionsAndConsumerGroupsCountTogether(t *testing.T) {
	h := New(100 * mib)
	first, second := h.NewSource(), h.NewSource()
	holdings := []queue.Holding{{Queue: 2, Log: 1, Name: "reader", Memory: 47 * mib}, {Queue: 1, Log: 1, Name: "log"}}
	report(first, holdings)
	report(second, holdings)
	require.False(t, h.Plan().add.share(1).Fits(1))
	require.Equal(t, []queue.Holding{{Queue: 1, Name: "log", Memory: 94 * mib}}, h.table.largest(InMemory, 3))
	require.Equal(t, []queue.Holding{{Queue: 2, Name: "reader", Memory: 94 * mib}}, h.Largest(InMemory, 3))
	second.Close()
	report(second, holdings)
	require.EqualValues(t, 47*mib, h.Used())
}

func TestTheDebtOfADeletedSubscriptionEnds(t *testing.T) {
	o, other, now := Overdraft{}, queue.PartitionID{Queue: 2}, time.Now()
	require.True(t, o.Take(queue.PartitionID{Queue: 1}, OverdraftBytes, now))
	require.False(t, o.Take(other, 1, now.Add(debtKeep)))
	require.True(t, o.Take(other, 1, now.Add(debtKeep+time.Second)))
}
