package replicas

const (
	// FirstNonRaftLog is the least number of a log in a host's journal that is not raft's.
	FirstNonRaftLog = 1 << 31
	// firstAdded is the least number of a replica that was added to its group later. Smaller numbers name whole groups.
	firstAdded = 1 << 16
	// addedBits is the logarithm of how many numbers a cell has for each of its slots.
	addedBits = 20
)

// IsAdded reports whether a replica was added to its group later, by the number with which its host knows it.
func IsAdded(number uint32) bool { return number >= firstAdded && number < FirstNonRaftLog }

// FirstAdded returns the number of the first replica that is added in the cell whose first slot has a number. Replicas
// of other cells have other numbers, because a host may go from one cell to another and still have the data of the
// first.
func FirstAdded(slot uint16) uint32 { return max(firstAdded, uint32(slot)<<addedBits) }

// CellSlotOfAdded returns one of the slots of the cell in which a replica with this number was added. ok is false for
// the number of a group, and for a replica of the catalog.
func CellSlotOfAdded(number uint32) (slot uint16, ok bool) {
	return uint16(number >> addedBits), number >= firstAdded && number < firstOfCatalog
}

// firstOfCatalog is the least number of a replica that was added to the group of the catalog. Slots have smaller ones.
const firstOfCatalog = 1 << 30

// AddedToCatalog returns the number of the replica of the catalog that a host makes if it joins the metadata hosts
// later. It comes from the number of the host's data folder, which is random, so a host that has lost its disk never
// answers for the replica that it had before.
func AddedToCatalog(folder uint64) uint32 { return firstOfCatalog | uint32(folder%firstOfCatalog) }

// IsOfCatalog reports whether a replica is one of the catalog, by the number with which its host knows it.
func IsOfCatalog(number uint32) bool {
	return number == 0 || number >= firstOfCatalog && number < FirstNonRaftLog
}

// The catalog of queues may have shards, whose groups have the last numbers of whole groups.
const (
	shardsMax  = 64
	shardGroup = firstAdded - 1 - shardsMax // of shard 0, which there is not
)

// GroupOfShard returns the number of a shard's raft group. Shards count from 1.
func GroupOfShard(shard int) uint32 { return shardGroup + uint32(shard) }

// ShardOfGroup returns the shard of a raft group. ok is false for other groups.
func ShardOfGroup(group uint32) (shard int, ok bool) {
	return int(group) - shardGroup, group > shardGroup && group < firstAdded
}
