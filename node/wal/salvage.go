package wal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
)

// This file builds the in-memory index of a damaged journal (write-ahead log) for OpenStopped. The journal's files
// (segments) hold frames with consecutive sequence numbers. A frame holds records, each of which is one change of one
// Raft group. Frames and records have their own CRCs, so the intact records of a damaged frame can still be used. A
// missing entry becomes a hole in the index.
//
// A repair must also know whether a group's log is complete at its end (KnowsEnd). If a record is lost without a trace,
// it could have been a new entry of any group. So the ends of all groups become unknown (forgetEnds). A group's end is
// known again when a later record shows it.
//
// Not every gap between two intact frames has this effect. Suppose that damaged frames fill the whole gap, and that
// each of their records can still be identified. Then nothing is lost without a trace, and the damaged frames are said
// to explain the gap.

// salvage builds the index from all records that verify, and returns an error that describes the damage, or nil.
func (j *Journal) salvage() (damage error) {
	if err := j.salvageID(); err != nil {
		j.forgetEnds()
		return err
	}
	pass := salvagePass{journal: j}
	for _, s := range j.segments {
		reader := &segmentReader{segment: s}
		pass.applyFrames(reader)
		pass.checkWatermark(reader)
		pass.checkTrailingFrames(s)
	}
	pass.endLoss(math.MaxUint64)
	holeErr := j.index.recomputeCumulativeBytes()
	return errors.Join(pass.damage, holeErr)
}

// salvagePass is the state of salvage while it reads the segments in order.
type salvagePass struct {
	journal    *Journal
	lastIntact uint64        // sequence number of the last intact frame; 0 before the first
	gap        damagedFrames // the damaged frames of the current segment that follow that frame
	damage     error         // all damage that was found so far
	intactEnd  uint64        // the address at which the last intact frame ends
	inLoss     bool          // unknown records are lost after intactEnd
}

// addressRange is a part of the journal. An address orders all records by the time at which they were written.
type addressRange struct{ start, end uint64 }

// addressOf returns the address of an offset in a segment.
func addressOf(segment uint64, offset int64) uint64 { return segment<<32 + uint64(offset) }

// beginLoss notes that records after the last intact frame are lost, and that it is not known what they changed.
func (p *salvagePass) beginLoss() {
	p.journal.forgetEnds()
	p.inLoss = true
}

// endLoss ends the current loss, if there is one, at the given address.
func (p *salvagePass) endLoss(address uint64) {
	if p.inLoss {
		p.journal.losses = append(p.journal.losses, addressRange{start: p.intactEnd, end: address})
	}
	p.inLoss = false
}

// applyFrames applies the records of one segment that still verify.
func (p *salvagePass) applyFrames(reader *segmentReader) {
	j := p.journal
	s := reader.segment
	p.gap = damagedFrames{}
	for offset := int64(framesStart); offset < s.size; {
		h, payload, verifyErr, ioErr := j.readFrame(reader, offset)
		if verifyErr != nil || ioErr != nil {
			if end, found := j.salvageFrame(reader, offset, &p.gap); found {
				offset = end
			} else {
				offset += blockBytes // no frame begins here, but one may begin in the next block
			}
			continue
		}

		// A gap in the sequence numbers is damage, except before the very first frame: older segments were freed.
		isFirstFrame := p.lastIntact == 0 && offset == framesStart
		if h.sequence != p.lastIntact+1 && !isFirstFrame {
			lostFrames := fmt.Errorf("%s: the data before frame %d is damaged or missing", s.name, h.sequence)
			p.damage = errors.Join(p.damage, lostFrames)
			p.forgetEndsUnlessExplained(h.sequence-1, offset)
		}
		p.endLoss(addressOf(s.id, offset))
		p.lastIntact = h.sequence
		p.gap = damagedFrames{}
		j.lastUsedSegment = s.id
		if err := decodeRecords(j.salt, h, payload, j.salvageRecord); err != nil {
			p.damage = errors.Join(p.damage, fmt.Errorf("%s: %w", s.name, err))
			p.beginLoss()
		} else {
			p.intactEnd = addressOf(s.id, offset+h.bytes())
		}
		offset += h.bytes()
	}
}

