//go:build unix

package cpu

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node"
)

var garbage []byte

// This test and the next one fail if a version of Go changes what sweep.go relies on.
func TestEachSweepIsNoticedAtItsBeginning(t *testing.T) {
	const garbageBytes = 32 << 20
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	began := sweeps(t.Context())
	for range 3 {
		for range garbageBytes >> 10 {
			garbage = make([]byte, 1<<10)
		}
		over := make(chan struct{})
		go func() {
			defer close(over)
			runtime.GC()
		}()
		<-began
		require.Greater(t, pollNetwork(), uint64(garbageBytes/2), "most of the garbage is still there")
		<-over
	}
}

func TestAProcessWithOneThreadPollsAfterACycle(t *testing.T) {
	t.Setenv("GOMAXPROCS", "1") // FitCores leaves the number alone
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	tasks := node.NewTasks(t.Context())
	defer tasks.Stop()
	FitCores(tasks)
	// Nothing else stops the world in this test, apart from the collector.
	polls := func() (count uint64) {
		stops := []metrics.Sample{{Name: "/sched/pauses/total/other:seconds"}}
		metrics.Read(stops)
		for _, n := range stops[0].Value.Float64Histogram().Counts {
			count += n
		}
		return count
	}
	before := polls()
	require.Eventually(t, func() bool {
		runtime.GC()
		return polls() > before
	}, time.Minute, time.Millisecond)
}

func TestABusyThreadLooksAtTheNetwork(t *testing.T) {
	const rounds = 20
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	r, w, err := os.Pipe()
	require.NoError(t, err)
	defer r.Close()
	defer w.Close()
	var read atomic.Int64
	go func() {
		for _, err := r.Read(make([]byte, 1)); err == nil; _, err = r.Read(make([]byte, 1)) {
			read.Add(1)
		}
	}()
	atOnce := 0
	for round := range int64(rounds) {
		runtime.Gosched() // the reader waits
		_, err := w.Write([]byte{0})
		require.NoError(t, err)
		turns := 0
		for ; read.Load() == round; turns++ {
			pollNetwork()
			runtime.Gosched() // as the sweep does
		}
		if turns <= 3 {
			atOnce++
		}
	}
	require.Greater(t, atOnce, rounds/2)
}
