package queue

// A deleted queue can be restored for some time. So its partitions are closed first and dropped later:
//
//	          drop, restorable           dropAtMs has come
//	open -----------------------> closed -------------------> dropped (tombstone)
//	     <-----------------------                                  ^
//	       configure of a version                                  |
//	       above the deletion's       final drop,        from any state
//
// The deletion has its own settings version, which is higher than all earlier versions of the queue. A closed
// partition answers QueueDropped to commands and settings up to that version. So every frontend finds the queue
// deleted, whatever it has cached. A restored queue gets a higher version again, and the first command of that
// version opens the partition, as new settings always do. A late deletion or a late command does no harm, because the
// versions say which came last.
//
// Retention continues while a partition is closed. Messages that were set aside before the deletion have left the
// queue, so they complete their moves, or come back if their target is gone. A move task ends with the queue.

// SoftDelete says for how long a drop keeps the partition's data, so that the queue can be restored.
type SoftDelete struct {
	// Settings are the queue's settings, with the version of the deletion.
	Settings Settings
	// KeepMs is how long the data is kept, 1 to KeepMsMax.
	KeepMs int64
}

func (k *SoftDelete) check() error {
	if err := k.Settings.check(); err != nil {
		return err
	}
	return checkRange("keep", k.KeepMs, 1, KeepMsMax)
}

// softDelete closes partition id. If there is none, it creates a closed one. Late commands of the deleted queue must be
// refused, and a tombstone would also refuse the commands of the restored queue.
func (m *State) softDelete(id PartitionID, deletion *SoftDelete) *Result {
	p := m.partitions[id]
	switch {
	case m.isDropped(id):
		return &Result{}
	case p == nil && len(m.partitions) >= PartitionsMax:
		return &Result{Code: Overloaded}
	case p == nil:
		p = newPartition(id, deletion.Settings, m.nowMs, &m.memory)
		p.dropAtMs = m.nowMs + deletion.KeepMs
		m.add(p)
	case p.softDeleted() && p.settings.Version == deletion.Settings.Version:
		return &Result{}
	case deletion.Settings.Version <= p.settings.Version:
		return &Result{Code: StaleSettings} // the queue has been restored since
	case deletion.Settings.FIFO != p.settings.FIFO:
		return &Result{Code: BadCommand}
	}
	m.recordBaseline(p)
	p.advance(m.nowMs)
	p.applySettings(deletion.Settings, m.Level)
	p.dropAtMs = m.nowMs + deletion.KeepMs
	p.failTaskOnDelete()
	m.applySplits(p)
	return &Result{}
}

// drop removes partition id and leaves a tombstone. It leaves one even if there was no partition, because a late
// KindConfigure may create one.
func (m *State) drop(id PartitionID) *Result {
	if p := m.partitions[id]; p != nil {
		p.releaseAllEntryMemory()
		m.detachFromLog(p)
		m.flushUsage(m.nowMs/hourMs, p)
		delete(m.partitions, id)
	}
	if !m.isDropped(id) {
		m.tombstones[id] = m.nowMs
	}
	return &Result{}
}
