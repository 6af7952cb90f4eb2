package slot

import (
	"context"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/node/memdisk"
	"chasqui/node/replication"
)

// locator is a catalog with one answer.
type locator struct {
	Migrator
	where backend.Location
	err   error
}

func (l locator) Locate(context.Context, queue.PartitionID, string, string) (backend.Location, error) {
	return l.where, l.err
}

// maintainOnce lets the leader look after its migrants once, and returns how many are left.
func (s *Slot) maintainOnce(t *testing.T, catalog locator) int {
	t.Helper()
	migrants := func() []queue.Migrant {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.state.Migrants()
	}
	s.migrator = catalog // the slot has started without one, so nothing else uses it
	for _, m := range migrants() {
		require.ErrorIs(t, s.migrants.maintain(t.Context(), &m), catalog.err)
	}
	return len(migrants())
}

func TestTheCatalogDecidesOnUnconfirmedPartitions(t *testing.T) {
	old := queue.Settings{Name: "q.fifo", Version: 1, RetentionMs: 60_000, FIFO: true, Partitions: 1}
	changed := old
	changed.Version, changed.AsOf = 2, 9
	grown := changed
	grown.Partitions, grown.SplitFrom = 2, []uint16{0}
	in := func(slot uint16, c queue.Command) locator {
		c.Partition = partition
		return locator{where: backend.Location{Slot: slot, Configure: &c, AsOf: 9}}
	}
	configure := func(s *queue.Settings) queue.Command { return queue.Command{Kind: queue.KindConfigure, Settings: s} }
	receive := func(version uint64) queue.Command {
		return queue.Command{Kind: queue.KindReceive, SettingsVersion: version, Receive: &queue.Receive{Max: 1}}
	}
	run := func(name string, test func(t *testing.T, s *Slot)) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := startAlone(t)
				require.Equal(t, queue.OK, s.do(t, configure(&old)).Code)
				require.Equal(t, queue.OK, s.do(t, queue.Command{Kind: queue.KindSkip}).Code)
				test(t, s)
			})
		})
	}
	run("it serves when the catalog answers", func(t *testing.T, s *Slot) {
		require.Equal(t, 1, s.maintainOnce(t, locator{err: backend.ErrUnavailable}))
		require.Equal(t, queue.NeedSettings, s.do(t, receive(1)).Code)
		require.Zero(t, s.maintainOnce(t, in(0, configure(&old))))
		require.Equal(t, queue.OK, s.do(t, receive(1)).Code)
	})
	run("it learns of a deletion that it has refused", func(t *testing.T, s *Slot) {
		deletion := queue.Command{Kind: queue.KindDrop, SoftDelete: &queue.SoftDelete{Settings: changed, KeepMs: 60_000}}
		require.Equal(t, queue.Misrouted, s.do(t, deletion).Code)
		require.Zero(t, s.maintainOnce(t, in(0, deletion)))
		require.Equal(t, queue.QueueDropped, s.do(t, receive(1)).Code)
	})
	run("it makes the split that it owes", func(t *testing.T, s *Slot) {
		require.Zero(t, s.maintainOnce(t, in(1, configure(&grown))))
		require.Equal(t, queue.StaleSettings, s.do(t, receive(1)).Code)
		require.Equal(t, queue.OK, s.doAt(t, queue.PartitionID{Queue: 1, Partition: 1}, receive(2)).Code)
	})
	run("it stays for a day after the slot goes on", func(t *testing.T, s *Slot) {
		elsewhere := in(1, configure(&changed))
		s.migrator = elsewhere
		long := queue.Migrant{Unit: partition, Migration: 1, State: queue.Unconfirmed,
			SinceMs: s.replica.NowMs() - 2*unconfirmedKeep.Milliseconds()} // the slot had no leader for two days
		require.NoError(t, s.migrants.maintain(t.Context(), &long))
		require.Equal(t, 1, s.maintainOnce(t, elsewhere))
		s.mu.Lock()
		s.migrants.unconfirmedSince = s.migrants.unconfirmedSince.Add(-unconfirmedKeep)
		s.mu.Unlock()
		require.Zero(t, s.maintainOnce(t, elsewhere))
		require.Equal(t, queue.Misrouted, s.do(t, configure(&old)).Code)
	})
}

