package slot

import (
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/backend/segmentstore"
	"chasqui/node"
	"chasqui/node/memdisk"
	"chasqui/node/replication"
)

// sweepInterval is how often the keeper sweeps and repairs.
const sweepInterval = 10 * time.Second

// segmentsDir is the directory of the segments on each host of these tests.
const segmentsDir = "snapshots/group-1"

func (s *Slot) stateSegments() queue.SegmentLists {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state.Segments()
}

// missingSegments returns the segments of the state that are neither in memory nor on disk.
func (s *Slot) missingSegments() []queue.Segment {
	return slices.DeleteFunc(slices.Collect(s.stateSegments().All()), func(segment queue.Segment) bool {
		return segment.Records != nil || s.keeper.Store().Has(&segment)
	})
}

// sweep has the keeper delete obsolete segments, and waits for that.
func (s *Slot) sweep() {
	s.keeper.SweepSoon()
	time.Sleep(time.Second)
}

// stallSegmentWrites makes the writes of segments fail, and spills messages of another queue until the slot has a write
// backlog. The returned function lets the writes succeed.
func (s *Slot) stallSegmentWrites(t *testing.T) (resume func()) {
	disk := s.host.Disk.(*memdisk.Disk)
	disk.SetFault(func(op memdisk.Op) error {
		if op.Kind == memdisk.OpCreate && segmentstore.IsFile(op.Name) {
			return node.ErrDiskFull
		}
		return nil
	})
	other := queue.PartitionID{Queue: 99}
	settings := &queue.Settings{Name: "other", Version: 1, RetentionMs: 600_000}
	s.doAt(t, other, queue.Command{Kind: queue.KindConfigure, Settings: settings})
	send := queue.Command{Kind: queue.KindSend, SettingsVersion: 1, Sends: []queue.Send{{Body: make([]byte, 256<<10)}}}
	for !s.keeper.HasWriteBacklog() {
		require.Equal(t, queue.OK, s.doAt(t, other, send).Code)
		s.doAt(t, other, queue.Command{Kind: queue.KindSpill, Spill: &queue.Spill{MaxMessages: 1}})
	}
	return func() { disk.SetFault(nil) }
}

func noTrailingLog(c *replication.Config) { c.TrailingBytes = 0 }

// filesOf returns the paths of a replica's files with a suffix.
func (s *Slot) filesOf(t *testing.T, suffix string) (files []string) {
	folder := segmentsDir
	names, err := s.host.Disk.List(folder)
	require.NoError(t, err)
	for _, name := range names {
		if strings.HasSuffix(name, suffix) {
			files = append(files, path.Join(folder, name))
		}
	}
	return files
}

// cutLog takes two snapshots, after which the log has nothing earlier.
func (s *Slot) cutLog(t *testing.T) {
	for range 2 {
		s.do(t, queue.Command{Kind: queue.KindExpire})
		require.NoError(t, s.replica.Snapshot())
	}
}
