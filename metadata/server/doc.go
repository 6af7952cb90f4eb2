// Package server implements a metadata host: a member of the raft group that replicates the catalog of queues (package
// metadata/catalog, a pure state machine). It also implements the managers of additional cells, whose catalog has no
// queues (report.go). Clients import package metadata, which links neither raft nor the journal.
//
// [Server] executes writes and reads on the leader. Both are linearizable. The leader also runs the manager, the
// control loop of the backend: it registers backend hosts, assigns slots to them and moves replicas. Every Server
// receives the heartbeats of backend hosts, and tells its clients which host leads each slot.
//
// If the catalog is sharded, the queues are in additional raft groups, the shards. The group that holds everything else
// is the root.
//
// Reading order: group.go (one raft group and its catalog), server.go (the root), service.go (requests about queues, to
// the root or a shard), routing.go (which group owns a queue), shards.go and shardreports.go (how shards and the root
// exchange state), manage.go (heartbeats, slots, topology), registration.go (which process of a backend host may
// serve), cells.go and report.go (several cells), problems.go and status.go (what operators see).
package server