// checkWatermark records damage if the segment's watermark names a durable frame that was not found intact.
func (p *salvagePass) checkWatermark(reader *segmentReader) {
	s := reader.segment
	blocks, err := reader.at(watermarkStart, 2*blockBytes)
	mark, _ := decodeWatermarks(p.journal.salt, s.id, blocks)
	if err == nil && mark.sequence <= p.lastIntact {
		return
	}
	lostFrames := fmt.Errorf("%s: the data after frame %d is damaged or missing", s.name, p.lastIntact)
	p.damage = errors.Join(p.damage, err, lostFrames)
	gapEnd := mark.end
	if mark.isSealed(s.size) { // such a watermark does not say where the last frame ends
		gapEnd = unknownGapEnd
	}
	p.forgetEndsUnlessExplained(mark.sequence, gapEnd)
}

// checkTrailingFrames records damage if several damaged frames follow the last intact one. A single one may be a torn
// write. But a frame is written only after the previous one is durable, so with several, a durable frame was lost.
func (p *salvagePass) checkTrailingFrames(s *segment) {
	if p.gap.lastSequence <= p.lastIntact+1 {
		return
	}
	lostFrames := fmt.Errorf("%s: the data before frame %d is damaged or missing", s.name, p.gap.lastSequence)
	p.damage = errors.Join(p.damage, lostFrames)
	p.forgetEndsUnlessExplained(p.gap.lastSequence, unknownGapEnd)
}

// unknownGapEnd stands for the offset at which a gap ends, if that is not known. Every frame ends after it.
const unknownGapEnd = 0

// forgetEndsUnlessExplained handles the gap after the last intact frame. lastMissing is the sequence number of the last
// frame in the gap, and gapEnd is the offset at which the gap ends.
func (p *salvagePass) forgetEndsUnlessExplained(lastMissing uint64, gapEnd int64) {
	isFilled := p.lastIntact+p.gap.count >= lastMissing && p.gap.end >= gapEnd
	if !isFilled || p.gap.unknownRecords {
		p.beginLoss()
	}
}

