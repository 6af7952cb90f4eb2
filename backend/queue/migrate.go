package queue

import (
	"fmt"
	"maps"
	"math"
	"slices"
)

// A partition can migrate from one slot (Raft group) to another while its queue is in use. It keeps its messages,
// sequence numbers, receipt handles and deduplication IDs. The catalog, which is the replicated table of all queues,
// starts the migration and decides its outcome. (This is unrelated to messages that move to other queues; see move.go.)
//
//	old slot                                          new slot
//
//	serves, while its segments on disk are copied     Import [segment 1] [segment 2] ...
//	Freeze: stops serving
//	                                                  Import the rest; the copy is then complete
//	Release: can no longer abort by itself
//	                 the catalog decides which slot has the partition
//	Discard                                           the next settings activate the copy
//
// Meanwhile both slots have a migrant: a copy that serves no client. It executes no commands, and its clock stands
// still. The consumer groups of a message log must be in the same slot as the log (log.go), so their partitions migrate
// together, as a unit. Any other partition is a unit by itself.
//
// The catalog has a version that grows with each change. A migration's number is the version at which it began.
//
// Any host may crash at any step, and every command may come late or twice. These rules guarantee that at most one copy
// serves, and that this copy is complete. A migrant is activated when it begins to serve.
//
//   - A migrant is activated only by settings that the catalog issued when it decided the outcome, or later: their
//     PlacementVersion must be above the migration's number. A change of the queue's attributes does not raise
//     PlacementVersion. The deciding settings go only to the slot that the catalog has chosen, so the other copy never
//     serves.
//   - Before Release, the old slot can abort by itself (Unfreeze). Neither that migration nor an earlier one can then
//     freeze the partition again. So the migration never reaches Release, and the catalog never chooses the new slot's
//     copy, which is outdated by then.
//   - A migrant has arrived only when all parts of its snapshot are there, and all segments that these refer to. An
//     import that is complete never restarts. So a late Import cannot make the copy incomplete again.
//   - Discard names the migration that it ends, and the state of the migrant. So a late Discard removes no other copy.
//   - Discard also raises the slot's version floor to the catalog version on which it is based. The slot creates no
//     partition from settings that were read at a version below the floor (Settings.AsOf). Nor does it import for a
//     migration whose number is below the floor. So a late command cannot bring back a partition that has left.

// MigrationStep says what a Migrate command does. The numbers are part of the journal format.
type MigrationStep uint8

const (
	// Freeze takes a partition that leaves the slot out of service. The result is NeedSettings if the slot does not have
	// the partition, and QueueDropped if its queue is deleted. It is Misrouted if this migration or a later one has
	// already ended here, if another migration is in progress, if a split is pending, or if the partition belongs to a
	// consumer group.
	Freeze MigrationStep = iota + 1
	// Unfreeze aborts the migration, and lets a frozen partition serve again. The result is Misrouted after Release.
	Unfreeze
	// Release gives up the right to unfreeze the partition. It is idempotent. The result is Misrouted if the partition is
	// neither frozen nor released.
	Release
	// Discard removes an obsolete migrant. The result is Misrouted if the migrant is not in the state that the
	// command names.
	Discard
	// Confirm lets an Unconfirmed migrant serve. The result is Misrouted for any other migrant.
	Confirm
)

// Migrate is the payload of KindMigrate. Only the leader of the slot proposes it.
type Migrate struct {
	Step MigrationStep
	// Migration is the number of the migration.
	Migration uint64
	// AsOf is the catalog version on which the leader has based the step. For Discard, the partition is not in this slot
	// at that version. For Confirm, it is.
	AsOf uint64
	// State is for Discard: the state in which the leader saw the migrant. If it has changed since, nothing happens.
	State MigrantState
}

func (c *Migrate) check() error {
	if c.Step < Freeze || c.Step > Confirm || c.Migration == 0 {
		return fmt.Errorf("step %d of migration %d", c.Step, c.Migration)
	}
	return nil
}

// MigrantState says how far a migration has come in one slot. The numbers are part of the snapshot format.
type MigrantState uint8

const (
	// Frozen is a copy in the old slot that can still be unfrozen.
	Frozen MigrantState = iota + 1
	// Released is a copy in the old slot that serves again only if the catalog says so.
	Released
	// Arriving is an incomplete copy in the new slot.
	Arriving
	// Arrived is a complete copy in the new slot.
	Arrived
	// Unconfirmed is a copy in a slot that has lost Raft entries. The partition may have migrated away in those entries,
	// so the catalog must confirm that it is still here; see recovery_skip.go.
	Unconfirmed
)

