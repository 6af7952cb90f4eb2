package queue

import (
	"bytes"
	"fmt"
	"maps"
	"math"
	"slices"

	"chasqui/node/msgpack"
)

// A partition can migrate from one slot to another while its queue is in use. (This is unrelated to messages that move
// to other queues; see redrive.go.) It keeps its messages, sequence numbers, receipt handles and deduplication IDs.
//
//	old slot                                          new slot
//
//	serves, while its segments (spill.go) are copied  Import [segment 1] [segment 2] ...
//	Freeze: stops serving
//	                                                  Import the rest; then it has arrived
//	Release: only the catalog can end this now
//	                 the catalog decides where the partition is
//	Discard                                           is activated by the next settings
//
// Meanwhile both slots have a migrant: a copy that serves no client. It executes no commands, and its clock stands
// still. Consumer groups need the partition of their log in the same slot, so these migrate together, as a unit.
//
// Any host may crash at any step, and every command may come late or twice. These rules keep exactly one copy that
// serves, and that copy is complete:
//
//   - A migrant is activated only by settings whose placement was decided after the migration had begun
//     (Settings.PlacementVersion). A change of attributes in between does not count.
//   - Before Release the old slot can abort by itself (Unfreeze). That migration, and any earlier one, can then not
//     freeze the partition again.
//   - A migrant has arrived only if all parts are there, and all segments that they refer to. An import that is
//     complete never restarts.
//   - Discard names the migration that it ends, and the state of the migrant. From then on the slot creates no
//     partition with settings that were read before (Settings.AsOf), and imports nothing of a migration that began
//     before.

// MigrationStep says what a Migrate command does. The numbers are part of the journal format.
type MigrationStep uint8

const (
	// Freeze takes a partition that leaves the slot out of service. The result is NeedSettings if there is none, and
	// QueueDropped if its queue is deleted. It is Misrouted if this migration or a later one has ended here, another one
	// is in progress, a split waits, or the partition reads the log of another queue.
	Freeze MigrationStep = iota + 1
	// Unfreeze lets a frozen partition serve again. The result is Misrouted if it is released.
	Unfreeze
	// Release gives a frozen partition away. It may be repeated. The result is Misrouted if the partition is neither
	// frozen nor released.
	Release
	// Discard removes an obsolete migrant. The result is Misrouted if the migrant is not in the state that the
	// command names.
	Discard
	// Confirm lets an Unconfirmed migrant serve. The result is Misrouted for any other migrant.
	Confirm
)

// Migrate is a step of a migration. Only the leader of the slot proposes it.
type Migrate struct {
	Step MigrationStep
	// Migration is the number of the migration, which is the version of the catalog at which it began.
	Migration uint64
	// AsOf is the version of the catalog in which the partition is not here, and State the state of the obsolete migrant
	// (Discard). If that has changed since, nothing happens. For Confirm, AsOf is a version in which it is here.
	AsOf  uint64
	State MigrantState
}

func (s *Migrate) check() error {
	if s.Step < Freeze || s.Step > Confirm || s.Migration == 0 {
		return fmt.Errorf("step %d of migration %d", s.Step, s.Migration)
	}
	return nil
}

// MigrantState says how far a migration has come in one slot. The numbers are part of the snapshot format.
type MigrantState uint8

const (
	// Frozen partitions can still be unfrozen.
	Frozen MigrantState = iota + 1
	// Released partitions can serve here again only if the catalog says so.
	Released
	// Arriving partitions are incomplete.
	Arriving
	// Arrived partitions are complete.
	Arrived
	// Unconfirmed partitions may have left the slot in entries that are lost; see skip.go.
	Unconfirmed
)

// The catalog of queues may have shards, each of which counts versions by itself (package metadata/catalog, ring.go).
// The upper bits of a queue's id name the one that made the queue; 0 is a catalog without shards.
const (
	ShardBits = 40
	ShardsMax = 64
)

// ShardOf returns the shard of the catalog that made a queue. It is at most ShardsMax.
func ShardOf(queue uint64) int { return int(min(queue>>ShardBits, ShardsMax)) }

// versionFloors has the version of each shard of the catalog from which settings may create a partition.
type versionFloors [ShardsMax + 1]uint64

// floorInDoubt is a bit of a floor. It says that lost entries may have raised the floor; see skip.go.
const floorInDoubt = 1 << 63

