package backup

import (
	"context"
	"errors"
	"slices"
	"time"

	"chasqui/backend/queue"
	"chasqui/metadata/catalog"
)

// restoreSlots moves the messages of all files into their queues, except those that restoreInTransit moves.
func (r *restoring) restoreSlots(ctx context.Context) error {
	leaderless := r.leaderlessOrigin()
	return r.some(ctx, "restore a slot", len(r.backup.Slots), func(ctx context.Context, i int) error {
		l := r.newLane(i)
		l.leaderless = queue.BackupOrigin(leaderless, uint16(i))
		return l.restoreFile(ctx, &r.backup.Slots[i])
	})
}

// secondPassNumbers is above the position of any message in a file. The second pass adds it to its move numbers,
// because a partition ignores numbers below those of the first pass.
const secondPassNumbers = 1 << 48

// restoreInTransit is the second pass (transit.go). It reads one file after the other, as an export does.
func (r *restoring) restoreInTransit(ctx context.Context) error {
	if !slices.ContainsFunc(r.backup.queues, r.backup.needsSecondPass) {
		return nil
	}
	for i := range r.backup.Slots {
		file := &r.backup.Slots[i]
		if !r.backup.withTransit[file.Name] {
			continue
		}
		l := r.newLane(i)
		l.isSecondPass = true
		l.number = secondPassNumbers
		if err := l.restoreFile(ctx, file); err != nil {
			return err
		}
	}
	return nil
}

// newLane returns a lane for the file with an index in Manifest.Slots.
func (r *restoring) newLane(file int) *lane {
	return &lane{
		restoring:   r,
		origin:      queue.BackupOrigin(r.backup.ID, uint16(file)),
		undelivered: queue.BackupOrigin(r.backup.ID^1, uint16(file)),
		kept:        queue.BackupOrigin(r.backup.ID^2, uint16(file)),
		inSlot:      map[uint16]uint64{},
	}
}

// leaderlessOrigin returns the origin of messages for leaderless queues. Their numbers must be consecutive, so a pass
// that fills a different set of such queues than the previous pass needs a different origin.
func (r *restoring) leaderlessOrigin() uint64 {
	origin := r.backup.ID
	for _, q := range r.backup.queues {
		if present := r.fillable(q); present != nil && !q.HasLeader() && !r.filled[q.ID] {
			origin = origin*1099511628211 + present.ID
		}
	}
	return origin
}

// restoreFetched tells queues which messages their sources may return again.
func (r *restoring) restoreFetched(ctx context.Context) error {
	for _, c := range r.backup.fetched {
		q := r.backup.byID[c.Partition.Queue]
		if present := r.fillable(q); present != nil && !r.filled[q.ID] {
			if err := r.fail(q, r.store(ctx, func(ctx context.Context) error {
				_, err := r.Partitions.Fetch(ctx, present, &queue.Fetch{RestoredIDs: c.Fetched})
				return err
			})); err != nil {
				return err
			}
		}
	}
	return nil
}

// once reports whether a queue delivers at most once, or is the subscription of such a queue.
func (r *restoring) once(q *catalog.Queue) bool {
	if subscriber := r.backup.subscriber(q); subscriber != nil {
		q = subscriber
	}
	return q.Attributes.Delivery == catalog.DeliverAtMostOnce
}

// empties reports whether the messages of a queue are left out, because consumers may have got them since the backup.
func (r *restoring) empties(q *catalog.Queue) bool { return r.once(q) && !r.choices.AtMostOnce }

// lane transfers the messages of one file to their queues, in order and in batches.
type lane struct {
	*restoring
	// A partition ignores a message that arrives after a higher number of the same origin. So messages that may be
	// restored in different runs have different origins: undelivered is for those that an at-most-once queue always gets.
	// kept is for deleted messages that a queue keeps.
	origin, undelivered, leaderless, kept queue.PartitionID
	// isSecondPass is true if the lane transfers only the messages in transit to FIFO queues.
	isSecondPass bool

	number  uint64              // of the latest message
	inSlot  map[uint16]uint64   // how many messages have gone to queues without a leader, by the slots of these
	waiting []queue.PendingMove // the next batch: all for one queue and of one origin
	// waitingBytes is the size of the messages in waiting.
	waitingBytes int
	// leaderlessFault is set when a leaderless queue has not found room. The following ones must not take its numbers.
	leaderlessFault error
}

