package slot

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/node"
	"chasqui/node/replication"
)

// A migration takes a partition to another slot (Raft group) while its queue is in use. The leader of the old slot
// executes it in these steps; backend/queue/migrate.go has the rules that make them safe:
//
//  1. It spills most messages into segments (immutable batches on disk).
//  2. It copies the segments to the new slot in rounds, until few new ones are left. The partition still serves.
//  3. It freezes the partition, which then serves no requests.
//  4. It copies the last segments and the resident state, which is everything in memory.
//  5. It releases the partition, and so gives up the right to unfreeze it. The catalog (the table of all queues) then
//     decides which slot has it.
//
// If a step fails, the partition stays in the old slot. migrate_send.go sends the data, and migrate_migrants.go cleans
// up afterwards.

// Migrator connects migrations to other slots and to the catalog.
type Migrator interface {
	// Do executes a command in another slot. It retries until ctx's deadline, like backend.Client.Do.
	Do(ctx context.Context, slot uint16, c *queue.Command) (*queue.Result, error)
	// Locate returns what the catalog currently says about a partition. account and name identify its queue. They may be
	// "" if the caller only needs to know whether the partition is migrating (Location.Migrates).
	Locate(ctx context.Context, id queue.PartitionID, account, name string) (backend.Location, error)
}

const (
	// frozenMax is the longest time for which a partition stays frozen if the new slot does not accept it.
	frozenMax = 5 * time.Second
	// slowDiskWaitMax bounds the total time for which a migration waits for a slow disk to recover. A partition must be
	// able to leave disks that stay slow.
	slowDiskWaitMax = time.Minute
	// progressWait is how long a call of Migrate waits for the end of the migration.
	progressWait = time.Second
	// retryPause is the time between two attempts while a slot is busy or a disk is slow.
	retryPause = 100 * time.Millisecond

	// Step 1 stops spilling when keptMessages waiting messages and keptBodyBytes bytes of bodies remain in memory.
	keptMessages  = 2048
	keptBodyBytes = 2 << 20
	// spillRoundsMax bounds the rounds of spill commands between two waits for the disk.
	spillRoundsMax = 2048
	// Step 2 ends after a round that has copied at most lastRoundBytes, or after copyRoundsMax rounds.
	lastRoundBytes = 4 << 20
	copyRoundsMax  = 30
	// residentBytesMax is the largest resident state that step 4 may copy.
	residentBytesMax = 32 << 20
)

// outgoingMigration is a migration that this host executes. Slot.mu guards progress and err.
type outgoingMigration struct {
	backend.Migration
	progress backend.Progress
	err      error         // set if the migration is left to the next leader
	ended    chan struct{} // closed when progress and err are final
}

// isRunning reports whether the migration has no outcome yet. That is so at first, because Leaving is the zero value.
func (out *outgoingMigration) isRunning() bool { return out.progress.State == backend.Leaving }

// Migrate starts the migration m, unless it has already started, and returns its progress. It waits for the end of the
// migration, but for at most progressWait. The progress has one of three states: backend.Leaving while the migration
// runs, backend.Left after a success, and backend.Aborted after a failure. The caller must call Migrate again for as
// long as the state is Leaving. The only error is replication.ErrNotLeader.
func (s *Slot) Migrate(ctx context.Context, m backend.Migration) (backend.Progress, error) {
	if !s.replica.IsLeader() {
		return backend.Progress{}, replication.ErrNotLeader
	}
	out := s.startMigration(m)
	timer := s.host.Clock.NewTimer(progressWait)
	defer timer.Stop()
	select {
	case <-out.ended:
	case <-timer.C():
	case <-ctx.Done():
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return out.progress, out.err
}

// startMigration returns this host's record of a migration. If there is none, it starts the migration, unless the
// replicated state shows that an earlier attempt has already decided the outcome.
func (s *Slot) startMigration(m backend.Migration) *outgoingMigration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if known := s.outgoing[m.Partition]; known != nil && known.Migration == m {
		return known
	}
	out := &outgoingMigration{Migration: m, ended: make(chan struct{})}
	maps.DeleteFunc(s.outgoing, func(_ queue.PartitionID, old *outgoingMigration) bool { return !old.isRunning() })
	s.outgoing[m.Partition] = out

	state := s.migrantState(m)
	switch {
	case state == queue.Released:
		out.progress.State = backend.Left
	case state != notFrozen: // a former leader has frozen the partition, but has not released it
		out.progress = backend.Progress{State: backend.Aborted,
			Text: "the slot lost its leader while the partition was paused"}
	case s.state.LastMigration(m.Partition) >= m.Number: // this migration or a later one has already ended here
		out.progress = backend.Progress{State: backend.Aborted, Text: "it was aborted earlier"}
	default:
		run := func(ctx context.Context) { s.runMigration(ctx, out) }
		if s.tasks.Go(fmt.Sprintf("slot %d migrates a partition", s.number), run) {
			return out
		}
	}
	close(out.ended)
	return out
}

// notFrozen means that a migration has not frozen its partition, or that the partition has since been unfrozen or
// discarded.
const notFrozen queue.MigrantState = 0