func (f *versionFloors) of(id PartitionID) uint64 { return f[ShardOf(id.Queue)] &^ floorInDoubt }

func (f *versionFloors) inDoubt(id PartitionID) bool { return f[ShardOf(id.Queue)]&floorInDoubt != 0 }

// raise takes a version that the leader has just read from the catalog, which ends a doubt.
func (f *versionFloors) raise(id PartitionID, version uint64) {
	f[ShardOf(id.Queue)] = max(f.of(id), version)
}

func (f *versionFloors) hash() uint64 {
	sum := f[0]
	for shard, floor := range f[1:] {
		if floor > 0 {
			sum += mix(uint64(shard+1), floor)
		}
	}
	return sum
}

// migrant is a copy that serves no client, of a partition, or of a log's partition with those of its groups.
type migrant struct {
	migration uint64
	state     MigrantState
	// sinceMs is when it was frozen, or when its first part came.
	sinceMs int64
	// partitions are in order of their ids. log is what they read, if they read one.
	partitions []*partition
	log        *messageLog
	// parts and segmentLists are what has arrived, until all is there. The position of a segment in these lists is its
	// number.
	parts        [][]byte
	segmentLists map[PartitionID]*segmentList
}

// unit returns the id under which a partition migrates: its own, or that of the log's partition which it reads.
func (s *Settings) unit(id PartitionID) PartitionID {
	if s != nil && s.Log.Queue != 0 {
		id.Queue = s.Log.Queue
	}
	return id
}

// settings returns the settings that a command brings, or nil.
func (c *Command) settings() *Settings {
	if c.SoftDelete != nil {
		return &c.SoftDelete.Settings
	}
	return c.Settings
}

// checkMigration activates the migrant that a command is for, if the command's settings are new enough. It returns the
// result for a command that may not be executed here, or else nil.
func (m *State) checkMigration(c *Command) *Result {
	settings := c.settings()
	if settings == nil {
		if c.Kind == KindDrop { // the queue never comes back
			m.dropFromMigrants(c.Partition)
		}
		return nil
	}
	unit := settings.unit(c.Partition)
	migrating := m.migrants[unit]
	switch {
	case migrating != nil && migrating.state != Arriving && migrating.state != Unconfirmed &&
		settings.PlacementVersion > migrating.migration:
		m.activateMigrant(unit, migrating)
	case migrating != nil, m.partitions[c.Partition] == nil &&
		max(settings.AsOf, settings.Version) < m.versionFloors.of(c.Partition):
		return &Result{Code: Misrouted}
	}
	return nil
}

// migrate executes a step of a migration.
func (m *State) migrate(unit PartitionID, c *Migrate) *Result {
	migrating := m.migrants[unit]
	if migrating == nil && c.Step == Freeze {
		return m.freeze(unit, c.Migration)
	}
	if migrating == nil || migrating.migration != c.Migration {
		return &Result{Code: Misrouted}
	}
	switch {
	case c.Step == Discard && migrating.state != c.State, c.Step == Confirm && migrating.state != Unconfirmed:
		return &Result{Code: Misrouted}
	case c.Step == Confirm:
		// A migration under way must not freeze it: the other slot may have a complete copy from the lost entries, and
		// would keep that one.
		migrating.migration = max(migrating.migration, c.AsOf)
		m.activateMigrant(unit, migrating)
		m.versionFloors.raise(unit, c.AsOf)
	case c.Step == Discard:
		m.discard(unit)
		m.versionFloors.raise(unit, c.AsOf)
	case migrating.state != Frozen && (c.Step != Release || migrating.state != Released):
		return &Result{Code: Misrouted}
	case c.Step == Unfreeze:
		m.activateMigrant(unit, migrating)
	case c.Step == Release:
		migrating.state = Released
	}
	return &Result{}
}

// freeze takes the partitions of a unit out of service.
func (m *State) freeze(unit PartitionID, migration uint64) *Result {
	own := m.partitions[unit]
	switch {
	case own == nil:
		return &Result{Code: NeedSettings}
	case own.lastMigration >= migration || own.log != nil && !own.ownsLog() || own.splitPending():
		return &Result{Code: Misrouted}
	}
	members := m.UnitMembers(unit)
	if slices.ContainsFunc(members, func(id PartitionID) bool { return m.partitions[id].softDeleted() }) {
		return &Result{Code: QueueDropped} // it may be restored, and the catalog will look for it here
	}
	for _, id := range members {
		m.advance(m.partitions[id])
		m.flushUsage(m.nowMs/hourMs, m.partitions[id]) // the other slot counts the rest of the hour
	}
	m.detachUnit(unit, &migrant{migration: migration, state: Frozen, sinceMs: m.nowMs})
	return &Result{}
}

