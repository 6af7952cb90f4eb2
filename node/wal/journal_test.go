package wal

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node/memdisk"
)

// The number of the last durable frame shows whether a journal has lost its end. So it must be known before anything is
// written, and opening a journal must not raise it.
func TestAJournalOpensWithItsLastSequence(t *testing.T) {
	disk := memdisk.New()
	j := openOn(t, disk, smallConfig())
	require.Equal(t, uint64(1), j.Sequence(),
		"if a backend host has come further, package metadata/server takes it for one that has served")
	old := disk.CrashKeepingEverything()
	require.NoError(t, j.Group(1).Append(entriesFrom(rand.New(rand.NewPCG(1, 1)), 1, 3, 100)))
	reached := j.Sequence()
	require.NoError(t, j.Close())
	for range 3 {
		disk = disk.CrashLosingEverythingUnsynced()
		j = openOn(t, disk, smallConfig())
		require.Equal(t, reached, j.Sequence())
		require.NoError(t, j.Close())
	}
	j = openOn(t, old, smallConfig())
	require.Less(t, j.Sequence(), reached)
	require.NoError(t, j.Close())
}

func TestAReadAfterCloseDoesNotEndTheHost(t *testing.T) {
	cfg := smallConfig()
	cfg.CacheBytes = 0
	j := openOn(t, memdisk.New(), cfg)
	require.NoError(t, j.Group(1).Append([]Entry{{Index: 1, Term: 1, Data: []byte("entry")}}))
	require.NoError(t, j.Close())
	_, err := j.Group(1).Get(1)
	require.ErrorIs(t, err, ErrClosed)
}
