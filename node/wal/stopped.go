package wal

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"chasqui/node"
)

// This file opens the journal (the write-ahead log) of a stopped host, for the tools that inspect and repair a data
// directory. Unlike Open, it accepts a damaged journal, and keeps everything that still verifies (salvage.go). A
// segment is a file of the journal, and a frame is the batch of records of one write.

// OpenStopped opens the journal in dir for reading only. The host that owns the journal must be stopped. OpenStopped
// changes no data in the directory. The caller must call Close.
//
// err is set only if the journal cannot be opened at all. A damaged journal is opened anyway: damage then says what is
// wrong with it, and Group.Get returns ErrNotFound for lost entries. A replica must never run on a damaged journal,
// because the journal may lack entries that the host has acknowledged.
func OpenStopped(host node.Host, dir string) (j *Journal, damage, err error) {
	lock, err := host.Disk.Lock(path.Join(dir, lockName))
	if err != nil {
		return nil, nil, fmt.Errorf("lock the journal directory %s: %w", dir, err)
	}
	host.Fail = func(error) {} // one unreadable entry must not end the process, because the others are worth reading
	const cacheBytes = 0
	j = &Journal{
		host:        host,
		dir:         dir,
		lock:        lock,
		tasks:       host.Tasks.Group(),
		closing:     make(chan struct{}),
		poisoned:    make(chan struct{}),
		index:       newIndex(cacheBytes),
		segmentByID: map[uint64]*segment{},
		damaged:     map[entryID]position{},
	}

	files, damage := j.findFiles()
	for _, f := range files {
		j.segments = append(j.segments, f.segment)
		j.segmentByID[f.id] = f.segment
	}
	// If not even one file can be opened, that is an error. A missing directory counts as damage instead.
	if len(files) == 0 {
		if damage != nil && !errors.Is(damage, fs.ErrNotExist) {
			return nil, nil, errors.Join(fmt.Errorf("open journal %s: %w", dir, damage), j.Close())
		}
		j.forgetEnds()
	}

	damage = errors.Join(damage, j.salvage())
	if lostEnd := j.findLostEnd(); lostEnd != nil {
		damage = errors.Join(damage, lostEnd)
		j.forgetEnds()
	}
	return j, damage, nil
}

// findLostEnd returns an error if the files show that the last frames of the journal may be missing. salvage cannot
// detect that loss, because no later frame reveals a gap.
//
// salvage has set j.lastUsedSegment to the id of the last segment with an intact frame. findLostEnd examines the
// segments from the newest back to that one.
func (j *Journal) findLostEnd() error {
	for _, s := range slices.Backward(j.segments) {
		reader := &segmentReader{segment: s}
		blocks, err := reader.at(0, framesStart) // the header and the two watermarks
		if err != nil {
			return err
		}
		if header, verifyErr := decodeSegmentHeader(blocks); verifyErr == nil && header.size > s.size {
			return fmt.Errorf("%s has %d of %d bytes", s.name, s.size, header.size)
		}
		// A segment is marked as sealed once the next segment has a durable frame. So a sealed segment cannot be the last
		// one with frames.
		mark, _ := decodeWatermarks(j.salt, s.id, blocks[min(len(blocks), watermarkStart):])
		if mark.isSealed(s.size) && s.id >= j.lastUsedSegment {
			return fmt.Errorf("%s is missing or empty", segmentPath(j.dir, s.id+1))
		}
		if s.id <= j.lastUsedSegment {
			return nil
		}
	}

	// No segment has an intact frame. That is normal only for a new journal, which begins with segment 1, and completes
	// that file before it creates the next one.
	earlierMissing := len(j.segments) > 0 && j.segments[0].id > 1
	firstTruncated := len(j.segments) > 1 && j.segments[0].size < framesStart
	if earlierMissing || firstTruncated {
		return fmt.Errorf("the segments in %s that were in use are missing or empty", j.dir)
	}
	return nil
}

// KnowsEnd reports whether a journal from OpenStopped certainly knows where the group's log ends. If not, lost frames
// may have held later entries of the group. As in normal recovery, an invalid frame at the very end of the journal
// counts as a torn write, and not as a loss.
func (j *Journal) KnowsEnd(group uint32) bool {
	return !j.hasUnknownLoss || (j.endKnown[group] && !j.mayHaveReplacedLastEntry(group))
}

// mayHaveReplacedLastEntry reports whether lost records may have replaced the last entry of a group's log. A later
// checkpoint would not reveal that, because it has only the entry's index. But it also has the group's term, which
// would have risen.
func (j *Journal) mayHaveReplacedLastEntry(group uint32) bool {
	g := j.index.groups[group]
	last, found := g.find(g.last())
	if !found {
		return false
	}
	if last.isHole() {
		last = j.damaged[entryID{group: group, index: g.last()}] // its term is 0, because it cannot be trusted
	}
	followsLast := func(loss addressRange) bool { return addressOf(last.segment, int64(last.offset)) < loss.end }
	return last.term < g.hardState.Term && slices.ContainsFunc(j.losses, followsLast)
}

// forgetEnds makes KnowsEnd return false for all groups. It is called when records are lost that could have belonged to
// any group.
func (j *Journal) forgetEnds() {
	j.hasUnknownLoss = true
	j.endKnown = map[uint32]bool{}
}

// MatchesDamaged reports whether entry is certainly the original of a damaged entry in this journal, at the same index.
// The caller takes entry from another replica.
//
// If only the data of a record is damaged, its header still has the CRC of the original. So MatchesDamaged encodes
// entry for the same position, and compares the two record headers.
func (g *Group) MatchesDamaged(entry Entry) bool {
	at, ok := g.journal.damaged[entryID{group: g.id, index: entry.Index}]
	if !ok {
		return false
	}
	stored := make([]byte, recordHeaderBytes)
	if _, err := g.journal.segmentByID[at.segment].file.ReadAt(stored, int64(at.offset)); err != nil {
		return false
	}

	// f only serves to encode the record. Without a call of f.begin, it has no frame header, so the record is at the start
	// of f.buffer.
	f := frame{salt: g.journal.salt, header: frameHeader{segment: at.segment, offset: uint64(at.offset)}}
	entry.Checksum = 0 // the CRC must be computed from the data itself
	f.add(entryRecord(g.id, entry))
	return bytes.Equal(stored, f.buffer[:recordHeaderBytes])
}

// ProvesAdjacent reports whether a journal from OpenStopped shows that next directly followed entry in the group's log.
// It must have both entries, intact or damaged, and no unknown record may be lost between them: such records could have
// replaced entry with that of a later leader.
func (g *Group) ProvesAdjacent(entry, next Entry) bool {
	first, hasFirst := g.recordAddress(entry)
	second, hasSecond := g.recordAddress(next)
	isBetween := func(loss addressRange) bool { // either entry may have been relocated to a later address
		return min(first, second) < loss.end && loss.start <= max(first, second)
	}
	return hasFirst && hasSecond && !slices.ContainsFunc(g.journal.losses, isBetween)
}

// recordAddress returns the address of the record that holds entry, if the group has that entry, intact or damaged.
func (g *Group) recordAddress(entry Entry) (address uint64, found bool) {
	var at position
	g.view(func(s *groupState) { at, _ = s.find(entry.Index) })
	if at.isHole() {
		at = g.journal.damaged[entryID{group: g.id, index: entry.Index}]
		found = g.MatchesDamaged(entry)
	} else {
		found = at.term == entry.Term
	}
	return addressOf(at.segment, int64(at.offset)), found
}