// UnitMembers returns the partitions that migrate together with one, in order.
func (m *State) UnitMembers(unit PartitionID) []PartitionID {
	if l := m.logs[unit]; l != nil {
		return l.readers
	}
	return []PartitionID{unit}
}

// detachUnit takes the partitions of a unit out of service.
func (m *State) detachUnit(unit PartitionID, migrating *migrant) {
	for _, id := range m.UnitMembers(unit) {
		migrating.partitions = append(migrating.partitions, m.partitions[id])
		delete(m.partitions, id)
		delete(m.moving, id)
		delete(m.scheduled, id)
	}
	migrating.log = m.logs[unit]
	delete(m.logs, unit)
	m.migrants[unit] = migrating
}

// activateMigrant lets the partitions of a migrant serve.
func (m *State) activateMigrant(unit PartitionID, migrating *migrant) {
	delete(m.migrants, unit)
	if migrating.log != nil {
		m.logs[unit] = migrating.log
	}
	for _, p := range migrating.partitions {
		m.partitions[p.id] = p
		m.trackWork(p.id)
		if p.id == unit {
			p.lastMigration = max(p.lastMigration, migrating.migration)
		}
	}
}

// OpenMigrants lets all migrants serve that are whole, and returns the others. It is for people who look for what is
// left of a stopped host: the other copy of a migrant may be newer.
func (m *State) OpenMigrants() (incomplete []PartitionID) {
	for _, unit := range slices.SortedFunc(maps.Keys(m.migrants), PartitionID.Compare) {
		if migrating := m.migrants[unit]; migrating.state != Arriving {
			m.activateMigrant(unit, migrating)
		} else {
			incomplete = append(incomplete, unit)
		}
	}
	return incomplete
}

// discard removes a migrant.
func (m *State) discard(unit PartitionID) {
	for _, p := range m.migrants[unit].partitions {
		p.releaseAllEntryMemory()
	}
	delete(m.migrants, unit)
}

