package queue

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// This file copies a migrating partition into its new slot (migrate.go). What migrates is a unit: one partition, or a
// message log's partition together with its consumer groups. A copy of the unit that serves no client is a migrant. In
// the old slot, the migrant's state is Frozen and then Released. In the new slot, it is Arriving and then Arrived.
//
// The old slot's leader sends the data as KindImport commands, in two phases:
//
//  1. The unit's closed segments (immutable batches of messages on disk), mostly while the unit still serves.
//  2. After the unit is frozen, a snapshot of the rest, cut into parts. The last part completes the migrant.

// Import is the payload of KindImport. It carries one segment, one part of the snapshot, or no data at all, which only
// announces the migration. It is idempotent.
type Import struct {
	// Migration is the number of the migration.
	Migration uint64
	// Segment identifies the segment whose content is in Data. Only its ID and Sum are used. If the command carries no
	// segment, Segment.ID.Number is 0.
	Segment Segment
	// Parts is above 0 if Data is a part of the snapshot (State.UnitSnapshot). Part is its index, from 0, and Sum is the
	// xxhash of the whole snapshot.
	Part, Parts uint32
	Sum         uint64
	Data        []byte
	// Memory is set only in a command without data. It is how many bytes of memory the unit will need, or 0 if unknown.
	Memory int64
	// Disk is how many bytes of segments have yet to come in phase 1.
	Disk int64
}

// hasSegment reports whether Data is a segment.
func (im *Import) hasSegment() bool { return im.Segment.ID.Number != 0 }

// hasPart reports whether Data is a part of the snapshot.
func (im *Import) hasPart() bool { return !im.hasSegment() && im.Parts > 0 }

// PartsMax bounds the parts of one migration.
const PartsMax = 1 << 16

func (im *Import) check() error {
	badPart := im.hasPart() && (im.Part >= im.Parts || im.Parts > PartsMax)
	if im.Migration == 0 || badPart {
		return fmt.Errorf("part %d of %d of migration %d", im.Part, im.Parts, im.Migration)
	}
	return nil
}

// executeImport handles KindImport. The result is Misrouted if the command is outdated, or if the unit serves in this
// slot.
func (s *State) executeImport(unit PartitionID, c *Import) *Result {
	migrating := s.migrants[unit]
	switch {
	case s.partitions[unit] != nil:
		return &Result{Code: Misrouted}
	case migrating == nil && c.Migration < s.versionFloors.of(unit):
		// Reject what may be a late command for a migrant that this slot has discarded. Migration numbers only grow, because
		// they are versions of the catalog. Discarding a migrant records a lower bound for later migrations in versionFloors.
		return &Result{Code: Misrouted}
	case migrating != nil && migrating.migration > c.Migration: // a later migration has a higher number
		return &Result{Code: Misrouted}
	case migrating == nil || migrating.migration < c.Migration: // the first command of a new migration
		if migrating != nil {
			s.discardMigrant(unit)
		}
		migrating = &migrant{
			migration: c.Migration, state: Arriving, sinceMs: s.nowMs, segmentLists: map[PartitionID]*segmentList{},
		}
		s.migrants[unit] = migrating
	case migrating.state == Arrived:
		return &Result{} // a retry
	case migrating.state != Arriving: // the copy is leaving this slot, or waits for a confirmation
		return &Result{Code: Misrouted}
	}

	switch {
	case c.hasSegment():
		return s.importSegment(migrating, c)
	case c.hasPart():
		return s.importPart(unit, migrating, c)
	default:
		return &Result{} // an announcement
	}
}

// importPart adds the part of the snapshot in c to an arriving migrant. The last part completes the migrant.
func (s *State) importPart(unit PartitionID, migrating *migrant, c *Import) *Result {
	switch {
	case int(c.Part) < len(migrating.parts):
		return &Result{} // a retry
	case int(c.Part) > len(migrating.parts):
		return &Result{Code: BadCommand} // an earlier part is missing
	}
	migrating.parts = append(migrating.parts, bytes.Clone(c.Data)) // the copy frees the Raft entry's buffer
	if c.Part == c.Parts-1 {
		if err := s.assembleMigrant(unit, migrating, c.Sum); err != nil {
			migrating.parts = migrating.parts[:c.Part] // so the sender can try the last part again
			return &Result{Code: BadCommand}
		}
	}
	return &Result{}
}

