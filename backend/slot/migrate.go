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

// migrations is the part of a slot that takes partitions to other slots.
type migrations struct {
	*core
	backlog *backlog
	// outgoing has the migrations that this host executes, and some that have ended. mu guards it.
	outgoing map[queue.PartitionID]*outgoingMigration
}

// outgoingMigration is a migration that this host executes. The slot's mu guards progress and err.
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
	out := s.migrations.start(m)
	node.WaitFor(ctx, s.host.Clock, out.ended, progressWait)
	s.mu.Lock()
	defer s.mu.Unlock()
	return out.progress, out.err
}

// start returns this host's record of a migration. If there is none, it starts the migration, unless the replicated
// state shows that an earlier attempt has already decided the outcome.
func (ms *migrations) start(m backend.Migration) *outgoingMigration {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	if known := ms.outgoing[m.Partition]; known != nil && known.Migration == m {
		return known
	}
	out := &outgoingMigration{Migration: m, ended: make(chan struct{})}
	maps.DeleteFunc(ms.outgoing, func(_ queue.PartitionID, old *outgoingMigration) bool { return !old.isRunning() })
	ms.outgoing[m.Partition] = out

	state := migrantState(ms.state, m)
	switch {
	case state == queue.Released:
		out.progress.State = backend.Left
	case state != notFrozen: // a former leader has frozen the partition, but has not released it
		out.progress = backend.Progress{State: backend.Aborted,
			Text: "the slot lost its leader while the partition was paused"}
	case ms.state.LastMigration(m.Partition) >= m.Number: // this migration or a later one has already ended here
		out.progress = backend.Progress{State: backend.Aborted, Text: "it was aborted earlier"}
	default:
		run := func(ctx context.Context) { ms.execute(ctx, out) }
		if ms.tasks.Go(fmt.Sprintf("slot %d migrates a partition", ms.number), run) {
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
// queue.Released or notFrozen, for example. The caller holds the lock of state.
func migrantState(state *queue.State, m backend.Migration) queue.MigrantState {
	for _, known := range state.Migrants() {
		if known.Unit == m.Partition && known.Migration == m.Number {
			return known.State
		}
	}
	return notFrozen
}

// execute runs the steps of a migration, and records its outcome in out.
func (ms *migrations) execute(ctx context.Context, out *outgoingMigration) {
	began := ms.host.Clock.Now()
	steps := &export{
		core:          ms.core,
		Migration:     out.Migration,
		backlog:       ms.backlog,
		progress:      &out.progress,
		sent:          map[queue.SegmentID]bool{},
		diskWaitsLeft: int(slowDiskWaitMax / retryPause),
	}
	frozenFor, err := steps.run(ctx)
	if errors.Is(err, replication.ErrNotLeader) || (err != nil && !ms.replica.IsLeader()) {
		ms.leaveToNextLeader(out, err)
		return
	}
	took := node.Since(ms.host.Clock, began)
	var progress backend.Progress
	if err == nil {
		progress = backend.Progress{State: backend.Left,
			Text: fmt.Sprintf("copied in %v, and paused for %v", took, frozenFor)}
	} else {
		progress = backend.Progress{State: backend.Aborted, Text: err.Error()}
	}
	ms.host.Log.Info("a migration has ended in the source slot", "slot", ms.number, "partition",
		out.Partition.String(), "to", out.To, "migration", out.Number, "left", err == nil, "detail", progress.Text)
	ms.mu.Lock()
	defer ms.mu.Unlock()
	out.progress = progress
	close(out.ended)
}

// leaveToNextLeader forgets a migration, as a crash would. The next leader, which may be this host, starts it again.
func (ms *migrations) leaveToNextLeader(out *outgoingMigration, cause error) {
	ms.host.Log.Info("a migration is left to the next leader of the slot", "slot", ms.number, "partition",
		out.Partition.String(), "to", out.To, "migration", out.Number, "cause", cause)
	ms.mu.Lock()
	defer ms.mu.Unlock()
	if ms.outgoing[out.Partition] == out {
		delete(ms.outgoing, out.Partition)
	}
	out.err = replication.ErrNotLeader
	close(out.ended)
}

// export is the state of the task that executes the steps of one migration.
type export struct {
	*core
	backend.Migration
	backlog *backlog
	// progress is that of the outgoingMigration.
	progress *backend.Progress
	// sent has the segments that the new slot has got.
	sent map[queue.SegmentID]bool
	// diskWaitsLeft is how often steps 1 and 2 together may still wait for a slow disk.
	diskWaitsLeft int
}

// run executes all five steps. It returns for how long the partition was frozen until its release.
func (e *export) run(ctx context.Context) (frozenFor time.Duration, err error) {
	if err := e.prepare(ctx); err != nil {
		return 0, err
	}
	if err := e.checkResidentSize(); err != nil {
		return 0, err // before gigabytes are copied for nothing
	}
	if err := e.copyWhileServing(ctx); err != nil {
		return 0, err
	}
	if err := e.checkResidentSize(); err != nil {
		return 0, err
	}

	if err := e.freeze(ctx); err != nil {
		return 0, err
	}
	frozenAt := e.host.Clock.Now()
	frozenCtx, cancel := context.WithTimeout(ctx, frozenMax)
	defer cancel()
	err = e.sendResidentState(frozenCtx)
	if err == nil {
		err = e.release(frozenCtx)
	}
	if err != nil {
		// Step 4 or 5 has failed, so unfreeze the partition. But the Release may have taken effect in spite of the error. In
		// that case Unfreeze does nothing, the state is Released, and the export has succeeded.
		_, unfreezeErr := e.proposeStep(ctx, e.Partition, queue.Migrate{Step: queue.Unfreeze, Migration: e.Number})
		e.mu.Lock()
		defer e.mu.Unlock()
		if unfreezeErr != nil || migrantState(e.state, e.Migration) != queue.Released {
			return 0, err
		}
	}
	return node.Since(e.host.Clock, frozenAt), nil
}

// prepare is step 1. It gives the partition its latest settings, which creates it if it has never been used, and
// announces it to the new slot. Then it spills a long backlog, so that little must be copied while the partition is
// frozen.
func (e *export) prepare(ctx context.Context) error {
	if err := e.Refresh(ctx, e.Partition, e.Account, e.Name); err != nil {
		return err
	}
	announcement := queue.Import{Migration: e.Number} // an import without data
	if err := e.sendImport(ctx, announcement); err != nil {
		return err
	}

	for ; e.diskWaitsLeft > 0; e.diskWaitsLeft-- {
		interrupted, err := e.backlog.spillToLimits(ctx, spillRoundsMax, e.spillLimits)
		if !e.replica.IsLeader() {
			return replication.ErrNotLeader
		}
		if err != nil {
			return err
		}
		// Spilling is interrupted if the disk is slow. The loop then waits and tries again, unless the resident state is
		// already small. Step 2 accepts lastRoundBytes for its last round, so that size counts as small here too.
		if !interrupted || e.residentSize() <= lastRoundBytes {
			return nil
		}
		if err := node.Wait(ctx, e.host.Clock, retryPause); err != nil {
			return err
		}
	}
	return nil // checkResidentSize decides whether enough was spilled
}

// spillLimits returns how much a partition may keep in memory during step 1. mustSpill is false if the partition does
// not migrate, or is small enough already. The caller holds mu.
func (e *export) spillLimits(id queue.PartitionID, nowMs int64) (limits queue.Keep, mustSpill bool) {
	// A unit has the partitions that migrate together: a message log migrates with its consumer groups.
	_, migrates := slices.BinarySearchFunc(e.state.UnitMembers(e.Partition), id, queue.PartitionID.Compare)
	limits = e.backlog.keepLimits(id, nowMs, keptMessages, keptBodyBytes)
	if !migrates {
		return limits, false
	}
	isSmallEnough := e.state.ResidentMemory(id) <= keptBodyBytes/2
	return limits, !isSmallEnough
}

// copyWhileServing is step 2. Each round copies the segments that were created during the previous round.
func (e *export) copyWhileServing(ctx context.Context) error {
	for range copyRoundsMax {
		// Wait for a slow disk to recover. The partition will be frozen for several commits, and on a slow disk these
		// take longer than the deadline of a client's request.
		for ; e.diskWaitsLeft > 0 && e.replica.IsDiskSlow(); e.diskWaitsLeft-- {
			if err := node.Wait(ctx, e.host.Clock, retryPause); err != nil {
				return err
			}
		}
		if err := e.checkTargetMemory(ctx); err != nil {
			return err
		}
		e.mu.Lock()
		segments := e.state.UnitSegments(e.Partition)
		e.mu.Unlock()
		copiedBytes, err := e.sendSegments(ctx, segments)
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
func (e *export) checkTargetMemory(ctx context.Context) error {
	e.mu.Lock()
	resident := e.state.ResidentTotals(e.Partition)
	e.mu.Unlock()
	return e.sendImport(ctx, queue.Import{Migration: e.Number, Memory: resident.Memory})
}

// checkResidentSize returns an error if the resident state is too large to be copied while the partition is frozen.
func (e *export) checkResidentSize() error {
	if size := e.residentSize(); size > residentBytesMax {
		return fmt.Errorf("besides its stored messages it has about %d MB, and would be unavailable for too long", size>>20)
	}
	return nil
}

// residentSize returns the encoded size of the partition without its segments.
func (e *export) residentSize() int64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.state.ResidentTotals(e.Partition).Encoded
}

// freeze is step 3. While a backup captures the slots, the step is rejected with MovesPaused, and freeze retries it.
func (e *export) freeze(ctx context.Context) error {
	for {
		code, err := e.proposeStep(ctx, e.Partition, queue.Migrate{Step: queue.Freeze, Migration: e.Number})
		if err != nil || code == queue.OK {
			return err
		}
		if code != queue.MovesPaused || node.Wait(ctx, e.host.Clock, retryPause) != nil {
			return fmt.Errorf("the partition cannot be paused: %v", code)
		}
	}
}

// release is step 5. It fails if the partition has been unfrozen meanwhile, because frozenMax has passed.
func (e *export) release(ctx context.Context) error {
	code, err := e.proposeStep(ctx, e.Partition, queue.Migrate{Step: queue.Release, Migration: e.Number})
	if err == nil && code != queue.OK {
		return errors.New("the partition was paused for too long")
	}
	return err
}

// proposeStep proposes a KindMigrate command in this slot, and returns its result code.
func (c *core) proposeStep(ctx context.Context, id queue.PartitionID, step queue.Migrate) (queue.Code, error) {
	command := queue.Command{Partition: id, Kind: queue.KindMigrate, Migrate: &step}
	result, err := c.replica.Propose(ctx, command.Encode())
	if err != nil {
		return 0, err
	}
	return result.(*queue.Result).Code, nil
}

// Refresh gives a partition of this slot the latest settings from the catalog. account and name identify its queue.
func (c *core) Refresh(ctx context.Context, id queue.PartitionID, account, name string) error {
	location, err := c.migrator.Locate(ctx, id, account, name)
	if err != nil {
		return err
	}
	if location.Configure == nil || location.Slot != c.number { // the queue is deleted, or the partition has left
		return errors.New("the catalog has since placed the partition elsewhere")
	}
	_, err = c.replica.Propose(ctx, location.Configure.Encode())
	return err
}
