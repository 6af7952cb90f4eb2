package server

import (
	"slices"

	"chasqui/metadata/catalog"
	"chasqui/node/level"
	"chasqui/node/replicas"
	"chasqui/node/replication"
)

// This file reads the catalog (the table of queues, hosts and slots) from the data directory of a metadata host that is
// not running. Offline tools use it to rescue data. It replays the snapshot and the Raft log, and needs no quorum.

// ReadStopped returns the catalog of a stopped metadata host, and the position in the Raft log that it has reached. It
// stops at the first damaged or missing entry.
//
// The directory may hold several replicas of the catalog, if an operator has accepted the loss of an earlier one.
// ReadStopped then reads the most up-to-date replica.
func ReadStopped(stopped *replication.Stopped) (*catalog.Catalog, replication.ReplicaProgress, error) {
	m := newMachine(catalog.New())
	reached, err := stopped.Read(latestReplica(stopped), m)
	return m.catalog, reached, err
}

// SalvageStopped is like ReadStopped, but skips damaged or missing entries, and applies the commands after them. So the
// IDs and versions in the result may differ from the real ones, and changes that depend on a lost command are missing.
func SalvageStopped(stopped *replication.Stopped) (*catalog.Catalog, replication.ReplicaProgress, error) {
	m := salvagingMachine{newMachine(catalog.New())}
	reached, err := stopped.Read(latestReplica(stopped), m)
	return m.catalog, reached, err
}

// ReadStoppedShard is like ReadStopped, but reads one shard of a sharded catalog. number identifies the shard, and
// slots is the number of slots in the main catalog. If the directory does not hold that shard, the returned Index is 0.
func ReadStoppedShard(stopped *replication.Stopped,
	number, slots int) (*catalog.Catalog, replication.ReplicaProgress, error) {
	m := newMachine(catalog.NewShard(number, slots))
	reached, err := stopped.Read(replicas.GroupOfShard(number), m)
	return m.catalog, reached, err
}

// salvagingMachine is a state machine that continues after a gap in the Raft log.
type salvagingMachine struct{ *machine }

// Skip implements replication.Salvager. The lost entries may have raised the level (the protocol version), and later
// commands may need that level. So Skip assumes the newest level.
func (m salvagingMachine) Skip(replication.Gap) { m.SetLevel(level.Newest) }

// latestReplica returns the number of the most up-to-date replica of the catalog in the directory. As in a Raft
// election, the term of the last entry decides, and then its index.
//
// A host knows each of its replicas by a number. A replica that bootstrapped the catalog has the number 0, which is
// also the ID of the catalog's Raft group, groupCatalog.
func latestReplica(stopped *replication.Stopped) uint32 {
	best := uint32(groupCatalog)
	bestTermAndIndex := stopped.Latest(groupCatalog)
	for _, number := range stopped.Numbers() { // includes the replicas of other Raft groups
		termAndIndex := stopped.Latest(number)
		if replicas.IsOfCatalog(number) && slices.Compare(termAndIndex[:], bestTermAndIndex[:]) > 0 {
			best = number
			bestTermAndIndex = termAndIndex
		}
	}
	return best
}
