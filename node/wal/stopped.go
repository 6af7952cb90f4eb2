package wal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"chasqui/node"
)

// OpenStopped opens the journal of a host that does not run, for reading only. Nothing in the folder changes. A damaged
// journal is opened all the same: damage says what is wrong with it, and Group.Get returns ErrNotFound for an entry
// that is lost. Such a journal must never serve, because it has forgotten what the host acknowledged.
func OpenStopped(host node.Host, dir string) (j *Journal, damage, err error) {
	lock, err := host.Disk.Lock(path.Join(dir, lockName))
	if err != nil {
		return nil, nil, fmt.Errorf("lock the journal's folder %s: %w", dir, err)
	}
	host.Fail = func(error) {} // the others are worth reading if one entry cannot be read
	j = &Journal{
		host: host, dir: dir, lock: lock, tasks: host.Tasks.Group(), closing: make(chan struct{}), dead: make(chan struct{}),
		index: newIndex(0), files: map[uint64]*segment{}, lost: map[entryID]position{},
	}
	files, damage := j.findFiles()
	for _, f := range files {
		j.segments, j.files[f.id] = append(j.segments, f.segment), f.segment
	}
	if damage != nil && len(files) == 0 && !errors.Is(damage, fs.ErrNotExist) {
		return nil, nil, errors.Join(fmt.Errorf("open journal %s: %w", dir, damage), j.Close())
	}
	if len(files) == 0 {
		j.ends = map[uint32]bool{}
	}
	damage = errors.Join(damage, j.salvage())
	if lostEnd := j.findLostEnd(); lostEnd != nil {
		damage = errors.Join(damage, lostEnd)
		j.ends = map[uint32]bool{}
	}
	return j, damage, nil
}

// findLostEnd returns an error if the files show that the last frames of the journal may be missing. No later frame can
// reveal such a loss.
func (j *Journal) findLostEnd() error {
	for _, s := range slices.Backward(j.segments) {
		reader := &segmentReader{segment: s}
		blocks, err := reader.at(0, framesStart)
		if err != nil {
			return err
		}
		if header, bad := decodeSegmentHeader(blocks); bad == nil && header.size > s.size {
			return fmt.Errorf("%s has %d of %d bytes", s.name, s.size, header.size)
		}
		mark, _ := decodeWatermarks(j.salt, s.id, blocks[min(len(blocks), watermarkStart):])
		if mark.isSealed(s.size) && s.id >= j.lastUsed {
			return fmt.Errorf("%s is missing or empty", segmentPath(j.dir, s.id+1))
		}
		if s.id <= j.lastUsed {
			return nil
		}
	}
	if len(j.segments) > 0 && j.segments[0].id > 1 || len(j.segments) > 1 && j.segments[0].size < framesStart {
		return fmt.Errorf("the segments in %s that were in use are missing or empty", j.dir)
	}
	return nil
}

// KnowsEnd reports whether a journal that does not run certainly knows the last entry of a group. Otherwise later ones
// may have been in frames that are lost. As after a crash, the last frame of all counts as torn if it does not verify.
func (j *Journal) KnowsEnd(group uint32) bool { return j.ends == nil || j.ends[group] }

// MatchesDamaged reports whether an entry that does not verify was certainly this one. If only its data is damaged, the
// checksum of the right entry is still there.
func (g *Group) MatchesDamaged(entry Entry) bool {
	at, ok := g.journal.lost[entryID{g.id, entry.Index}]
	if !ok {
		return false
	}
	stored := make([]byte, recordHeaderBytes)
	if _, err := g.journal.files[at.segment].file.ReadAt(stored, int64(at.offset)); err != nil {
		return false
	}
	f := frame{salt: g.journal.salt, header: frameHeader{segment: at.segment, offset: uint64(at.offset)}}
	f.add(record{
		kind: kindEntry, entryKind: entry.Kind, group: g.id, index: entry.Index, term: entry.Term,
		appendedAt: entry.AppendedAt, data: entry.Data,
	})
	return bytes.Equal(stored, f.buffer[:recordHeaderBytes])
}

