package wal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
)

// This file reads entries back from the journal (the write-ahead log), and decodes its on-disk format. A segment is a
// file of the journal, a frame is the data of one write, and a record is one entry or other change inside a frame.
// frame.go has the byte layout. Every CRC starts from salt, which is derived from the journal's random id.

// get returns an entry from the cache or from disk. If the disk does not return the entry as it was written, get
// poisons the journal, which terminates the host. Other replicas may rely on this copy of the entry, and hashicorp/raft
// would either panic or continue without it.
func (j *Journal) get(group uint32, index uint64) (Entry, error) {
	for {
		location, err := j.locate(group, index)
		if err != nil || location.isCached() {
			return location.cached, err
		}
		entry, err := j.readEntry(location.segment, group, index, location.at)
		if err == nil {
			return entry, nil
		}
		select {
		case <-j.closing: // Raft does not wait for all its readers when it stops, and a closed file is no damage
			return Entry{}, ErrClosed
		default:
		}
		// The read held no lock. Meanwhile the entry may have been removed or copied to a newer segment, and its old segment
		// may have been recycled. So the failure proves damage only if the entry still has the same position.
		current, locateErr := j.locate(group, index)
		if locateErr != nil {
			return Entry{}, locateErr
		}
		if current.at == location.at {
			j.poison(err)
			return Entry{}, err
		}
	}
}

// entryLocation says where an entry can be read: in the cache, or in a segment.
type entryLocation struct {
	at      position
	segment *segment // nil if the entry is cached
	cached  Entry    // set only if the entry is cached
}

func (l entryLocation) isCached() bool { return l.segment == nil }

// locate looks an entry up in the index and the cache, without reading the disk.
func (j *Journal) locate(group uint32, index uint64) (entryLocation, error) {
	j.mu.RLock()
	defer j.mu.RUnlock()
	g := j.index.groups[group]
	if g == nil {
		return entryLocation{}, fmt.Errorf("group %d: %w: %d, the group is empty", group, ErrNotFound, index)
	}
	at, ok := g.find(index)
	if !ok || at.isHole() { // a hole is an entry that a damaged journal has lost
		return entryLocation{}, fmt.Errorf("group %d: %w: %d, the group holds %d to %d", group, ErrNotFound, index,
			g.first, g.last())
	}
	if entry, ok := j.index.cache.find(g, index); ok {
		return entryLocation{at: at, cached: entry}, nil
	}
	return entryLocation{at: at, segment: j.segmentByID[at.segment]}, nil
}

// readEntry reads and verifies one entry at a position.
func (j *Journal) readEntry(s *segment, group uint32, index uint64, at position) (Entry, error) {
	b := make([]byte, recordHeaderBytes+int(at.length))
	// A file that ends too early is not a read error. The missing bytes stay zero, and the CRC detects that.
	if _, err := s.file.ReadAt(b, int64(at.offset)); err != nil && !errors.Is(err, io.EOF) {
		return Entry{}, fmt.Errorf("read entry %d of group %d from %s at %d: %w", index, group, s.name, at.offset, err)
	}
	r, err := decodeRecord(j.salt, s.id, uint64(at.offset), b)
	if err != nil {
		return Entry{}, &CorruptionError{File: s.name, Offset: int64(at.offset), Reason: err.Error()}
	}
	isEntry := r.kind == kindEntry || r.kind == kindRelocated
	isWanted := r.group == group && r.index == index && len(r.data) == int(at.length)
	if !isEntry || !isWanted {
		reason := fmt.Sprintf("found record of kind %d, group %d, index %d, %d bytes; want entry %d of group %d, %d bytes",
			r.kind, r.group, r.index, len(r.data), index, group, at.length)
		return Entry{}, &CorruptionError{File: s.name, Offset: int64(at.offset), Reason: reason}
	}
	return r.entry(), nil
}

