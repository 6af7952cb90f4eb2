package queue

// A deleted queue can be restored for some time. So its partitions are soft-deleted first, and dropped later:
//
//	          drop with SoftDelete               at dropAtMs
//	live -----------------------> soft-deleted -------------------> dropped (tombstone)
//	     <-----------------------                                        ^
//	       configure with a version                                      |
//	       above the deletion's              drop without SoftDelete, from any state
//
// The deletion has its own settings version, which is higher than all earlier versions of the queue. A soft-deleted
// partition returns QueueDropped for commands and settings up to that version. So every frontend finds the queue
// deleted, whatever it has cached. A restored queue gets a still higher version. The first command with that version
// makes the frontend configure the partition, which restores it. A late deletion or a late command does no harm,
// because the versions define the order.
//
// Retention continues while a partition is soft-deleted. Messages that were marked for a move before the deletion have
// left the queue, so their moves complete, or are cancelled if the target is gone. A running move task fails.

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

// softDelete marks partition id as deleted but restorable, and creates it first if it does not exist, so that it can
// reject late commands for the deleted queue. A tombstone cannot do that job, because it would also reject commands
// after a restore.
func (m *State) softDelete(id PartitionID, deletion *SoftDelete) *Result {
	p := m.partitions[id]
	switch {
	case m.isDropped(id):
		return &Result{}
	case p == nil && len(m.partitions) >= PartitionsMax:
		return &Result{Code: Overloaded}
	case p == nil:
		p = m.createPartition(id, deletion.Settings, m.nowMs)
		p.dropAtMs = m.nowMs + deletion.KeepMs
		m.add(p)
	case p.softDeleted() && p.settings.Version == deletion.Settings.Version:
		return &Result{}
	case deletion.Settings.Version <= p.settings.Version:
		return &Result{Code: StaleSettings} // the queue has been restored since
	case deletion.Settings.FIFO != p.settings.FIFO, deletion.Settings.Delivery == AtMostOnce && p.bodies != nil:
		return &Result{Code: BadCommand}
	}
	m.recordBaseline(p)
	m.advance(p)
	p.applySettings(deletion.Settings, m.Level)
	p.dropAtMs = m.nowMs + deletion.KeepMs
	p.failTaskOnDelete()
	m.applySplits(p)
	return &Result{}
}

// drop removes partition id and leaves a tombstone. It leaves one even if there was no partition, because a late
// KindConfigure could otherwise create one.
func (m *State) drop(id PartitionID) *Result {
	if p := m.partitions[id]; p != nil {
		p.releaseAllEntryMemory()
		m.detachFromLog(p)
		m.flushUsage(m.nowMs/hourMs, p) // for billing
		delete(m.partitions, id)
	}
	if !m.isDropped(id) {
		m.tombstones[id] = m.nowMs
	}
	return &Result{}
}
