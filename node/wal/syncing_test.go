package wal

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node"
	"chasqui/node/memdisk"
)

// syncingDisk creates files that implement node.SyncingFile, as real files on Linux do.
type syncingDisk struct {
	*memdisk.Disk
	calls atomic.Int64
}

type syncingFile struct {
	node.File
	disk *syncingDisk
}

func (d *syncingDisk) Create(name string) (node.File, error) {
	f, err := d.Disk.Create(name)
	return syncingFile{f, d}, err
}

func (f syncingFile) WriteAndSync(p []byte, offset int64) error {
	f.disk.calls.Add(1)
	if _, err := f.WriteAt(p, offset); err != nil {
		return err
	}
	return f.Sync()
}

func TestAQuickDiskWritesAndSyncsInOneCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const quick, slow = time.Millisecond, time.Second
		disk, before := &syncingDisk{Disk: memdisk.New()}, quick
		host, cfg := hostOn(t, disk), smallConfig()
		host.Fail, cfg.WatermarkBytes = func(error) {}, 2*blockBytes
		j, err := Open(host, testDir, cfg)
		require.NoError(t, err)
		defer j.Close()
		time.Sleep(time.Minute) // the allocator has its spare segment
		for i, syncTime := range []time.Duration{quick, quick, slow, slow, quick, quick} {
			disk.SetFault(func(op memdisk.Op) error {
				if op.Kind == memdisk.OpSync {
					time.Sleep(syncTime)
				}
				return nil
			})
			calls, began := disk.calls.Load(), time.Now()
			require.NoError(t, j.Group(1).Append([]Entry{{Index: uint64(1 + i)}}))
			require.Equal(t, syncTime, time.Since(began), "exactly one sync")
			require.Equal(t, syncTime, j.Stats().LastSync)
			require.Equal(t, before == quick, disk.calls.Load() > calls)
			before = syncTime
		}
		disk.SetFault(func(memdisk.Op) error { return errors.New("bad disk") })
		require.ErrorContains(t, j.Group(1).Append([]Entry{{Index: 7}}), "bad disk")
		disk.SetFault(nil)
		require.EqualValues(t, 6, openOn(t, disk.CrashLosingEverythingUnsynced(), smallConfig()).Group(1).LastIndex())
	})
}