// salvage builds the index from all frames that verify, and returns what is wrong with the others.
func (j *Journal) salvage() (damage error) {
	if err := j.salvageID(); err != nil {
		j.ends = map[uint32]bool{}
		return err
	}
	last := uint64(0) // the number of the last frame
	for _, s := range j.segments {
		reader := &segmentReader{segment: s}
		var passed salvaged // since that frame
		for offset := int64(framesStart); offset < s.size; {
			h, payload, bad, err := j.readFrame(reader, offset)
			if bad != nil || err != nil {
				if end := j.salvageFrame(reader, offset, &passed); end > 0 {
					offset = end
				} else {
					offset += blockBytes // another frame may follow
				}
				continue
			}
			if h.sequence != last+1 && (last != 0 || offset != framesStart) {
				damage = errors.Join(damage, fmt.Errorf("%s: what was before frame %d is damaged or missing", s.name, h.sequence))
				if !passed.all(last, h.sequence-1, offset) {
					j.ends = map[uint32]bool{}
				}
			}
			last, passed, j.lastUsed = h.sequence, salvaged{}, s.id
			if err := decodeRecords(j.salt, h, payload, j.salvageRecord); err != nil {
				damage = errors.Join(damage, fmt.Errorf("%s: %w", s.name, err))
				j.ends = map[uint32]bool{}
			}
			offset += h.bytes()
		}
		blocks, err := reader.at(watermarkStart, 2*blockBytes)
		if durable, _ := decodeWatermarks(j.salt, s.id, blocks); err != nil || durable.sequence > last {
			damage = errors.Join(damage, err, fmt.Errorf("%s: what was behind frame %d is damaged or missing", s.name, last))
			if durable.isSealed(s.size) {
				durable.end = 0 // the mark does not say where the last frame ends
			}
			if !passed.all(last, durable.sequence, durable.end) {
				j.ends = map[uint32]bool{}
			}
		}
		if passed.sequence > last+1 { // that frame may be torn, but those before it were durable
			damage = errors.Join(damage, fmt.Errorf("%s: what was before frame %d is damaged or missing", s.name,
				passed.sequence))
			if !passed.all(last, passed.sequence, 0) {
				j.ends = map[uint32]bool{}
			}
		}
	}
	return errors.Join(damage, j.index.recount())
}

// salvageID takes the journal's id from any header. Without it no frame verifies, so any frame is damage.
func (j *Journal) salvageID() error {
	for _, s := range j.segments {
		block, err := (&segmentReader{segment: s}).at(0, blockBytes)
		if err != nil {
			continue
		}
		if header, bad := decodeSegmentHeader(block); bad == nil {
			j.id, j.salt = header.journal, saltOf(header.journal)
			return nil
		}
	}
	for _, s := range j.segments {
		_, found, err := scan(s, framesStart, func(offset int64, b []byte) bool {
			return looksLikeFrame(s.id, uint64(offset), b)
		})
		if found || err != nil {
			return errors.Join(err, fmt.Errorf("%s: the headers of all segments are damaged, so no frame can be read", s.name))
		}
	}
	return nil
}

// salvaged says what was found of the damaged frames behind a good one.
type salvaged struct {
	frames   uint64
	end      int64  // of the last one
	sequence uint64 // of the last one whose header verifies
	unknown  bool   // a record is lost, and what it did is not known
}

// all reports whether it is known what all frames did up to the one with a number, which ends at an offset.
func (s *salvaged) all(last, sequence uint64, end int64) bool {
	return !s.unknown && last+s.frames >= sequence && s.end >= end
}

