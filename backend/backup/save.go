package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chasqui/backend"
	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/metadata/catalog"
	"chasqui/node/msgpack"
)

// silenceMax is how long a backup waits for the host that has captured a slot, which may be briefly unreachable. If the
// host is lost, the backup starts over.
const silenceMax = time.Minute

// locate asks the captures which partitions they have.
func (t *taking) locate(ctx context.Context, slots []uint16) error {
	contents := make([][]queue.CapturedPartition, len(slots))
	if err := t.some(ctx, "list a capture", len(slots), func(ctx context.Context, i int) (err error) {
		ctx, cancel := context.WithTimeout(ctx, silenceMax)
		defer cancel()
		contents[i], err = t.Slots.ListCapture(ctx, slots[i], t.id)
		return err
	}); err != nil {
		return err
	}
	t.choose(slots, contents)
	return nil
}

// choose decides from which slot each partition is saved, and writes that into the record of its queue. A partition
// that migrates is in several captures.
func (t *taking) choose(slots []uint16, contents [][]queue.CapturedPartition) {
	type place struct {
		slot uint16
		*queue.CapturedPartition
	}
	newest := map[queue.PartitionID]place{}
	for i, slot := range slots {
		for j := range contents[i] {
			c := &contents[i][j]
			other, ok := newest[c.Partition]
			if c.Unit == c.Partition.Queue && (!ok || c.Newer(other.CapturedPartition) ||
				c.Migration == other.Migration && t.isPlaced(c.Partition, slot)) {
				newest[c.Partition] = place{slot, c}
			}
		}
	}
	t.parts = map[uint16][]queue.PartitionID{}
	for i, slot := range slots {
		for _, c := range contents[i] {
			q, number := t.byID[c.Partition.Queue], c.Partition.Partition
			unit, ok := newest[queue.PartitionID{Queue: c.Unit, Partition: number}]
			if q == nil || int(number) >= len(q.Slots) || ok && unit.slot != slot {
				continue
			}
			if q.Slots[number] = slot; !c.Empty {
				t.parts[slot] = append(t.parts[slot], c.Partition)
			}
			if len(c.Fetched) > 0 {
				t.fetched = append(t.fetched, c)
			}
		}
	}
	for _, q := range t.queues {
		if !q.HasLeader() {
			t.parts[q.Slots[0]] = append(t.parts[q.Slots[0]], partitions.IDOf(q, 0))
		}
	}
}

// isPlaced reports whether the catalog has a partition in a slot. That decides between two copies that look alike: a
// slot that has lost a migration may repeat a split, and then has a partition that no client uses.
func (t *taking) isPlaced(id queue.PartitionID, slot uint16) bool {
	q := t.byID[id.Queue]
	return q != nil && int(id.Partition) < len(q.Slots) && q.Slots[id.Partition] == slot
}

// saveCatalog writes the records.
func (t *taking) saveCatalog(ctx context.Context, _ []uint16) (err error) {
	t.manifest.Queues = len(t.queues)
	if slices.ContainsFunc(t.queues, deduplicates) {
		t.manifest.Ready = t.manifest.Captured.Add(deduplicated)
	}
	t.manifest.Catalog, err = t.write(ctx, "queues", func(w *fileWriter) error {
		if err := t.records.write(w, t.key); err != nil {
			return fmt.Errorf("%w: %w", errStore, err)
		}
		return nil
	})
	return err
}

// deduplicates reports whether a queue remembers deduplication IDs.
func deduplicates(q *catalog.Queue) bool {
	return q.FIFO || q.Attributes.Delivery == catalog.DeliverExactlyOnce
}

// write writes a file. Errors of the store wrap errStore.
func (t *taking) write(ctx context.Context, name string, content func(*fileWriter) error) (File, error) {
	name = fmt.Sprintf("%016x-%s", t.id, name)
	t.mu.Lock()
	t.names = append(t.names, name)
	t.mu.Unlock()
	w, err := create(ctx, t.store, name)
	if err != nil {
		return File{}, fmt.Errorf("%w: %w", errStore, err)
	}
	if err := content(w); err != nil {
		return File{}, errors.Join(err, w.close(err))
	}
	if err := w.close(nil); err != nil {
		return File{}, fmt.Errorf("%w: %w", errStore, err)
	}
	return w.File, nil
}

