package queue

import (
	"slices"

	"chasqui/node/msgpack"
)

// A backup captures (snapshots) each slot, and then reads the partitions from the captures. It cannot ask the catalog
// (the table of all queues) where a partition is: the partition may have migrated to another slot since, and during a
// migration two slots have a copy. So each capture lists its partitions, and the backup picks the newest copy of each.

// CapturedPartition describes one slot's copy of a partition.
type CapturedPartition struct {
	Partition PartitionID
	// Unit is the ID of the queue with which the partition migrates: its own queue, or the message log that it reads.
	Unit uint64
	// Migration is 0 if this copy serves clients. Otherwise it is the number of the migration that the copy belongs to.
	Migration uint64
	// Empty is true if Capture.Read returns nothing for this entry.
	Empty bool
	// Fetched is for a queue that imports from another system (source.go). It has the IDs of imported messages that the
	// other system may deliver again.
	//
	// Such a partition is listed several times. In its first CapturedPartition, Fetched is nil. The further ones only
	// carry the IDs, and have Empty set. Each of them has at most as many IDs as fit into one Fetch command.
	Fetched [][16]byte
}

// Newer reports whether c is a later copy of a partition than other. A copy that serves is the latest. At most one copy
// serves in all captures of a backup, because migrations are paused between the captures.
func (c *CapturedPartition) Newer(other *CapturedPartition) bool {
	return other.Migration != 0 && (c.Migration == 0 || c.Migration > other.Migration)
}

// Partitions returns the partitions of the capture, ordered by ID.
func (c *Capture) Partitions() (all []CapturedPartition) {
	migrations := map[PartitionID]uint64{}
	for i := range c.snapshot.migrants {
		migrations[c.snapshot.migrants[i].unit] = c.snapshot.migrants[i].migration
	}

	for i := range c.snapshot.partitions {
		p := &c.snapshot.partitions[i]
		unit := p.settings.migrationUnit(p.id) // its own ID, or that of the message log that it reads
		hasMessages := p.messages.Len() > 0 || len(p.segmentLists()) > 0 || c.logs[p.id] != nil
		// A partition remembers the number of the last move that has arrived from each other partition. Capture.Read returns
		// these numbers too, so a partition that has any is not empty.
		hasArrivals := len(p.lastMoveByOrigin) > 0
		entry := CapturedPartition{
			Partition: p.id, Unit: unit.Queue, Migration: migrations[unit], Empty: !hasMessages && !hasArrivals,
		}
		all = append(all, entry)

		// Add the extra entries for Fetched. undeleted returns the IDs that the other system may deliver again.
		for ids := range slices.Chunk(p.sourceIDs.undeleted(c.snapshot.nowMs), fetchIDsMax) {
			entry.Empty = true
			entry.Fetched = ids
			all = append(all, entry)
		}
	}
	slices.SortStableFunc(all, func(a, b CapturedPartition) int { return a.Partition.Compare(b.Partition) })
	return all
}

// Fields implements msgpack.Record.
func (c *CapturedPartition) Fields(f *msgpack.Fields) {
	f.Begin(6)
	c.Partition.fields(f)
	f.Uint64(&c.Unit)
	f.Uint64(&c.Migration)
	f.Bool(&c.Empty)
	f.List(&c.Fetched, fetchIDsMax, func(f *msgpack.Fields, id *[16]byte) { f.Fixed(id[:]) })
}
