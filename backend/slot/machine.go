package slot

import (
	"io"

	"chasqui/backend/queue"
	"chasqui/backend/segmentkeeper"
	"chasqui/node/replication"
)

// machine is the replication.StateMachine of a Slot: Raft calls it to apply entries, and to take and restore snapshots.
// It calls queue.State under the slot's lock, and then wakes the long polls and background tasks that have new work.
type machine Slot

var _ replication.StateMachine = (*machine)(nil)

// Apply executes the commands of one committed Raft entry, and returns their results. now is the entry's timestamp in
// milliseconds. Apply wakes long polls if messages have become receivable.
func (m *machine) Apply(now int64, operations [][]byte) []any {
	s := (*Slot)(m)
	s.keeper.AwaitDisk() // backpressure, if too many spilled messages wait for the disk
	results, woken := s.apply(now, operations)
	for _, w := range woken {
		w.wakeUp()
	}
	return results
}

// apply executes the commands, and returns the long polls that the caller must wake once the lock is released. It
// releases the lock even if a command panics.
func (s *Slot) apply(now int64, operations [][]byte) (results []any, woken []*waiter) {
	s.mu.Lock()
	defer s.mu.Unlock()
	hadSchedules := s.state.HasSchedules()
	for _, operation := range operations {
		s.unmeasuredBytes += int64(len(operation))
	}

	s.state.AdvanceTime(now) // also for a read barrier, which has no commands
	mayHaveMoves := false
	results = s.state.ApplyEntry(now, operations, func(command *queue.Command, result *queue.Result) {
		s.unmeasuredBytes += headerBytesOf(result)
		s.afterCommand(now, command, result)
		if mayStartMove(command) {
			mayHaveMoves = true
		}
	})

	// Wake the background tasks that have new work: moves to other queues, schedules, and segments to write to disk.
	if mayHaveMoves && s.state.HasMoves() {
		s.moves.Wake()
	}
	if !hadSchedules && s.state.HasSchedules() {
		s.schedulesWake.Notify()
	}
	s.keeper.WriteSoon()
	woken = s.wakeDirty(now)
	s.sizeStale = true
	s.computeSizeIfDue()
	return results, woken
}

// headerBytesOf estimates by how much a command has changed the memory in use, by spilling messages to disk or by
// loading them from there. The size of the command itself does not show this.
func headerBytesOf(result *queue.Result) int64 {
	messages := int64(len(result.SpilledSeqs))
	if loaded := result.LoadedFromLog; loaded != nil {
		messages += loaded.To - loaded.From
	}
	return messages * queue.HeaderBytes
}

// afterCommand records a command in the history of its messages, and notifies the long polls and background tasks that
// it may affect.
func (s *Slot) afterCommand(now int64, command *queue.Command, result *queue.Result) {
	s.history.Record(now, command, result)
	s.waits.markDirty(command.Partition)
	configures := command.Kind == queue.KindConfigure && command.Settings != nil
	if configures {
		// A split creates a new partition from one or more parent partitions (SplitFrom). A KindConfigure for the new
		// partition also gives its settings to the parents, so the long polls on the parents must be checked too.
		for _, parent := range command.Settings.SplitFrom {
			s.waits.markDirty(queue.PartitionID{Queue: command.Partition.Queue, Partition: parent})
		}
	}
	if configures || command.Kind == queue.KindDrop || result.Code == queue.Misrouted {
		s.splits.continueIfWaiting(s.state.SplitParent(command))
	}
	switch command.Kind {
	case queue.KindSend, queue.KindTransfer:
		// If the partition is a message log, its readers have new messages too. A transfer may restore a log's messages.
		for _, reader := range s.state.LogReaders(command.Partition) {
			s.waits.markDirty(reader)
		}
	case queue.KindSkip: // the slot continues after a disaster, and may have lost the Raft entries of migrations
		s.migrants.unconfirmedSince = s.host.Clock.Now()
		s.afterMigrationStep()
	case queue.KindOpenGap:
		s.waits.markAllDirty()
		s.expiryWake.Notify()
	case queue.KindReserve:
		s.reservations.Wake()
	case queue.KindMigrate:
		s.afterMigrationStep()
	case queue.KindImport:
		s.migrants.importing.Store(true)
		s.migrants.wake.Notify()
	case queue.KindReceive, queue.KindMoveTask, queue.KindConfigure:
		// Reload spilled messages if few are left in memory.
		//
		// The exception is a KindConfigure for a reader of a message log (a consumer group), because of backups. A restore
		// first configures the reader, and then brings back the reader's older messages. A reload in between would load newer
		// messages from the log, and these would overtake the older ones.
		configuresReader := configures && command.Settings.Log.Queue != 0
		if !configuresReader {
			s.backlog.requestReload(command.Partition)
		}
		// Misrouted means that the partition does not serve here. The leader can remove two of the causes.
		if result.Code == queue.Misrouted {
			// The partition may not be split off yet, because its parent must first reload its spilled messages.
			s.backlog.requestReload(s.state.SplitParent(command))
			// Or the partition may be new, and wait for the catalog to confirm that it belongs here.
			s.migrants.wake.Notify()
		}
	}
}

// afterMigrationStep notifies the long polls, which must follow a migrating partition to its new slot, and the task
// that looks after such partitions.
func (s *Slot) afterMigrationStep() {
	s.waits.markAllDirty()
	s.migrants.wake.Notify()
}

// mayStartMove reports whether a command should wake the task that moves messages to other queues. That is the case for
// a receive, which may create dead letters, for a take, and for the start of a move task. A visibility change with
// Failed can start a move too, but the task finds that move on its next timer tick.
func mayStartMove(c *queue.Command) bool {
	startsTask := c.Kind == queue.KindMoveTask && c.MoveTask != nil && c.MoveTask.Operation == queue.TaskStart
	return c.Kind.Has(queue.StartsMoves) || startsTask
}

// wakeDirty checks the long polls on the dirty partitions, which this entry's commands may have changed (markDirty). It
// removes and returns the long polls that should now retry their receive.
func (s *Slot) wakeDirty(now int64) []*waiter {
	var woken []*waiter
	for _, id := range s.waits.dirty {
		if p := s.waits.partitions[id]; p != nil {
			p.dirty = false
			woken = s.wake(woken, id, p, now)
		}
	}
	s.waits.dirty = s.waits.dirty[:0]
	return woken
}

// Snapshot captures the state.
func (m *machine) Snapshot() (replication.Snapshot, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	captured, err := m.state.Snapshot()
	return snapshot{Snapshot: captured, keeper: m.keeper}, err
}

// snapshot is a replication.Snapshot that refers to segments on disk.
type snapshot struct {
	*queue.Snapshot
	keeper *segmentkeeper.Keeper
}

// Store makes these segments durable.
func (s snapshot) Store() error { return s.keeper.WriteForSnapshot(s.Segments()) }

// Restore replaces the state by a snapshot. It wakes no long polls: they soon learn that another host is the leader.
func (m *machine) Restore(r io.Reader) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	err := m.state.Restore(r)
	m.budgetSource.Report(0, nil) // the state has forgotten its old partitions, even after an error
	if err != nil {
		return err
	}
	s := (*Slot)(m)
	s.history.Miss(s.state.NowMs())
	s.computeSize()
	s.keeper.MarkInstalled()
	s.migrants.wake.Notify()
	s.schedulesWake.Notify()
	s.reservations.Wake()
	return nil
}

// SetLevel sets the slot's protocol version in the state.
func (m *machine) SetLevel(level int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.state.SetLevel(level)
}
