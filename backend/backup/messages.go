package backup

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"chasqui/backend/queue"
	"chasqui/metadata/catalog"
)

// This file reads the messages of a backup without a cluster, for "chasqui export".

// Message is a message of a backup. It is still encrypted.
type Message struct {
	queue.Peeked
	Queue *catalog.Queue
	// ReadBy are the consumer groups that have passed a message of a log.
	ReadBy []string
}

// Selection reports whether a reader wants the messages of a queue.
type Selection func(*catalog.Queue) bool

// QueueRecords returns the records of all queues, topics and subscriptions. They must not be changed.
func (b *Backup) QueueRecords() []*catalog.Queue { return b.queues }

// KeptBy returns how many deleted messages a queue keeps. EachMessage leaves them out.
func (b *Backup) KeptBy(q *catalog.Queue) int { return b.kept[q.ID] }

// DataKeys returns the data keys of an account.
func (b *Backup) DataKeys(account string) (keys []*catalog.DataKey) {
	for _, key := range b.keys {
		if key.Account == account {
			keys = append(keys, key)
		}
	}
	return keys
}

// Missing says why EachMessage cannot provide all messages of the selected queues.
func (b *Backup) Missing(selects Selection) (all []Failure) {
	faults, unselected := b.faults(), map[string]bool{}
	for _, q := range b.queues {
		switch fault := faults[q.ID]; {
		case !selects(q):
			unselected[shown(q)] = true
		case fault != nil && fault != errOrphan: // the messages of an orphan are intact
			all = append(all, Failure{shown(q), fault.Error()})
		}
	}
	for _, omission := range b.omissions() {
		if !unselected[omission.Name] {
			all = append(all, omission)
		}
	}
	return all
}

// EachMessage calls use with each message of the selected queues, in the order of its message group. A message that was
// moving belongs to the queue in which a restore would store it. Damaged files are skipped; see Missing.
//
// Its memory use does not depend on the number of messages, except that it keeps the IDs of those that the queue of a
// log had loaded from it.
func (b *Backup) EachMessage(ctx context.Context, selects Selection, use func(*Message) error) error {
	r := &reading{Backup: b, selects: selects, use: use, onlyLoaded: map[loadedMessage]bool{}}
	for _, step := range []func(context.Context) error{r.findLoaded, r.readLogs, r.readSettled, r.readInTransit} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// reading is one call of EachMessage.
type reading struct {
	*Backup
	selects Selection
	use     func(*Message) error
	// onlyLoaded has the messages that the queue of a log has in the file of a slot, and that were not found in the log.
	onlyLoaded map[loadedMessage]bool
}

type loadedMessage struct {
	queue uint64
	id    [16]byte
}

func (r *reading) findLoaded(ctx context.Context) error {
	isSelectedLog := func(q *catalog.Queue) bool { return q.IsLog() && r.selects(q) }
	return r.eachInSlots(ctx, isSelectedLog, func(q *catalog.Queue, saved *queue.PendingMove) error {
		r.onlyLoaded[loadedMessage{q.ID, saved.Moved.MessageID}] = true
		return nil
	})
}

func (r *reading) readLogs(ctx context.Context) error {
	for i := range r.Logs {
		file := &r.Logs[i]
		log := r.byID[file.Queue]
		if log == nil || !r.selects(log) {
			continue
		}
		number := uint64(0)
		if err := r.eachIn(ctx, &file.File, func(saved *queue.PendingMove) error {
			number++
			delete(r.onlyLoaded, loadedMessage{log.ID, saved.Moved.MessageID})
			m := r.describe(log, saved)
			m.ReadBy = r.groupsPast(file, number)
			return r.use(m)
		}); err != nil {
			return err
		}
	}
	return nil
}

// groupsPast returns the consumer groups that have passed or deleted a message of a log. number counts from 1.
func (r *reading) groupsPast(file *Log, number uint64) (names []string) {
	for _, reader := range file.Readers {
		group := r.byID[reader.Queue]
		_, isRemoved := slices.BinarySearch(reader.Removed, number)
		if group != nil && group.ID != file.Queue && (number <= reader.Passed || isRemoved) {
			names = append(names, group.Name)
		}
	}
	return names
}

// readSettled reads the messages that were not in transit.
func (r *reading) readSettled(ctx context.Context) error {
	return r.eachInSlots(ctx, r.selects, func(q *catalog.Queue, saved *queue.PendingMove) error {
		if q.IsLog() && !r.onlyLoaded[loadedMessage{q.ID, saved.Moved.MessageID}] {
			return nil
		}
		return r.use(r.describe(q, saved))
	})
}

// readInTransit must come last, because a move appends its message to the target.
func (r *reading) readInTransit(ctx context.Context) error {
	for i := range r.Slots {
		if !r.withTransit[r.Slots[i].Name] {
			continue
		}
		if err := r.eachIn(ctx, &r.Slots[i], func(saved *queue.PendingMove) error {
			to, inTransit := r.destination(saved)
			if !inTransit || !r.selects(to) {
				return nil
			}
			return r.use(r.describe(to, saved))
		}); err != nil {
			return err
		}
	}
	return nil
}

// eachInSlots calls use with the messages of some queues that were neither in transit nor deleted.
// It skips the files that have none.
func (r *reading) eachInSlots(ctx context.Context, selects Selection,
	use func(*catalog.Queue, *queue.PendingMove) error) error {
	for i := range r.Slots {
		ids := slices.Collect(maps.Keys(r.queuesIn[r.Slots[i].Name]))
		if !slices.ContainsFunc(ids, func(id uint64) bool { return selects(r.byID[id]) }) {
			continue
		}
		if err := r.eachIn(ctx, &r.Slots[i], func(saved *queue.PendingMove) error {
			q, inTransit := r.destination(saved)
			if q == nil || inTransit || saved.Moved.Trail.IsDeleted() || !selects(q) {
				return nil
			}
			return use(q, saved)
		}); err != nil {
			return err
		}
	}
	return nil
}

// eachIn calls use with the messages of a file, unless it is damaged.
func (r *reading) eachIn(ctx context.Context, file *File, use func(*queue.PendingMove) error) error {
	if r.damaged[file.Name] != nil {
		return nil
	}
	return file.each(ctx, r.store, func(record []byte) error {
		saved, err := readMessage(record)
		if err != nil {
			return err
		}
		return use(saved)
	})
}

// describe returns a message as a peek would have shown it. A backup does not record which messages were in flight.
func (r *reading) describe(q *catalog.Queue, saved *queue.PendingMove) *Message {
	moved, capturedMs := &saved.Moved, r.Captured.UnixMilli()
	m := &Message{Queue: q}
	m.Message = moved.Message()
	m.SentMs = cmp.Or(m.SentMs, capturedMs) // a redrive resets the time of the send
	m.Schedule = moved.Schedule
	m.State = queue.StateVisible
	m.VisibleAtMs = capturedMs
	if moved.DelayMs > 0 && !waitsForSource(q, moved) {
		m.State = queue.StateDelayed
		m.VisibleAtMs += moved.DelayMs
	}
	return m
}
