package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/level"
	"chasqui/node/memdisk"
	"chasqui/node/msgpack"
	"chasqui/node/nodetest"
	"chasqui/node/rpc"
)

// patientStore fails as a store does whose context has ended.
type patientStore struct{ *Folder }

// Remove removes a file.
func (s patientStore) Remove(ctx context.Context, name string) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return s.Folder.Remove(ctx, name)
}

func TestAnInterruptedBackupIsRemoved(t *testing.T) {
	disk := memdisk.New()
	folder := NewFolder(disk, "monday")
	said := ""
	attempt := &taking{Installation: &Installation{Reporter: Reporter{Say: func(text string) { said += text }}},
		store: patientStore{folder}, names: []string{"a", "never-made", "stays"}}
	for _, name := range []string{"a", "stays", ManifestName} {
		file, err := folder.Create(t.Context(), name)
		require.NoError(t, err)
		require.NoError(t, file.Close())
	}
	disk.SetFault(func(op memdisk.Op) error {
		if op.Kind == memdisk.OpRemove && op.Name == "monday/stays" {
			return errors.New("the disk is tired")
		}
		return nil
	})
	interrupted, cancel := context.WithCancel(t.Context())
	cancel()
	attempt.discard(interrupted)
	left, err := disk.List("monday")
	require.NoError(t, err)
	require.Equal(t, []string{ManifestName, "stays"}, left, "the manifest belongs to another backup")
	require.Contains(t, said, "stays is left over from an aborted backup")
	require.NotContains(t, said, "never-made")
}

func TestABackupSurvivesALossOfPower(t *testing.T) {
	disk := memdisk.New()
	folder := NewFolder(disk, "monday")
	file, err := folder.Create(t.Context(), "a")
	require.NoError(t, err)
	require.NoError(t, file.Close())
	names, err := disk.CrashLosingEverythingUnsynced().List("monday")
	require.NoError(t, err)
	require.Equal(t, []string{"a"}, names)
}

// threeSlots is a metadata service that knows three slots, and none of their hosts.
type threeSlots struct{}

func (threeSlots) Call(_ context.Context, _ string, method rpc.Method, _ []byte) ([]byte, error) {
	if method == metadata.MethodTopology {
		return msgpack.Encode(&metadata.Topology{Slots: make([]metadata.SlotAssignment, 3)}), nil
	}
	return msgpack.Encode(&metadata.QueueLocation{}), nil
}
func (threeSlots) SlotLeader(uint16) (string, bool) { return "", false }
func (threeSlots) SlotMembers(uint16) []string      { return nil }
func (threeSlots) Refresh(context.Context) error    { return nil }

func TestABackupFailsIfSlotsAreAway(t *testing.T) {
	host := nodetest.RealHost(t)
	client := rpc.NewClient(host, rpc.DefaultConfig())
	defer client.Close()
	attempt := &taking{Installation: &Installation{
		Host: host, Catalog: metadata.NewClient(host, threeSlots{}, metadata.At("metadata:1")),
		Slots: backend.NewClient(host, client, threeSlots{}),
	}}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	_, err := attempt.capture(ctx)
	require.ErrorIs(t, err, context.DeadlineExceeded)
}

// The catalog says nothing about where a partition was when its slot was captured.
func TestTheNewestCopyOfAPartitionIsSaved(t *testing.T) {
	const log, group = 1, 2
	type parts = map[uint16][]queue.PartitionID
	unit := func(migration uint64, empty bool) []queue.CapturedPartition {
		return []queue.CapturedPartition{
			{Partition: queue.PartitionID{Queue: log}, Unit: log, Migration: migration, Empty: empty},
			{Partition: queue.PartitionID{Queue: group}, Unit: log, Migration: migration, Empty: empty},
		}
	}
	both := []queue.PartitionID{{Queue: log}, {Queue: group}}
	for name, c := range map[string]struct {
		contents [][]queue.CapturedPartition
		want     parts
	}{
		"it has left":          {[][]queue.CapturedPartition{unit(7, false), unit(0, false), nil}, parts{1: both}},
		"it has stayed":        {[][]queue.CapturedPartition{unit(0, false), unit(7, false), nil}, parts{0: both}},
		"it is on its way":     {[][]queue.CapturedPartition{nil, nil, unit(7, false)}, parts{2: both}},
		"it leaves again":      {[][]queue.CapturedPartition{unit(7, false), unit(9, false), nil}, parts{1: both}},
		"it was emptied there": {[][]queue.CapturedPartition{unit(7, false), unit(0, true), nil}, parts{}},
	} {
		attempt := &taking{records: records{queues: []*catalog.Queue{
			{ID: log, Name: "log", Slots: []uint16{0}}, {ID: group, Name: "group", Slots: []uint16{0}},
		}}}
		attempt.index()
		attempt.choose([]uint16{0, 1, 2}, c.contents)
		require.Equal(t, c.want, attempt.parts, name)
	}
}

// After "chasqui host give-up" a slot may have an unused copy of a partition that serves elsewhere.
func TestTheCatalogDecidesBetweenTwoCopiesThatServe(t *testing.T) {
	id := queue.PartitionID{Queue: 1}
	unused := []queue.CapturedPartition{{Partition: id, Unit: 1, Empty: true}}
	attempt := &taking{records: records{queues: []*catalog.Queue{{ID: 1, Name: "q", Slots: []uint16{1}}}}}
	attempt.index()
	attempt.choose([]uint16{0, 1, 2}, [][]queue.CapturedPartition{unused, {{Partition: id, Unit: 1}}, unused})
	require.Equal(t, map[uint16][]queue.PartitionID{1: {id}}, attempt.parts)
}

