package server

import (
	"context"
	"maps"
	"slices"
	"time"

	"chasqui/backend"
	"chasqui/backend/activity"
	"chasqui/backend/queue"
	"chasqui/backend/slot"
	"chasqui/node"
	"chasqui/node/replication"
	"chasqui/node/rpc"
)

// activityFolder has the activity history of the host's queues. Nothing depends on it.
const activityFolder = "past"

// watched is the state at the end of the latest round, which is one sampling interval.
type watched struct {
	at time.Time // when the latest round ended
	// leaderless has the queues without a leader as they were then.
	leaderless map[queue.PartitionID]queue.PartitionStats
}

// watchQueues records the activity of this host's queues once per round, until ctx ends.
func (s *Server) watchQueues(ctx context.Context) {
	started := s.host.Clock.Now()
	defer func() {
		if opened := s.activity.Load(); opened != nil {
			opened.Close()
		}
	}()
	for node.WaitAligned(ctx, s.host.Clock, activity.Interval) == nil {
		now := s.host.Clock.Now().Round(activity.Interval)
		from := now.Add(-activity.Interval)
		if from.Before(started) { // commands that are replayed after a restart were counted before
			from = started
		}
		next := &watched{now, map[queue.PartitionID]queue.PartitionStats{}}
		round := s.round(s.all(), next, activity.Interval, func(of *slot.Slot) ([]queue.Change, bool) {
			return of.TakeChanges(from.UnixMilli(), activity.ChangesMax)
		})
		s.watched.Store(next)
		if len(round.Slots) == 0 || s.replicas.Space().State != replication.SpaceFine { // keep the space for messages
			continue
		}
		if s.activity.Load() == nil {
			opened, err := activity.OpenRecorder(s.host, activityFolder)
			if err != nil {
				s.host.Log.Warn("the history of queues cannot be opened; trying again", "error", err)
				continue
			}
			s.activity.Store(opened)
		}
		s.activity.Load().Add(round)
	}
}

// round returns the activity of some slots until next.at. It stores the statistics of the leaderless queues in next.
// changes returns the activity of the other queues.
func (s *Server) round(slots []*slot.Slot, next *watched, over time.Duration,
	changes func(*slot.Slot) ([]queue.Change, bool)) *activity.Round {
	round, members, before := &activity.Round{AtMs: next.at.UnixMilli(), Over: over}, s.leaderlessMembers(),
		s.watched.Load()
	if before == nil {
		before = &watched{}
	}
	for _, one := range slots {
		number := one.Number()
		found, ok := changes(one)
		if !ok {
			continue
		}
		if member := members[number]; member != nil {
			found = append(found, changesOf(before.leaderless, next.leaderless, member.List())...)
		}
		round.Slots = append(round.Slots,
			activity.Slot{Number: number, Changes: found[:min(len(found), activity.ChangesMax+1)]})
	}
	slices.SortFunc(round.Slots, func(a, b activity.Slot) int { return int(a.Number) - int(b.Number) })
	return round
}

// presentRound returns the activity of some slots since the latest round. While that round is being written, it is
// missing from responses.
func (s *Server) presentRound(slots []*slot.Slot) *activity.Round {
	before, now := s.watched.Load(), s.host.Clock.Now()
	over := max(time.Second, now.Sub(before.at).Round(time.Second)) // the wire format has whole seconds
	next := &watched{now, map[queue.PartitionID]queue.PartitionStats{}}
	return s.round(slots, next, over, func(of *slot.Slot) ([]queue.Change, bool) {
		return of.Changes(activity.ChangesMax)
	})
}

