package slot

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/node"
	"chasqui/node/wakeup"
)

// While a partition migrates between two slots (see migrate.go), both have a migrant: a copy of the partition that
// serves no clients. The catalog, which is the replicated table of all queues, decides which copy wins. So the leader
// of each slot polls the catalog about its migrants, and then activates or discards them.
//
// A slot that has lost Raft entries in a disaster does not know whether its partitions have migrated away meanwhile.
// They become migrants too, in the state Unconfirmed, until the catalog confirms that they belong here.

const (
	// migrantInterval is how often the leader checks its migrants.
	migrantInterval = 500 * time.Millisecond
	// releasedKeep is how long the old copy stays after the partition has left, for clients that retry a receive.
	releasedKeep = time.Minute
	// unconfirmedKeep is how long an Unconfirmed copy stays if the partition has left. The other slot may have lost the
	// migration's entries too, and an operator can then export the messages from this copy.
	unconfirmedKeep = 24 * time.Hour
	// migrantChecksMax bounds the migrants that are checked at a time.
	migrantChecksMax = 64
)

// migrants is the part of a slot that activates or discards its migrants.
type migrants struct {
	*core
	wake      wakeup.Signal // a partition may be migrating to or from this slot
	importing atomic.Bool   // a partition is migrating to this slot
	// unconfirmedSince is when this replica started, or when the slot last continued after a disaster (queue.KindSkip);
	// see keepsUnconfirmed. mu guards it.
	unconfirmedSince time.Time
	// checking has the migrants whose checks have not been received from checked yet. Only run uses it.
	checking map[queue.PartitionID]bool
	checked  chan queue.PartitionID
}

func newMigrants(c *core) *migrants {
	return &migrants{
		core:             c,
		wake:             wakeup.New(),
		unconfirmedSince: c.host.Clock.Now(),
		checking:         map[queue.PartitionID]bool{},
		checked:          make(chan queue.PartitionID, migrantChecksMax),
	}
}

// IsImporting reports whether a partition is migrating to this slot. It takes no lock.
func (s *Slot) IsImporting() bool { return s.migrants.importing.Load() }

// run checks the slot's migrants periodically, until ctx ends. It sleeps while there are none.
func (ms *migrants) run(ctx context.Context) {
	for ms.wake.Wait(ctx) {
		for node.Wait(ctx, ms.host.Clock, migrantInterval) == nil {
			ms.mu.Lock()
			all := ms.state.Migrants()
			ms.importing.Store(slices.ContainsFunc(all, func(m queue.Migrant) bool { return m.State == queue.Arriving }))
			ms.mu.Unlock()
			if len(all) == 0 {
				break
			}
			for i := range all {
				if ms.replica.IsLeader() {
					ms.startCheck(ctx, &all[i])
				}
			}
		}
	}
}

// startCheck begins the check of a migrant, unless its previous check still runs. It waits while too many checks run.
//
// Each check has a task of its own. The catalog may have shards, and one that is unavailable must not keep the
// partitions of the other shards frozen.
func (ms *migrants) startCheck(ctx context.Context, m *queue.Migrant) {
	for len(ms.checked) > 0 {
		delete(ms.checking, <-ms.checked)
	}
	if ms.checking[m.Unit] {
		return
	}
	if len(ms.checking) == migrantChecksMax {
		select {
		case unit := <-ms.checked:
			delete(ms.checking, unit)
		case <-ctx.Done():
			return
		}
	}
	ms.checking[m.Unit] = true
	ms.tasks.Go(fmt.Sprintf("slot %d checks a migrant", ms.number), func(ctx context.Context) {
		if err := ms.maintain(ctx, m); err != nil && ctx.Err() == nil {
			ms.host.Log.Debug("nothing can be done for a migrant yet", "slot", ms.number, "partition", m.Unit.String(),
				"error", err)
		}
		ms.checked <- m.Unit
	})
}

