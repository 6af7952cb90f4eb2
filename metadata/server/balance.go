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
	"chasqui/node/level/feature"
	"chasqui/node/msgpack"
)

const (
	// balanceInterval is how often the leader asks how busy the slots are.
	balanceInterval = 10 * time.Second
	// hotFor is how long a slot must have much more to do than others before the leader acts. After that the time begins
	// anew.
	hotFor = time.Minute
	// triedFor is how long a partition then stays where it is, also if it could not leave.
	triedFor = time.Hour
)

// place names a partition.
type place struct {
	account, name string
	partition     uint16
}

// balance keeps single slots from having much more to do than others, while this host leads.
func (s *Server) balance(ctx context.Context) {
	hot, since := uint16(0), time.Time{} // the hottest slot, and since when
	tried := map[place]time.Time{}
	for node.WaitAligned(ctx, s.host.Clock, balanceInterval) == nil {
		maps.DeleteFunc(tried, func(_ place, at time.Time) bool { return node.Since(s.host.Clock, at) >= triedFor })
		if !s.replica.IsLeader() || s.level() < feature.Migration || s.migrates() {
			since = time.Time{}
			continue
		}
		loads, known := s.loads(ctx, tried)
		hottest, ok := placement.Hottest(loads)
		switch {
		case !ok || !known:
			since = time.Time{}
			continue
		case since.IsZero() || hottest.Slot != hot:
			hot, since = hottest.Slot, s.host.Clock.Now()
			continue
		case node.Since(s.host.Clock, since) < hotFor:
			continue
		}
		since = time.Time{}
		if relief, ok := placement.PlanRebalance(loads); ok {
			if !relief.Grow {
				tried[place{relief.Account, relief.Name, relief.Partition}] = s.host.Clock.Now()
			}
			s.begin(ctx, &catalog.Migration{
				Account: relief.Account, Name: relief.Name, Partition: relief.Partition, To: relief.To, Reason: relief.Reason,
			}, relief.Grow)
		}
	}
}

// loads asks the leaders of all slots how busy they are, but for those of silent cells. known is false if one does not
// say it: it may be the busiest, or dead. Partitions that were tried stay where they are.
func (s *Server) loads(ctx context.Context, tried map[place]time.Time) (loads []placement.SlotLoad, known bool) {
	slots := slices.DeleteFunc(s.wholeTopology().Slots, func(slot metadata.SlotAssignment) bool {
		return s.isSilent(slot.Slot)
	})
	var open []uint16
	s.machine.read(func(c *catalog.Catalog) { open = c.SlotsForPartitions() })
	loads = make([]placement.SlotLoad, len(slots))
	answered := make([]bool, len(slots))
	limited, cancel := context.WithTimeout(ctx, askLeaderTimeout)
	defer cancel()
	s.host.Tasks.Each("ask how busy a slot is", len(slots), func(i int) {
		if address, led := slots[i].LeaderAddress(); led {
			loads[i], answered[i] = s.cfg.Load(limited, address, slots[i].Slot)
		}
		loads[i].Slot = slots[i].Slot
	})
	known = !slices.Contains(answered, false)
	for i := range loads {
		loads[i].Closed = !slices.Contains(open, loads[i].Slot)
	}
	for i := range loads {
		for j := range loads[i].Hot {
			p := &loads[i].Hot[j]
			q := s.record(ctx, p.Account, p.Name)
			if p.Stays = q == nil || !tried[place{p.Account, p.Name, p.Partition}].IsZero(); q != nil {
				p.Grows, p.Partitions = q.CanGrow(), len(q.Slots)
			}
		}
	}
	return loads, known
}

// migrates reports whether a partition migrates now.
func (s *Server) migrates() bool {
	moves := len(s.own.movingMigrations())
	s.eachShard(s.host.Clock.Now(), func(_ int, report *metadata.ShardReport) {
		if report != nil {
			moves += len(report.Moves)
		}
	})
	return moves > 0
}

// record returns the record of a queue, wherever it is, or nil if there is none or no host responds.
func (s *Server) record(ctx context.Context, account, name string) (q *catalog.Queue) {
	ring := s.ring()
	if ring == nil {
		s.machine.read(func(c *catalog.Catalog) { q, _ = c.Queue(account, name) })
		return q
	}
	ctx, cancel := context.WithTimeout(ctx, askLeaderTimeout)
	defer cancel()
	found := new(catalog.Result)
	body, err := s.answerOrPassOn(s.asSelf(ctx), ring.Route(account, name), metadata.MethodGetQueue,
		msgpack.Encode(&metadata.QueueKey{Account: account, Name: name}))
	if err != nil || msgpack.Decode(body, found) != nil {
		return nil
	}
	return found.Queue
}

// asSelf returns a context for requests of this host's own.
func (s *Server) asSelf(ctx context.Context) context.Context {
	return context.WithValue(ctx, senderKey{}, s.cfg.HostID)
}

// begin lets a partition go to another slot, or gives its queue another one, wherever the queue's record is.
func (s *Server) begin(ctx context.Context, m *catalog.Migration, grow bool) {
	ring := s.ring()
	if ring == nil {
		s.own.begin(ctx, m, grow)
		return
	}
	ctx, cancel := context.WithTimeout(ctx, s.cfg.ProposeTimeout)
	defer cancel()
	command := &catalog.Command{Kind: catalog.KindBeginMigration, Migration: *m}
	_, _ = s.host.Random.Read(command.RequestID[:]) // a Host's Random never fails
	if grow {
		command.Kind = catalog.KindGrowQueue
	}
	if _, err := s.answerOrPassOn(s.asSelf(ctx), ring.Route(m.Account, m.Name), metadata.MethodAdminister,
		command.Encode()); err != nil {
		s.host.Log.Info("a partition of a busy slot stays there for now", "queue", m.Name, "partition",
			m.Partition, "error", err)
	}
}
