package disk

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node"
	"chasqui/node/wal"
)

func hostOf(t *testing.T, d *Disk) node.Host {
	tasks := node.NewTasks(context.Background())
	t.Cleanup(tasks.Stop)
	return node.Host{Clock: stillClock{}, Disk: d.stored, Random: &random{rng: rand.New(rand.NewPCG(1, 1))},
		Log: slog.New(slog.DiscardHandler), Tasks: tasks, Fail: func(error) {}}
}

// withEntries returns a disk whose journal has so many entries in each of two groups.
func withEntries(t *testing.T, entries uint64) *Disk {
	d, cfg := New(rand.New(rand.NewPCG(1, 1)), DefaultConfig()), wal.DefaultConfig()
	cfg.SegmentBytes = journalSegmentBytes / 2
	journal, err := wal.Open(hostOf(t, d), journalFolder, cfg)
	require.NoError(t, err)
	for index := uint64(1); index <= entries; index++ {
		for group := range uint32(2) {
			entry := wal.Entry{Index: index, Term: 1, Data: fmt.Appendf(nil, "entry %d of group %d", index, group)}
			require.NoError(t, journal.Group(group).Append([]wal.Entry{entry}))
		}
	}
	require.NoError(t, journal.Close())
	return d
}

func TestRottenFoldersAreRefusedAndHaveEveryEntryTogether(t *testing.T) {
	entries := []uint64{8, 6}
	images := []*Image{withEntries(t, entries[0]).Image(), withEntries(t, entries[1]).Image()}
	lost := 0
	for seed := range uint64(3 * Decays) {
		rng := rand.New(rand.NewPCG(seed, 2))
		disks := []*Disk{New(rng, DefaultConfig()), New(rng, DefaultConfig())}
		for i, d := range disks {
			d.Restore(images[i])
		}
		how := Decay(seed) % Decays
		require.True(t, RotFolders(rng, disks[0], disks[1], how))
		whole := map[[2]uint64]bool{}
		for i, d := range disks {
			require.ErrorIs(t, VerifyJournal(d.View()), node.ErrDamaged)
			journal, _, err := wal.OpenStopped(hostOf(t, d), journalFolder)
			require.NoError(t, err)
			for n := range 2 * entries[i] {
				if _, err := journal.Group(uint32(n % 2)).Get(1 + n/2); err == nil {
					whole[[2]uint64{n % 2, 1 + n/2}] = true
				} else {
					lost++
				}
			}
			require.NoError(t, journal.Close())
		}
		want := 2 * entries[0]
		if how == DecayHeaders { // a third host has the rest, if it was acknowledged
			want = 2 * entries[1]
		}
		require.Len(t, whole, int(want), "seed %d", seed)
	}
	require.Positive(t, lost)
}