// restoreFile transfers the messages of a slot's file, unless it is damaged.
func (l *lane) restoreFile(ctx context.Context, file *File) error {
	if l.backup.damaged[file.Name] != nil {
		return nil
	}
	if err := file.each(ctx, l.backup.store, func(record []byte) error { return l.add(ctx, record) }); err != nil {
		return err
	}
	return l.flush(ctx)
}

// add restores one record of a slot's file.
func (l *lane) add(ctx context.Context, record []byte) error {
	saved, err := l.next(record)
	if saved == nil {
		return err
	}
	from := l.backup.byID[saved.Partition.Queue]
	to, inTransit := l.backup.destination(saved)
	present := l.fillable(to)
	if present == nil {
		return nil
	}
	waitsForSecondPass := inTransit && hasSecondPassMark(present, l.backup.ID)
	if waitsForSecondPass != l.isSecondPass {
		return nil
	}
	if saved.Moved.Trail.IsDeleted() {
		return l.addKept(ctx, to, saved.Moved)
	}
	moved, origin := saved.Moved, l.origin
	due := l.backup.dueOf(&moved)
	switch {
	case !l.once(to):
	case moved.Schedule != "":
		if origin = l.undelivered; !due.After(l.Host.Clock.Now()) { // the lost installation may have delivered it
			moved.DelayMs = queue.LongDelayMsMax
		}
	case moved.DelayMs > 0 && due.UnixMilli() > l.before.RestoredMs && !waitsForSource(to, &moved):
		origin = l.undelivered
	case !l.choices.AtMostOnce:
		return nil
	}
	l.count(to)
	if l.filled[to.ID] && l.filled[from.ID] && (!l.once(to) || origin == l.undelivered) {
		return nil
	}
	if moved.SourceARN != "" || !to.HasLeader() { // its retention counts from this time
		moved.SentMs = l.Host.Clock.Now().UnixMilli()
	}
	return l.move(ctx, origin, to, moved)
}

// addKept restores a deleted message that its queue keeps. No consumer gets it, so it is restored even if the queue
// delivers at most once. It does not count as a message of the queue.
func (l *lane) addKept(ctx context.Context, to *catalog.Queue, moved queue.Moved) error {
	if l.filled[to.ID] {
		return nil
	}
	return l.move(ctx, l.kept, to, moved)
}

// count counts a message that is in a queue, or goes there now.
func (r *restoring) count(q *catalog.Queue) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.holding[q.ID]++
}

// next decodes the message of a record. It returns nil for a copy of a message that its subscription still has: the
// subscription delivers it to the queue again, in the order of its group.
func (l *lane) next(record []byte) (*queue.PendingMove, error) {
	saved, err := readMessage(record)
	if err != nil {
		return nil, err
	}
	l.number++
	if !l.isSecondPass {
		l.Count("messages restored", l.passed.Add(1), l.backup.Messages+l.backup.Kept)
	}
	if saved.Moved.Trail.IsDeleted() {
		return saved, nil
	}
	if from := l.backup.handed[queue.ForwardedPrefix(saved.Moved.MessageID[:])]; from != nil && !l.empties(from) &&
		!l.backup.isOrphan(from) {
		return nil, nil
	}
	return saved, nil
}

// dueOf returns when the delay of a message ends.
func (b *Backup) dueOf(moved *queue.Moved) time.Time {
	return b.Captured.Add(time.Duration(moved.DelayMs)*time.Millisecond - b.ahead)
}

func waitsForSource(to *catalog.Queue, moved *queue.Moved) bool {
	return to.FIFO && moved.DelayMs == queue.SourceWaitMs
}

