package slot

import (
	"io"

	"chasqui/backend/queue"
	"chasqui/node/replication"
)

// machine is the replication.StateMachine of a Slot.
type machine Slot

var _ replication.StateMachine = (*machine)(nil)

// Apply executes committed commands, and wakes long polls if messages have become receivable.
func (m *machine) Apply(now int64, operations [][]byte) []any {
	results, woken := (*Slot)(m).apply(now, operations)
	for _, w := range woken {
		w.finish(true, nil)
	}
	return results
}

// apply is Apply without the end of the long polls that it returns. It lets go of the lock also if a command panics.
func (s *Slot) apply(now int64, operations [][]byte) (results []any, woken []*waiter) {
	results = make([]any, len(operations))
	moves := false
	s.mu.Lock()
	defer s.mu.Unlock()
	scheduled := s.state.HasSchedules()
	s.state.AdvanceTime(now)
	s.state.BeginEntry(operations)
	var decoder queue.Decoder
	for i, operation := range operations {
		command, err := decoder.Decode(operation)
		if err != nil {
			results[i] = &queue.Result{Code: queue.BadCommand}
			continue
		}
		result := s.state.ApplyCommand(now, command)
		results[i] = result
		s.afterCommand(now, command, result)
		moves = moves || mayStartMove(command)
	}
	s.state.EndEntry()
	if moves && s.state.HasMoves() {
		signal(s.movesWake)
	}
	if !scheduled && s.state.HasSchedules() {
		signal(s.schedulesWake)
	}
	if bytes := s.state.ClosedSegmentBytes(); bytes > 0 {
		s.closedBytes.Store(bytes)
		signal(s.storeWake)
	}
	woken = s.wakeDirty(now)
	s.sizeStale = true
	if now >= s.nextSizeMs { // not after each entry, because size looks at every partition
		s.nextSizeMs = now + sizeIntervalMs*int64(1+s.computeSize()/1000)
	}
	return results, woken
}

// afterCommand tells those who wait for what a command may have changed.
func (s *Slot) afterCommand(now int64, command *queue.Command, result *queue.Result) {
	s.history.Record(now, command, result)
	s.waits.markDirty(command.Partition)
	switch command.Kind {
	case queue.KindSend:
		for _, reader := range s.state.LogReaders(command.Partition) {
			s.waits.markDirty(reader)
		}
	case queue.KindMigrate:
		s.waits.markAllDirty() // requests that wait for a partition that leaves must look for it elsewhere
		signal(s.migrantsWake)
	case queue.KindImport:
		signal(s.migrantsWake)
	case queue.KindReceive, queue.KindMoveTask, queue.KindConfigure:
		s.requestReload(command.Partition)
		if result.Code == queue.Misrouted { // perhaps another partition has to be split first, and waits for its runs
			s.requestReload(s.state.SplitParent(command))
		}
	}
}

// mayStartMove reports whether a command may have set messages aside or started a move task.
func mayStartMove(c *queue.Command) bool {
	return c.Kind == queue.KindReceive || c.Kind == queue.KindMoveTask && c.MoveTask != nil && c.MoveTask.Operation ==
		queue.TaskStart
}

// markDirty notes that the long polls of a partition may have found something.
func (t *waitTable) markDirty(id queue.PartitionID) {
	if p := t.partitions[id]; p != nil && !p.dirty {
		p.dirty = true
		t.dirty = append(t.dirty, id)
	}
}

// wakeDirty removes and returns the waiters that should receive because of the commands just applied.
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

// Replica returns the slot's replica, for status and hints.
func (s *Slot) Replica() *replication.Replica { return s.replica }

// StateBytes returns about how many bytes of memory the slot's state takes on this host. The figure is up to a
// tenth of a second old for each thousand partitions while commands come. After the last command it is correct only
// once Measure has been called.
func (s *Slot) StateBytes() int64 { return s.stateBytes.Load() }

// sizeIntervalMs is the least time between two computations of the state's size for each thousand partitions, because
// they look at every one.
const sizeIntervalMs = 100

// computeSize computes stateBytes and snapshotBytes, and returns the number of partitions, on which the time that it
// takes depends.
func (s *Slot) computeSize() (partitions int) {
	totals := s.state.Totals()
	s.sizeStale = false
	s.stateBytes.Store(totals.Memory)
	s.snapshotBytes.Store(totals.Encoded)
	if s.limits.shouldSpill(totals.Longest) || s.limits.MemoryHalfFull() {
		signal(s.backlog.spillWake)
	}
	return totals.Partitions
}

// snapshotSize returns about how large a snapshot would be.
func (s *Slot) snapshotSize() int64 {
	s.UpdateSize()
	return s.snapshotBytes.Load()
}

// UpdateSize brings StateBytes up to date. Without it the last commands before a quiet time would not count. A host
// that refuses sends would then not notice that its queues were emptied, because no commands come for empty queues.
func (s *Slot) UpdateSize() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sizeStale {
		s.computeSize()
	}
}

// Snapshot captures the state.
func (m *machine) Snapshot() (replication.Snapshot, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	captured, err := m.state.Snapshot()
	return snapshot{captured, m.store}, err
}

// Restore replaces the state. Long polls that wait here will soon learn that another host leads.
func (m *machine) Restore(r io.Reader) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.state.Restore(r); err != nil {
		return err
	}
	(*Slot)(m).computeSize()
	(*Slot)(m).afterRestore()
	signal(m.migrantsWake)
	signal(m.schedulesWake)
	return nil
}

// SetLevel passes on the level of the slot.
func (m *machine) SetLevel(level int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.state.SetLevel(level)
	signal(m.backlog.spillWake) // which may have waited for it
}
