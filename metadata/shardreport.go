package metadata

import (
	"chasqui/metadata/catalog"
	"chasqui/node/msgpack"
	"chasqui/node/replicas"
)

// A very large catalog is split into shards. Each shard is a Raft group of metadata hosts that stores some of the queue
// records. A metadata host does not have a replica of every shard, so the leader of each shard sends a summary to all
// other metadata hosts once per ReportInterval.

// ShardReport is the summary of one shard.
type ShardReport struct {
	// Group is the Raft status of the leader's replica.
	Group replicas.Status
	// Latest is the version of the shard's latest change.
	Latest uint64
	// Queues is the number of queues in the shard. Partitions[i] is how many of their partitions are stored in slot i, a
	// Raft group of backend hosts.
	Queues     int
	Partitions []int
	// Moves has one sentence for each partition that is migrating to another slot, with the reason.
	Moves []string
}

// ShardReports describes the shards that one host leads.
type ShardReports struct {
	HostID string
	Shards []ShardReport
}

// Fields implements msgpack.Record.
func (s *ShardReport) Fields(f *msgpack.Fields) {
	f.Begin(5)
	replicaStatusFields(f, &s.Group)
	f.Uint64(&s.Latest)
	f.Int(&s.Queues)
	f.List(&s.Partitions, catalog.SlotsMax, (*msgpack.Fields).Int)
	f.List(&s.Moves, catalog.MigrationsMax, func(f *msgpack.Fields, sentence *string) {
		f.Cut(sentence, messageBytesMax)
	})
}

// Fields implements msgpack.Record.
func (s *ShardReports) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.String(&s.HostID, catalog.HostIDBytesMax)
	f.Records(&s.Shards, catalog.ShardsMax)
}