// changesOf returns how the leaderless queues in found differ from known, and adds them to present.
func changesOf(known, present map[queue.PartitionID]queue.PartitionStats,
	found []queue.PartitionStats) (changes []queue.Change) {
	messages := func(s *queue.PartitionStats) int { return s.Visible + s.InFlight + s.Delayed }
	for i := range found {
		now := &found[i]
		before, ok := known[now.ID]
		present[now.ID] = *now
		c := queue.Change{
			Partition: now.ID, Sent: now.Sent - min(now.Sent, before.Sent), Received: now.Received - min(now.Received,
				before.Received),
			Deleted: now.Deleted - min(now.Deleted, before.Deleted), Visible: now.Visible - before.Visible,
			Messages: messages(now) - messages(&before),
		}
		if ok && c != (queue.Change{Partition: now.ID}) {
			changes = append(changes, c)
		}
	}
	return changes
}

// serveActivity returns the activity history that this host has of some queues. It need not lead their slots.
func (s *Server) serveActivity(call *rpc.Call, q *backend.ActivityRequest) (*backend.ActivityResponse, error) {
	answer := &backend.ActivityResponse{Host: s.host.Name}
	parts := map[uint16]*backend.SlotActivity{}
	queues := map[uint16]map[uint64]*backend.QueueActivity{}
	var slots []*slot.Slot
	for _, number := range q.Slots {
		s.mu.RLock()
		one := s.slots[number]
		s.mu.RUnlock()
		if one == nil || parts[number] != nil {
			continue
		}
		slots = append(slots, one)
		parts[number] = &backend.SlotActivity{Slot: number, Watched: make([]time.Duration, q.Steps)}
		queues[number] = map[uint64]*backend.QueueActivity{}
		of := q.Queues
		if len(of) == 0 {
			of = []uint64{0}
		}
		for _, id := range of {
			queues[number][id] = &backend.QueueActivity{
				Queue: id, HasDeadLetters: one.HasDeadLetters(id), Paused: one.Paused(id),
			}
		}
	}
	accounts := accounts{}
	add := func(r *activity.Round) {
		step := int((r.AtMs - 1 - q.FromMs) / q.Step.Milliseconds())
		if r.AtMs <= q.FromMs || step >= q.Steps {
			return
		}
		for i := range r.Slots {
			of := &r.Slots[i]
			part := parts[of.Number]
			if part == nil {
				continue
			}
			part.Watched[step] += r.Over
			for k := range of.Changes {
				c := &of.Changes[k]
				id := c.Partition.Queue
				if len(q.Queues) == 0 && (q.Account == "" || accounts.of(s, of.Number, c.Partition) == q.Account) {
					id = 0
				}
				known := queues[of.Number][id]
				if known == nil {
					continue
				}
				if known.Changes == nil { // most queues that are asked for have been idle
					known.Changes = make([]queue.Change, q.Steps)
				}
				known.Changes[step].Add(c)
			}
		}
	}
	if opened := s.activity.Load(); opened != nil {
		if err := opened.Read(call.Context(), q.FromMs, q.Step, add); err != nil {
			return nil, err
		}
	}
	if s.watched.Load() != nil {
		add(s.presentRound(slots))
	}
	for _, number := range slices.Sorted(maps.Keys(parts)) {
		for _, id := range slices.Sorted(maps.Keys(queues[number])) {
			of := queues[number][id]
			if of.HasDeadLetters || of.Paused || slices.ContainsFunc(
				of.Changes, func(c queue.Change) bool { return c != queue.Change{} },
			) {
				parts[number].Queues = append(parts[number].Queues, *of)
			}
		}
		answer.Parts = append(answer.Parts, *parts[number])
	}
	return answer, nil
}

// accounts has the accounts of queues, by their partitions.
type accounts map[queue.PartitionID]string

// of returns the account of a partition's queue, "" if this host does not know the queue any more.
func (a accounts) of(s *Server, number uint16, id queue.PartitionID) string {
	account, known := a[id]
	if !known {
		s.mu.RLock()
		slot := s.slots[number]
		s.mu.RUnlock()
		if slot != nil {
			account, _ = slot.QueueOf(id)
		}
		a[id] = account
	}
	return account
}
