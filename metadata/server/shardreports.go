package server

import (
	"context"
	"iter"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/msgpack"
	"chasqui/node/replicas"
)

// A very large installation splits its queue records into shards: Raft groups on some of the metadata hosts, numbered
// from 1 (shards.go). Every metadata host must be able to serve the topology and the status, which need a few numbers
// from each shard. So the leader of each shard regularly reports these numbers to all other metadata hosts.

// receivedShardReport is the latest report about a shard, and the time of its arrival by this host's clock.
type receivedShardReport struct {
	metadata.ShardReport
	arrivedAt time.Time
}

// broadcastShardReports regularly tells the other metadata hosts about the shards that this host leads. It runs until
// ctx ends.
func (s *Server) broadcastShardReports(ctx context.Context) {
	// An Outage logs once when the calls to a host begin to fail, and once when they succeed again.
	outages := make([]node.Outage, len(s.cfg.Members))
	for node.WaitAligned(ctx, s.host.Clock, metadata.ReportInterval) == nil {
		reports := s.reportShards()
		if len(reports.Shards) == 0 {
			continue
		}
		callCtx, cancel := context.WithTimeout(ctx, metadata.ReportInterval)
		s.tasks.Each("tell a metadata host", len(s.cfg.Members), func(i int) {
			member := s.cfg.Members[i]
			if member.ID == s.cfg.HostID {
				return
			}
			_, err := s.caller.Call(callCtx, member.Address, metadata.MethodShards, msgpack.Encode(reports))
			outages[i].Record(s.host, err, "cannot send shard reports to a metadata host",
				"a metadata host receives shard reports again",
				"address", member.Address)
		})
		cancel()
	}
}

// reportShards returns a report about each shard that this host leads, and also records these reports locally.
func (s *Server) reportShards() *metadata.ShardReports {
	s.shards.mu.Lock()
	running := s.shards.running // by shard number, with nil for the shards that this host does not hold
	s.shards.mu.Unlock()

	reports := &metadata.ShardReports{HostID: s.cfg.HostID}
	for _, cs := range running {
		if cs == nil || !cs.replica.IsLeader() {
			continue
		}
		// Group is the shard's Raft status, and Moves has a status text for each running migration of a partition.
		report := metadata.ShardReport{Group: cs.replica.Status(), Moves: cs.describeMigrations()}
		cs.machine.read(func(c *catalog.Catalog) {
			report.Latest = c.LastVersion()
			report.Queues = c.OrdinaryQueueCount()
			report.Partitions = c.SlotLoad() // how many of the shard's partitions each slot stores
		})
		reports.Shards = append(reports.Shards, report)
		cs.wakeAuditLog() // the shard's previous leader may have left audit events unlogged
	}
	s.recordShardReports(reports)
	return reports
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
	s.recordShardReports(reports)
	return nil, nil
}

// recordShardReports stores reports in memory. It ignores a report with a lower Raft term than the stored one, because
// that report comes from a deposed leader.
func (s *Server) recordShardReports(reports *metadata.ShardReports) {
	now := s.host.Clock.Now()
	s.shards.mu.Lock()
	defer s.shards.mu.Unlock()
	for _, report := range reports.Shards {
		number, isShard := replicas.ShardOfGroup(report.Group.Group) // from the ID of the Raft group
		if isShard && report.Group.Term >= s.shards.reports[number].Group.Term {
			s.shards.reports[number] = receivedShardReport{ShardReport: report, arrivedAt: now}
		}
	}
}

// shardReports yields the number of each shard and the latest report about it. The report is nil if none has arrived
// within Config.DeadAfter. The loop runs under s.shards.mu. Without shards, it yields nothing.
func (s *Server) shardReports(now time.Time) iter.Seq2[int, *metadata.ShardReport] {
	return func(yield func(int, *metadata.ShardReport) bool) {
		ring := s.ring()
		if ring == nil {
			return
		}
		s.shards.mu.Lock()
		defer s.shards.mu.Unlock()
		for number := 1; number <= len(ring.Shards); number++ {
			var report *metadata.ShardReport
			if last, ok := s.shards.reports[number]; ok && now.Sub(last.arrivedAt) < s.cfg.DeadAfter {
				report = &last.ShardReport
			}
			if !yield(number, report) {
				return
			}
		}
	}
}

// shardVersions returns the latest catalog version of each shard; element i is for shard i+1. A version is 0 (unknown)
// if no report has arrived for two intervals, because the shard may have changed a lot in that time.
func (s *Server) shardVersions(now time.Time) []uint64 {
	ring := s.ring()
	if ring == nil {
		return nil
	}
	versions := make([]uint64, len(ring.Shards))
	s.shards.mu.Lock()
	defer s.shards.mu.Unlock()
	for i := range versions {
		if last := s.shards.reports[i+1]; now.Sub(last.arrivedAt) < 2*metadata.ReportInterval {
			versions[i] = last.Latest
		}
	}
	return versions
}

// shardProblems returns a problem for each shard without a recent report. Only leaders report, so such a shard probably
// has no leader.
func (s *Server) shardProblems(now time.Time) (problems []health.Problem) {
	if now.Sub(s.started) < s.cfg.DeadAfter { // this host has just started, so the reports may still be on their way
		return nil
	}
	for number, report := range s.shardReports(now) {
		if report == nil {
			text := "this shard has no leader; its queues cannot be created, changed or deleted"
			problems = append(problems, health.Problem{Code: health.NoLeader, Subject: shardName(number), Text: text})
		}
	}
	return problems
}
