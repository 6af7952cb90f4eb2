package slot

import (
	"context"
	"fmt"
	"slices"
	"time"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/node"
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

// IsImporting reports whether a partition is migrating to this slot. It takes no lock.
func (s *Slot) IsImporting() bool { return s.importing.Load() }

// runMigrants checks the slot's migrants periodically, until ctx ends. It sleeps while there are none.
func (s *Slot) runMigrants(ctx context.Context) {
	checks := migrantChecks{slot: s, running: map[queue.PartitionID]bool{},
		ended: make(chan queue.PartitionID, migrantChecksMax)}
	for {
		select {
		case <-s.migrantsWake:
		case <-ctx.Done():
			return
		}
		for node.Wait(ctx, s.host.Clock, migrantInterval) == nil {
			s.mu.Lock()
			migrants := s.state.Migrants()
			s.importing.Store(slices.ContainsFunc(migrants, func(m queue.Migrant) bool { return m.State == queue.Arriving }))
			s.mu.Unlock()
			if len(migrants) == 0 {
				break
			}
			for i := range migrants {
				if s.replica.IsLeader() {
					checks.start(ctx, &migrants[i])
				}
			}
		}
	}
}

// migrantChecks checks each migrant in a task of its own. The catalog may have shards, and one that is unavailable must
// not keep the partitions of the other shards frozen.
type migrantChecks struct {
	slot *Slot
	// running has the migrants whose checks have not been received from ended yet.
	running map[queue.PartitionID]bool
	ended   chan queue.PartitionID
}

// start begins the check of a migrant, unless its previous check still runs. It waits while too many checks run.
func (c *migrantChecks) start(ctx context.Context, m *queue.Migrant) {
	for len(c.ended) > 0 {
		delete(c.running, <-c.ended)
	}
	if c.running[m.Unit] {
		return
	}
	if len(c.running) == migrantChecksMax {
		select {
		case unit := <-c.ended:
			delete(c.running, unit)
		case <-ctx.Done():
			return
		}
	}
	s := c.slot
	c.running[m.Unit] = true
	s.tasks.Go(fmt.Sprintf("slot %d checks a migrant", s.number), func(ctx context.Context) {
		if err := s.maintainMigrant(ctx, m); err != nil && ctx.Err() == nil {
			s.host.Log.Debug("nothing can be done for a migrant yet", "slot", s.number, "partition", m.Unit.String(),
				"error", err)
		}
		c.ended <- m.Unit
	})
}

// maintainMigrant unfreezes, activates or discards a migrant, or leaves it alone if its outcome is still open. m.Unit
// is the ID of its partition.
//
// In the old slot, a migrant is Frozen, and then Released when the partition has left. In the new slot, it is Arriving
// until it has all the data.
func (s *Slot) maintainMigrant(ctx context.Context, m *queue.Migrant) error {
	ctx, cancel := context.WithTimeout(ctx, importTimeout)
	defer cancel()
	age := time.Duration(s.replica.NowMs()-m.SinceMs) * time.Millisecond
	if m.State == queue.Frozen && age >= frozenMax { // the migration is stuck, so the partition resumes serving here
		_, err := s.proposeStep(ctx, m.Unit, queue.Migrate{Step: queue.Unfreeze, Migration: m.Migration})
		return err
	}

	location, err := s.migrator.Locate(ctx, m.Unit, m.Account, m.Name)
	if err != nil {
		return err
	}
	// location.Configure is the command that gives the partition its queue's latest settings.
	queueIsGone := location.Configure == nil
	belongsHere := location.Slot == s.number
	isComplete := m.State != queue.Arriving
	// A migration's number is the version of the catalog at which it began.
	locationIsStale := location.AsOf < m.Migration
	switch {
	case m.State == queue.Unconfirmed && s.mayConfirm(m, location):
		err = s.confirmMigrant(ctx, m, location)
	case location.Migrates || locationIsStale:
		// The outcome is still open.
	case isComplete && queueIsGone:
		drop := queue.Command{Partition: m.Unit, Kind: queue.KindDrop}
		_, err = s.replica.Propose(ctx, drop.Encode())
	case isComplete && belongsHere: // the latest settings activate the copy
		_, err = s.replica.Propose(ctx, location.Configure.Encode())
	case m.State == queue.Released && age < releasedKeep:
		// The copy is obsolete, but is kept a little longer.
	case m.State == queue.Unconfirmed && s.keepsUnconfirmed():
		// The copy is obsolete, but an operator may want to export its messages.
	default: // the partition belongs to another slot, or this copy was never completed
		discard := queue.Migrate{Step: queue.Discard, Migration: m.Migration, AsOf: location.AsOf, State: m.State}
		_, err = s.proposeStep(ctx, m.Unit, discard)
	}
	return err
}

// mayConfirm reports whether an Unconfirmed migrant may serve again.
func (s *Slot) mayConfirm(m *queue.Migrant, location backend.Location) bool {
	if location.Configure == nil { // its queue is deleted, so no other slot serves the partition
		return true
	}
	if location.Slot == s.number {
		return true
	}
	// A copy that has missed a split still holds the messages of the partition that the split has added. The added
	// partition may belong in this slot.
	return m.OwesSplit(location.Configure)
}

// confirmMigrant lets an Unconfirmed migrant serve, and then gives it the latest settings. The migrant may have missed
// a change of its queue, the queue's deletion, or a split. The settings make it catch up on these. They also make it
// reject the commands of frontends that have older settings.
func (s *Slot) confirmMigrant(ctx context.Context, m *queue.Migrant, location backend.Location) error {
	confirm := queue.Migrate{Step: queue.Confirm, Migration: m.Migration, AsOf: location.AsOf}
	code, err := s.proposeStep(ctx, m.Unit, confirm)
	if err == nil && code == queue.OK && location.Configure != nil {
		_, err = s.replica.Propose(ctx, location.Configure.Encode())
	}
	return err
}

// keepsUnconfirmed reports whether less than unconfirmedKeep has passed since the slot continued after its disaster. A
// restart of the host starts that period again. The age of a migrant cannot be used for this, because it includes the
// time for which the slot had no leader.
func (s *Slot) keepsUnconfirmed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return node.Since(s.host.Clock, s.unconfirmedSince) < unconfirmedKeep
}