// shardedCatalog has one shard that does not respond. The other one has each queue in slot 0.
type shardedCatalog struct {
	Migrator
	settings queue.Settings
	down     queue.PartitionID
}

func (c shardedCatalog) Locate(ctx context.Context, id queue.PartitionID, _, _ string) (backend.Location, error) {
	if id == c.down {
		<-ctx.Done()
		return backend.Location{}, backend.ErrUnavailable
	}
	return backend.Location{Configure: &queue.Command{Partition: id, Kind: queue.KindConfigure, Settings: &c.settings},
		AsOf: 9}, nil
}

func TestAnUnavailableShardStallsNoOtherMigrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startAlone(t)
		settings := queue.Settings{Name: "q", Version: 1, RetentionMs: 60_000, Partitions: 1}
		down, healthy := queue.PartitionID{Queue: 1}, queue.PartitionID{Queue: 2}
		for _, id := range []queue.PartitionID{down, healthy} {
			require.Equal(t, queue.OK, s.doAt(t, id, queue.Command{Kind: queue.KindConfigure, Settings: &settings}).Code)
		}
		require.Equal(t, queue.OK, s.do(t, queue.Command{Kind: queue.KindSkip}).Code)
		s.migrator = shardedCatalog{settings: settings, down: down}
		s.tasks.Go("migrants", s.migrants.run)
		time.Sleep(2 * migrantInterval)
		receive := queue.Command{Kind: queue.KindReceive, SettingsVersion: 1, Receive: &queue.Receive{Max: 1}}
		require.Equal(t, queue.OK, s.doAt(t, healthy, receive).Code)
		require.Equal(t, queue.NeedSettings, s.doAt(t, down, receive).Code)
	})
}

// willingSlot takes every partition.
type willingSlot struct{ Migrator }

func (willingSlot) Do(context.Context, uint16, *queue.Command) (*queue.Result, error) {
	return &queue.Result{}, nil
}

// interrupting takes every partition, unless its function fails.
type interrupting struct {
	Migrator
	interrupt func() error
}

func (i interrupting) Do(context.Context, uint16, *queue.Command) (*queue.Result, error) {
	return &queue.Result{}, i.interrupt()
}

func TestAFormerLeaderAbortsNoMigration(t *testing.T) {
	migrate := func(t *testing.T, s *Slot, interrupt func() error) (backend.Progress, error) {
		s.migrator = locator{Migrator: interrupting{interrupt: interrupt}, where: backend.Location{
			Configure: &queue.Command{Kind: queue.KindConfigure, Partition: partition,
				Settings: &queue.Settings{Name: "q", Version: 1, RetentionMs: 600_000, Partitions: 1}}}}
		return s.Migrate(t.Context(), backend.Migration{Number: 1, Partition: partition, To: 1})
	}
	synctest.Test(t, func(t *testing.T) {
		s := startAlone(t)
		_, err := migrate(t, s, func() error { s.replica.Close(); return nil })
		require.ErrorIs(t, err, replication.ErrNotLeader)
	})
	synctest.Test(t, func(t *testing.T) { // it sends no more parts
		s, sent := startAlone(t), 0
		_, err := migrate(t, s, func() error { s.replica.Close(); sent++; return backend.ErrUnavailable })
		require.ErrorIs(t, err, replication.ErrNotLeader)
		require.Equal(t, 1, sent)
	})
	synctest.Test(t, func(t *testing.T) { // a handover fails, and the host keeps leading
		s := startAlone(t)
		_, err := migrate(t, s, func() error { return replication.ErrNotLeader })
		require.ErrorIs(t, err, replication.ErrNotLeader)
		progress, err := migrate(t, s, func() error { return nil })
		require.NoError(t, err)
		require.Equal(t, backend.Left, progress.State, progress.Text)
	})
}

