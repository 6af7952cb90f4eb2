package wal

import (
	"encoding/binary"
	"hash/crc32"
	"slices"

	"chasqui/node/checksum"
)

// A frame is what one write puts on disk, and one sync makes durable: everything that was waiting for the writer.
// Frames lie one behind the other, each on a multiple of 4096 bytes, zeros between them. Numbers are little-endian.
//
//	frame    0         4       6         8       16       24         32         36       40       44         48
//	         | magic   | vers. | records | seg-  | offset | sequence | previous | length | CRC of | CRC of   | records
//	         | "CHQF"  | 1     |         | ment  |        |          |          |        | records| 0..43    |
//
//	record   0      1       2  4       8       16     24           32       36      40
//	         | kind | entry |  | group | index | term | appended   | length | CRC   | data ...
//	         |      | kind  |0 |       |       |      | at         |        |       |
//
// segment and offset say where the frame belongs. So a frame does not verify if it was written to the wrong place, or
// is left over from the file's earlier life under another segment id. sequence counts the frames of the whole journal,
// and previous is the header CRC of the frame before. So a frame verifies only as the successor of that very frame. A
// record's CRC starts with its segment and offset (not stored again) and covers its header and data, so that one entry
// can be read and verified alone. Every CRC is a CRC-32C that starts from the journal's random id. The clients that
// choose the data of entries cannot know that id, so no bytes inside an entry pass for a frame.
const (
	frameMagic        = 0x46514843 // "CHQF"
	formatVersion     = 1
	frameHeaderBytes  = 48
	recordHeaderBytes = 40
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// recordKind says what a record does to its group. The values are part of the format.
type recordKind uint8

const (
	// kindEntry appends an entry.
	kindEntry recordKind = 1
	// kindHardState replaces the hard state: term is the term, index the term of the vote, data the candidate that got
	// it, and appended at the index of the last entry known to be committed.
	kindHardState recordKind = 2
	// kindTruncateAfter removes every entry above index.
	kindTruncateAfter recordKind = 3
	// kindCompactTo removes every entry up to index.
	kindCompactTo recordKind = 4
	// kindReset removes every entry.
	kindReset recordKind = 5
	// kindRelocated is a copy of an entry whose segment is about to be freed. It changes only where the entry lies, and
	// has no effect if the group does not hold the entry any more.
	kindRelocated recordKind = 6
	// kindSeal begins every segment and closes the one before: index is that segment's id (0: there is none), appended
	// at its exact end, term the sequence and group the header CRC of its last frame.
	kindSeal recordKind = 7
	// kindBounds gives a group's first (index) and last entry (term) at the beginning of a segment; 0, 0 when empty.
	kindBounds recordKind = 8
)

// record is one record of a frame. data may alias the frame it was read from.
type record struct {
	kind       recordKind
	entryKind  uint8
	group      uint32
	index      uint64
	term       uint64
	appendedAt int64
	data       []byte
	checksum   uint32 // CRC of the data alone, from 0; 0 if it is not known. Not stored.
}

// frameHeader is the fixed part of a frame.
type frameHeader struct {
	records     uint16
	segment     uint64
	offset      uint64
	sequence    uint64
	previousCRC uint32
	length      uint32 // bytes of records
	payloadCRC  uint32 // CRC of the records
	headerCRC   uint32 // CRC of the fields above, which the next frame repeats as previous
}

// recordsPerFrameMax is the largest count that the frame header can hold.
const recordsPerFrameMax = 1<<16 - 1

// alignUp rounds a length up to whole blocks.
func alignUp[T int | int64](n T) T { return (n + blockBytes - 1) / blockBytes * blockBytes }

// saltOf returns the value that every CRC of a journal starts from.
func saltOf(journal [journalIDBytes]byte) uint32 { return crc32.Checksum(journal[:], castagnoli) }

// recordHeaderCRC is a record's CRC up to the beginning of the record's data.
func recordHeaderCRC(salt uint32, segment, offset uint64, header []byte) uint32 {
	var place [16]byte
	binary.LittleEndian.PutUint64(place[0:], segment)
	binary.LittleEndian.PutUint64(place[8:], offset)
	crc := crc32.Update(salt, castagnoli, place[:])
	return crc32.Update(crc, castagnoli, header[:36])
}

// copyChunkBytes is how much data is read for its CRC and then copied, while the processor's nearest cache has it.
const copyChunkBytes = 16 << 10

// frame collects records and becomes the bytes of one write. Its buffers are used again for the next frame.
type frame struct {
	salt      uint32
	header    frameHeader // its CRC of the records is that of those added so far
	capacity  int         // bytes left in the segment at the frame's offset
	softLimit int         // bytes that further records may fill; the first one may fill the room
	buffer    []byte
	records   []placedRecord
}

// placedRecord is a record and where it lies.
type placedRecord struct {
	record
	at position
}

// begin empties the frame for a place in a segment.
func (f *frame) begin(header frameHeader, room, bound int) {
	f.header, f.capacity, f.softLimit = header, room, bound
	f.header.payloadCRC = f.salt
	f.buffer = append(f.buffer[:0], make([]byte, frameHeaderBytes)...)
	clear(f.records) // entries' data may be collected
	f.records = f.records[:0]
}

// fits reports whether a record with n bytes of data can be added.
func (f *frame) fits(n int) bool {
	size := len(f.buffer) + recordHeaderBytes + n
	if len(f.records) == 0 {
		return size <= f.capacity
	}
	return size <= f.capacity && size <= f.softLimit && len(f.records) < recordsPerFrameMax
}

// add appends a record that fits.
func (f *frame) add(r record) {
	start := len(f.buffer)
	offset := f.header.offset + uint64(start)
	var h [recordHeaderBytes]byte
	h[0], h[1] = byte(r.kind), r.entryKind
	binary.LittleEndian.PutUint32(h[4:], r.group)
	binary.LittleEndian.PutUint64(h[8:], r.index)
	binary.LittleEndian.PutUint64(h[16:], r.term)
	binary.LittleEndian.PutUint64(h[24:], uint64(r.appendedAt))
	binary.LittleEndian.PutUint32(h[32:], uint32(len(r.data)))
	f.buffer = append(f.buffer, h[:]...)
	data, length := f.copyData(r), int64(len(r.data))
	own := checksum.Combine(recordHeaderCRC(f.salt, f.header.segment, offset, h[:]), data, length)
	binary.LittleEndian.PutUint32(f.buffer[start+36:], own)
	head := crc32.Update(f.header.payloadCRC, castagnoli, f.buffer[start:start+recordHeaderBytes])
	f.header.payloadCRC = checksum.Combine(head, data, length)
	at := position{segment: f.header.segment, offset: uint32(offset), length: uint32(len(r.data))}
	f.records = append(f.records, placedRecord{record: r, at: at})
}

// copyData appends a record's data to the buffer and returns the CRC of the data alone, from which the CRCs of the
// record and of the frame are combined. If the record does not bring that CRC, it is computed piece by piece during the
// copy, so that a large entry is read from memory only once.
func (f *frame) copyData(r record) (crc uint32) {
	if r.checksum != 0 {
		f.buffer = append(f.buffer, r.data...)
		return r.checksum
	}
	f.buffer = slices.Grow(f.buffer, len(r.data))
	for piece := range slices.Chunk(r.data, copyChunkBytes) {
		crc = crc32.Update(crc, castagnoli, piece)
		f.buffer = append(f.buffer, piece...)
	}
	return crc
}

// finish returns the frame's bytes, whole blocks, and the CRC of its header. They are valid until the next begin.
func (f *frame) finish() ([]byte, uint32) {
	h := f.buffer[:frameHeaderBytes]
	binary.LittleEndian.PutUint32(h[0:], frameMagic)
	binary.LittleEndian.PutUint16(h[4:], formatVersion)
	binary.LittleEndian.PutUint16(h[6:], uint16(len(f.records)))
	binary.LittleEndian.PutUint64(h[8:], f.header.segment)
	binary.LittleEndian.PutUint64(h[16:], f.header.offset)
	binary.LittleEndian.PutUint64(h[24:], f.header.sequence)
	binary.LittleEndian.PutUint32(h[32:], f.header.previousCRC)
	binary.LittleEndian.PutUint32(h[36:], uint32(len(f.buffer)-frameHeaderBytes))
	binary.LittleEndian.PutUint32(h[40:], f.header.payloadCRC)
	own := crc32.Update(f.salt, castagnoli, h[:44])
	binary.LittleEndian.PutUint32(h[44:], own)
	var zeros [blockBytes]byte
	f.buffer = append(f.buffer, zeros[:alignUp(len(f.buffer))-len(f.buffer)]...)
	return f.buffer, own
}
