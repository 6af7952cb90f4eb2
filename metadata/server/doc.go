// Package server is one metadata host: a member of the raft group that keeps the catalog of queues (package
// metadata/catalog, a pure state machine). Or it is one manager of a further cell, whose catalog has no queues
// (report.go). Clients import package metadata, which links neither raft nor the journal.
//
// [Server] executes writes and reads on the leader. Both are linearizable. It also manages the backend: it receives
// heartbeats, registers backend hosts, assigns slots to them once, and tells its clients which host leads each slot.
//
// With shards, the queues are in further raft groups, which this package calls shards. The group that has all else is
// the root.
//
// Reading order: group.go (one raft group and its catalog), server.go (the root), service.go (requests about queues, to
// the root or a shard), routing.go (which of them has a queue), shards.go and shardreports.go (what shards and the root
// tell each other), manage.go (heartbeats, slots, topology), registration.go (which process of a backend host may
// serve), cells.go and report.go (several cells), problems.go and status.go (what operators see).
package server
