package server

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/backend"
	"chasqui/backend/budget"
	"chasqui/node"
	"chasqui/node/level/feature"
	"chasqui/node/rpc"
)

// A follower must apply all that its leader accepts, and only the leader can send messages to the disk. So a host that
// is short of memory tells its peers, the hosts with which it shares a slot. They adopt its limit if it is lower than
// theirs. A host may also hold more than its peers. Above its limit, it therefore names the queues that exceed their
// shares, and the peers refuse sends to these queues.
//
// A sick host must not stop its healthy peers. So it does not report the segments that its disk has not taken: if they
// pile up, it falls behind (backend/slot/stored.go). And a leader refuses no sends for a follower that is behind.

const (
	// shortagePercent is the part of its limit from which a host tells its peers. Backlogs go to the disk above it.
	shortagePercent = 25
	// shortageInterval is the time between two reports, and shortageKeep is how long a report counts.
	shortageInterval, shortageKeep = 500 * time.Millisecond, 3 * time.Second
)

// shortages has the latest reports of the peers. It is safe for concurrent use.
type shortages struct {
	// full is nil if no queue is named.
	full atomic.Pointer[fullQueues]

	mu    sync.Mutex // guards heard
	heard map[string]heardShortage
}

// fullQueues has the memory that each named queue holds, by the host that has named it.
type fullQueues map[uint64]map[string]int64

// held returns the most memory that a queue holds on a host that has named it and is not behind.
func (f *fullQueues) held(queue uint64, behind []string) (most int64) {
	if f == nil {
		return 0
	}
	for host, held := range (*f)[queue] {
		if !slices.Contains(behind, host) {
			most = max(most, held)
		}
	}
	return most
}

type heardShortage struct {
	*backend.Shortage
	at time.Time
}

// allFit reports whether fits accepts the memory of each of these hosts that has reported a shortage.
func (s *shortages) allFit(hosts []string, fits func(used, limit int64) bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !slices.ContainsFunc(hosts, func(host string) bool {
		h, heard := s.heard[host]
		return heard && !fits(h.Used, h.Limit)
	})
}

// tellShortages reports this host's shortage, and its end, until ctx ends.
func (s *Server) tellShortages(ctx context.Context) {
	client, addressOf := s.replicas.Peers()
	for told := false; node.Wait(ctx, s.host.Clock, node.UntilAligned(s.host.Clock, shortageInterval)) == nil; {
		s.followShortages(nil)
		own := s.ownShortage()
		if own.Limit == 0 && !told || s.Level() < feature.Shortages {
			continue
		}
		told = own.Limit != 0
		for _, peer := range s.peers() {
			s.tasks.Go("tell of a shortage", func(ctx context.Context) {
				ctx, cancel := context.WithTimeout(ctx, shortageKeep)
				defer cancel()
				if address, known := addressOf(peer); known {
					if err := own.Tell(ctx, client, address); err != nil {
						s.host.Log.Debug("a peer was not told of a shortage of memory", "peer", peer, "error", err)
					}
				}
			})
		}
	}
}

// ownShortage never passes on an adopted limit, which would then outlast the shortage.
func (s *Server) ownShortage() *backend.Shortage {
	own := &backend.Shortage{Host: s.group.HostID}
	used, limit := s.budget.Resident(), s.cfg.MaxStateBytes
	if s.budget.Used() > limit/100*shortagePercent {
		own.Limit, own.Used = limit, used
	}
	if limit == 0 || used <= limit {
		return own
	}
	for _, h := range s.budget.Largest(budget.InMemory, backend.ShortageQueuesMax) {
		if !s.budget.Memory(budget.Send, h.Queue).Fits(0) {
			own.Full = append(own.Full, backend.FullQueue{Queue: h.Queue, Held: h.Memory})
		}
	}
	return own
}

// peers returns the other hosts of this host's slots, in order.
func (s *Server) peers() (hosts []string) {
	for _, slot := range s.all() {
		hosts = append(hosts, s.hostsOf(slot.Number())...)
	}
	slices.Sort(hosts)
	return slices.DeleteFunc(slices.Compact(hosts), func(host string) bool { return host == s.group.HostID })
}

// hearShortage serves MethodShortage.
func (s *Server) hearShortage(call *rpc.Call, report *backend.Shortage) (*backend.EmptyResponse, error) {
	if cmp.Or(call.Peer().ID, report.Host) != report.Host || !slices.Contains(s.peers(), report.Host) {
		return nil, &rpc.RemoteError{Code: rpc.CodeUnavailable, Message: "the sender shares no slot with this host"}
	}
	s.followShortages(report)
	return &backend.EmptyResponse{}, nil
}

// followShortages adds a report unless it is nil, forgets old reports, and applies the others.
func (s *Server) followShortages(report *backend.Shortage) {
	all, now := &s.shortages, s.host.Clock.Now()
	all.mu.Lock()
	defer all.mu.Unlock()
	if report != nil {
		all.heard[report.Host] = heardShortage{report, now}
	}
	maps.DeleteFunc(all.heard, func(_ string, h heardShortage) bool {
		return h.Limit <= 0 || now.Sub(h.at) > shortageKeep
	})
	limit, full := s.cfg.MaxStateBytes, fullQueues{}
	for _, h := range all.heard {
		limit = min(cmp.Or(limit, h.Limit), h.Limit)
		for _, q := range h.Full {
			if full[q.Queue] == nil {
				full[q.Queue] = map[string]int64{}
			}
			full[q.Queue][h.Host] = q.Held
		}
	}
	s.budget.SetLimit(limit)
	if len(full) == 0 {
		all.full.Store(nil)
	} else {
		all.full.Store(&full)
	}
}

// refusesAllLeaderless is leaderless.Config.Full. Below feature.Shortages, peers do not learn which queues are large.
func (s *Server) refusesAllLeaderless() bool {
	return s.Level() >= feature.HostFull && s.Level() < feature.Shortages && s.budget.Above(100)
}
