package slot

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"chasqui/backend"
	"chasqui/backend/queue"
)

// List lists partitions, up to date with everything acknowledged before the call. queue.List.Found says what it
// returns.
func (s *Slot) List(ctx context.Context, query *queue.Query) (found []queue.PartitionStats, more bool,
	sum queue.Sum, err error) {
	if err := s.replica.ReadBarrier(ctx); err != nil {
		return nil, false, queue.Sum{}, err
	}
	found, more, sum = s.list(ctx, query).Found()
	return found, more, sum, ctx.Err()
}

func (s *Slot) list(ctx context.Context, query *queue.Query) *queue.List {
	now := s.replica.NowMs()
	s.mu.Lock()
	list := s.state.List(query)
	s.mu.Unlock()
	list.Sort()
	// Commands go on between the steps. So the list is not the state of one moment, but each partition is.
	for left := true; left && ctx.Err() == nil; {
		s.mu.Lock()
		left = list.Step(s.state, now)
		s.mu.Unlock()
	}
	return list
}

// Counts are what metrics show of a slot.
type Counts struct {
	queue.Sum
	// Tasks is the number of move tasks that run. DeadLetters is how many messages this host has brought to dead-letter
	// queues since it started.
	Tasks       int
	DeadLetters uint64
}

// Counts returns the slot's counts as this host has them. If it does not lead the slot, only DeadLetters is set. Counts
// looks at every partition, and takes one or two microseconds for each.
func (s *Slot) Counts() (counts Counts) {
	counts.DeadLetters = s.deadLetters.Load()
	if !s.replica.IsLeader() {
		return counts
	}
	_, _, counts.Sum = s.list(s.tasks.Context(), &queue.Query{By: queue.ByVisible, Max: 1}).Found()
	s.mu.Lock()
	defer s.mu.Unlock()
	counts.Tasks = len(s.state.Tasks())
	return counts
}

// Peek returns messages without receiving them; see queue.State.Peek. It is up to date with everything acknowledged
// before the call.
func (s *Slot) Peek(ctx context.Context, id queue.PartitionID, after uint64, most int) ([]queue.Peeked, error) {
	if err := s.replica.ReadBarrier(ctx); err != nil {
		return nil, err
	}
	now := s.replica.NowMs()
	for read := (*queue.Segment)(nil); ; {
		s.mu.Lock()
		found, missing := s.state.PeekStored(id, after, most, now, read)
		s.mu.Unlock()
		var err error
		if read = missing; read != nil {
			read.Records, err = s.readSegment(ctx, read)
		} else if err = s.bodies(ctx).read(evicted(found)); err == nil {
			return found, ctx.Err()
		}
		if err = cmp.Or(ctx.Err(), err); err != nil && !errors.Is(err, errBodyMoved) {
			return nil, err
		}
	}
}

// Groups returns the message groups of a partition that wait or are busy; see queue.State.Groups. It is up to date with
// everything acknowledged before the call.
func (s *Slot) Groups(ctx context.Context, id queue.PartitionID,
	most int) (found []queue.GroupStats, spentMs int64, err error) {
	if err := s.replica.ReadBarrier(ctx); err != nil {
		return nil, 0, err
	}
	now := s.replica.NowMs()
	s.mu.Lock()
	defer s.mu.Unlock()
	found, spentMs = s.state.Groups(id, most, now)
	return found, spentMs, nil
}

// Changes returns what has happened to partitions in this round; see queue.State.Changes.
func (s *Slot) Changes(most int) (found []queue.Change, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state.Changes(most)
}

// TakeChanges returns the same, and begins another round.
func (s *Slot) TakeChanges(fromMs int64, most int) (found []queue.Change, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state.TakeChanges(fromMs, most)
}

// HasDeadLetters reports whether the oldest message of a queue here is a dead letter.
func (s *Slot) HasDeadLetters(id uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state.HasDeadLetters(id)
}

// Paused reports whether a queue here is paused.
func (s *Slot) Paused(id uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state.Paused(id)
}

