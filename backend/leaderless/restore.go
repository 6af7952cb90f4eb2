package leaderless

import (
	"iter"
	"maps"

	"chasqui/node/wal"
)

// Restore builds a new log for a member whose log has lost entries. logs are the remains of several members' logs. The
// new log is a snapshot, which Restore passes to add entry by entry.
func Restore(logs []*wal.Group, add func(kind uint8, data []byte) error) error {
	m, err := salvage(logs)
	if err != nil || len(m.seen) == 0 {
		return err
	}
	snapshot := m.snapshot()
	for last := false; !last; {
		var data []byte
		data, last = encodeEntry(snapshot, partBytes)
		if err := add(entryPart, data); err != nil {
			return err
		}
	}
	return nil
}

// salvage returns what damaged logs have together. Their snapshots are merged (machine.merge), and operations that one
// log has lost are taken from the others. After an error the machine has what was read before.
func salvage(logs []*wal.Group) (*machine, error) {
	m := newMachine()
	for _, log := range logs {
		latest, err := latestWhole(log)
		if err != nil {
			return m, err
		}
		if latest != nil {
			m.merge(latest)
		}
	}
	// The operations after a gap in one log can be applied only when another log has filled the gap.
	for grown := true; grown; {
		before := maps.Clone(m.seen)
		for _, log := range logs {
			for entry := range readableEntries(log, entryOperations) {
				if err := m.replay(entry.Data); err != nil {
					return m, err
				}
			}
		}
		grown = !maps.Equal(before, m.seen)
	}
	return m, nil
}

// readableEntries yields the entries of one kind in a log, except those that are lost.
func readableEntries(log *wal.Group, kind uint8) iter.Seq[wal.Entry] {
	return func(yield func(wal.Entry) bool) {
		first, last := log.FirstIndex(), log.LastIndex()
		for i := first; i <= last && first > 0; i++ {
			entry, err := log.Get(i)
			if err == nil && entry.Kind == kind && !yield(entry) {
				return
			}
		}
	}
}

// latestWhole returns the latest complete snapshot in a log, or nil if there is none.
func latestWhole(log *wal.Group) (latest *machine, err error) {
	var reading *machine
	next := uint64(0)
	for entry := range readableEntries(log, entryPart) {
		p, err := decodeEntry(entry.Data)
		if err != nil {
			return latest, err
		}
		if p.number == 0 {
			reading, next = newMachine(), 0
		}
		if reading == nil || p.number != next {
			reading = nil // a part is lost
			continue
		}
		next++
		if err := reading.load(p.data); err != nil {
			return latest, err
		}
		if p.last {
			latest, reading = reading, nil
		}
	}
	return latest, nil
}
