package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"chasqui/backend"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// A full host refuses the messages of all its queues, and no consumer can drain a closed queue. So the restore empties
// the queues that were refused, and fills them in further passes over the files, the largest queue last.

const (
	// roomPatience is how long a restore waits for a full host, which may be writing messages to its disk.
	roomPatience = time.Minute
	// passesMax limits the passes over the files in one run.
	passesMax = 16
)

var errFull = errors.New("its messages do not fit in the hosts' memory (--max-memory) or disks")

// unit is a queue, or a log or topic followed by those of its readers that are restored together with it.
type unit []*catalog.Queue

// fillAll gives the queues their messages.
func (r *restoring) fillAll(ctx context.Context) error {
	pending := [][]unit{{r.backup.queues}}
	for pass := 0; len(pending) > 0 && pass < passesMax; pass++ {
		refused, err := r.fill(ctx, slices.Concat(pending[0]...))
		if err != nil {
			return err
		}
		pending = pending[1:]
		if last := len(refused) - 1; last > 0 {
			r.Say(fmt.Sprintf("the hosts are full, so %s will be restored after %d smaller queues",
				shown(refused[last][0]), last))
			pending = slices.Insert(pending, 0, refused[:last], refused[last:])
		}
	}
	for _, q := range r.backup.queues {
		if errors.Is(r.faults[q.ID], errFull) {
			r.done.Full = true
			r.acceptLoss(q)
		}
	}
	return nil
}

// fill makes one pass over the files for some queues. It returns those that it has emptied again, the smallest first.
func (r *restoring) fill(ctx context.Context, queues []*catalog.Queue) ([]unit, error) {
	r.filling = map[uint64]bool{}
	r.passed.Store(0)
	r.full.Store(false)
	for _, q := range queues {
		if r.filling[q.ID] = true; errors.Is(r.faults[q.ID], errFull) {
			delete(r.faults, q.ID)
		}
	}
	for _, step := range []func(context.Context) error{
		r.restoreLogs, r.restoreSlots, r.restoreInTransit, r.restoreFetched, r.noteFilled,
	} {
		if err := step(ctx); err != nil {
			return nil, err
		}
	}
	refused := r.refused(queues)
	return refused, r.some(ctx, "empty a queue", len(refused), func(ctx context.Context, i int) error {
		return r.recreate(ctx, refused[i])
	})
}

// refused returns the closed queues that have not found room, the smallest first.
func (r *restoring) refused(queues []*catalog.Queue) (units []unit) {
	byRoot, bytes, open := map[uint64]unit{}, map[uint64]int64{}, map[uint64]bool{}
	for _, q := range queues {
		parent, _ := r.backup.parent(q)
		root, present, full := cmp.Or(parent, q).ID, r.present[q.ID], errors.Is(r.faults[q.ID], errFull)
		if present == nil || !full && (q.LogID == 0 || r.faults[q.ID] == errDeleted) {
			continue
		}
		// Clients may have used an open queue. A log cannot be emptied without all its groups.
		open[root] = open[root] || !present.Restoring || !full || r.filled[q.ID]
		if bytes[root] += r.backup.bytes[q.ID]; parent == nil {
			byRoot[root] = slices.Insert(byRoot[root], 0, q)
		} else {
			byRoot[root] = append(byRoot[root], q)
		}
	}
	for _, root := range slices.SortedFunc(maps.Keys(byRoot), func(a, b uint64) int {
		return cmp.Or(cmp.Compare(bytes[a], bytes[b]), cmp.Compare(a, b))
	}) {
		if !open[root] {
			units = append(units, byRoot[root])
		}
	}
	return units
}

// recreate replaces closed queues with empty ones. A purge would not do, because a purged partition still ignores the
// messages that it has had before.
func (r *restoring) recreate(ctx context.Context, queues unit) error {
	for _, q := range slices.Backward(queues) {
		r.mu.Lock()
		present, untouched := r.present[q.ID], r.holding[q.ID] == 0 && !r.choices.Again && q.Attributes.KeepDeleted == 0
		r.mu.Unlock()
		if topic, id := catalog.ParseTopicRecord(q.Name); q.LogID == 0 && (untouched || topic != "" && id == "") {
			continue
		}
		if err := r.remove(ctx, present); err != nil {
			return fmt.Errorf("empty %s: %w", shown(q), err)
		}
		r.mu.Lock()
		delete(r.present, q.ID)
		delete(r.holding, q.ID)
		r.mu.Unlock()
	}
	for _, q := range queues {
		if err := r.bring(ctx, q, nil); err != nil {
			return fmt.Errorf("create %s again: %w", shown(q), err)
		}
	}
	return nil
}

// remove deletes a closed queue and frees its memory, unless another queue has taken its name.
func (r *restoring) remove(ctx context.Context, present *catalog.Queue) error {
	return r.persist(ctx, patience, func(ctx context.Context) error {
		now, err := r.Catalog.GetQueue(ctx, present.Account, present.Name)
		switch {
		case err == nil && (now.ID != present.ID || !now.Restoring):
			return errTaken
		case err == nil:
			now, err = r.Catalog.Delete(ctx, metadata.DeleteRequest{Account: now.Account, Name: now.Name, Force: true,
				Final: true})
		case errors.Is(err, metadata.ErrNoSuchQueue): // an earlier attempt has deleted it
			now, err = present, nil
		}
		if err != nil {
			return err
		}
		return r.Partitions.Drop(ctx, now)
	})
}

// store is persist for a command that needs room. It returns errFull if a host stays full. Later commands of this pass
// then do not wait for room.
func (r *restoring) store(ctx context.Context, try func(ctx context.Context) error) error {
	var fullSince time.Time
	return r.persist(ctx, patience, func(ctx context.Context) error {
		err := try(ctx)
		if !backend.IsOverloaded(err) {
			return err
		}
		now := r.Host.Clock.Now()
		if fullSince.IsZero() {
			fullSince = now
		}
		if !r.full.Load() && now.Sub(fullSince) < roomPatience {
			return err
		}
		r.full.Store(true)
		return fmt.Errorf("%w: %w", errFull, err)
	})
}

// fillable is usable for the queues of this pass.
func (r *restoring) fillable(q *catalog.Queue) *catalog.Queue {
	if q == nil || !r.filling[q.ID] {
		return nil
	}
	return r.usable(q)
}
