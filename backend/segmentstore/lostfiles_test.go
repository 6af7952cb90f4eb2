package segmentstore

import (
	"path"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/node/memdisk"
)

func truncate(t *testing.T, disk *memdisk.Disk, number uint64, size int64) {
	file, err := disk.Open(path.Join(dir, fileName(number)))
	require.NoError(t, err)
	require.NoError(t, file.Truncate(size))
	require.NoError(t, file.Close())
}

func TestATruncatedOrReplacedFileIsNoticedWithoutReadingAll(t *testing.T) {
	disk := memdisk.New()
	s, all := threeFiles(t, disk)
	s.probeFiles()
	require.False(t, s.Search())
	require.Equal(t, 21, s.countIntact(all))

	truncate(t, disk, 2, s.locations[all[12].ID].offset)
	s.Check(time.Second)
	require.Equal(t, 19, s.countIntact(all))

	require.NoError(t, disk.Corrupt(path.Join(dir, fileName(1)), 0, make([]byte, s.locations[all[6].ID].offset+1)))
	s.probeFiles()
	require.True(t, s.Search())
	require.Equal(t, 12, s.countIntact(all))
}

func TestAWriteDoesNotHideThatTheCurrentFileWasTruncated(t *testing.T) {
	disk := memdisk.New()
	s, all := threeFiles(t, disk)
	truncate(t, disk, 3, s.locations[all[20].ID].offset)
	all = append(all, segmentOf(22, 100))
	require.NoError(t, s.Put(all[21:]))
	require.False(t, s.Has(&all[20]))
	require.Equal(t, 21, s.countIntact(all))
}

func TestTheOpenFileIsWrittenAgainAfterItsDeletion(t *testing.T) {
	disk := memdisk.New()
	s, all := threeFiles(t, disk)
	require.NoError(t, disk.Remove(path.Join(dir, fileName(3))))
	require.NoError(t, s.Sweep(func() (segments, error) { return slices.Values[[]queue.Segment](all), nil }))
	require.Equal(t, 21, open(t, disk.CrashLosingEverythingUnsynced()).countIntact(all))
}