// dropFromMigrants removes a partition of a queue that never comes back from the migrants.
func (m *State) dropFromMigrants(id PartitionID) {
	if m.migrants[id] != nil {
		m.discard(id)
	}
	for _, migrating := range m.migrants {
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

// migratingPartition returns a partition that is part of a migrant, or nil.
func (m *State) migratingPartition(id PartitionID) *partition {
	for _, migrating := range m.migrants {
		for _, p := range migrating.partitions {
			if p.id == id {
				return p
			}
		}
	}
	return nil
}

// inspected returns a partition for reads, or nil. It may migrate, as long as the other slot has no newer copy.
func (m *State) inspected(id PartitionID) *partition {
	if p := m.partition(id); p != nil {
		return p
	}
	for _, migrating := range m.migrants {
		for _, p := range migrating.partitions {
			if p.id == id && migrating.state != Released {
				return p
			}
		}
	}
	return nil
}

// migratingStats is Stats for a partition that does not serve here.
func (m *State) migratingStats(id PartitionID) (Stats, bool) {
	if p := m.inspected(id); p != nil {
		return p.stats(p.advancedMs), true
	}
	if m.migratingPartition(id) != nil {
		return Stats{Floor: math.MaxUint64}, false // the catalog is about to say where it is
	}
	return Stats{Floor: m.versionFloors.of(id)}, false
}

// Migrant is what the leader of a slot must know of a migrant.
type Migrant struct {
	// Unit is the id of the partition. If it is a log's, the partitions of its groups migrate too (State.UnitMembers).
	Unit      PartitionID
	Migration uint64
	State     MigrantState
	SinceMs   int64
	// Account and Name identify the partition's queue. They are unknown for an Arriving partition.
	Account, Name string
	splits        int // how many of Settings.SplitFrom it has dealt with
}

// Migrants returns the migrants of the slot in order.
func (m *State) Migrants() []Migrant {
	var list []Migrant
	for _, unit := range slices.SortedFunc(maps.Keys(m.migrants), PartitionID.Compare) {
		migrating := m.migrants[unit]
		one := Migrant{Unit: unit, Migration: migrating.migration, State: migrating.state, SinceMs: migrating.sinceMs}
		for _, p := range migrating.partitions {
			if p.id == unit {
				one.Account, one.Name, one.splits = p.settings.Account, p.settings.Name, int(p.splits)
			}
		}
		list = append(list, one)
	}
	return list
}

// Fence returns the number of the latest migration that cannot freeze a partition any more.
func (m *State) Fence(id PartitionID) uint64 {
	if p := m.partitions[id]; p != nil {
		return p.lastMigration
	}
	return 0
}

// ownSegmentLists returns the segment lists of a migrant.
func (a *migrant) ownSegmentLists() (all SegmentLists) {
	for id, l := range a.segmentLists {
		all = append(all, namedSegmentList{id, l})
	}
	for _, p := range a.partitions {
		all = append(all, p.segmentLists()...)
	}
	if a.log != nil {
		all = append(all, a.log.named())
	}
	return all
}

// migrantState is what a snapshot has of a migrant, besides its partitions and their log.
type migrantState struct {
	unit         PartitionID
	migration    uint64
	state        MigrantState
	sinceMs      int64
	parts        [][]byte
	segmentLists SegmentLists
}

// addUnit captures the partitions of a migrant, and their log.
func (s *Snapshot) addUnit(migrating *migrant) {
	for _, p := range migrating.partitions {
		s.partitions = append(s.partitions, p.capture())
	}
	if migrating.log != nil {
		s.logs = append(s.logs, migrating.log.capture())
	}
}

// add captures a migrant.
func (s *Snapshot) add(unit PartitionID, migrating *migrant) {
	s.addUnit(migrating)
	captured := migrantState{unit: unit, migration: migrating.migration, state: migrating.state,
		sinceMs: migrating.sinceMs,
		parts:   migrating.parts}
	for _, id := range slices.SortedFunc(maps.Keys(migrating.segmentLists), PartitionID.Compare) {
		captured.segmentLists = append(captured.segmentLists, namedSegmentList{id, migrating.segmentLists[id].clone()})
	}
	s.migrants = append(s.migrants, captured)
}

func (a *migrantState) write(out *chunkWriter, stored bool) {
	out.encode(recordMigrant, 5, func(w *msgpack.Writer) {
		a.unit.encode(w)
		w.Uint64(a.migration)
		w.Uint64(uint64(a.state))
		w.Int64(a.sinceMs)
	})
	for _, part := range a.parts {
		out.encode(recordPart, 1, func(w *msgpack.Writer) { w.Bytes(part) })
	}
	for _, line := range a.segmentLists {
		out.encode(recordArriving, 2, line.id.encode)
		line.segments.Ascend(func(r segment) bool {
			r.write(out, stored)
			return true
		})
	}
}

func (l *restorer) readMigrant(r *msgpack.Reader) {
	unit := decodePartitionID(r)
	migrating := &migrant{migration: r.Uint64(), state: MigrantState(r.Uint8()), sinceMs: r.Int64()}
	whole := slices.Contains([]MigrantState{Frozen, Released, Arrived, Unconfirmed}, migrating.state)
	switch {
	case r.Err() != nil:
	case l.state.migrants[unit] != nil || !whole && migrating.state != Arriving ||
		whole != (l.state.partitions[unit] != nil):
		r.Fail("migrant %v in state %d comes twice, or without its partition", unit, migrating.state)
	case whole:
		l.state.detachUnit(unit, migrating)
	default:
		migrating.segmentLists = map[PartitionID]*segmentList{}
		l.state.migrants[unit] = migrating
	}
	l.migrant, l.arriving = migrating, nil
}

func (l *restorer) readPart(r *msgpack.Reader) {
	part := bytes.Clone(r.Bytes(recordBytesMax))
	if l.migrant == nil || l.migrant.state != Arriving {
		r.Fail("a part that belongs to nothing")
		return
	}
	l.migrant.parts = append(l.migrant.parts, part)
}

func (l *restorer) readArriving(r *msgpack.Reader) {
	id := decodePartitionID(r)
	if l.migrant == nil || l.migrant.state != Arriving {
		r.Fail("runs that belong to nothing")
		return
	}
	l.arriving = newSegmentList(SegmentMessagesMax, 0)
	l.migrant.segmentLists[id] = l.arriving
}
