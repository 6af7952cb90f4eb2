package wasi_test

import (
	"crypto/sha256"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/sim/wasi"
)

// TestMemoryIsReusedUntilAnEngineCloses looks at the addresses that this process has in use: an instance takes 256 MiB
// of them.
func TestMemoryIsReusedUntilAnEngineCloses(t *testing.T) {
	const instances, instancePages = 8, 256 << 20 / 4096
	closeAnEngine := func() {
		other, err := wasi.NewEngine(t.Context(), "")
		require.NoError(t, err)
		require.NoError(t, other.Close(t.Context()))
	}
	closeAnEngine()
	before := pagesInUse(t)
	var all []*wasi.Instance
	for range instances {
		i := start(t, newMachine(1), "timers")
		_, running := i.Resume()
		require.True(t, running)
		all = append(all, i)
	}
	peak := pagesInUse(t)
	require.Greater(t, peak, before+(instances-1)*instancePages, "the measure shows the instances")
	for _, i := range all {
		i.Kill()
	}
	for range 2 * instances {
		m := newMachine(1)
		m.run(t, start(t, m, "hello"))
	}
	require.Less(t, pagesInUse(t), peak+2*instancePages)
	closeAnEngine()
	require.Less(t, pagesInUse(t), before+2*instancePages)
}

// TestAReusedMemoryHasNothingOfEarlierInstances fills each memory with ones when its instance ends. The next instance
// gets that memory, and must end with the same bytes as in a new memory.
func TestAReusedMemoryHasNothingOfEarlierInstances(t *testing.T) {
	const limitPages = 257 // no other test has this limit, so the first memory is new
	withOwnData, err := engine.CompileAsItIs(original)
	require.NoError(t, err)
	addresses := map[*byte]bool{}
	run := func(program wasi.Program, act string) (hash [sha256.Size]byte) {
		program.Ended = func(memory []byte) {
			hash = sha256.Sum256(memory)
			addresses[&memory[0]] = true
			for i := range memory {
				memory[i] = 0xff
			}
		}
		m := newMachine(1)
		i, err := program.Start(m, wasi.Options{Args: []string{"guest", act}, MemoryLimitPages: limitPages})
		require.NoError(t, err)
		m.run(t, i)
		return hash
	}
	grown := run(*guest, "hog")
	require.Equal(t, grown, run(*guest, "hog"))
	run(*guest, "hello")
	require.Equal(t, grown, run(*guest, "hog"), "after an instance that did not grow")
	other := run(*withOwnData, "hog")
	require.Equal(t, other, run(*withOwnData, "hog"), "a program that maps no initial data")
	require.Equal(t, grown, run(*guest, "hog"), "after another program")
	require.Len(t, addresses, 1)
}

// pagesInUse returns the size of this process's address space.
func pagesInUse(t *testing.T) int {
	t.Helper()
	statm, err := os.ReadFile("/proc/self/statm")
	require.NoError(t, err)
	pages, err := strconv.Atoi(strings.Fields(string(statm))[0])
	require.NoError(t, err)
	return pages
}
