package queue

import (
	"cmp"
	"slices"

	"chasqui/node/msgpack"
)

// A take (inspect_take.go) can delete a message that its partition has not yet loaded from a message log (log.go). The
// log is shared, so it keeps the message. The partition remembers the offset, and passes over it. A seek forgets these
// offsets, because it brings all deleted messages back.

// removedOffsets is a set of offsets, as bitmaps in ascending order. Snapshots share it, so it is never changed in
// place.
type removedOffsets []offsetBlock

// offsetBlock has the bits for the offsets from first on. first is a multiple of blockOffsets.
type offsetBlock struct {
	first int64
	bits  *removedRecords
}

const blockOffsets = SegmentMessagesMax

// find returns the index of the block for an offset, or where that block belongs.
func (r removedOffsets) find(offset int64) (at int, found bool) {
	return slices.BinarySearchFunc(r, offset-offset%blockOffsets, func(block offsetBlock, first int64) int {
		return cmp.Compare(block.first, first)
	})
}

func (r removedOffsets) has(offset int64) bool {
	at, found := r.find(offset)
	return found && r[at].bits.has(int(offset%blockOffsets))
}

// with returns a copy that also has the given offsets, which must be new.
func (r removedOffsets) with(offsets []int64) removedOffsets {
	r = slices.Clone(r)
	for _, offset := range offsets {
		at, found := r.find(offset)
		if !found {
			r = slices.Insert(r, at, offsetBlock{first: offset - offset%blockOffsets})
		}
		r[at].bits = r[at].bits.toggled(int(offset % blockOffsets))
	}
	return r
}

// from returns the set without the blocks that end before an offset.
func (r removedOffsets) from(offset int64) removedOffsets {
	at, _ := r.find(offset)
	if at == len(r) {
		return nil
	}
	return r[at:]
}

// between counts the offsets from one up to, but not including, another.
func (r removedOffsets) between(from, to int64) (count int64) {
	for _, block := range r.from(from) {
		if block.first >= to {
			break
		}
		if block.first >= from && block.first+blockOffsets <= to {
			count += int64(block.bits.count())
			continue
		}
		for offset := max(from, block.first); offset < min(to, block.first+blockOffsets); offset++ {
			if block.bits.has(int(offset - block.first)) {
				count++
			}
		}
	}
	return count
}

// hash returns the set's contribution to State.Digest.
func (r removedOffsets) hash() (sum uint64) {
	for _, block := range r {
		sum += mix(uint64(block.first), block.bits.hash())
	}
	return sum
}

// write adds the set to a snapshot, after the record of its reader.
func (r removedOffsets) write(out *chunkWriter) {
	for _, block := range r {
		out.encode(recordRemovedOffsets, 2, func(w *msgpack.Writer) {
			w.Int64(block.first)
			w.Bytes(block.bits[:])
		})
	}
}

// readRemovedOffsets reads one block of the current partition.
func (rs *restorer) readRemovedOffsets(r *msgpack.Reader) {
	block := offsetBlock{first: r.Int64(), bits: &removedRecords{}}
	r.BytesInto(block.bits[:])
	switch p := rs.partition; {
	case r.Err() != nil:
	case p.log == nil:
		r.Fail("removed offsets without a reader")
	case block.first < 0 || block.first%blockOffsets != 0 || p.removedInLog.from(block.first) != nil:
		r.Fail("removed offsets from %d on are out of order", block.first)
	default:
		p.removedInLog = append(p.removedInLog, block)
	}
}

// removedAhead returns how many of the log's messages that the partition has not loaded it is going to pass over.
func (p *partition) removedAhead() int64 {
	if p.removedInLog == nil {
		return 0
	}
	next := p.nextLogOffset()
	count := p.removedInLog.between(next, p.log.end())
	for _, gap := range p.log.gaps {
		count -= p.removedInLog.between(max(gap.From, next), gap.To)
	}
	return count
}

// findInLog returns the chosen message if it is one that the partition is going to load, and otherwise nil. ok is false
// if the command is malformed.
func (p *partition) findInLog(chosen *Chosen) (found *takenMessage, ok bool) {
	if p.log == nil || chosen.spilled == nil {
		return nil, true
	}
	offset := int64(chosen.Seq &^ notLoadedBit)
	isAhead := offset >= p.nextLogOffset() && offset < p.log.end() && p.log.skipGap(offset) == offset
	if !isAhead || p.removedInLog.has(offset) {
		return nil, true
	}
	r := msgpack.NewReader(chosen.spilled.record)
	m := p.decodeRecord(&r)
	m.seq = chosen.Seq
	return &takenMessage{message: m}, r.Finish() == nil
}

// removeFromLog deletes the messages at the given offsets, for this partition only.
func (p *partition) removeFromLog(offsets []int64) {
	if len(offsets) > 0 {
		p.removedInLog = p.removedInLog.with(offsets)
		p.skipRemoved()
		p.skipTaken()
	}
}

// skipTaken moves the offset past deleted messages, so that they do not count as the oldest one, and are never read.
func (p *partition) skipTaken() {
	for p.removedInLog.has(p.logOffset) {
		p.logOffset++
	}
	p.removedInLog = p.removedInLog.from(p.logOffset)
}