// importSegment adds the segment in c to an arriving migrant, and hands it to the slot for storage.
func (s *State) importSegment(migrating *migrant, c *Import) *Result {
	if c.Segment.Sum != xxhash.Sum64(c.Data) {
		return &Result{Code: BadCommand}
	}
	id := c.Segment.ID
	list := migrating.segmentLists[id.Partition]
	if list == nil {
		list = newSegmentList(SegmentMessagesMax, noHorizon)
		migrating.segmentLists[id.Partition] = list
	}
	// The segment's real position and its count of messages come later, with the snapshot. Until then its number serves as
	// the position. The count is 1, because a valid segment cannot be empty.
	seg := segment{
		position: int64(id.Number), number: id.Number, messages: 1,
		sum: c.Segment.Sum, size: len(c.Data), records: bytes.Clone(c.Data),
	}
	if !list.closed.Has(seg) {
		list.insert(seg)
		s.addClosedSegment(seg.export(id.Partition))
	}
	return &Result{}
}

var errIncomplete = errors.New("a part is damaged, or a segment is missing")

// assembleMigrant restores the unit from the imported parts, whose checksum must be sum. If all segments that it refers
// to have been imported, it replaces the arriving migrant by one that has Arrived. After an error nothing has changed.
func (s *State) assembleMigrant(unit PartitionID, migrating *migrant, sum uint64) error {
	snapshot := bytes.Join(migrating.parts, nil)
	if xxhash.Sum64(snapshot) != sum {
		return errIncomplete
	}
	scratch := NewState()
	scratch.SegmentsOnDisk = s.SegmentsOnDisk
	if err := scratch.Restore(bytes.NewReader(snapshot)); err != nil {
		return err
	}
	if scratch.partitions[unit] == nil {
		return errIncomplete
	}
	arrived := &migrant{migration: migrating.migration, state: Arrived, sinceMs: migrating.sinceMs}
	scratch.detachUnit(unit, arrived)

	// The snapshot has only references to the segments. Find the imported segment for each reference. importSegment has
	// stored it with its number as the position.
	var notOnDisk []Segment
	for _, list := range arrived.ownSegmentLists() {
		for _, seg := range list.withoutRecords() {
			imported, ok := migrating.segmentLists[list.id].atPosition(int64(seg.number))
			if !ok || imported.sum != seg.sum {
				return errIncomplete
			}
			if imported.records != nil { // the slot has not written it to disk yet
				seg.records = imported.records
				list.recordBytesInMemory += int64(len(seg.records))
				list.closed.ReplaceOrInsert(seg)
				notOnDisk = append(notOnDisk, seg.export(list.id))
			}
		}
	}
	// importSegment queued these segments for writing to disk, but with preliminary positions. The slot would look for
	// them at those positions, and no longer find them. So queue them again with their real positions.
	for _, seg := range notOnDisk {
		s.addClosedSegment(seg)
	}

	for _, p := range arrived.partitions {
		p.memory = &s.memory // instead of scratch.memory
	}
	s.migrants[unit] = arrived
	return nil
}

// withoutRecords returns the closed segments whose records (encoded messages) are not in memory.
func (l *segmentList) withoutRecords() (segments []segment) {
	for seg := range l.closed.Ascend {
		if seg.records == nil {
			segments = append(segments, seg)
		}
	}
	return segments
}

// ImportCommands cuts the encoded snapshot of a unit into parts of at most partBytes, and returns the payloads that
// import them.
func ImportCommands(migration uint64, snapshot []byte, partBytes int) []Import {
	var all []Import
	sum := xxhash.Sum64(snapshot)
	parts := (len(snapshot) + partBytes - 1) / partBytes
	for part := range slices.Chunk(snapshot, partBytes) {
		all = append(all, Import{Migration: migration, Part: uint32(len(all)), Parts: uint32(parts), Sum: sum, Data: part})
	}
	return all
}

// UnitSnapshot returns a snapshot of a unit that the given migration has frozen or released, or nil if there is no such
// migrant. Its bytes are the same on every replica, so a new leader can continue an import. If the slot stores segments
// on disk, the snapshot has only references to them.
func (s *State) UnitSnapshot(unit PartitionID, migration uint64) *Snapshot {
	migrating := s.migrants[unit]
	if migrating == nil || migrating.migration != migration || !migrating.state.isLeaving() {
		return nil
	}
	snapshot := &Snapshot{nowMs: migrating.sinceMs, segmentsOnDisk: s.SegmentsOnDisk, old: s.old}
	snapshot.addUnit(migrating)
	return snapshot
}

// ResidentTotals returns the sizes of a unit that serves in this slot, without its segments.
func (s *State) ResidentTotals(unit PartitionID) (t Totals) {
	for _, id := range s.UnitMembers(unit) {
		if p := s.partitions[id]; p != nil {
			p.addTo(&t)
		}
	}
	return t
}

// UnitSegments returns the closed segments of a unit that serves in this slot. Later commands do not change the result.
func (s *State) UnitSegments(unit PartitionID) (all SegmentLists) {
	for _, id := range s.UnitMembers(unit) {
		if p := s.partitions[id]; p != nil {
			all = append(all, p.segmentLists()...)
		}
	}
	if l := s.logs[unit]; l != nil {
		all = append(all, l.namedSegments())
	}
	return all.clone()
}
