package catalog

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"maps"

	"github.com/google/btree"

	"chasqui/node/msgpack"
)

// This file writes and reads the snapshots of the catalog, with which Raft compacts its log and brings lagging replicas
// up to date. A snapshot is a list of frames between a magic word and a checksum. Integers are little-endian.
//
//	+----------+-------------------+-------------------+-----+-----------------+----------+
//	| magic    | frame: header     | frame: record     | ... | frame: end      | CRC-32C  |
//	| 8 bytes  |                   |                   |     |                 | 4 bytes  |
//	+----------+-------------------+-------------------+-----+-----------------+----------+
//
//	frame:   | type (1 byte) | length of record (4 bytes) | record (msgpack) |
//	header:  [nowMs, last version, last queue ID, cluster version, last request number]
//	end:     [number of frames before it]
//
// The records are in the order in which WriteTo writes them, and those of one type are in the order of their B-tree.
// Hosts, slots and cells come before the queues that refer to them. (A slot is a Raft group that stores partitions of
// queues, and a cell is a group of hosts with its own slots.)
//
// The checksum covers all bytes before it. The last character of the magic word is the version of the format. Version 1
// can still be read: its records have fewer fields, and the decoder recognises them by the number of fields.

const (
	snapshotMagic       = "CQCATLG2"
	oldestSnapshotMagic = "CQCATLG1"

	frameHeader      = 1
	frameHost        = 2
	frameAssignment  = 3
	frameQueue       = 4
	frameTombstone   = 5
	frameRequest     = 6
	frameProcess     = 7
	frameIdentity    = 8
	frameDataKey     = 9
	frameEvent       = 10
	frameLogged      = 11 // the number up to which audit events were written to a server log
	frameHostKey     = 12
	frameRevokedKey  = 13
	frameChangedSlot = 20 // a slot whose membership has changed
	frameLastReplica = 21 // the number of the latest replica that was added
	frameHostState   = 22
	frameVIPs        = 24
	frameMigration   = 25
	frameCell        = 26
	frameRing        = 27
	frameAddedSlot   = 28 // a slot that was added to its cell later, and still has its initial members
	frameBackups     = 29
	frameLastUse     = 30 // of an access key
	frameKeyUse      = 31
	frameEnd         = 255

	frameHeadBytes   = 5
	recordBytesMax   = 1 << 20 // the largest record, a cached result, is below 250 KiB
	snapshotBuffer   = 64 << 10
	snapshotCRCBytes = 4
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// errReleased is the error of WriteTo after Release.
var errReleased = errors.New("catalog snapshot was released")

// Snapshot is the catalog's state at one moment. WriteTo may run while the catalog applies further commands.
type Snapshot struct {
	state *Catalog // a clone that never changes; nil after Release
}

// Snapshot captures the state in constant time, because the B-trees are cloned copy-on-write.
func (c *Catalog) Snapshot() *Snapshot {
	clone := *c
	clone.queues = c.queues.clone()
	clone.tombstones = c.tombstones.Clone()
	clone.hosts = c.hosts.Clone()
	clone.processes = c.processes.Clone()
	clone.hostStates = c.hostStates.Clone()
	clone.results.byAge = c.results.byAge.Clone()
	clone.dataKeys = c.dataKeys.Clone()
	clone.hostKeys = c.hostKeys.clone()
	clone.identities = identities{changes: c.identities.changes.Clone()}
	clone.keyUses.byKey = c.keyUses.byKey.Clone()
	clone.trail = trail{events: c.trail.events.Clone(), loggedUpTo: c.trail.loggedUpTo}
	clone.migrations = maps.Clone(c.migrations)

	// Derived state is not part of a snapshot. Restore rebuilds it from the records.
	clone.pushOrSourceQueues = nil
	clone.tombstonesByName = nil
	clone.results.byID = nil
	clone.slotLoad = nil
	clone.consumerGroups = nil
	return &Snapshot{state: &clone}
}

// Store does nothing. The replication layer requires the method, because other state machines keep data outside their
// snapshots.
func (s *Snapshot) Store() error { return nil }

// Release frees the memory of the snapshot. It must not be called while WriteTo runs.
func (s *Snapshot) Release() { s.state = nil }

// WriteTo writes the snapshot and returns the number of bytes written.
func (s *Snapshot) WriteTo(w io.Writer) (int64, error) {
	if s.state == nil {
		return 0, errReleased
	}
	f := &frameWriter{buffer: bufio.NewWriterSize(w, snapshotBuffer), crc: crc32.New(castagnoli)}
	f.write([]byte(snapshotMagic))
	c := s.state
	f.frame(frameHeader, (*header)(c))
	c.writeClusterFrames(f)
	c.writeDataFrames(f)
	f.frame(frameEnd, (*numberRecord)(&f.frames))
	f.write(binary.LittleEndian.AppendUint32(nil, f.crc.Sum32()))
	if f.err == nil {
		f.err = f.buffer.Flush()
	}
	if f.err != nil {
		return f.written, fmt.Errorf("write catalog snapshot: %w", f.err)
	}
	return f.written, nil
}

// writeClusterFrames writes the hosts, slots and cells, and the ring.
func (c *Catalog) writeClusterFrames(f *frameWriter) {
	writeTree(f, frameHost, c.hosts)
	writeTree(f, frameProcess, c.processes)
	if len(c.slots) > 0 {
		assignment := c.assignment()
		f.frame(frameAssignment, &assignment)
	}
	if c.ring != nil {
		f.frame(frameRing, c.ring)
	}
	for slot := range c.slots {
		// The assignment has only the host IDs of a slot. In two cases the catalog knows more, so the slot gets its own
		// frame.
		switch s := &c.slots[slot]; {
		case s.Changed: // the slot has had a membership change
			f.frame(frameChangedSlot, &numberedSlot{uint16(slot), *s})
		case len(s.Replicas) > 0 && s.Replicas[0].Incarnation != 0:
			// The slot was added to its cell later. Such a slot records the data directory (Incarnation) of each replica
			// from the start.
			f.frame(frameAddedSlot, &numberedSlot{uint16(slot), *s})
		}
	}
	if c.lastReplicaNumber > 0 {
		last := numberRecord(c.lastReplicaNumber)
		f.frame(frameLastReplica, &last)
	}
	writeTree(f, frameHostState, c.hostStates)
	for i := range c.cells {
		f.frame(frameCell, &c.cells[i])
	}
}

// writeDataFrames writes the queues, and everything else that writeClusterFrames does not write.
func (c *Catalog) writeDataFrames(f *frameWriter) {
	for e := range c.queues.encodedFrom("", "") {
		f.encodedFrame(frameQueue, e.record())
	}
	writeTree(f, frameTombstone, c.tombstones)
	writeTree(f, frameIdentity, c.identities.changes)
	writeTree(f, frameDataKey, c.dataKeys)
	c.results.byAge.Ascend(func(r cachedResult) bool {
		f.encodedFrame(frameRequest, r.replicated(c.old))
		return f.err == nil
	})
	c.trail.events.Ascend(func(r *encodedEvent) bool {
		f.encodedFrame(frameEvent, r.record)
		return f.err == nil
	})
	if c.trail.loggedUpTo > 0 {
		f.frame(frameLogged, (*numberRecord)(&c.trail.loggedUpTo))
	}
	writeTree(f, frameHostKey, c.hostKeys.known)
	writeTree(f, frameRevokedKey, c.hostKeys.revoked)
	if c.vips.Version > 0 { // the virtual IPs have been set
		f.frame(frameVIPs, &c.vips)
	}
	for _, m := range c.Migrations() {
		f.frame(frameMigration, m)
	}
	if !c.backups.isEmpty() {
		f.frame(frameBackups, &c.backups)
	}
	c.keyUses.write(f)
}

// frameWriter writes frames and remembers the first error.
type frameWriter struct {
	buffer  *bufio.Writer
	crc     hash.Hash32
	frames  uint64
	written int64
	err     error
}

func writeTree[T msgpack.Record](f *frameWriter, kind byte, tree *btree.BTreeG[T]) {
	tree.Ascend(func(record T) bool {
		f.frame(kind, record)
		return f.err == nil
	})
}

func (f *frameWriter) frame(kind byte, record msgpack.Record) {
	f.encodedFrame(kind, msgpack.Encode(record))
}

// encodedFrame writes a frame with a record that is already encoded.
func (f *frameWriter) encodedFrame(kind byte, b []byte) {
	if f.err == nil && len(b) > recordBytesMax {
		f.err = fmt.Errorf("record of type %d has %d bytes, at most %d can be read", kind, len(b), recordBytesMax)
	}
	head := [frameHeadBytes]byte{kind}
	binary.LittleEndian.PutUint32(head[1:], uint32(len(b)))
	f.write(head[:])
	f.write(b)
	f.frames++
}

func (f *frameWriter) write(b []byte) {
	if f.err != nil {
		return
	}
	f.crc.Write(b) // a hash never returns an error
	var n int
	n, f.err = f.buffer.Write(b)
	f.written += int64(n)
}

// Restore replaces the state with a snapshot that Snapshot.WriteTo has written. After an error the catalog is
// unchanged. After success the caller must call SetLevel, because the level is not part of the snapshot.
func (c *Catalog) Restore(r io.Reader) error {
	next := c.NewEmpty()
	frames := &frameReader{source: bufio.NewReaderSize(r, snapshotBuffer), crc: crc32.New(castagnoli)}
	if err := next.read(frames); err != nil {
		return fmt.Errorf("read catalog snapshot: %w", err)
	}
	*c = *next
	return nil
}

// read fills an empty catalog from a snapshot.
func (c *Catalog) read(f *frameReader) error {
	magic := make([]byte, len(snapshotMagic))
	if err := f.fill(magic); err != nil {
		return err
	}
	if string(magic) != snapshotMagic && string(magic) != oldestSnapshotMagic {
		return fmt.Errorf("it begins with %q, this program reads %q and %q", magic, snapshotMagic, oldestSnapshotMagic)
	}
	for {
		kind, record, err := f.next()
		if err != nil {
			return err
		}
		if kind == frameEnd {
			return f.end(record)
		}
		isFirst := f.frames == 1
		isHeader := kind == frameHeader
		if isFirst != isHeader {
			return fmt.Errorf("frame %d has type %d: the header must be the first frame and no other", f.frames, kind)
		}
		if err := c.readRecord(kind, record); err != nil {
			return fmt.Errorf("frame %d of type %d: %w", f.frames, kind, err)
		}
	}
}

// readRecord decodes the record of one frame, and adds it to the catalog and its indexes.
func (c *Catalog) readRecord(kind byte, record []byte) error {
	switch kind {
	case frameHeader:
		return msgpack.Decode(record, (*header)(c))
	case frameHost:
		return readInto(record, new(Host), func(h *Host) { c.hosts.ReplaceOrInsert(h) })
	case frameProcess:
		return readInto(record, new(Process), func(p *Process) { c.processes.ReplaceOrInsert(p) })
	case frameAssignment:
		var assignment Assignment
		if err := msgpack.Decode(record, &assignment); err != nil {
			return err
		}
		c.createInitialSlots(assignment)
		return assignment.validate()
	case frameRing:
		return readInto(record, new(Ring), func(ring *Ring) { c.ring = ring })
	case frameChangedSlot, frameAddedSlot:
		return c.readSlot(kind, record)
	case frameLastReplica:
		var last numberRecord
		err := msgpack.Decode(record, &last)
		c.lastReplicaNumber = uint32(last)
		return err
	case frameHostState:
		return readInto(record, new(HostState), func(h *HostState) { c.hostStates.ReplaceOrInsert(h) })
	case frameCell:
		return readInto(record, new(Cell), c.addRestoredCell)
	case frameQueue:
		return c.readQueue(record)
	case frameTombstone:
		return c.readTombstone(record)
	case frameIdentity:
		return readInto(record, new(Identity), c.identities.add)
	case frameDataKey:
		return readInto(record, new(DataKey), func(k *DataKey) { c.dataKeys.ReplaceOrInsert(k) })
	case frameRequest:
		return readInto(record, new(resultRecord), c.results.add)
	case frameEvent:
		return readInto(record, new(Event), func(e *Event) { c.trail.add(e, record) })
	case frameHostKey:
		return readInto(record, new(HostKey), c.hostKeys.add)
	case frameRevokedKey:
		return readInto(record, new(revokedKey), c.hostKeys.revoke)
	case frameVIPs:
		return msgpack.Decode(record, &c.vips)
	case frameBackups:
		return msgpack.Decode(record, &c.backups)
	case frameLastUse:
		return readInto(record, new(LastUse), func(last *LastUse) { c.keyUses.put(&keyHistory{LastUse: *last}) })
	case frameKeyUse:
		return c.keyUses.restoreUse(record)
	case frameMigration:
		return readInto(record, new(Migration), func(m *Migration) { c.migrations[m.QueueID] = m })
	case frameLogged:
		return msgpack.Decode(record, (*numberRecord)(&c.trail.loggedUpTo))
	default:
		return errors.New("unknown type")
	}
}

// readSlot reads a frameChangedSlot or a frameAddedSlot, which replaces the slot from the assignment.
func (c *Catalog) readSlot(kind byte, record []byte) error {
	s := new(numberedSlot)
	if err := msgpack.Decode(record, s); err != nil {
		return err
	}
	if int(s.number) >= len(c.slots) {
		return fmt.Errorf("slot %d has changed, there are %d slots", s.number, len(c.slots))
	}
	s.Changed = kind == frameChangedSlot
	c.slots[s.number] = s.Slot
	return nil
}

// addRestoredCell adds a cell from a snapshot, and extends slotLoad to the cell's highest slot.
func (c *Catalog) addRestoredCell(cell *Cell) {
	c.cells = append(c.cells, *cell)
	highest := cell.FirstSlot + cell.InitialSlots - 1
	for _, slot := range cell.AddedSlots {
		highest = max(highest, slot)
	}
	// A new slice loses nothing: all counts are still 0, because the queues come later in the snapshot.
	c.slotLoad = make([]int, max(len(c.slotLoad), int(highest)+1))
}

func (c *Catalog) readQueue(record []byte) error {
	q := new(Queue)
	if err := msgpack.Decode(record, q); err != nil {
		return err
	}
	if err := c.checkSlots(q); err != nil {
		return err
	}
	c.putQueue(q)
	c.updateCounts(q, 1) // rebuilds slotLoad and other derived state
	return nil
}

func (c *Catalog) readTombstone(record []byte) error {
	t := new(Tombstone)
	if err := msgpack.Decode(record, t); err != nil {
		return err
	}
	if err := c.checkSlots(t.Queue); err != nil { // a deleted queue needs its slots if it is restored
		return err
	}
	c.addTombstone(t)
	return nil
}

// checkSlots returns an error if a partition of q is in a slot that the snapshot does not have.
func (c *Catalog) checkSlots(q *Queue) error {
	for _, slot := range q.Slots {
		if int(slot) >= len(c.slotLoad) {
			return fmt.Errorf("queue %d lives in slot %d, there are %d slots", q.ID, slot, len(c.slotLoad))
		}
	}
	return nil
}

// readInto decodes a record and calls add with it.
func readInto[T msgpack.Record](b []byte, record T, add func(T)) error {
	if err := msgpack.Decode(b, record); err != nil {
		return err
	}
	add(record)
	return nil
}

// frameReader reads frames and computes their checksum.
type frameReader struct {
	source *bufio.Reader
	crc    hash.Hash32
	frames uint64
}

// fill reads exactly len(b) bytes, and adds them to the checksum.
func (f *frameReader) fill(b []byte) error {
	if _, err := io.ReadFull(f.source, b); err != nil {
		return err
	}
	f.crc.Write(b) // a hash never returns an error
	return nil
}

func (f *frameReader) next() (kind byte, record []byte, err error) {
	var head [frameHeadBytes]byte
	if err := f.fill(head[:]); err != nil {
		return 0, nil, fmt.Errorf("frame %d: %w", f.frames+1, err)
	}
	length := binary.LittleEndian.Uint32(head[1:])
	if length > recordBytesMax {
		return 0, nil, fmt.Errorf("frame %d claims %d bytes, at most %d are allowed", f.frames+1, length, recordBytesMax)
	}
	record = make([]byte, length)
	if err := f.fill(record); err != nil {
		return 0, nil, fmt.Errorf("frame %d: %w", f.frames+1, err)
	}
	f.frames++
	return head[0], record, nil
}

// end checks the number of frames and the checksum, and that nothing follows.
func (f *frameReader) end(record []byte) error {
	var count numberRecord
	if err := msgpack.Decode(record, &count); err != nil {
		return err
	}
	if uint64(count) != f.frames-1 { // the count does not include the end frame itself
		return fmt.Errorf("%d frames were written and %d are there", count, f.frames-1)
	}
	want := f.crc.Sum32()
	var sum [snapshotCRCBytes]byte
	if _, err := io.ReadFull(f.source, sum[:]); err != nil {
		return fmt.Errorf("checksum: %w", err)
	}
	if got := binary.LittleEndian.Uint32(sum[:]); got != want {
		return fmt.Errorf("checksum is %08x, the bytes give %08x", got, want)
	}
	if _, err := f.source.ReadByte(); !errors.Is(err, io.EOF) {
		return errors.New("bytes follow its end")
	}
	return nil
}

// header encodes the catalog's time and counters.
type header Catalog

// Fields implements msgpack.Record.
func (h *header) Fields(f *msgpack.Fields) {
	f.Begin(5)
	f.Int64(&h.nowMs)
	f.Uint64(&h.lastVersion)
	f.Uint64(&h.lastQueueID)
	f.Uint64(&h.clusterVersion)
	f.Uint64(&h.results.lastNumber)
}

// numberedSlot is a slot together with its number.
type numberedSlot struct {
	number uint16
	Slot
}

// Fields implements msgpack.Record. It borrows the encoding of SlotChange, which has the same fields except
// Slot.Changed. That field is not written: it is true in a frameChangedSlot, and false in a frameAddedSlot.
func (s *numberedSlot) Fields(f *msgpack.Fields) {
	record := SlotChange{Slot: s.number, Add: s.Add, Remove: s.Remove, Replicas: s.Replicas, SecondAdd: s.SecondAdd}
	record.Fields(f)
	if f.Reads() {
		s.number = record.Slot
		s.Slot = Slot{Replicas: record.Replicas, Add: record.Add, Remove: record.Remove, SecondAdd: record.SecondAdd}
	}
}

// numberRecord is a record that consists of one number.
type numberRecord uint64

// Fields implements msgpack.Record.
func (n *numberRecord) Fields(f *msgpack.Fields) { f.Uint64((*uint64)(n)) }

// Fields implements msgpack.Record.
func (r *resultRecord) Fields(f *msgpack.Fields) {
	f.Begin(4)
	f.Fixed(r.id[:])
	f.Uint64(&r.number)
	f.Int64(&r.appliedMs)
	f.Pointer(&r.result)
}