// saveSlots writes the messages of all slots, each to a file.
func (t *taking) saveSlots(ctx context.Context, slots []uint16) error {
	t.manifest.Slots = make([]File, len(slots))
	places := make(chan struct{}, filesAtOnce)
	return t.each(ctx, "back up a slot", len(slots), func(ctx context.Context, i int) (err error) {
		if err := t.awaitPlace(ctx, places, slots[i]); err != nil {
			return err
		}
		defer func() { <-places }()
		t.manifest.Slots[i], err = t.write(ctx, fmt.Sprintf("slot-%d", slots[i]), func(w *fileWriter) error {
			return t.saveSlot(ctx, w, slots[i])
		})
		return err
	})
}

// awaitPlace acquires a permit to read a slot. While it waits it sends periodic empty reads, because hosts discard idle
// captures.
func (t *taking) awaitPlace(ctx context.Context, places chan struct{}, slot uint16) error {
	for {
		timer := t.Host.Clock.NewTimer(backend.CaptureKeep / 4)
		select {
		case places <- struct{}{}:
			timer.Stop()
			return nil
		case <-ctx.Done():
			timer.Stop()
			return context.Cause(ctx)
		case <-timer.C():
		}
		for _, partition := range []uint16{0, queue.Leaderless} {
			if err := t.touchCapture(ctx, slot, partition); err != nil {
				return err
			}
		}
	}
}

// touchCapture reads a partition that no queue has.
func (t *taking) touchCapture(ctx context.Context, slot, partition uint16) error {
	ctx, cancel := context.WithTimeout(ctx, silenceMax)
	defer cancel()
	_, err := t.Slots.ReadCapture(ctx, slot, t.id, queue.PartitionID{Partition: partition}, queue.CaptureCursor{})
	return err
}

func (t *taking) saveSlot(ctx context.Context, w *fileWriter, slot uint16) error {
	for _, id := range t.parts[slot] {
		if t.byID[id.Queue].IsLog() {
			if err := t.saveLog(ctx, slot, id); err != nil {
				return err
			}
		}
		if err := t.saveFrom(ctx, w, slot, id, queue.CaptureCursor{}, func(*queue.CapturedPart) {}); err != nil {
			return err
		}
		if t.byID[id.Queue].Attributes.KeepDeleted == 0 {
			continue
		}
		if err := t.saveFrom(ctx, w, slot, id, queue.KeptCursor(), func(*queue.CapturedPart) {}); err != nil {
			return err
		}
	}
	return nil
}

// saveFrom writes the messages of a partition from a cursor on. It calls look with each part before writing it.
func (t *taking) saveFrom(ctx context.Context, w *fileWriter, slot uint16, id queue.PartitionID,
	from queue.CaptureCursor, look func(*queue.CapturedPart)) error {
	for next := &from; next != nil; {
		part, err := t.readPart(ctx, slot, id, *next)
		if err != nil {
			return err
		}
		look(part)
		if t.note(part); part.Lost > 0 {
			t.noteGap(id, part.Lost)
		}
		for i := range part.Messages {
			if err := w.add(msgpack.Encode(&part.Messages[i])); err != nil {
				return fmt.Errorf("%w: %w", errStore, err)
			}
		}
		next = part.Next
	}
	return nil
}

// note updates the manifest and the moves in flight for a part.
func (t *taking) note(part *queue.CapturedPart) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for origin, number := range part.Arrivals {
		t.arrived[origin] = max(t.arrived[origin], number)
	}
	for i := range part.Messages {
		m := &part.Messages[i]
		if m.Moved.Trail.IsDeleted() {
			t.manifest.Kept++
		} else {
			t.manifest.Messages++
		}
		if m.Moved.Number > 0 {
			t.aside[m.Partition] = true
		}
		visible := t.manifest.Captured.Add(time.Duration(m.Moved.DelayMs) * time.Millisecond)
		if m.Moved.DelayMs <= queue.DelayMsMax && visible.After(t.manifest.Ready) {
			t.manifest.Ready = visible
		}
	}
	t.Count("messages saved", t.manifest.Messages+t.manifest.Kept, 0)
}