// move adds the current message to the batch for a queue. It first flushes the batch if that is full, or has a
// different target or origin.
func (l *lane) move(ctx context.Context, origin queue.PartitionID, to *catalog.Queue, moved queue.Moved) error {
	if !to.HasLeader() {
		origin = l.leaderless
	}
	if !l.batchTakes(origin, to) {
		if err := l.flush(ctx); err != nil {
			return err
		}
		if l.fillable(to) == nil { // after a gap, a later run could not add the messages of the failed batch
			return l.drop(to, l.counted(origin, 1), nil)
		}
	}
	if !to.HasLeader() && l.leaderlessFault != nil {
		return l.drop(to, 1, l.leaderlessFault)
	}
	m := queue.PendingMove{Partition: origin, Target: nameOf(to), Moved: moved}
	m.Moved.Number = l.number
	// The slot finds the next time of a schedule that has the longest delay.
	if (moved.Schedule == "" || moved.DelayMs != queue.LongDelayMsMax) && !waitsForSource(to, &moved) {
		m.Moved.DelayMs = max(0, l.backup.dueOf(&moved).Sub(l.Host.Clock.Now()).Milliseconds())
	}
	if !to.HasLeader() { // leaderless queues need consecutive numbers in each slot
		present := l.fillable(to)
		if present == nil {
			return nil
		}
		l.inSlot[present.Slots[0]]++
		m.Moved.Number = l.inSlot[present.Slots[0]]
	}
	l.waiting = append(l.waiting, m)
	l.waitingBytes += m.Moved.CountedSize()
	return nil
}

// batchBytesMax is the size at which a batch takes no further message.
const batchBytesMax = 1 << 20

// batchTakes reports whether the pending batch can take another message of an origin for a queue. The batches of a file
// are committed one after the other, so their size decides the rate of a restore.
func (l *lane) batchTakes(origin queue.PartitionID, to *catalog.Queue) bool {
	if len(l.waiting) == 0 {
		return true
	}
	most := queue.TransferMax
	if !to.HasLeader() { // no command of a leaderless queue has more
		most = queue.BatchMax
	}
	first := &l.waiting[0]
	return first.Target == nameOf(to) && first.Partition == origin && len(l.waiting) < most &&
		l.waitingBytes < batchBytesMax
}

// flush transfers the pending batch.
func (l *lane) flush(ctx context.Context) error {
	l.waitingBytes = 0
	for len(l.waiting) > 0 {
		var through uint64
		err := l.store(ctx, func(ctx context.Context) (err error) {
			var returned bool
			if through, returned, err = l.Partitions.Transfer(ctx, l.waiting); returned {
				return errDeleted
			}
			return err
		})
		if err != nil {
			return l.giveUp(err)
		}
		l.waiting = slices.DeleteFunc(l.waiting, func(m queue.PendingMove) bool { return m.Moved.Number <= through })
	}
	return nil
}

// giveUp drops the pending batch, because its queue has failed.
func (l *lane) giveUp(err error) error {
	to := l.backup.byName[l.waiting[0].Target]
	if !to.HasLeader() {
		l.mu.Lock()
		l.inSlot[l.present[to.ID].Slots[0]] -= uint64(len(l.waiting))
		l.mu.Unlock()
		if errors.Is(err, errFull) {
			l.leaderlessFault = err
		}
	}
	dropped := l.counted(l.waiting[0].Partition, len(l.waiting))
	l.waiting = l.waiting[:0]
	return l.drop(to, dropped, err)
}

// counted returns how many of some messages of an origin count as messages of their queue.
func (l *lane) counted(origin queue.PartitionID, messages int) int {
	if origin == l.kept {
		return 0
	}
	return messages
}

// drop notes that some counted messages have not reached their queue, and why if that is not known yet.
func (l *lane) drop(to *catalog.Queue, messages int, err error) error {
	l.mu.Lock()
	l.holding[to.ID] -= int64(messages)
	l.mu.Unlock()
	return l.fail(to, err)
}