// isLeaving reports whether the migrant is the copy in the old slot.
func (s MigrantState) isLeaving() bool { return s == Frozen || s == Released }

// The catalog may have up to ShardsMax shards, each with its own versions (metadata/catalog/shard_ring.go). The bits of
// a queue's ID above the lowest ShardBits name the shard that created the queue. 0 is a catalog without shards.
const (
	ShardBits = 40
	ShardsMax = 64
)

// ShardOf returns the shard of the catalog that created a queue. It is at most ShardsMax.
func ShardOf(queue uint64) int { return int(min(queue>>ShardBits, ShardsMax)) }

// versionFloors has, for each shard of the catalog, the lowest version from which settings may create a partition.
// Older settings could recreate a partition that has since migrated away from this slot.
type versionFloors [ShardsMax + 1]uint64

// floorInDoubt is a flag in a floor. It says that lost Raft entries may have raised the floor; see recovery_skip.go.
const floorInDoubt = 1 << 63

// of returns the floor for partition id.
func (f *versionFloors) of(id PartitionID) uint64 { return f[ShardOf(id.Queue)] &^ floorInDoubt }

// inDoubt reports whether the floor for partition id has the flag floorInDoubt.
func (f *versionFloors) inDoubt(id PartitionID) bool { return f[ShardOf(id.Queue)]&floorInDoubt != 0 }

// raise raises the floor for partition id to a version that the leader has just read from the catalog. It also clears
// floorInDoubt.
func (f *versionFloors) raise(id PartitionID, version uint64) {
	f[ShardOf(id.Queue)] = max(f.of(id), version)
}

// hash returns the floors' contribution to State.Digest.
func (f *versionFloors) hash() uint64 {
	sum := f[0] // shard 0, that of a catalog without shards
	for shard, floor := range f[1:] {
		if floor > 0 {
			sum += mix(uint64(shard+1), floor)
		}
	}
	return sum
}

// migrant is a copy of a unit that serves no client.
type migrant struct {
	migration uint64
	state     MigrantState
	// sinceMs is when the unit was frozen, or when its first part arrived.
	sinceMs int64
	// partitions are ordered by ID. log is the message log that they read, or nil.
	partitions []*partition
	log        *messageLog
	// parts and segmentLists collect the data of an Arriving migrant (migrate_import.go). The real positions of the
	// segments come only with the last part. Until then, these lists use a segment's number as its position.
	parts        [][]byte
	segmentLists map[PartitionID]*segmentList
}

// migrationUnit returns the ID of the unit with which partition id migrates: the partition of the message log that it
// reads, or else id itself. s may be nil.
func (s *Settings) migrationUnit(id PartitionID) PartitionID {
	if s != nil && s.Log.Queue != 0 {
		id.Queue = s.Log.Queue
	}
	return id
}

// readAtVersion returns the version that the catalog had when the settings were read from it. AsOf is left at 0 if that
// equals Version.
func (s *Settings) readAtVersion() uint64 { return max(s.AsOf, s.Version) }

// settings returns the settings that a KindConfigure or KindDrop carries, or nil.
func (c *Command) settings() *Settings {
	if c.SoftDelete != nil {
		return &c.SoftDelete.Settings
	}
	return c.Settings
}

// resolveMigration runs before a KindConfigure or KindDrop. If the command's settings show that a migrant belongs in
// this slot, it activates the migrant. It returns a rejection if the command must not be executed in this slot, and
// otherwise nil.
func (s *State) resolveMigration(c *Command) (rejection *Result) {
	settings := c.settings()
	if settings == nil {
		if c.Kind == KindDrop { // the queue is deleted for good
			s.dropFromMigrants(c.Partition)
		}
		return nil
	}

	unit := settings.migrationUnit(c.Partition)
	if migrating := s.migrants[unit]; migrating != nil {
		mayServe := migrating.state != Arriving && migrating.state != Unconfirmed
		decidedSince := settings.PlacementVersion > migrating.migration
		if !mayServe || !decidedSince {
			return &Result{Code: Misrouted}
		}
		s.activateMigrant(unit, migrating)
		return nil
	}

	belowFloor := settings.readAtVersion() < s.versionFloors.of(c.Partition)
	if s.partitions[c.Partition] == nil && belowFloor {
		return &Result{Code: Misrouted}
	}
	return nil
}

