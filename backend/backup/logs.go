package backup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"chasqui/backend/queue"
	"chasqui/metadata/catalog"
)

// Each partition of a log has its own file, with the messages that the log retains. Its readers, which are the consumer
// groups and the log's own queue, are offsets in the file:
//
//	[1][2][3][4][5][6][7]
//	      ^        ^     ^
//	      billing  log   reports
//
// A restore stores the messages in order, and creates each group when it reaches the group's offset. Messages that the
// readers had already taken from the log are in the files of the slots, like the messages of any other queue.

// saveLog writes the messages of a partition of a log.
func (t *taking) saveLog(ctx context.Context, slot uint16, id queue.PartitionID) error {
	log := Log{Queue: id.Queue, Partition: id.Partition}
	saved := uint64(0)
	file, err := t.write(ctx, fmt.Sprintf("log-%d-%d", id.Queue, id.Partition), func(w *fileWriter) error {
		return t.saveFrom(ctx, w, slot, queue.LogPart(id), queue.CaptureCursor{}, func(part *queue.CapturedPart) {
			for _, reader := range slices.SortedFunc(maps.Keys(part.ReaderPositions()), queue.PartitionID.Compare) {
				log.Readers = append(log.Readers, Reader{Queue: reader.Queue, Passed: part.ReaderPositions()[reader]})
			}
			part.Arrivals = nil // these are no moves
			for _, removed := range part.Removed {
				at, _ := slices.BinarySearchFunc(log.Readers, removed.Queue, func(r Reader, id uint64) int {
					return cmp.Compare(r.Queue, id)
				})
				log.Readers[at].Removed = append(log.Readers[at].Removed, saved+uint64(removed.Index)+1)
			}
			saved += uint64(len(part.Messages))
			for i := range log.Readers { // offsets count only the messages in the file
				if r := &log.Readers[i]; r.Passed > saved {
					r.Passed -= min(r.Passed-saved, uint64(part.Lost))
				}
			}
		})
	})
	log.File = file
	t.mu.Lock()
	defer t.mu.Unlock()
	t.manifest.Logs = append(t.manifest.Logs, log)
	return err
}

// prolong extends the retention of a log by the age of the backup, because its messages keep their times. An extension
// that the saved log has from an earlier restore stays.
func (r *restoring) prolong(saved, restored *catalog.Queue) {
	extension := max(0, r.Host.Clock.Now().Sub(r.backup.Captured)) + logKeeps(saved) - declaredRetention(saved)
	restored.ImportDurationMs = extension.Milliseconds()
}

func declaredRetention(log *catalog.Queue) time.Duration {
	return time.Duration(log.Attributes.LogSeconds()) * time.Second
}

// logKeeps returns the retention of a log with its extension.
func logKeeps(log *catalog.Queue) time.Duration {
	return time.Duration(log.RetentionMs(log.Attributes.LogSeconds(), queue.LogRetentionMsMax)) * time.Millisecond
}

// restoreLogs restores all logs with their consumer groups. It runs before restoreSlots, which restores the messages
// that the groups had taken from the logs.
func (r *restoring) restoreLogs(ctx context.Context) error {
	logs := r.backup.Logs
	if err := r.some(ctx, "restore a log", len(logs), func(ctx context.Context, i int) error {
		return r.restoreLog(ctx, &logs[i])
	}); err != nil {
		return err
	}
	r.spreadFaults()
	for _, q := range r.backup.queues {
		group := r.fillable(q)
		if group == nil || !q.IsGroup() || r.filled[q.ID] {
			continue
		}
		// A partition on which the group did not exist yet uses the group's original start position.
		if err := r.fail(q, r.persist(ctx, patience, func(ctx context.Context) error {
			return r.Partitions.Configure(ctx, group)
		})); err != nil {
			return err
		}
	}
	return nil
}

