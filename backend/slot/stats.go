package slot

import (
	"cmp"
	"context"
	"slices"
	"time"

	"chasqui/backend"
	"chasqui/backend/queue"
)

// This file has the statistics of a slot: message counts for operators and metrics, usage records for billing, and
// request rates for load balancing.

// List returns the counts of the partitions that query selects. more is true if the query selects more partitions than
// were returned, and sum adds up the counts; see queue.List.Found. The result includes everything that was acknowledged
// before the call. List fails on a follower.
func (s *Slot) List(ctx context.Context, query *queue.Query) (found []queue.PartitionStats, more bool,
	sum queue.Sum, err error) {
	if err := s.replica.ReadBarrier(ctx); err != nil {
		return nil, false, queue.Sum{}, err
	}
	found, more, sum = s.list(ctx, query).Found()
	return found, more, sum, ctx.Err()
}

// list runs a query on this replica's state. The result is incomplete if ctx has ended.
func (s *Slot) list(ctx context.Context, query *queue.Query) *queue.List {
	now := s.replica.NowMs()
	s.mu.Lock()
	listing := s.state.List(query)
	s.mu.Unlock()
	listing.Sort()
	// The lock is released between the steps, so that commands continue. The counts of each partition are consistent,
	// but different partitions may be read at different moments.
	for more := true; more && ctx.Err() == nil; {
		s.mu.Lock()
		more = listing.Step(s.state, now)
		s.mu.Unlock()
	}
	return listing
}

// Counts are the numbers that metrics show for a slot.
type Counts struct {
	queue.Sum
	// Tasks is the number of running move tasks.
	Tasks int
	// DeadLetters is how many messages this host has moved to dead-letter queues since it started.
	DeadLetters uint64
}

// Counts returns the slot's counts from this replica's state. On a follower, only DeadLetters is set. Counts visits
// every partition, and takes one or two microseconds for each.
func (s *Slot) Counts() (counts Counts) {
	counts.DeadLetters = s.moves.DeadLetters()
	if !s.replica.IsLeader() {
		return counts
	}
	// Only the sum is needed, so the query lists just one partition (Max). With the order ByID, the sum would not cover
	// all partitions. With any other order it does, so the query uses ByVisible.
	_, _, counts.Sum = s.list(s.tasks.Context(), &queue.Query{By: queue.ByVisible, Max: 1}).Found()
	s.mu.Lock()
	defer s.mu.Unlock()
	counts.Tasks = len(s.state.Tasks())
	return counts
}

// Changes returns the activity of up to limit partitions since the last call of TakeChanges; see queue.State.Changes.
// ok is false if TakeChanges has never been called.
func (s *Slot) Changes(limit int) (found []queue.Change, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state.Changes(limit)
}

// TakeChanges returns the same as Changes, and restarts the counting. The new counts ignore commands from before
// fromMs, because a replica that is catching up applies commands from long ago.
func (s *Slot) TakeChanges(fromMs int64, limit int) (found []queue.Change, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state.TakeChanges(fromMs, limit)
}

// HasDeadLetters reports whether the queue with this ID holds dead letters in this slot. It examines only the oldest
// message of one partition.
func (s *Slot) HasDeadLetters(id uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state.HasDeadLetters(id)
}

// Paused reports whether the queue with this ID is paused. It returns false if the slot has no partition of the queue.
func (s *Slot) Paused(id uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state.Paused(id)
}

// Usage pages through the encoded billing records of past hours, which are stored in chunks; see queue.State.Usage. The
// parameter skip is how many chunks of the given hour the caller already has. Usage returns the next chunk of that
// hour, or else the first chunk of a later hour. foundHour is the hour of the returned chunk.
//
// If there are no more chunks, ok is false. With includeCurrent, records then has the usage of the current hour so far.
// The read is linearizable, and fails on a follower.
func (s *Slot) Usage(ctx context.Context, hour int64, skip int,
	includeCurrent bool) (records []byte, foundHour int64, ok bool, err error) {
	if err := s.replica.ReadBarrier(ctx); err != nil {
		return nil, 0, false, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	records, foundHour, ok = s.state.Usage(hour, skip)
	if !ok && includeCurrent {
		records, foundHour = s.state.UsageNow()
	}
	return records, foundHour, ok, nil
}

// loadWindow is the shortest time over which request rates are measured.
const loadWindow = 5 * time.Second

// loadSample is the latest measurement of a slot's request rates. Slot.mu guards it.
type loadSample struct {
	at     time.Time
	latest backend.Load
}

// Load returns the slot's requests per second since the previous measurement, and its busiest partitions. Within
// loadWindow of a measurement, it returns the same result again. The first measurement has nothing to compare with, so
// its field Known is false. The result is meaningful only on the leader.
func (s *Slot) Load() backend.Load {
	now := s.host.Clock.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	seconds := now.Sub(s.load.at).Seconds()
	known := !s.load.at.IsZero()
	if known && seconds < loadWindow.Seconds() {
		return s.load.latest
	}

	latest := backend.Load{Known: known}
	s.load.at = now
	loads := s.state.TakeLoads()
	if !known {
		loads = nil // nobody knows in how much time these requests came
	}
	var requests uint64
	for _, p := range loads {
		requests += p.Requests
		latest.Rate = float64(requests) / seconds
		latest.Hot = append(latest.Hot, backend.HotPartition{
			Partition: p.ID.Partition, Account: p.Account, Name: p.Name, Rate: float64(p.Requests) / seconds,
		})
	}

	slices.SortFunc(latest.Hot, func(a, b backend.HotPartition) int { // the highest rate first
		return cmp.Or(cmp.Compare(b.Rate, a.Rate), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Partition, b.Partition))
	})
	latest.Hot = latest.Hot[:min(len(latest.Hot), backend.HotMax)]
	s.load.latest = latest
	return latest
}
