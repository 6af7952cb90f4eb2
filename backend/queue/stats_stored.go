package queue

// Operators can cap the bytes that a queue or an account stores. The state machine does not enforce these quotas. It
// only reports each partition's bytes, and the hosts add them up.

// Stored says how many bytes of a partition count towards the caps of its queue and its account.
type Stored struct {
	ID            PartitionID
	Account, Name string
	// Deleted is true if the queue is deleted, but can still be restored. Spread is true if the queue has other partitions
	// too.
	Deleted, Spread bool
	// Bytes is the size of the bodies and attributes, as in Stats.Bytes.
	Bytes int64
}

// Stored returns what partition id stores at nowMs, or the zero value if there is no such partition.
func (s *State) Stored(id PartitionID, nowMs int64) Stored {
	p := s.partition(id)
	if p == nil {
		return Stored{}
	}
	return Stored{ID: id, Account: p.settings.Account, Name: p.settings.Name, Deleted: p.softDeleted(),
		Spread: p.settings.Partitions > 1, Bytes: p.stats(max(nowMs, s.nowMs)).Bytes}
}

// AllStored returns Stored for all partitions of the accounts for which wanted returns true, in any order.
func (s *State) AllStored(wanted func(account string) bool, nowMs int64) (all []Stored) {
	s.summarized().unmeasured = map[PartitionID]struct{}{}
	for id, p := range s.partitions {
		if wanted(p.settings.Account) {
			all = append(all, s.Stored(id, nowMs))
		}
	}
	return all
}

// ChangedStored is like AllStored, for only the partitions that have changed since the last call of either. A partition
// that has left the slot has only its ID set. ok is false if the changes are not known, as after Restore.
func (s *State) ChangedStored(wanted func(account string) bool, nowMs int64) (changed []Stored, ok bool) {
	all := s.summarized()
	if all.unmeasured == nil {
		return nil, false
	}
	for id := range all.unmeasured {
		if p := s.partitions[id]; p == nil {
			changed = append(changed, Stored{ID: id})
		} else if wanted(p.settings.Account) {
			changed = append(changed, s.Stored(id, nowMs))
		}
	}
	all.unmeasured = map[PartitionID]struct{}{}
	return changed, true
}