// migrantState returns the state in which the migration m has left its partition in this slot: queue.Frozen,
// queue.Released or notFrozen, for example. The caller holds mu.
func (s *Slot) migrantState(m backend.Migration) queue.MigrantState {
	for _, known := range s.state.Migrants() {
		if known.Unit == m.Partition && known.Migration == m.Number {
			return known.State
		}
	}
	return notFrozen
}

// runMigration executes a migration, and records its outcome in out.
func (s *Slot) runMigration(ctx context.Context, out *outgoingMigration) {
	began := s.host.Clock.Now()
	frozenFor, err := s.export(ctx, out)
	if errors.Is(err, replication.ErrNotLeader) || (err != nil && !s.replica.IsLeader()) {
		s.leaveToNextLeader(out, err)
		return
	}
	took := node.Since(s.host.Clock, began)
	var progress backend.Progress
	if err == nil {
		progress = backend.Progress{State: backend.Left,
			Text: fmt.Sprintf("copied in %v, and paused for %v", took, frozenFor)}
	} else {
		progress = backend.Progress{State: backend.Aborted, Text: err.Error()}
	}
	s.host.Log.Info("a migration has ended in the source slot", "slot", s.number, "partition",
		out.Partition.String(), "to", out.To, "migration", out.Number, "left", err == nil, "detail", progress.Text)
	s.mu.Lock()
	defer s.mu.Unlock()
	out.progress = progress
	close(out.ended)
}

// leaveToNextLeader forgets a migration, as a crash would. The next leader, which may be this host, starts it again.
func (s *Slot) leaveToNextLeader(out *outgoingMigration, cause error) {
	s.host.Log.Info("a migration is left to the next leader of the slot", "slot", s.number, "partition",
		out.Partition.String(), "to", out.To, "migration", out.Number, "cause", cause)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.outgoing[out.Partition] == out {
		delete(s.outgoing, out.Partition)
	}
	out.err = replication.ErrNotLeader
	close(out.ended)
}

// export executes all five steps. It returns for how long the partition was frozen until its release.
func (s *Slot) export(ctx context.Context, out *outgoingMigration) (frozenFor time.Duration, err error) {
	diskWaitsLeft := int(slowDiskWaitMax / retryPause) // steps 1 and 2 share this allowance
	if err := s.prepareExport(ctx, out, &diskWaitsLeft); err != nil {
		return 0, err
	}
	if err := s.checkResidentSize(out); err != nil {
		return 0, err // before gigabytes are copied for nothing
	}
	sent := map[queue.SegmentID]bool{}
	if err := s.copyWhileServing(ctx, out, sent, diskWaitsLeft); err != nil {
		return 0, err
	}
	if err := s.checkResidentSize(out); err != nil {
		return 0, err
	}

	if err := s.freeze(ctx, out); err != nil {
		return 0, err
	}
	frozenAt := s.host.Clock.Now()
	frozenCtx, cancel := context.WithTimeout(ctx, frozenMax)
	defer cancel()
	err = s.sendResidentState(frozenCtx, out, sent)
	if err == nil {
		err = s.release(frozenCtx, out)
	}
	if err != nil {
		// Step 4 or 5 has failed, so unfreeze the partition. But the Release may have taken effect in spite of the error. In
		// that case Unfreeze does nothing, the state is Released, and the export has succeeded.
		_, unfreezeErr := s.proposeStep(ctx, out.Partition, queue.Migrate{Step: queue.Unfreeze, Migration: out.Number})
		s.mu.Lock()
		defer s.mu.Unlock()
		if unfreezeErr != nil || s.migrantState(out.Migration) != queue.Released {
			return 0, err
		}
	}
	return node.Since(s.host.Clock, frozenAt), nil
}

// prepareExport is step 1. It gives the partition its latest settings, which creates it if it has never been used, and
// announces it to the new slot. Then it spills a long backlog, so that little must be copied while the partition is
// frozen. Each wait for the disk decrements diskWaitsLeft.
func (s *Slot) prepareExport(ctx context.Context, out *outgoingMigration, diskWaitsLeft *int) error {
	if err := s.Refresh(ctx, out.Partition, out.Account, out.Name); err != nil {
		return err
	}
	announcement := queue.Import{Migration: out.Number} // an import without data
	if err := s.sendImport(ctx, out, announcement); err != nil {
		return err
	}

	limitsOf := func(id queue.PartitionID, nowMs int64) (queue.Keep, bool) { return s.exportLimits(out, id, nowMs) }
	for ; *diskWaitsLeft > 0; *diskWaitsLeft-- {
		interrupted, err := s.spillToLimits(ctx, spillRoundsMax, limitsOf)
		if !s.replica.IsLeader() {
			return replication.ErrNotLeader
		}
		if err != nil {
			return err
		}
		// Spilling is interrupted if the disk is slow. The loop then waits and tries again, unless the resident state is
		// already small. Step 2 accepts lastRoundBytes for its last round, so that size counts as small here too.
		if !interrupted || s.residentSize(out) <= lastRoundBytes {
			return nil
		}
		if err := node.Wait(ctx, s.host.Clock, retryPause); err != nil {
			return err
		}
	}
	return nil // checkResidentSize decides whether enough was spilled
}

