package metadata

import (
	"chasqui/metadata/catalog"
	"chasqui/node/msgpack"
	"chasqui/node/replicas"
)

// ShardReport describes a shard of the queues. The metadata host that leads it tells the others, once every
// ReportInterval.
type ShardReport struct {
	// Group is the state of the leader's replica.
	Group replicas.Status
	// Latest is the version of the shard's latest change.
	Latest uint64
	// Queues is how many queues the shard has, and Partitions how many partitions of these are in each slot.
	Queues     int
	Partitions []int
	// Moves says in sentences which partitions migrate, and why.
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
	msgpack.List(f, &s.Partitions, catalog.SlotsMax, (*msgpack.Fields).Int)
	msgpack.List(f, &s.Moves, catalog.MigrationsMax, func(f *msgpack.Fields, sentence *string) {
		f.Cut(sentence, messageBytesMax)
	})
}

// Fields implements msgpack.Record.
func (s *ShardReports) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.String(&s.HostID, catalog.HostIDBytesMax)
	msgpack.Records(f, &s.Shards, catalog.ShardsMax)
}