// migrate handles KindMigrate.
func (s *State) migrate(unit PartitionID, c *Migrate) *Result {
	migrating := s.migrants[unit]
	if migrating == nil && c.Step == Freeze {
		return s.freeze(unit, c.Migration)
	}
	if migrating == nil || migrating.migration != c.Migration || !c.allowedIn(migrating.state) {
		return &Result{Code: Misrouted}
	}

	switch c.Step {
	case Freeze: // a retry
	case Unfreeze:
		s.activateMigrant(unit, migrating)
	case Release:
		migrating.state = Released
	case Discard:
		s.discardMigrant(unit)
		s.versionFloors.raise(unit, c.AsOf)
	case Confirm:
		// The lost Raft entries may have contained a migration, which left a complete copy in another slot. That copy is now
		// outdated, but the other slot would keep it if the migration continued. So no migration that began before AsOf may
		// freeze the partition again. To ensure that, raise the migrant's number to AsOf. activateMigrant records it as the
		// partition's lastMigration, and freeze rejects all numbers up to that.
		migrating.migration = max(migrating.migration, c.AsOf)
		s.activateMigrant(unit, migrating)
		s.versionFloors.raise(unit, c.AsOf)
	}
	return &Result{}
}

// allowedIn reports whether the step applies to a migrant in the given state.
func (c *Migrate) allowedIn(state MigrantState) bool {
	switch c.Step {
	case Discard:
		return state == c.State
	case Confirm:
		return state == Unconfirmed
	case Release:
		return state.isLeaving()
	default: // Freeze and Unfreeze
		return state == Frozen
	}
}

// freeze turns the partitions of a unit into a Frozen migrant.
func (s *State) freeze(unit PartitionID, migration uint64) *Result {
	p := s.partitions[unit]
	if p == nil {
		return &Result{Code: NeedSettings}
	}
	// Reject a late command for a migration that has ended here. A consumer group migrates only together with its log.
	if p.lastMigration >= migration || p.isConsumerGroup() || p.splitPending() {
		return &Result{Code: Misrouted}
	}
	members := s.UnitMembers(unit)
	if slices.ContainsFunc(members, func(id PartitionID) bool { return s.partitions[id].softDeleted() }) {
		return &Result{Code: QueueDropped} // the queue may be restored, and the catalog will then look for it here
	}

	for _, id := range members {
		s.advance(s.partitions[id])
		s.flushUsage(s.nowMs/hourMs, s.partitions[id]) // the other slot bills the rest of the hour
	}
	s.detachUnit(unit, &migrant{migration: migration, state: Frozen, sinceMs: s.nowMs})
	return &Result{}
}

// UnitMembers returns the partitions of a unit in order. The caller must not modify the slice.
func (s *State) UnitMembers(unit PartitionID) []PartitionID {
	if l := s.logs[unit]; l != nil {
		return l.readers
	}
	return []PartitionID{unit}
}

// detachUnit takes the partitions of a unit out of service, and puts them into the given migrant.
func (s *State) detachUnit(unit PartitionID, migrating *migrant) {
	for _, id := range s.UnitMembers(unit) {
		migrating.partitions = append(migrating.partitions, s.partitions[id])
		delete(s.partitions, id)
		s.trackWork(id)
	}
	migrating.log = s.logs[unit]
	delete(s.logs, unit)
	s.migrants[unit] = migrating
}

// activateMigrant lets the partitions of a migrant serve.
func (s *State) activateMigrant(unit PartitionID, migrating *migrant) {
	delete(s.migrants, unit)
	if migrating.log != nil {
		s.logs[unit] = migrating.log
	}
	for _, p := range migrating.partitions {
		s.partitions[p.id] = p
		s.trackWork(p.id) // resumes its moves and recurring messages
		if p.id == unit { // freeze checks only this partition, not the consumer groups
			p.lastMigration = max(p.lastMigration, migrating.migration)
		}
	}
}

// OpenMigrants activates all migrants that are complete, and returns the units of the others. It is only for recovering
// data from a stopped host, because the copy in the other slot may be newer.
func (s *State) OpenMigrants() (incomplete []PartitionID) {
	for _, unit := range slices.SortedFunc(maps.Keys(s.migrants), PartitionID.Compare) {
		if migrating := s.migrants[unit]; migrating.state != Arriving {
			s.activateMigrant(unit, migrating)
		} else {
			incomplete = append(incomplete, unit)
		}
	}
	return incomplete
}