// maintain unfreezes, activates or discards a migrant, or leaves it alone if its outcome is still open. m.Unit is the
// ID of its partition.
//
// In the old slot, a migrant is Frozen, and then Released when the partition has left. In the new slot, it is Arriving
// until it has all the data.
func (ms *migrants) maintain(ctx context.Context, m *queue.Migrant) error {
	ctx, cancel := context.WithTimeout(ctx, importTimeout)
	defer cancel()
	age := time.Duration(ms.replica.NowMs()-m.SinceMs) * time.Millisecond
	if m.State == queue.Frozen && age >= frozenMax { // the migration is stuck, so the partition resumes serving here
		_, err := ms.proposeStep(ctx, m.Unit, queue.Migrate{Step: queue.Unfreeze, Migration: m.Migration})
		return err
	}

	location, err := ms.migrator.Locate(ctx, m.Unit, m.Account, m.Name)
	if err != nil {
		return err
	}
	// location.Configure is the command that gives the partition its queue's latest settings.
	queueIsGone := location.Configure == nil
	belongsHere := location.Slot == ms.number
	isComplete := m.State != queue.Arriving
	// A migration's number is the version of the catalog at which it began.
	locationIsStale := location.AsOf < m.Migration
	switch {
	case m.State == queue.Unconfirmed && ms.mayConfirm(m, location):
		err = ms.confirm(ctx, m, location)
	case location.Migrates || locationIsStale:
		// The outcome is still open.
	case isComplete && queueIsGone:
		drop := queue.Command{Partition: m.Unit, Kind: queue.KindDrop}
		_, err = ms.replica.Propose(ctx, drop.Encode())
	case isComplete && belongsHere: // the latest settings activate the copy
		_, err = ms.replica.Propose(ctx, location.Configure.Encode())
	case m.State == queue.Released && age < releasedKeep:
		// The copy is obsolete, but is kept a little longer.
	case m.State == queue.Unconfirmed && ms.keepsUnconfirmed():
		// The copy is obsolete, but an operator may want to export its messages.
	default: // the partition belongs to another slot, or this copy was never completed
		discard := queue.Migrate{Step: queue.Discard, Migration: m.Migration, AsOf: location.AsOf, State: m.State}
		_, err = ms.proposeStep(ctx, m.Unit, discard)
	}
	return err
}

// mayConfirm reports whether an Unconfirmed migrant may serve again.
func (ms *migrants) mayConfirm(m *queue.Migrant, location backend.Location) bool {
	if location.Configure == nil { // its queue is deleted, so no other slot serves the partition
		return true
	}
	if location.Slot == ms.number {
		return true
	}
	// A copy that has missed a split still holds the messages of the partition that the split has added. The added
	// partition may belong in this slot.
	return m.OwesSplit(location.Configure)
}

// confirm lets an Unconfirmed migrant serve, and then gives it the latest settings. The migrant may have missed a
// change of its queue, the queue's deletion, or a split. The settings make it catch up on these. They also make it
// reject the commands of frontends that have older settings.
func (ms *migrants) confirm(ctx context.Context, m *queue.Migrant, location backend.Location) error {
	confirm := queue.Migrate{Step: queue.Confirm, Migration: m.Migration, AsOf: location.AsOf}
	code, err := ms.proposeStep(ctx, m.Unit, confirm)
	if err == nil && code == queue.OK && location.Configure != nil {
		_, err = ms.replica.Propose(ctx, location.Configure.Encode())
	}
	return err
}

// keepsUnconfirmed reports whether less than unconfirmedKeep has passed since the slot continued after its disaster. A
// restart of the host starts that period again. The age of a migrant cannot be used for this, because it includes the
// time for which the slot had no leader.
func (ms *migrants) keepsUnconfirmed() bool {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	return node.Since(ms.host.Clock, ms.unconfirmedSince) < unconfirmedKeep
}
