package server

import (
	"context"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/msgpack"
	"chasqui/node/replicas"
)

// The leader of each shard reports to all other metadata hosts, so that any of them can serve backend hosts and
// operators.

// broadcastShardReports tells the other metadata hosts about the shards that this host leads.
func (s *Server) broadcastShardReports(ctx context.Context) {
	outages := make([]node.Outage, len(s.cfg.Members))
	for node.WaitAligned(ctx, s.host.Clock, metadata.ReportInterval) == nil {
		reports := s.reportShards()
		if len(reports.Shards) == 0 {
			continue
		}
		limited, cancel := context.WithTimeout(ctx, metadata.ReportInterval)
		s.tasks.Each("tell a metadata host", len(s.cfg.Members), func(i int) {
			if m := s.cfg.Members[i]; m.ID != s.cfg.HostID {
				_, err := s.caller.Call(limited, m.Address, metadata.MethodShards, msgpack.Encode(reports))
				outages[i].Record(s.host, err, "a metadata host does not hear of shards", "a metadata host hears of shards again",
					"address", m.Address)
			}
		})
		cancel()
	}
}

// reportShards describes the shards that this host leads, records these reports locally, and wakes the shards' audit
// logs.
func (s *Server) reportShards() *metadata.ShardReports {
	reports := &metadata.ShardReports{HostID: s.cfg.HostID}
	s.shards.mu.Lock()
	running := s.shards.running
	s.shards.mu.Unlock()
	for _, cs := range running {
		if cs == nil || !cs.replica.IsLeader() {
			continue
		}
		report := metadata.ShardReport{Group: cs.replica.Status(), Moves: cs.describeMigrations()}
		cs.machine.read(func(c *catalog.Catalog) {
			report.Latest, report.Queues, report.Partitions = c.LastVersion(), c.QueuesForClients(), c.SlotLoad()
		})
		reports.Shards = append(reports.Shards, report)
		cs.noteEvents() // including those of previous leaders
	}
	s.noteShards(reports)
	return reports
}

func (s *Server) noteShards(reports *metadata.ShardReports) {
	now := s.host.Clock.Now()
	s.shards.mu.Lock()
	defer s.shards.mu.Unlock()
	for _, report := range reports.Shards {
		number, ok := replicas.ShardOfGroup(report.Group.Group)
		// a deposed leader may still believe that it leads
		if last := s.shards.heard[number]; ok && report.Group.Term >= last.Group.Term {
			s.shards.heard[number] = receivedShardReport{report, now}
		}
	}
}

// handleShardReport records another host's reports about the shards that it leads.
func (s *Server) handleShardReport(ctx context.Context, body []byte) ([]byte, error) {
	reports := new(metadata.ShardReports)
	if err := msgpack.Decode(body, reports); err != nil {
		return nil, badRequest(err)
	}
	if err := checkSender(ctx, reports.HostID); err != nil {
		return nil, err
	}
	s.noteShards(reports)
	return nil, nil
}

// eachShard calls f with the number of each shard and the last report about it, nil if that is old or there was none.
func (s *Server) eachShard(now time.Time, f func(number int, report *metadata.ShardReport)) {
	ring := s.ring()
	if ring == nil {
		return
	}
	s.shards.mu.Lock()
	defer s.shards.mu.Unlock()
	for number := 1; number <= len(ring.Shards); number++ {
		if last, ok := s.shards.heard[number]; ok && now.Sub(last.at) < s.cfg.DeadAfter {
			f(number, &last.ShardReport)
		} else {
			f(number, nil)
		}
	}
}

// shardVersions returns the latest version of each shard, 0 for those of which this host has missed a report: they may
// have changed a lot since.
func (s *Server) shardVersions(now time.Time) []uint64 {
	ring := s.ring()
	if ring == nil {
		return nil
	}
	versions := make([]uint64, len(ring.Shards))
	s.shards.mu.Lock()
	defer s.shards.mu.Unlock()
	for i := range versions {
		if last := s.shards.heard[i+1]; now.Sub(last.at) < 2*metadata.ReportInterval {
			versions[i] = last.Latest
		}
	}
	return versions
}

// shardProblems returns the shards without a leader. This host may have started a moment ago, and have no reports yet.
func (s *Server) shardProblems(now time.Time) (problems []health.Problem) {
	if now.Sub(s.started) < s.cfg.DeadAfter {
		return nil
	}
	s.eachShard(now, func(number int, report *metadata.ShardReport) {
		if report == nil {
			problems = append(problems, health.Problem{Code: health.NoLeader, Subject: shardName(number),
				Text: "no metadata host leads; the queues of this shard cannot be created, changed or deleted"})
		}
	})
	return problems
}
