package backup

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node"
	"chasqui/node/memdisk"
)

// hangingDisk is a mount whose server can stop responding.
type hangingDisk struct {
	node.Disk
	// listsHang and writesHang make the calls wait for revived. waiting counts these calls.
	listsHang, writesHang atomic.Bool
	revived               chan struct{}
	waiting               atomic.Int64
}

func (d *hangingDisk) hangIf(hangs *atomic.Bool) {
	if hangs.Load() {
		d.waiting.Add(1)
		<-d.revived
	}
}

func (d *hangingDisk) List(dir string) ([]string, error) {
	d.hangIf(&d.listsHang)
	return d.Disk.List(dir)
}

func (d *hangingDisk) Create(name string) (node.File, error) {
	file, err := d.Disk.Create(name)
	return hangingFile{file, d}, err
}

type hangingFile struct {
	node.File
	disk *hangingDisk
}

func (f hangingFile) WriteAt(p []byte, offset int64) (int, error) {
	f.disk.hangIf(&f.disk.writesHang)
	return f.File.WriteAt(p, offset)
}

func TestAHungMountFailsABackupAndFreesItsTurn(t *testing.T) {
	withShelf(t, 1, func(t *testing.T, s shelf) {
		disk := &hangingDisk{Disk: memdisk.New(), revived: make(chan struct{})}
		s.Place = NewGuard(s.installation().Host.Clock).Place(NewFolder(disk, "all"))
		s.good()

		disk.listsHang.Store(true)
		began := time.Now()
		for range 3 {
			_, err := s.installation().Rotate(t.Context(), s.Rotation)
			require.ErrorIs(t, err, ErrHung)
		}
		require.Less(t, time.Since(began), callMax+time.Second)
		require.EqualValues(t, 1, disk.waiting.Load(), "calls must not pile up")
		require.Zero(t, s.restorableMs())
		disk.listsHang.Store(false)
		disk.revived <- struct{}{}
		s.has(s.good())

		if testing.Short() {
			return // five minutes of a cluster take a second
		}
		disk.writesHang.Store(true)
		began = time.Now()
		_, err := s.installation().Rotate(t.Context(), s.Rotation)
		require.ErrorIs(t, err, ErrHung)
		require.Less(t, time.Since(began), transferMax+time.Second)
		require.Zero(t, s.known().Turns.Holder)
		close(disk.revived)
		s.has(s.good())
	})
}

func TestAGuardLimitsItsHungCalls(t *testing.T) {
	withShelf(t, 1, func(t *testing.T, s shelf) {
		guard := NewGuard(s.installation().Host.Clock)
		s.stop()
		var started atomic.Int64
		hang := func() (int, error) {
			started.Add(1)
			<-t.Context().Done()
			return 0, nil
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := Guarded(ctx, guard, hang)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		for range 3 * hungCallsMax {
			time.Sleep(probePause)
			_, err := Guarded(t.Context(), guard, hang)
			require.ErrorIs(t, err, ErrHung)
		}
		require.EqualValues(t, hungCallsMax, started.Load())
	})
}