// exportLimits returns how much a partition may keep in memory during step 1. mustSpill is false if the partition does
// not migrate, or is small enough already. The caller holds mu.
func (s *Slot) exportLimits(out *outgoingMigration, id queue.PartitionID,
	nowMs int64) (limits queue.Keep, mustSpill bool) {
	// A unit has the partitions that migrate together: a message log migrates with its consumer groups.
	_, migrates := slices.BinarySearchFunc(s.state.UnitMembers(out.Partition), id, queue.PartitionID.Compare)
	limits = s.keepLimits(id, nowMs, keptMessages, keptBodyBytes)
	if !migrates {
		return limits, false
	}
	isSmallEnough := s.state.ResidentMemory(id) <= keptBodyBytes/2
	return limits, !isSmallEnough
}

// Refresh gives a partition of this slot the latest settings from the catalog. account and name identify its queue.
func (s *Slot) Refresh(ctx context.Context, id queue.PartitionID, account, name string) error {
	location, err := s.migrator.Locate(ctx, id, account, name)
	if err != nil {
		return err
	}
	if location.Configure == nil || location.Slot != s.number { // the queue is deleted, or the partition has left
		return errors.New("the catalog has since placed the partition elsewhere")
	}
	_, err = s.replica.Propose(ctx, location.Configure.Encode())
	return err
}

// copyWhileServing is step 2. Each round copies the segments that were created during the previous round, and adds them
// to sent.
func (s *Slot) copyWhileServing(ctx context.Context, out *outgoingMigration, sent map[queue.SegmentID]bool,
	diskWaitsLeft int) error {
	for range copyRoundsMax {
		// Wait for a slow disk to recover. The partition will be frozen for several commits, and on a slow disk these
		// take longer than the deadline of a client's request.
		for ; diskWaitsLeft > 0 && s.replica.IsDiskSlow(); diskWaitsLeft-- {
			if err := node.Wait(ctx, s.host.Clock, retryPause); err != nil {
				return err
			}
		}
		if err := s.checkTargetMemory(ctx, out); err != nil {
			return err
		}
		s.mu.Lock()
		segments := s.state.UnitSegments(out.Partition)
		s.mu.Unlock()
		copiedBytes, err := s.sendSegments(ctx, out, segments, sent)
		if err != nil {
			return err
		}
		if copiedBytes <= lastRoundBytes {
			break
		}
	}
	return nil
}

// checkTargetMemory returns an error if a host of the new slot has no memory for the partition's resident state. It
// asks with an Import that has no data, but says how much memory is needed.
func (s *Slot) checkTargetMemory(ctx context.Context, out *outgoingMigration) error {
	s.mu.Lock()
	resident := s.state.ResidentTotals(out.Partition)
	s.mu.Unlock()
	return s.sendImport(ctx, out, queue.Import{Migration: out.Number, Memory: resident.Memory})
}

// checkResidentSize returns an error if the resident state is too large to be copied while the partition is frozen.
func (s *Slot) checkResidentSize(out *outgoingMigration) error {
	if size := s.residentSize(out); size > residentBytesMax {
		return fmt.Errorf("besides its stored messages it has about %d MB, and would be unavailable for too long", size>>20)
	}
	return nil
}

// residentSize returns the encoded size of the partition without its segments.
func (s *Slot) residentSize(out *outgoingMigration) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state.ResidentTotals(out.Partition).Encoded
}

// freeze is step 3. While a backup captures the slots, the step is rejected with MovesPaused, and freeze retries it.
func (s *Slot) freeze(ctx context.Context, out *outgoingMigration) error {
	for {
		code, err := s.proposeStep(ctx, out.Partition, queue.Migrate{Step: queue.Freeze, Migration: out.Number})
		if err != nil || code == queue.OK {
			return err
		}
		if code != queue.MovesPaused || node.Wait(ctx, s.host.Clock, retryPause) != nil {
			return fmt.Errorf("the partition cannot be paused: %v", code)
		}
	}
}

// release is step 5. It fails if the partition has been unfrozen meanwhile, because frozenMax has passed.
func (s *Slot) release(ctx context.Context, out *outgoingMigration) error {
	code, err := s.proposeStep(ctx, out.Partition, queue.Migrate{Step: queue.Release, Migration: out.Number})
	if err == nil && code != queue.OK {
		return errors.New("the partition was paused for too long")
	}
	return err
}

// proposeStep proposes a KindMigrate command in this slot, and returns its result code.
func (s *Slot) proposeStep(ctx context.Context, id queue.PartitionID, step queue.Migrate) (queue.Code, error) {
	command := queue.Command{Partition: id, Kind: queue.KindMigrate, Migrate: &step}
	result, err := s.replica.Propose(ctx, command.Encode())
	if err != nil {
		return 0, err
	}
	return result.(*queue.Result).Code, nil
}