// salvageFrame applies the records of a damaged frame that still verify, and returns where the frame ends, 0 if it
// finds none. If only the frame's header is damaged, the records themselves show how far it reaches. If a record is
// damaged, its header says which entry is lost.
func (j *Journal) salvageFrame(reader *segmentReader, start int64, found *salvaged) (end int64) {
	s := reader.segment
	block, err := reader.at(start, frameHeaderBytes)
	if err != nil {
		return 0
	}
	h, bad := decodeFrameHeader(j.salt, s.id, uint64(start), block)
	offset, limit := start+frameHeaderBytes, s.size
	if bad == nil {
		limit, found.sequence = min(limit, offset+int64(h.length)), h.sequence
	}
	for offset+recordHeaderBytes <= limit {
		head, err := reader.at(offset, recordHeaderBytes)
		if err != nil || len(head) < recordHeaderBytes {
			break
		}
		size := recordHeaderBytes + int64(binary.LittleEndian.Uint32(head[32:]))
		if offset+size > limit || head[2] != 0 || head[3] != 0 {
			break
		}
		b, err := reader.at(offset, int(size))
		if err != nil {
			break
		}
		r, wrong := decodeRecord(j.salt, s.id, uint64(offset), b)
		if wrong != nil && bad != nil {
			break // nothing shows that a record is here
		}
		at := position{segment: s.id, offset: uint32(offset), length: uint32(len(r.data))}
		switch {
		case wrong == nil:
			found.unknown = j.salvageRecord(r, at) != nil || found.unknown
		case !j.index.lose(r):
			found.unknown = true
		case r.kind == kindEntry:
			j.lost[entryID{r.group, r.index}] = at
		}
		offset += size
	}
	if bad == nil && offset < limit { // damage hides the records behind it
		found.unknown, offset = true, limit
	}
	if offset == start+frameHeaderBytes {
		return 0
	}
	found.frames, found.end = found.frames+1, alignUp(offset)
	return found.end
}

// salvageRecord applies a record, and notes whether the end of its group is known from now on.
func (j *Journal) salvageRecord(r record, at position) error {
	if err := j.index.salvage(r, at); err != nil {
		return err
	}
	switch r.kind {
	case kindEntry, kindBounds, kindReset:
		if j.ends != nil {
			j.ends[r.group] = true
		}
	case kindTruncateAfter: // the entries up to there may be lost
		if j.ends != nil {
			j.ends[r.group] = j.index.group(r.group).last() == r.index
		}
	}
	return nil
}

// lose takes in a record that does not verify. Its header may be damaged too, so it counts only if it fits what came
// before: then lose returns true, and no other group can have lost anything by it.
func (x *index) lose(r record) (known bool) {
	g := x.groups[r.group]
	if g == nil {
		return false
	}
	switch _, has := g.find(r.index); r.kind {
	case kindEntry:
		if g.last() == 0 || r.index != g.last()+1 {
			return false
		}
		g.positions = append(g.positions, position{})
		return true
	case kindHardState: // of which the caller must not rely on any
		return r.term >= g.state.Term && r.index <= r.term
	case kindRelocated: // the entry may still be where it was
		return has
	}
	return false
}

// salvage applies a record although some before it may be missing. Entries that were in these become holes. If the
// missing records replaced entries, the old ones are still there. Raft replaces only what was never committed.
func (x *index) salvage(r record, at position) error {
	if r.kind == kindSeal {
		return nil // its group is none
	}
	g := x.group(r.group)
	last := g.last()
	switch {
	case r.kind == kindBounds:
		known := *g
		g.first, g.positions = 0, nil
		err := x.setBounds(r.group, r.index, r.term)
		for i := range g.positions {
			g.positions[i], _ = known.find(g.first + uint64(i))
		}
		return err
	case r.kind == kindEntry && last != 0 && r.index <= last: // the record that removed the old entries is missing
		x.truncateAfter(g, r.index-1)
	case r.kind == kindEntry && last != 0 && r.index-last < groupEntriesMax:
		g.positions = append(g.positions, make([]position, r.index-last-1)...)
	}
	return x.apply(r, at)
}
