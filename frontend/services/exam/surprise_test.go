package exam

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOfTenMessagesInARowEachKindHasOne(t *testing.T) {
	for _, promise := range []Promise{Standard, OneAtATime, FIFO} {
		for seed := range uint64(100) {
			met := map[Surprise]int{}
			for number := uint64(11); number <= 20; number++ {
				met[surpriseOf(seed, "orders", promise, number)]++
			}
			for _, kind := range surprisesOf(promise) {
				require.Equal(t, 1, met[kind], "%v with seed %d", kind, seed)
			}
		}
	}
}

// TestASeedMeansTheSameEverywhere has choices that were written down. With other ones, the seed of an old report would
// show something else.
func TestASeedMeansTheSameEverywhere(t *testing.T) {
	choices := func(seed uint64, queue string, promise Promise) (chosen []Surprise) {
		for number := range uint64(10) {
			chosen = append(chosen, surpriseOf(seed, queue, promise, number+1))
		}
		return chosen
	}
	require.Equal(
		t, []Surprise{Copy, Overtaken, None, None, None, FailedEntry, Outage, None, LostReceive, None},
		choices(7, "orders", Standard),
	)
	require.NotEqual(t, choices(7, "orders", Standard), choices(8, "orders", Standard))
	require.NotEqual(t, choices(7, "orders", Standard), choices(7, "bills", Standard))
}
