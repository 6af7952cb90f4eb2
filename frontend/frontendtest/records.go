package frontendtest

import (
	"cmp"
	"context"
	"errors"
	"math"
	"sync"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/level"
)

// Records is a cache that keeps its records until they are invalidated.
type Records struct {
	world *World
	mu    sync.Mutex // guards cache
	cache map[string]*catalog.Queue
}

// NewRecords returns an empty cache for one frontend.
func (w *World) NewRecords() *Records {
	return &Records{world: w, cache: make(map[string]*catalog.Queue)}
}

func (r *Records) Cached(account, name string) (*catalog.Queue, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	record, ok := r.cache[account+"/"+name]
	return record, ok
}

func (r *Records) Queue(ctx context.Context, account, name string) (*catalog.Queue, error) {
	if record, ok := r.Cached(account, name); ok {
		return record, nil
	}
	record, err := r.world.GetQueue(ctx, account, name)
	if err == nil {
		r.Store(record)
	}
	return record, err
}

func (r *Records) Store(record *catalog.Queue) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cache[record.Account+"/"+record.Name] = record
}

func (r *Records) Renew(ctx context.Context, account, name string) (*catalog.Queue, error) {
	record, err := r.world.GetQueue(ctx, account, name)
	if err == nil {
		r.Store(record)
	} else if errors.Is(err, metadata.ErrNoSuchQueue) {
		r.Invalidate(account, name, math.MaxUint64)
	}
	return record, err
}

func (r *Records) Invalidate(account, name string, olderThan uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if record := r.cache[account+"/"+name]; record != nil && record.Version < olderThan {
		delete(r.cache, account+"/"+name)
	}
}

func (r *Records) Level() int {
	if r.world.Unknown.Load() {
		return 1
	}
	return cmp.Or(int(r.world.Agreed.Load()), level.Newest)
}

func (r *Records) ConfirmLevel(ctx context.Context) error {
	if r.world.Unknown.Load() {
		ctx, cancel := context.WithTimeout(ctx, metadata.DefaultCacheConfig().FetchTimeout)
		defer cancel()
		return cmp.Or(r.Refresh(ctx), metadata.ErrUnavailable) // a silent service makes the caller wait
	}
	return nil
}

func (r *Records) Slots() []uint16 {
	if r.world.Unknown.Load() {
		return nil
	}
	return slotNumbers(len(r.world.Slots))
}

// slotNumbers returns the numbers of so many slots.
func slotNumbers(slots int) (all []uint16) {
	for i := range slots {
		all = append(all, uint16(i))
	}
	return all
}

func (r *Records) Refresh(ctx context.Context) error {
	if r.world.Mute.Load() {
		<-ctx.Done()
		return metadata.ErrUnavailable
	}
	r.world.Mu.Lock()
	defer r.world.Mu.Unlock()
	if r.world.Unreachable {
		return metadata.ErrUnavailable
	}
	return nil
}