// restoreLog restores one partition of a log, and creates each group when it reaches the group's offset. It skips what
// an earlier attempt has done.
func (r *restoring) restoreLog(ctx context.Context, file *Log) error {
	log := r.backup.byID[file.Queue]
	if r.fillable(log) == nil || r.backup.damaged[file.Name] != nil {
		return nil
	}
	l := &lane{restoring: r, origin: queue.LogOrigin(r.backup.ID, file.Partition)}
	passed, waiting := uint64(0), []Reader(nil)
	for _, reader := range file.Readers {
		q := r.backup.byID[reader.Queue]
		if q != nil && r.empties(q) {
			reader.Passed = math.MaxUint64
		}
		switch {
		case q == log:
			passed = reader.Passed
		case q != nil && !r.filled[q.ID]: // without a record it is deleted
			waiting = append(waiting, reader)
		}
	}
	slices.SortFunc(waiting, func(a, b Reader) int {
		return cmp.Or(cmp.Compare(a.Passed, b.Passed), cmp.Compare(a.Queue, b.Queue))
	})
	begin := func(upTo uint64) error {
		for ; len(waiting) > 0 && waiting[0].Passed <= upTo; waiting = waiting[1:] {
			if err := l.flush(ctx); err != nil {
				return err
			}
			q := r.backup.byID[waiting[0].Queue]
			if group := r.fillable(q); group != nil && r.fillable(log) != nil {
				if err := r.fail(q, r.persist(ctx, patience, func(ctx context.Context) error {
					return r.Partitions.BeginAtEnd(ctx, group, int(file.Partition))
				})); err != nil {
					return err
				}
			}
		}
		return nil
	}
	removals := newRemovals(file)
	if err := file.each(ctx, r.backup.store, func(record []byte) error {
		if err := begin(l.number); err != nil {
			return err
		}
		saved, err := l.next(record)
		if saved == nil || r.fillable(log) == nil {
			return err
		}
		removals.note(l.number, saved.Moved.MessageID)
		if r.count(log); r.filled[log.ID] {
			return nil
		}
		saved.Moved.Receives = 0
		if l.number <= passed {
			saved.Moved.Receives = 1
		}
		return l.move(ctx, l.origin, log, saved.Moved)
	}); err != nil {
		return err
	}
	if err := begin(math.MaxUint64); err != nil {
		return err
	}
	if err := l.flush(ctx); err != nil {
		return err
	}
	return r.repeatRemovals(ctx, int(file.Partition), removals)
}

// removals translates Reader.Removed to the messages of the restored log, in which the offsets begin at 0.
type removals struct {
	// offset is that of the next message.
	offset  uint64
	readers []readerRemovals
}

type readerRemovals struct {
	Reader
	messages []removal
}

type removal struct {
	offset uint64
	id     [16]byte
}

func newRemovals(file *Log) *removals {
	all := &removals{}
	for _, reader := range file.Readers {
		if len(reader.Removed) > 0 {
			all.readers = append(all.readers, readerRemovals{Reader: reader})
		}
	}
	return all
}

// note must be called for each message that the restored log gets. number is its number in the file.
func (all *removals) note(number uint64, id [16]byte) {
	for i := range all.readers {
		reader := &all.readers[i]
		if _, isRemoved := slices.BinarySearch(reader.Removed, number); isRemoved {
			reader.messages = append(reader.messages, removal{offset: all.offset, id: id})
		}
	}
	all.offset++
}

// repeatRemovals deletes those messages from the readers of a restored log that they had deleted before the backup.
func (r *restoring) repeatRemovals(ctx context.Context, partition int, all *removals) error {
	for _, reader := range all.readers {
		q := r.backup.byID[reader.Queue]
		for batch := range slices.Chunk(reader.messages, queue.TakeMax) {
			if q == nil || r.filled[q.ID] || r.fillable(q) == nil {
				break
			}
			take := &queue.Take{Action: queue.TakeDelete}
			for _, m := range batch {
				take.Messages = append(take.Messages, queue.Chosen{Seq: queue.SeqInLog(m.offset), MessageID: m.id})
			}
			if err := r.fail(q, r.persist(ctx, patience, func(ctx context.Context) error {
				_, err := r.Partitions.Take(ctx, r.fillable(q), partition, take)
				return err
			})); err != nil {
				return err
			}
		}
	}
	return nil
}