// salvageID takes the journal's id, which salts all CRCs, from the first valid segment header. If there is no valid
// header, no frame can be verified. salvageID then returns an error, unless the segments seem to hold no frames at all.
func (j *Journal) salvageID() error {
	for _, s := range j.segments {
		block, err := (&segmentReader{segment: s}).at(0, blockBytes)
		if err != nil {
			continue
		}
		if header, verifyErr := decodeSegmentHeader(block); verifyErr == nil {
			j.id = header.journal
			j.salt = saltOf(header.journal)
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

// damagedFrames summarizes the damaged frames that were found after an intact frame.
type damagedFrames struct {
	count          uint64
	end            int64  // offset at which the last of them ends
	lastSequence   uint64 // sequence number of the last of them that has a valid header
	unknownRecords bool   // a record is lost, and it is not known what it changed
}

// salvageFrame applies the records that still verify in the damaged frame at the offset start, and adds the frame to
// damaged. It returns the offset at which the frame ends. found is false if there is no frame at start.
//
// If the frame's header is damaged, the frame is taken to end after its last consecutive valid record. If the header is
// valid and a record is damaged, the record's own header may still show which entry is lost.
func (j *Journal) salvageFrame(reader *segmentReader, start int64, damaged *damagedFrames) (end int64, found bool) {
	s := reader.segment
	block, err := reader.at(start, frameHeaderBytes)
	if err != nil {
		return 0, false
	}
	h, headerErr := decodeFrameHeader(j.salt, s.id, uint64(start), block)
	headerValid := headerErr == nil
	offset := start + frameHeaderBytes
	limit := s.size // no record reaches beyond this offset
	if headerValid {
		limit = min(limit, offset+int64(h.length))
		damaged.lastSequence = h.sequence
	}

	for offset+recordHeaderBytes <= limit {
		b, size, ok := readPlausibleRecord(reader, offset, limit)
		if !ok {
			break
		}
		r, recordErr := decodeRecord(j.salt, s.id, uint64(offset), b)
		if recordErr != nil && !headerValid {
			break // nothing shows that these bytes are a record
		}

		at := position{segment: s.id, offset: uint32(offset), length: uint32(len(r.data))}
		var identified bool
		if recordErr == nil {
			identified = j.salvageRecord(r, at) == nil
		} else {
			identified = j.salvageDamagedRecord(r, at)
		}
		if !identified {
			damaged.unknownRecords = true
		}
		offset += size
	}

	if headerValid && offset < limit { // the frame has more records, but damage hides where they begin
		damaged.unknownRecords = true
		offset = limit
	}
	if offset == start+frameHeaderBytes { // no record was found
		return 0, false
	}
	damaged.count++
	damaged.end = alignUp(offset)
	return damaged.end, true
}

// readPlausibleRecord reads the record at offset, without verifying it. size is what the record's header claims. ok is
// false if the bytes cannot be read, do not look like a record, or would reach beyond the offset limit.
func readPlausibleRecord(reader *segmentReader, offset, limit int64) (b []byte, size int64, ok bool) {
	head, err := reader.at(offset, recordHeaderBytes)
	if err != nil || len(head) < recordHeaderBytes {
		return nil, 0, false
	}
	// A record's header has the length of the data at byte 32, and zeros in bytes 2 and 3 (frame.go).
	size = recordHeaderBytes + int64(binary.LittleEndian.Uint32(head[32:]))
	hasZeros := head[2] == 0 && head[3] == 0
	if !hasZeros || offset+size > limit {
		return nil, 0, false
	}
	b, err = reader.at(offset, int(size))
	return b, size, err == nil
}

// salvageDamagedRecord reports whether a record whose CRC is wrong can still be identified. If it is an entry, its
// position is kept for Group.MatchesDamaged.
func (j *Journal) salvageDamagedRecord(r record, at position) (identified bool) {
	if !j.index.identifyDamaged(r) {
		return false
	}
	if r.kind == kindEntry {
		j.damaged[entryID{group: r.group, index: r.index}] = at
	}
	return true
}

// salvageRecord applies a valid record, and notes whether the record shows where its group's log ends.
func (j *Journal) salvageRecord(r record, at position) error {
	if err := j.index.applyWithGaps(r, at); err != nil {
		return err
	}
	if r.kind == kindTruncateAfter || r.kind == kindReset {
		// A damaged record says nothing about the entry that has replaced it.
		last := j.index.group(r.group).last()
		maps.DeleteFunc(j.damaged, func(id entryID, _ position) bool { return id.group == r.group && id.index > last })
	}
	if !j.hasUnknownLoss {
		return nil // the ends of all groups are known
	}
	switch r.kind {
	case kindEntry, kindBounds, kindReset:
		j.endKnown[r.group] = true
	case kindTruncateAfter:
		// The log should now end at r.index. If it ends earlier, the entries up to r.index may be lost.
		j.endKnown[r.group] = j.index.group(r.group).last() == r.index
	}
	return nil
}

// identifyDamaged handles a record whose CRC is wrong. The record's header may be damaged too, so identifyDamaged
// believes the header only if it is consistent with the group's state. It then returns true: the record is identified,
// and so cannot have belonged to another group. A damaged entry becomes a hole.
func (x *index) identifyDamaged(r record) (identified bool) {
	g := x.groups[r.group]
	if g == nil {
		return false
	}
	switch r.kind {
	case kindEntry:
		// The entry must be the next one of the log. An empty log may begin at any index, so it cannot confirm the header.
		if g.last() == 0 || r.index != g.last()+1 {
			return false
		}
		g.positions = append(g.positions, position{})
		return true
	case kindHardState:
		// The record is plausible if its term has not decreased, and its vote is not from a later term. Even a
		// plausible record is not applied, so nobody may rely on the hard states of a damaged journal.
		state := r.hardState()
		return state.Term >= g.hardState.Term && state.VoteTerm <= state.Term
	case kindRelocated:
		// The record was a copy of an entry. The original may still be readable.
		_, found := g.find(r.index)
		return found
	}
	return false
}

// applyWithGaps is like apply, but tolerates that earlier records are missing. The entries of the missing records
// become holes.
//
// A missing record may also have replaced an entry. The index then still has the old entry. That entry was never
// committed, because Raft replaces no committed entries.
func (x *index) applyWithGaps(r record, at position) error {
	if r.kind == kindSeal {
		return nil // a seal belongs to no group
	}
	g := x.group(r.group)
	if r.kind == kindBounds {
		return x.adoptBounds(g, r)
	}
	last := g.last()
	if r.kind == kindEntry && last != 0 {
		switch {
		case r.index <= last:
			// The entry replaces others, so the record that truncated the log is missing.
			x.truncateAfter(g, r.index-1)
		case r.index-last < groupEntriesMax:
			// Add a hole for each missing entry before this one. An absurdly large gap gets none, and apply rejects the entry.
			g.positions = append(g.positions, make([]position, r.index-last-1)...)
		}
	}
	return x.apply(r, at)
}

// adoptBounds gives g the index range in a record of kindBounds. It keeps the positions that are known so far.
func (x *index) adoptBounds(g *groupState, r record) error {
	before := *g
	g.first = 0
	g.positions = nil
	first, last := r.bounds()
	err := x.setBounds(r.group, first, last)
	for i := range g.positions {
		g.positions[i], _ = before.find(g.first + uint64(i))
	}
	return err
}
