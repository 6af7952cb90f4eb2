package slot

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/queue"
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
		require.ErrorIs(t, s.maintainMigrant(t.Context(), &m), catalog.err)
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
				time.Sleep(time.Minute) // the level rises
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
		require.NoError(t, s.maintainMigrant(t.Context(), &long))
		require.Equal(t, 1, s.maintainOnce(t, elsewhere))
		s.mu.Lock()
		s.unconfirmedSince = s.unconfirmedSince.Add(-unconfirmedKeep)
		s.mu.Unlock()
		require.Zero(t, s.maintainOnce(t, elsewhere))
		require.Equal(t, queue.Misrouted, s.do(t, configure(&old)).Code)
	})
}