// Usage returns records of an hour that is over; see queue.State.Usage. If there are no more, ok is false. With now the
// records are then those of the current hour so far.
func (s *Slot) Usage(ctx context.Context, hour int64, skip int,
	now bool) (records []byte, of int64, ok bool, err error) {
	if err := s.replica.ReadBarrier(ctx); err != nil {
		return nil, 0, false, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if records, of, ok = s.state.Usage(hour, skip); !ok && now {
		records, of = s.state.UsageNow()
	}
	return records, of, ok, nil
}

// loadWindow is the least time over which a rate is taken.
const loadWindow = 5 * time.Second

// load is what a slot remembers to tell how busy its partitions are. Slot.mu guards it.
type load struct {
	at       time.Time
	requests map[queue.PartitionID]uint64
	latest   backend.Load
}

// Load returns how many requests a second the slot has had since about the call before, and which partitions have most
// of them. The answer to the first call is not Known. Only the leader knows.
func (s *Slot) Load() backend.Load {
	now := s.host.Clock.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	seconds := now.Sub(s.load.at).Seconds()
	if s.load.requests != nil && seconds < loadWindow.Seconds() {
		return s.load.latest
	}
	before, latest := s.load.requests, backend.Load{Known: s.load.requests != nil}
	s.load.at, s.load.requests = now, make(map[queue.PartitionID]uint64, len(before))
	for use := range s.state.PartitionLoads() {
		s.load.requests[use.ID] = use.Requests
		if had, ok := before[use.ID]; ok && use.Requests > had {
			rate := float64(use.Requests-had) / seconds
			latest.Rate += rate
			latest.Hot = append(latest.Hot, backend.HotPartition{
				Partition: use.ID.Partition, Account: use.Account, Name: use.Name, Rate: rate,
			})
		}
	}
	slices.SortFunc(latest.Hot, func(a, b backend.HotPartition) int {
		return cmp.Or(cmp.Compare(b.Rate, a.Rate), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Partition, b.Partition))
	})
	latest.Hot = latest.Hot[:min(len(latest.Hot), backend.HotMax)]
	s.load.latest = latest
	return latest
}

// A backup has the leader of the slot capture its state, and then reads it page by page, however long that takes. The
// capture is in the memory of this host, which shares with it what does not change. The segment store keeps the
// segments that it names. If this host ends, the backup has to begin anew.

// ErrNotCaptured means that the slot does not pause moves for this backup, so that a capture would be worth nothing.
var ErrNotCaptured = errors.New("the slot does not withhold moves for this backup any more")

// capture is what a backup reads.
type capture struct {
	state *queue.Capture
	// contents is state.Contents. It takes long with many partitions, so it is made without the lock of the slot.
	contents func() []queue.CapturedPartition
}

// Capture captures the slot for a backup, up to date with everything acknowledged before the call. Errors:
// ErrNotCaptured, and those of package replication.
func (s *Slot) Capture(ctx context.Context, backup uint64) error {
	if err := s.replica.ReadBarrier(ctx); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	state := s.state.Capture(backup)
	if state == nil {
		return ErrNotCaptured
	}
	s.captures.Put(backup, &capture{state: state, contents: sync.OnceValue(state.Partitions)}, s.host.Clock.Now())
	return nil
}

// ReadCapture returns a part of a partition as the backup captured it. ok is false if this host does not have the
// capture.
func (s *Slot) ReadCapture(ctx context.Context, backup uint64, id queue.PartitionID,
	from queue.CaptureCursor) (part *backend.IntactPart, ok bool, err error) {
	captured := s.useCapture(backup)
	if captured == nil {
		return nil, false, nil
	}
	part, err = s.readIntact(ctx, captured.state, id, from)
	return part, true, err
}

// ListCapture returns the partitions that a backup has captured. ok is false if this host does not have the capture.
func (s *Slot) ListCapture(backup uint64) (contents []queue.CapturedPartition, ok bool) {
	captured := s.useCapture(backup)
	if captured == nil {
		return nil, false
	}
	return captured.contents(), true
}

// useCapture returns the capture of a backup, or nil, and keeps it for longer.
func (s *Slot) useCapture(backup uint64) *capture {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.captures.Use(backup, s.host.Clock.Now())
}

// ReleaseCapture frees the memory of a backup's capture.
func (s *Slot) ReleaseCapture(backup uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.captures.Release(backup)
}

// forgetCapture frees the memory of a capture that is no longer read.
func (s *Slot) forgetCapture() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.captures.Expire(s.host.Clock.Now())
}

// needed returns the segments that the segment store must keep.
func (s *Slot) needed() queue.SegmentLists {
	s.mu.Lock()
	defer s.mu.Unlock()
	segments := s.state.Segments()
	for captured := range s.captures.All() {
		segments = append(segments, captured.state.Segments()...)
	}
	return segments
}