// discardMigrant removes a migrant.
func (s *State) discardMigrant(unit PartitionID) {
	for _, p := range s.migrants[unit].partitions {
		p.releaseAllEntryMemory()
	}
	delete(s.migrants, unit)
}

// dropFromMigrants removes partition id, whose queue is deleted for good, from all migrants. If id is a unit, the whole
// migrant is discarded.
func (s *State) dropFromMigrants(id PartitionID) {
	if s.migrants[id] != nil {
		s.discardMigrant(id)
	}
	for _, migrating := range s.migrants {
		migrating.partitions = slices.DeleteFunc(slices.Clone(migrating.partitions), func(p *partition) bool {
			if p.id == id {
				p.releaseAllEntryMemory()
			}
			return p.id == id
		})
		if migrating.log != nil {
			migrating.log.readers = slices.DeleteFunc(slices.Clone(migrating.log.readers), func(reader PartitionID) bool {
				return reader == id
			})
		}
	}
}

// migratingPartition returns partition id if it is part of a migrant, and otherwise nil.
func (s *State) migratingPartition(id PartitionID) *partition {
	for _, migrating := range s.migrants {
		for _, p := range migrating.partitions {
			if p.id == id {
				return p
			}
		}
	}
	return nil
}

// inspectablePartition returns partition id for reads, or nil. The partition may be part of a migrant, unless that is
// Released: then the other slot may have a newer copy.
func (s *State) inspectablePartition(id PartitionID) *partition {
	if p := s.partition(id); p != nil {
		return p
	}
	for _, migrating := range s.migrants {
		for _, p := range migrating.partitions {
			if p.id == id && migrating.state != Released {
				return p
			}
		}
	}
	return nil
}

// migratingStats is State.Stats for a partition that does not serve here. If the slot has no copy that may be read, it
// returns false and sets only Stats.Floor. The caller needs at least that version of the catalog to learn which slot
// has the partition.
func (s *State) migratingStats(id PartitionID) (Stats, bool) {
	if p := s.inspectablePartition(id); p != nil {
		return p.stats(p.clockMs), true
	}
	if s.migratingPartition(id) != nil {
		// The migrant is Released. Until the catalog has decided the outcome, none of its versions is recent enough.
		return Stats{Floor: math.MaxUint64}, false
	}
	return Stats{Floor: s.versionFloors.of(id)}, false
}

// Migrant describes a migrant to the leader of its slot.
type Migrant struct {
	// Unit is the ID of the partition. If that owns a message log, the partitions of its consumer groups migrate too
	// (State.UnitMembers).
	Unit      PartitionID
	Migration uint64
	State     MigrantState
	SinceMs   int64
	// Account and Name identify the partition's queue. They are unknown for an Arriving partition.
	Account, Name   string
	splitsProcessed int // see splitState
}

// Migrants returns the migrants of the slot, ordered by unit.
func (s *State) Migrants() []Migrant {
	var list []Migrant
	for _, unit := range slices.SortedFunc(maps.Keys(s.migrants), PartitionID.Compare) {
		migrating := s.migrants[unit]
		entry := Migrant{Unit: unit, Migration: migrating.migration, State: migrating.state, SinceMs: migrating.sinceMs}
		for _, p := range migrating.partitions {
			if p.id == unit {
				entry.Account = p.settings.Account
				entry.Name = p.settings.Name
				entry.splitsProcessed = int(p.splitsProcessed)
			}
		}
		list = append(list, entry)
	}
	return list
}

// LastMigration returns the number of the latest migration of partition id that has ended in this slot, or 0. No
// migration up to that number can freeze the partition.
func (s *State) LastMigration(id PartitionID) uint64 {
	if p := s.partitions[id]; p != nil {
		return p.lastMigration
	}
	return 0
}

// ownSegmentLists returns all lists of segments (batches of messages on disk) that belong to the migrant.
func (m *migrant) ownSegmentLists() (all SegmentLists) {
	for id, l := range m.segmentLists {
		all = append(all, namedSegmentList{id: id, segmentList: l})
	}
	for _, p := range m.partitions {
		all = append(all, p.segmentLists()...)
	}
	if m.log != nil {
		all = append(all, m.log.namedSegments())
	}
	return all
}
