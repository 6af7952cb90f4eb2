package server

import (
	"context"
	"maps"
	"slices"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/metadata/placement"
	"chasqui/node"
	"chasqui/node/msgpack"
)

// This file has the control loop that takes load off hot slots. A slot is a Raft group that stores partitions of many
// queues, and it is hot if it gets far more requests than the average. If a slot stays hot, the leader of the metadata
// hosts migrates one of its partitions, or gives a busy queue another partition. Package placement chooses which.

const (
	// balanceInterval is how often the leader fetches the request rates of the slots.
	balanceInterval = 10 * time.Second
	// hotFor is how long the same slot must stay hot before the leader acts. The wait starts again after each action.
	hotFor = time.Minute
	// pinnedFor is how long a partition is pinned (must stay in its slot) after an attempt to migrate it, whether or not
	// the attempt succeeded.
	pinnedFor = time.Hour
)

// partitionKey identifies a partition by its queue's account and name, and its number.
type partitionKey struct {
	account, name string
	partition     uint16
}

// hotSlotTimer measures how long the same slot has been hot. In the zero value, no slot is hot.
type hotSlotTimer struct {
	slot  uint16
	since time.Time
}

// observe records that a slot is hot now, and reports whether it has been for hotFor.
func (t *hotSlotTimer) observe(slot uint16, now time.Time) (expired bool) {
	if t.since.IsZero() || slot != t.slot {
		*t = hotSlotTimer{slot: slot, since: now}
		return false
	}
	return now.Sub(t.since) >= hotFor
}

func (t *hotSlotTimer) reset() { *t = hotSlotTimer{} }

// balanceLoad takes load off hot slots while this host is the leader. It runs until ctx ends.
func (s *Server) balanceLoad(ctx context.Context) {
	var timer hotSlotTimer
	attemptedAt := map[partitionKey]time.Time{} // when the migration of each partition was last attempted
	for node.WaitAligned(ctx, s.host.Clock, balanceInterval) == nil {
		maps.DeleteFunc(attemptedAt, func(_ partitionKey, at time.Time) bool {
			return node.Since(s.host.Clock, at) >= pinnedFor
		})
		// Only the leader acts, and only while no migration runs. A running migration is about to shift load, so a slot must
		// stay hot for another hotFor after it.
		if !s.replica.IsLeader() || s.anyMigrationRuns() {
			timer.reset()
			continue
		}

		loads, complete := s.fetchLoads(ctx, attemptedAt)
		busiest, isHot := placement.Hottest(loads)
		if !isHot || !complete {
			timer.reset()
			continue
		}
		if expired := timer.observe(busiest.Slot, s.host.Clock.Now()); !expired {
			continue
		}

		timer.reset()
		plan, ok := placement.PlanRebalance(loads)
		if !ok {
			continue
		}
		if !plan.AddsPartition {
			migrating := partitionKey{account: plan.Account, name: plan.Name, partition: plan.Partition}
			attemptedAt[migrating] = s.host.Clock.Now()
		}
		s.beginRebalance(ctx, &plan)
	}
}

// fetchLoads asks the leader of each slot for its request rates. It skips the slots of cells (groups of backend hosts)
// that have stopped reporting. The partitions in attemptedAt are marked as pinned.
//
// complete is false if some slot has not reported its rates. The caller must not act then, because that slot may be the
// busiest, or may be down and only look idle.
func (s *Server) fetchLoads(ctx context.Context,
	attemptedAt map[partitionKey]time.Time) (loads []placement.SlotLoad, complete bool) {
	slots := slices.DeleteFunc(s.fullTopology().Slots, func(slot metadata.SlotAssignment) bool {
		return s.isInSilentCell(slot.Slot)
	})
	var openSlots []uint16
	s.machine.read(func(c *catalog.Catalog) { openSlots = c.SlotsForPartitions() })

	loads = make([]placement.SlotLoad, len(slots))
	responded := make([]bool, len(slots))
	callCtx, cancel := context.WithTimeout(ctx, askLeaderTimeout)
	defer cancel()
	s.host.Tasks.Each("ask how busy a slot is", len(slots), func(i int) {
		if address, hasLeader := slots[i].LeaderAddress(); hasLeader {
			loads[i], responded[i] = s.cfg.FetchLoad(callCtx, address, slots[i].Slot)
		}
		loads[i].Slot = slots[i].Slot
	})

	// Add what the catalog knows about the slots, and about the queues of their busiest partitions.
	for i := range loads {
		loads[i].ClosedToPartitions = !slices.Contains(openSlots, loads[i].Slot)
		for j := range loads[i].BusiestPartitions {
			p := &loads[i].BusiestPartitions[j]
			q := s.queueRecord(ctx, p.Account, p.Name)
			if q == nil { // the queue was deleted, or its shard is down
				p.Pinned = true
				continue
			}
			key := partitionKey{account: p.Account, name: p.Name, partition: p.Partition}
			p.Pinned = !attemptedAt[key].IsZero()
			p.CanGrow = q.CanGrow()
			p.Partitions = len(q.Slots)
		}
	}
	return loads, !slices.Contains(responded, false)
}

// anyMigrationRuns reports whether a partition of any queue is migrating now.
func (s *Server) anyMigrationRuns() bool {
	count := len(s.root.activeMigrations())
	for _, report := range s.shardReports(s.host.Clock.Now()) {
		if report != nil {
			count += len(report.Moves) // one status text for each migration in this shard
		}
	}
	return count > 0
}

// queueRecord returns the record of a queue. If the catalog is sharded, it asks the leader of the queue's shard. It
// returns nil if the queue does not exist, or if the shard does not respond.
func (s *Server) queueRecord(ctx context.Context, account, name string) (q *catalog.Queue) {
	ring := s.ring()
	if ring == nil {
		s.machine.read(func(c *catalog.Catalog) { q, _ = c.Queue(account, name) })
		return q
	}
	ctx, cancel := context.WithTimeout(ctx, askLeaderTimeout)
	defer cancel()
	request := msgpack.Encode(&metadata.QueueKey{Account: account, Name: name})
	body, err := s.serveOrForward(s.asSelf(ctx), ring.Route(account, name), metadata.MethodGetQueue, request)
	result := new(catalog.Result)
	if err != nil || msgpack.Decode(body, result) != nil {
		return nil
	}
	return result.Queue
}

// beginRebalance migrates a partition or adds one, as the plan says. If the catalog is sharded, it sends the command to
// the leader of the queue's shard. Failures are only logged.
func (s *Server) beginRebalance(ctx context.Context, plan *placement.Rebalance) {
	m := &catalog.Migration{
		Account:   plan.Account,
		Name:      plan.Name,
		Partition: plan.Partition,
		To:        plan.To,
		Reason:    plan.Reason,
	}
	ring := s.ring()
	if ring == nil {
		s.root.beginMigrationOrGrow(ctx, m, plan.AddsPartition)
		return
	}
	ctx, cancel := context.WithTimeout(ctx, s.cfg.ProposeTimeout)
	defer cancel()
	command := &catalog.Command{Kind: catalog.KindBeginMigration, Migration: *m}
	if plan.AddsPartition {
		command.Kind = catalog.KindGrowQueue
	}
	_, _ = s.host.Random.Read(command.RequestID[:]) // a Host's Random never fails
	shard := ring.Route(m.Account, m.Name)
	if _, err := s.serveOrForward(s.asSelf(ctx), shard, metadata.MethodAdminister, command.Encode()); err != nil {
		s.host.Log.Info("a partition of a busy slot cannot migrate yet",
			"queue", m.Name, "partition", m.Partition, "error", err)
	}
}
