package queue

// This file deletes the partitions of a deleted queue. The queue can be restored for some time. So its partitions are
// soft-deleted first, and dropped (removed for good) later:
//
//	          drop with SoftDelete               at dropAtMs
//	live -----------------------> soft-deleted -------------------> dropped (tombstone)
//	     <-----------------------                                        ^
//	       configure with a version                                      |
//	       above the deletion's              drop without SoftDelete, from any state
//
// Each change of a queue's settings has a version, and so does its deletion. A soft-deleted partition returns
// QueueDropped for commands and settings up to the deletion's version. So every frontend finds the queue deleted,
// whatever it has cached. A restored queue gets a still higher version. The first command with that version returns
// NeedSettings, so the frontend configures the partition, which restores it. A late deletion or a late command does no
// harm, because the versions define the order.
//
// Retention continues while a partition is soft-deleted. Messages that were already moving to another queue, such as
// the dead-letter queue, complete their moves, unless the target is deleted too. A running move task fails.
//
// A soft-deleted partition still accepts sends that have exactly the deletion's version. Only topics send these, so
// that a restored queue has everything that was published meanwhile.

// SoftDelete is the optional payload of KindDrop. It keeps the partition's data for some time, so that the queue can be
// restored.
type SoftDelete struct {
	// Settings are the queue's settings, with the version of the deletion.
	Settings Settings
	// KeepMs is how long the data is kept, 1 to KeepMsMax.
	KeepMs int64
}

func (d *SoftDelete) check() error {
	if err := d.Settings.check(); err != nil {
		return err
	}
	return checkRange("keep", d.KeepMs, 1, KeepMsMax)
}

// softDelete marks partition id as deleted but restorable. If the partition does not exist, it is created first, so
// that it can reject late commands for the deleted queue. A tombstone cannot do that job, because it would also reject
// commands after a restore.
func (s *State) softDelete(id PartitionID, deletion *SoftDelete) *Result {
	p := s.partitions[id]
	switch {
	case s.isDropped(id):
		return &Result{}
	case p == nil && len(s.partitions) >= PartitionsMax:
		return &Result{Code: Overloaded}
	case p == nil:
		p = s.createPartition(id, deletion.Settings, s.nowMs)
		p.dropAtMs = s.nowMs + deletion.KeepMs
		s.addPartition(p)
	case p.softDeleted() && p.settings.Version == deletion.Settings.Version:
		return &Result{} // a retry
	case deletion.Settings.Version <= p.settings.Version:
		return &Result{Code: StaleSettings} // the queue has been restored since
	case deletion.Settings.FIFO != p.settings.FIFO:
		return &Result{Code: BadCommand} // a queue never changes its type
	case deletion.Settings.Delivery == AtMostOnce && p.bodySegments != nil:
		return &Result{Code: BadCommand} // some bodies are on disk, but at-most-once needs all in memory (spill_evict.go)
	}

	s.recordBaseline(p) // saves the counters for monitoring
	s.advance(p)
	p.applySettings(deletion.Settings)
	p.dropAtMs = s.nowMs + deletion.KeepMs
	p.failTaskOnDelete()
	s.applySplits(p)
	return &Result{}
}

// softDeleted reports whether the partition's queue is deleted, but can still be restored.
func (p *partition) softDeleted() bool { return p.dropAtMs != 0 }

// acceptsWhileDeleted reports whether c is the send of a topic that knows of the partition's deletion.
func (p *partition) acceptsWhileDeleted(c *Command) bool {
	return !p.old.noDeliveryToDeleted && c.Kind == KindSend && c.SettingsVersion == p.settings.Version
}

// dropIfDue drops partition id if it is soft-deleted and can no longer be restored.
func (s *State) dropIfDue(id PartitionID) {
	if p := s.partitions[id]; p != nil && p.softDeleted() && p.dropAtMs <= s.nowMs {
		s.drop(id)
	}
}

// drop removes partition id and leaves a tombstone. It leaves one even if there was no partition, because a late
// KindConfigure could otherwise create one.
func (s *State) drop(id PartitionID) *Result {
	if p := s.partitions[id]; p != nil {
		p.releaseAllEntryMemory()
		s.detachFromLog(p)
		s.flushUsage(s.nowMs/hourMs, p) // saves its counts of the current hour for billing
		delete(s.partitions, id)
	}
	if !s.isDropped(id) {
		s.tombstones[id] = s.nowMs
	}
	return &Result{}
}

// isDropped reports whether partition id has a tombstone. As a side effect, it removes an expired tombstone.
func (s *State) isDropped(id PartitionID) bool {
	droppedMs, ok := s.tombstones[id]
	if ok && droppedMs+TombstoneMs <= s.nowMs {
		delete(s.tombstones, id)
		return false
	}
	return ok
}
