package wal

import (
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"chasqui/node"
	"chasqui/node/memdisk"
)

// The disk fills up at a drawn operation, and has room again a little later. The journal may go on, or end its host
// with the cause.
func TestAFullDiskThatCopiesOnWriteLosesNothing(t *testing.T) {
	all := []memdisk.OpKind{memdisk.OpWrite, memdisk.OpSync, memdisk.OpRename, memdisk.OpRemove, memdisk.OpSyncDir}
	for _, kinds := range [][]memdisk.OpKind{all, all[:1], all[1:2], all[2:3], all[3:4], all[4:]} {
		for seed := range uint64(8) {
			t.Run(fmt.Sprint(kinds, seed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { fillCopyingDisk(t, rand.New(rand.NewPCG(seed, 7)), kinds) })
			})
		}
	}
}

func fillCopyingDisk(t *testing.T, rng *rand.Rand, kinds []memdisk.OpKind) {
	const plenty = 1 << 40
	disk, known := memdisk.New(), newProgress(1)
	disk.SetCopyOnWrite(kinds...)
	host, ended := failingHost(t, disk)
	j, err := Open(host, testDir, smallConfig())
	require.NoError(t, err)
	var left atomic.Int64
	left.Store(1 + rng.Int64N(100))
	disk.SetFault(func(memdisk.Op) error {
		if left.Add(-1) == 0 {
			disk.SetCapacity(0)
		}
		return nil
	})
	g := j.Group(0)
	for i := 0; i < 120 && len(ended) == 0; i++ {
		if i == 70 {
			disk.SetCapacity(plenty)
		}
		last := known.groups[0].last()
		entries := entriesFrom(rng, last+1, 1, 30<<10)
		next := step{entries: entries, run: appendEither(entries, false), change: func(m *modelGroup) { m.append(entries) }}
		if i%5 == 4 && last > 1 {
			next = step{run: func(g *Group) error { return g.CompactTo(last - 1) },
				change: func(m *modelGroup) { m.compactTo(last - 1) }}
		}
		if err := known.do(g, next); err != nil && len(ended) == 0 {
			require.ErrorIs(t, err, node.ErrDiskFull)
		}
		synctest.Wait()
	}
	require.NoError(t, j.Close())
	if len(ended) > 0 {
		require.ErrorIs(t, <-ended, node.ErrDiskFull)
	}
	disk.SetFault(nil)

	disk.SetCapacity(0)
	host, _ = failingHost(t, disk)
	if j, err = Open(host, testDir, smallConfig()); err == nil {
		require.NoError(t, j.Close())
	} else {
		require.ErrorIs(t, err, node.ErrDiskFull)
		require.NotErrorIs(t, err, node.ErrDamaged)
	}

	disk.SetCapacity(plenty)
	disk.Forgive()
	require.NoError(t, known.recognise(openOn(t, disk, smallConfig())))
	require.NoError(t, known.recognise(openOn(t, disk.CrashLosingEverythingUnsynced(), smallConfig())),
		"what the journal shows after a failed sync is durable")
}
