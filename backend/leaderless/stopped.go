package leaderless

import (
	"errors"
	"maps"
	"slices"
	"time"

	"chasqui/backend/queue"
	"chasqui/node/msgpack"
	"chasqui/node/wal"
)

// Stopped is a read-only view of one slot's leaderless queues, read from the disks of stopped hosts.
type Stopped struct {
	// UpTo is the time of the latest send, receive or host start in the logs.
	UpTo    time.Time
	machine *machine
}

// ReadStopped reads and merges the logs of stopped hosts. A message counts as deleted if any host has applied its send
// and no longer stores it. The error reports the damaged logs. What is left of them is read too.
func ReadStopped(logs []*wal.Group) (*Stopped, error) {
	s := &Stopped{machine: newMachine()}
	var damaged error
	for _, log := range logs {
		m := &Member{machine: newMachine()}
		m.Log = log
		if err := m.recover(); err != nil {
			damaged = errors.Join(damaged, err)
			continue
		}
		s.note(m.machine)
		s.machine.merge(m.machine)
	}
	if damaged != nil {
		rest, err := salvage(logs)
		s.machine.merge(rest)
		damaged = errors.Join(damaged, err, s.machine.applyAfterGaps(logs))
		s.note(rest)
		s.note(s.machine)
	}
	return s, damaged
}

// applyAfterGaps applies the operations that follow an operation which all logs have lost. A delete names its message
// by a dot, which is in the log, so a gap cannot make it hit another message.
func (m *machine) applyAfterGaps(logs []*wal.Group) (failed error) {
	later := map[Dot][]byte{}
	for _, log := range logs {
		for entry := range readableEntries(log, entryOperations) {
			r := msgpack.NewReader(entry.Data)
			for r.Len() > 0 && r.Err() == nil {
				at, data := Dot(r.Uint64()), r.Bytes(operationBytesMax)
				if r.Err() == nil && !m.seen.covers(at) {
					later[at] = data
				}
			}
			if err := r.Finish(); err != nil {
				failed = errors.Join(failed, err)
				break
			}
		}
	}
	for _, at := range slices.Sorted(maps.Keys(later)) {
		o, err := decode(later[at])
		if err != nil {
			failed = errors.Join(failed, err)
			continue
		}
		m.seen[at.boot()] = at.number() - 1
		m.apply(at.boot(), o, later[at])
	}
	return failed
}

// note raises UpTo to the latest time in a machine.
func (s *Stopped) note(m *machine) {
	latest := s.UpTo.UnixMilli()
	for _, began := range m.origins {
		latest = max(latest, began.ms)
	}
	for _, q := range m.queues {
		latest = max(latest, q.lastMs)
	}
	s.UpTo = time.UnixMilli(latest).UTC()
}

// Each calls visit with the messages of all queues that are not deleted, some of one queue at a time.
func (s *Stopped) Each(visit func(its *queue.Settings, found []queue.Peeked) error) error {
	for _, id := range slices.Sorted(maps.Keys(s.machine.queues)) {
		q := s.machine.queues[id]
		if q.settings.version == 0 || q.settings.dropAtMs != 0 {
			continue
		}
		if err := s.each(q, func(found []queue.Peeked) error { return visit(&q.settings.fromCatalog, found) }); err != nil {
			return err
		}
	}
	return nil
}

// EachWithoutSettings is Each for the queues whose settings are lost. It passes the ID of the queue.
func (s *Stopped) EachWithoutSettings(visit func(id uint64, found []queue.Peeked) error) error {
	for _, id := range slices.Sorted(maps.Keys(s.machine.queues)) {
		q := s.machine.queues[id]
		if q.settings.version != 0 || q.messages.Len() == 0 {
			continue
		}
		if err := s.each(q, func(found []queue.Peeked) error { return visit(id, found) }); err != nil {
			return err
		}
	}
	return nil
}

func (s *Stopped) each(q *contents, visit func([]queue.Peeked) error) error {
	for after, more := Dot(0), true; more; {
		var found []queue.Peeked
		found, more = q.peek(after, queue.ScanMax, s.UpTo.UnixMilli())
		if err := visit(found); err != nil {
			return err
		}
		if len(found) > 0 {
			after = Dot(found[len(found)-1].Seq)
		}
	}
	return nil
}
