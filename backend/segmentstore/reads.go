package segmentstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"chasqui/backend/queue"
	"chasqui/node"
	"chasqui/node/health"
)

// A read can hang for minutes while writes work, for example on a bad sector, and nothing can interrupt it. Other
// replicas have the same segments. So the store of a running replica leaves a slow read behind, and its caller asks
// them. Slow and failed reads are a problem of the host, for which it gives up its leaderships.

// ErrSlow means that the disk has not answered in time. It says nothing about the segment.
var ErrSlow = errors.New("reads from the disk hang")

const (
	// readTimeout leaves a receive time to ask another replica before its frontend gives the attempt up.
	readTimeout = 500 * time.Millisecond
	// hungMax is the number of slow reads from which no further read begins. Each holds a thread.
	hungMax = 16
)

// reads has the reads in progress. It is safe for concurrent use.
type reads struct {
	host node.Host
	// idle takes a read while a lasting task has none. A new task must first grow its stack, which doubles the overhead.
	idle chan func(context.Context)

	mu    sync.Mutex  // guards began
	began []time.Time // the oldest first
}

// LimitReads makes reads return ErrSlow instead of waiting for the disk. It must be called before the store is shared.
// It starts a task that runs until stop is closed.
func (s *Store) LimitReads(stop <-chan struct{}) {
	s.reads = &reads{host: s.host, idle: make(chan func(context.Context))}
	s.host.Tasks.Go("read stored messages", func(ctx context.Context) {
		for {
			select {
			case run := <-s.reads.idle:
				run(ctx)
			case <-stop:
				return
			case <-ctx.Done():
				return
			}
		}
	})
}

// Await is Get for a caller that may find no other copy. It waits for the disk until ctx ends.
func (s *Store) Await(ctx context.Context, segment *queue.Segment) ([]byte, error) {
	return s.reads.do(ctx, true, s.getter(*segment))
}

// do runs a read. Unless it is patient, it waits only for readTimeout, and not at all while another read is slow. On a
// nil r it waits without a limit.
func (r *reads) do(ctx context.Context, patient bool, read func() ([]byte, error)) ([]byte, error) {
	if r == nil {
		return read()
	}
	began, ok := r.begin(patient)
	if !ok {
		return nil, r.note(ErrSlow)
	}
	var data []byte
	done := make(chan error, 1)
	run := func(context.Context) {
		var err error
		data, err = read()
		r.end(began)
		done <- err
	}
	select {
	case r.idle <- run:
	default:
		if !r.host.Tasks.Go("read stored messages", run) {
			run(ctx)
		}
	}
	timer := r.host.Clock.NewTimer(readTimeout)
	defer timer.Stop()
	for {
		select {
		case err := <-done:
			return data, r.note(err)
		case <-timer.C():
			if err := r.note(ErrSlow); !patient {
				return nil, err
			}
			timer.Reset(readTimeout)
		case <-ctx.Done():
			return nil, fmt.Errorf("%w: %w", ErrSlow, ctx.Err())
		}
	}
}

func (r *reads) begin(patient bool) (now time.Time, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now, tolerated := r.host.Clock.Now(), 0
	if patient {
		tolerated = hungMax - 1
	}
	if len(r.began) > tolerated && now.Sub(r.began[tolerated]) >= readTimeout {
		return now, false
	}
	r.began = append(r.began, now)
	return now, true
}

func (r *reads) end(began time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	at := slices.IndexFunc(r.began, began.Equal)
	r.began = slices.Delete(r.began, at, at+1)
}

// note reports an error of the disk to operators, and returns it.
func (r *reads) note(err error) error {
	if err != nil && !errors.Is(err, ErrMissing) {
		r.host.Problems.Note(health.ReadsFail, "", "this host cannot read stored messages from its disk: "+err.Error())
	}
	return err
}