// fullSlot has no room for messages.
type fullSlot struct{ Migrator }

func (fullSlot) Do(_ context.Context, _ uint16, c *queue.Command) (*queue.Result, error) {
	if c.Import.Memory > 0 || c.Import.Parts > 0 {
		return nil, backend.ErrUnavailable
	}
	return &queue.Result{}, nil
}

func TestAPartitionServesIfTheOtherSlotHasNoRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startAlone(t)
		configure := queue.Command{Kind: queue.KindConfigure, Partition: partition,
			Settings: &queue.Settings{Name: "q", Version: 1, RetentionMs: 600_000, Partitions: 1}}
		s.migrator = locator{Migrator: fullSlot{}, where: backend.Location{Configure: &configure}}
		send := queue.Command{Kind: queue.KindSend, SettingsVersion: 1, Sends: []queue.Send{{Body: []byte("a")}}}
		s.do(t, configure)
		s.do(t, send)
		d := s.migrations.start(backend.Migration{Number: 1, Partition: partition, To: 1})
		for range 2 * importTimeout / time.Second {
			time.Sleep(time.Second)
			require.Equal(t, queue.OK, s.do(t, send).Code)
		}
		<-d.ended
		require.Equal(t, backend.Aborted, d.progress.State)
	})
}

func TestAPartitionServesWhileItsMigrationWaitsForASlowDisk(t *testing.T) {
	for _, slowFor := range []time.Duration{20 * time.Second, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			s := startAlone(t)
			s.migrator = locator{Migrator: willingSlot{}, where: backend.Location{Configure: &queue.Command{
				Kind: queue.KindConfigure, Partition: partition,
				Settings: &queue.Settings{Name: "q", Version: 1, RetentionMs: 600_000, Partitions: 1}}}}
			began := time.Now()
			s.host.Disk.(*memdisk.Disk).SetFault(func(op memdisk.Op) error {
				if op.Kind == memdisk.OpSync && time.Since(began) < slowFor {
					time.Sleep(300 * time.Millisecond)
				}
				return nil
			})
			d := s.migrations.start(backend.Migration{Number: 1, Partition: partition, To: 1})
			receive := queue.Command{Kind: queue.KindReceive, SettingsVersion: 1, Receive: &queue.Receive{Max: 1}}
			for time.Sleep(time.Second); time.Since(began) < 2*slowDiskWaitMax; time.Sleep(time.Second) {
				if s.do(t, receive).Code != queue.OK {
					break
				}
			}
			require.InDelta(t, min(slowFor, slowDiskWaitMax).Seconds(), time.Since(began).Seconds(), 5)
			<-d.ended
			require.Equal(t, backend.Left, d.progress.State, d.progress.Text)
		})
	}
}

func TestAResidentBacklogMigratesAlthoughItsSegmentsAreWrittenSlowly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startLimited(t, nil, 8<<30)
		s.limits.ResidentMax = math.MaxInt32
		configure := queue.Command{Kind: queue.KindConfigure, Partition: partition,
			Settings: &queue.Settings{Name: "q", Version: 1, RetentionMs: 600_000, Partitions: 1}}
		s.migrator = locator{Migrator: willingSlot{}, where: backend.Location{Configure: &configure}}
		s.do(t, configure)
		resume := s.stallSegmentWrites(t)
		body := make([]byte, 256<<10)
		for range residentBytesMax/len(body) + 8 {
			s.do(t, queue.Command{Kind: queue.KindSend, SettingsVersion: 1, Sends: []queue.Send{{Body: body}}})
		}
		d := s.migrations.start(backend.Migration{Number: 1, Partition: partition, To: 1})
		time.Sleep(10 * time.Second)
		require.True(t, s.keeper.HasWriteBacklog())
		resume()
		<-d.ended
		require.Equal(t, backend.Left, d.progress.State, d.progress.Text)
	})
}
