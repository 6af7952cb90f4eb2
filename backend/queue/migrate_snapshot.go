package queue

import (
	"bytes"
	"maps"
	"slices"

	"chasqui/node/msgpack"
)

// This file writes migrants to a snapshot, and restores them. A migrant is a copy of a partition that is migrating
// between slots, and serves no client (migrate.go).
//
// The partitions of a complete migrant are written like all other partitions, so Restore first puts them into service.
// A later record names the migrant. When Restore reads it, it takes these partitions out of service again.
//
// A migrant that is still arriving has no partitions yet. Its record is followed by the data that has arrived so far.

// capturedMigrant is what a snapshot has of a migrant, besides its partitions and their message log.
type capturedMigrant struct {
	// unit names the migrating partition. If that partition owns a message log, the partitions that read the log migrate
	// together with it, as one unit.
	unit      PartitionID
	migration uint64
	state     MigrantState
	sinceMs   int64
	// parts and segmentLists are the data that an arriving migrant has imported so far. The parts are pieces of the
	// partition's encoded state. The segments are its batches of messages on disk.
	parts        [][]byte
	segmentLists SegmentLists
}

// addUnit adds the partitions of a migrant, and their message log, to the snapshot.
func (s *Snapshot) addUnit(migrating *migrant) {
	for _, p := range migrating.partitions {
		s.partitions = append(s.partitions, p.capture())
	}
	if migrating.log != nil {
		s.logs = append(s.logs, migrating.log.capture())
	}
}

// addMigrant adds a migrant with all its data to the snapshot.
func (s *Snapshot) addMigrant(unit PartitionID, migrating *migrant) {
	s.addUnit(migrating)
	captured := capturedMigrant{
		unit: unit, migration: migrating.migration, state: migrating.state, sinceMs: migrating.sinceMs,
		parts: migrating.parts,
	}
	for _, id := range slices.SortedFunc(maps.Keys(migrating.segmentLists), PartitionID.Compare) {
		list := namedSegmentList{id: id, segmentList: migrating.segmentLists[id].clone()}
		captured.segmentLists = append(captured.segmentLists, list)
	}
	s.migrants = append(s.migrants, captured)
}

// write writes the migrant's records. If onDisk is true, it writes references to the imported segments in place of
// their messages. The number in each call of encode is how many values that record has.
func (m *capturedMigrant) write(out *chunkWriter, onDisk bool) {
	out.encode(recordMigrant, 5, func(w *msgpack.Writer) {
		m.unit.encode(w)
		w.Uint64(m.migration)
		w.Uint64(uint64(m.state))
		w.Int64(m.sinceMs)
	})
	for _, part := range m.parts {
		out.encode(recordPart, 1, func(w *msgpack.Writer) { w.Bytes(part) })
	}
	for _, list := range m.segmentLists {
		out.encode(recordArriving, 2, list.id.encode)
		for seg := range list.closed.Ascend {
			seg.write(out, onDisk)
		}
	}
}

// readMigrant reads the first record of a migrant.
func (rs *restorer) readMigrant(r *msgpack.Reader) {
	unit := decodePartitionID(r)
	migrating := &migrant{migration: r.Uint64(), state: MigrantState(r.Uint8()), sinceMs: r.Int64()}
	complete := slices.Contains([]MigrantState{Frozen, Released, Arrived, Unconfirmed}, migrating.state)
	hasPartition := rs.state.partitions[unit] != nil
	valid := (complete && hasPartition) || (migrating.state == Arriving && !hasPartition)
	switch {
	case r.Err() != nil:
	case rs.state.migrants[unit] != nil || !valid:
		r.Fail("migrant %v in state %d comes twice, or without its partition", unit, migrating.state)
	case complete:
		rs.state.detachUnit(unit, migrating) // takes the restored partitions out of service
	default:
		migrating.segmentLists = map[PartitionID]*segmentList{}
		rs.state.migrants[unit] = migrating
	}
	// The snapshot records that follow may add parts and segments to this migrant.
	rs.migrant = migrating
	rs.arrivingList = nil // the list of segments of the previous migrant has ended
}

// readPart reads one piece of the data that an arriving migrant has imported so far.
func (rs *restorer) readPart(r *msgpack.Reader) {
	part := bytes.Clone(r.Bytes(recordBytesMax))
	if rs.migrant == nil || rs.migrant.state != Arriving {
		r.Fail("a part that belongs to nothing")
		return
	}
	rs.migrant.parts = append(rs.migrant.parts, part)
}

// readArriving begins a list of segments that an arriving migrant has imported. One snapshot record for each segment
// follows.
func (rs *restorer) readArriving(r *msgpack.Reader) {
	id := decodePartitionID(r)
	if rs.migrant == nil || rs.migrant.state != Arriving {
		r.Fail("segments that belong to nothing")
		return
	}
	rs.arrivingList = newSegmentList(SegmentMessagesMax, noHorizon)
	rs.migrant.segmentLists[id] = rs.arrivingList
}