// decodeFrameHeader decodes the frame header in b, which was read at offset of the given segment. It returns an error
// unless this journal wrote exactly this header at exactly this position.
func decodeFrameHeader(salt uint32, segment, offset uint64, b []byte) (frameHeader, error) {
	if len(b) < frameHeaderBytes {
		return frameHeader{}, fmt.Errorf("frame header has %d bytes", len(b))
	}
	h := frameHeader{
		records:     binary.LittleEndian.Uint16(b[6:]),
		segment:     binary.LittleEndian.Uint64(b[8:]),
		offset:      binary.LittleEndian.Uint64(b[16:]),
		sequence:    binary.LittleEndian.Uint64(b[24:]),
		previousCRC: binary.LittleEndian.Uint32(b[32:]),
		length:      binary.LittleEndian.Uint32(b[36:]),
		payloadCRC:  binary.LittleEndian.Uint32(b[40:]),
		headerCRC:   binary.LittleEndian.Uint32(b[44:]),
	}
	magic := binary.LittleEndian.Uint32(b)
	version := binary.LittleEndian.Uint16(b[4:])
	switch {
	case magic != frameMagic:
		return h, fmt.Errorf("no frame begins here (magic %#x)", magic)
	case crc32.Update(salt, castagnoli, b[:44]) != h.headerCRC:
		return h, fmt.Errorf("frame header CRC %#x does not match", h.headerCRC)
	case version != formatVersion:
		return h, fmt.Errorf("frame format version %d, want %d", version, formatVersion)
	case h.segment != segment || h.offset != offset:
		return h, fmt.Errorf("frame belongs to segment %d offset %d", h.segment, h.offset)
	}
	return h, nil
}

// looksLikeFrame reports whether b begins with a frame's magic number and names the given segment and offset. It
// ignores the CRC. It is used when all segment headers are damaged, so that the journal's id and the salt are unknown.
func looksLikeFrame(segment, offset uint64, b []byte) bool {
	return len(b) >= frameHeaderBytes && binary.LittleEndian.Uint32(b) == frameMagic &&
		binary.LittleEndian.Uint64(b[8:]) == segment && binary.LittleEndian.Uint64(b[16:]) == offset
}

// verify checks payload, the encoded records of a frame, against the CRC in the frame's header.
func (h frameHeader) verify(salt uint32, payload []byte) error {
	if crc := crc32.Update(salt, castagnoli, payload); crc != h.payloadCRC {
		return fmt.Errorf("frame %d: CRC of its records is %#x, want %#x", h.sequence, crc, h.payloadCRC)
	}
	return nil
}

// bytes returns the size of the frame on disk, including its header and padding.
func (h frameHeader) bytes() int64 { return alignUp(frameHeaderBytes + int64(h.length)) }

// decodeRecords calls visit for each record of a verified frame. The data of the records aliases payload.
func decodeRecords(salt uint32, h frameHeader, payload []byte, visit func(r record, at position) error) error {
	offset := h.offset + frameHeaderBytes
	for range h.records {
		r, err := decodeRecord(salt, h.segment, offset, payload)
		if err != nil {
			return fmt.Errorf("frame %d: %w", h.sequence, err)
		}
		at := position{segment: h.segment, offset: uint32(offset), length: uint32(len(r.data))}
		if err := visit(r, at); err != nil {
			return fmt.Errorf("frame %d: %w", h.sequence, err)
		}
		payload = payload[recordHeaderBytes+len(r.data):]
		offset += uint64(recordHeaderBytes + len(r.data))
	}
	if len(payload) != 0 {
		return fmt.Errorf("frame %d: %d bytes after its last record", h.sequence, len(payload))
	}
	return nil
}

// decodeRecord decodes the record at the beginning of b, which was read at offset of the given segment. If only the CRC
// is wrong, it returns the decoded record together with the error.
func decodeRecord(salt uint32, segment, offset uint64, b []byte) (record, error) {
	if len(b) < recordHeaderBytes {
		return record{}, fmt.Errorf("record at offset %d is truncated after %d bytes", offset, len(b))
	}
	r := record{
		kind:       recordKind(b[0]),
		entryKind:  b[1],
		group:      binary.LittleEndian.Uint32(b[4:]),
		index:      binary.LittleEndian.Uint64(b[8:]),
		term:       binary.LittleEndian.Uint64(b[16:]),
		appendedAt: int64(binary.LittleEndian.Uint64(b[24:])),
	}
	length := int64(binary.LittleEndian.Uint32(b[32:]))
	if length > int64(len(b)-recordHeaderBytes) {
		return record{}, fmt.Errorf("record at offset %d: length %d, only %d bytes follow", offset, length,
			len(b)-recordHeaderBytes)
	}
	r.data = b[recordHeaderBytes : recordHeaderBytes+length]
	stored := binary.LittleEndian.Uint32(b[36:])
	if crc := recordCRC(salt, segment, offset, b, r.data); crc != stored {
		return r, fmt.Errorf("record at offset %d: CRC is %#x, want %#x", offset, crc, stored)
	}
	return r, nil
}

// recordCRC returns the CRC of a record. It covers the record's position, its data, and its header except the CRC
// field.
func recordCRC(salt uint32, segment, offset uint64, header, data []byte) uint32 {
	return crc32.Update(recordHeaderCRC(salt, segment, offset, header), castagnoli, data)
}
