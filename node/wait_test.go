package node_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node"
	"chasqui/node/nodetest"
)

func TestPeriodicWorkIsDueTogether(t *testing.T) {
	clock := nodetest.RealHost(t).Clock
	synctest.Test(t, func(*testing.T) {
		time.Sleep(node.UntilAligned(clock, time.Second) + 300*time.Millisecond)
		require.Equal(t, 700*time.Millisecond, node.UntilAligned(clock, time.Second))
		time.Sleep(300 * time.Millisecond)
		require.Equal(t, 1400*time.Millisecond, node.UntilAligned(clock, time.Second),
			"less than half an interval would be too soon")
		time.Sleep(1400 * time.Millisecond)
		require.Equal(t, time.Second, node.UntilAligned(clock, time.Second))
		time.Sleep(node.UntilAligned(clock, 10*time.Second))
		require.Equal(t, time.Now().Round(10*time.Second), time.Now().Round(0))
	})
}

func TestWorkWithOtherIntervalsIsDueAtOtherTimes(t *testing.T) {
	clock := nodetest.RealHost(t).Clock
	var turns []time.Time
	for _, ms := range []time.Duration{200, 500, 1000, 2000, 10_000} {
		synctest.Test(t, func(*testing.T) { // each begins at the same time
			for end := time.Now().Add(time.Minute); time.Now().Before(end); turns = append(turns, time.Now()) {
				time.Sleep(node.UntilAligned(clock, ms*time.Millisecond))
			}
		})
	}
	slices.SortFunc(turns, time.Time.Compare)
	for i := range turns[1:] {
		require.Greater(t, turns[i+1].Sub(turns[i]), 10*time.Millisecond)
	}
}

func TestWaitForEndsWithTheEventTheTimeOrTheContext(t *testing.T) {
	clock := nodetest.RealHost(t).Clock
	synctest.Test(t, func(t *testing.T) {
		start, event := time.Now(), make(chan struct{})
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		require.False(t, node.WaitFor(ctx, clock, event, time.Second))
		require.Equal(t, time.Second, time.Since(start))

		time.AfterFunc(time.Second, func() { event <- struct{}{} })
		require.True(t, node.WaitFor(ctx, clock, event, time.Hour))
		require.False(t, node.WaitFor(ctx, clock, event, time.Hour))
		require.Equal(t, 3*time.Second, time.Since(start))
	})
}