// A restoration waits for no delay. What is left of each delay goes on in the queue.
func TestDelaysGoOn(t *testing.T) {
	host := nodetest.RealHost(t)
	now := host.Clock.Now()
	ordinary := &catalog.Queue{Name: "orders"}
	r := &restoring{Installation: &Installation{Host: host}, backup: &Backup{Manifest: &Manifest{
		Captured: now.Add(-time.Minute), Ready: now.Add(14 * time.Minute), // as it is with a delay of 15 minutes
	}, records: records{queues: []*catalog.Queue{ordinary}}}}
	require.NoError(t, r.wait(t.Context()))
	l := lane{restoring: r}
	for _, delayMs := range []int64{15 * 60_000, 1000, 0} {
		require.NoError(t, l.move(t.Context(), l.origin, ordinary, queue.Moved{Send: queue.Send{DelayMs: delayMs}}))
	}
	require.InDelta(t, 14*60_000, l.waiting[0].Moved.DelayMs, 10_000)
	require.Zero(t, l.waiting[1].Moved.DelayMs)
	require.Zero(t, l.waiting[2].Moved.DelayMs)
}

// Backups of the first format are read. A later one is refused as a whole, because this program would restore only a
// part of it.
func TestABackupOfALaterFormatIsRefused(t *testing.T) {
	for version, refusal := range map[int]string{1: "", format: "",
		format + 1: "use the version of chasqui that made it"} {
		folder := NewFolder(memdisk.New(), "monday")
		require.NoError(t, (&Manifest{Format: version}).write(t.Context(), folder))
		if _, err := ReadManifest(t.Context(), folder); refusal == "" {
			require.NoError(t, err)
		} else {
			require.ErrorContains(t, err, refusal)
		}
	}
}

// laggingHost answers reads of the topology that any metadata host may answer, as one does that has not caught up.
type laggingHost struct{ metadata.Caller }

// Call makes a call.
func (l laggingHost) Call(ctx context.Context, address string, m rpc.Method, body []byte) ([]byte, error) {
	if m == metadata.MethodTopology && len(body) == 0 {
		return msgpack.Encode(&metadata.Topology{Level: 1}), nil
	}
	return l.Caller.Call(ctx, address, m, body)
}

func TestAMetadataHostThatLagsStopsNoBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 1)
		in := c.installation()
		in.Catalog = metadata.NewClient(in.Host, laggingHost{c.client(in.Host)}, metadata.At(metadataAt))
		c.take(in)
	})
}

// slowStore takes some seconds for each file.
type slowStore struct{ Store }

// Create makes a file.
func (s slowStore) Create(ctx context.Context, name string) (io.WriteCloser, error) {
	time.Sleep(3 * time.Second)
	return s.Store.Create(ctx, name)
}

func TestConcurrentBackupsDoNotHarmEachOther(t *testing.T) {
	for _, at := range []int{level.Supported().Oldest, level.Newest} {
		t.Run(fmt.Sprint(at), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 2, 4, atLevel(at)).withRoot()
				c.create("orders", "ChasquiPartitions", "4")
				c.create("clicks", "ChasquiReplication", "leaderless")
				c.send("orders", numbered(10)...)
				c.send("clicks", numbered(10)...)
				disk, folders := memdisk.New(), []string{"shared", "shared", "shared", "own", "other"}
				made, errs := make([]*TakeResult, len(folders)), make([]error, len(folders))
				var running sync.WaitGroup
				for i, folder := range folders {
					in := c.installation(backendAt(i % 2))
					in.Say = func(text string) { t.Error(text) }
					running.Go(func() { made[i], errs[i] = in.Take(t.Context(), slowStore{NewFolder(disk, folder)}) })
				}
				running.Wait()
				var succeeded []string
				for i, folder := range folders {
					if errs[i] != nil {
						require.ErrorContains(t, errs[i], "another backup was completed")
						continue
					}
					succeeded = append(succeeded, folder)
					b, err := Open(t.Context(), NewFolder(disk, folder), quiet, nil)
					require.NoError(t, err)
					require.Empty(t, b.damaged)
					require.Equal(t, made[i].ID, b.ID)
					require.EqualValues(t, 20, b.Messages)
					files, err := disk.List(folder)
					require.NoError(t, err)
					require.Len(t, files, 2+c.slots)
					_, err = c.installation().Slots.ListCapture(c.soon(), 0, b.ID)
					require.ErrorIs(t, err, backend.ErrCaptureGone, "its memory is free")
				}
				require.Equal(t, []string{"shared", "own", "other"}, succeeded)
			})
		})
	}
}

func TestABackupThatBeginsBeforeTheCatalogHasItsShardsEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{t: t, backends: 1, slots: 1, shards: 2, boots: 1, disks: map[string]*memdisk.Disk{}}
		defer c.stop()
		c.startMetadata()
		in := c.installation()
		c.await("the catalog has a level", func() bool {
			_, _, err := in.check(c.soon())
			return err == nil
		})
		foundCluster := sync.OnceFunc(func() {
			c.startBackend(backendAt(0))
			time.Sleep(5 * time.Second)
		})
		in.SigningKey = func(context.Context, uint64, []*catalog.DataKey) ([]byte, error) {
			foundCluster()
			return nil, nil
		}
		made, err := in.takeUnnoted(t.Context(), NewFolder(memdisk.New(), "monday"))
		require.NoError(t, err)
		require.Len(t, made.Slots, 1)
	})
}
