package wal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
)

// get returns an entry from the cache or from disk. If the disk does not return the entry as it was written, the
// journal is poisoned: other replicas may count on this entry, and raft would panic or go on without it.
func (j *Journal) get(group uint32, index uint64) (Entry, error) {
	for {
		entry, at, segment, err := j.locate(group, index)
		if err != nil || segment == nil {
			return entry, err
		}
		entry, err = j.readEntry(segment, group, index, at)
		if err == nil {
			return entry, nil
		}
		// While the lock was not held the entry may have been removed or copied forward, and its segment recycled;
		// then what was read proves nothing. If it still lies there, it is damaged.
		_, again, _, gone := j.locate(group, index)
		if gone != nil {
			return Entry{}, gone
		}
		if again == at {
			j.poison(err)
			return Entry{}, err
		}
	}
}

// locate returns a cached entry, or else (segment is not nil) where to read it.
func (j *Journal) locate(group uint32, index uint64) (Entry, position, *segment, error) {
	j.mu.RLock()
	defer j.mu.RUnlock()
	g := j.index.groups[group]
	if g == nil {
		return Entry{}, position{}, nil, fmt.Errorf("group %d: %w: %d, the group is empty", group, ErrNotFound, index)
	}
	at, ok := g.find(index)
	if !ok || at.segment == 0 {
		return Entry{}, position{}, nil, fmt.Errorf("group %d: %w: %d, the group holds %d to %d", group, ErrNotFound, index,
			g.first, g.last())
	}
	if entry, ok := j.index.cache.find(g, index); ok {
		return entry, at, nil, nil
	}
	return Entry{}, at, j.files[at.segment], nil
}

// readEntry reads and verifies one entry at a position.
func (j *Journal) readEntry(s *segment, group uint32, index uint64, at position) (Entry, error) {
	b := make([]byte, recordHeaderBytes+int(at.length))
	if _, err := s.file.ReadAt(b, int64(at.offset)); err != nil && !errors.Is(err, io.EOF) {
		return Entry{}, fmt.Errorf("read entry %d of group %d from %s at %d: %w", index, group, s.name, at.offset, err)
	}
	r, err := decodeRecord(j.salt, s.id, uint64(at.offset), b)
	if err != nil {
		return Entry{}, &CorruptionError{File: s.name, Offset: int64(at.offset), Reason: err.Error()}
	}
	if r.group != group || r.index != index || r.kind != kindEntry && r.kind != kindRelocated || len(r.data) !=
		int(at.length) {
		return Entry{}, &CorruptionError{File: s.name, Offset: int64(at.offset), Reason: fmt.Sprintf(
			"found record of kind %d, group %d, index %d, %d bytes; want entry %d of group %d, %d bytes",
			r.kind, r.group, r.index, len(r.data), index, group, at.length)}
	}
	return r.entry(), nil
}

// decodeFrameHeader reads a frame header that must belong at the given place. The error says what is wrong; it is nil
// only if every field is what a writer of this journal wrote there.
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
	switch magic, version := binary.LittleEndian.Uint32(b), binary.LittleEndian.Uint16(b[4:]); {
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

// looksLikeFrame reports whether b claims to be a frame of this place, whatever its CRC. It is for journals whose id is
// lost, so that no CRC can be checked.
func looksLikeFrame(segment, offset uint64, b []byte) bool {
	return len(b) >= frameHeaderBytes && binary.LittleEndian.Uint32(b) == frameMagic &&
		binary.LittleEndian.Uint64(b[8:]) == segment && binary.LittleEndian.Uint64(b[16:]) == offset
}

// verify checks the bytes of a frame's records against its header.
func (h frameHeader) verify(salt uint32, payload []byte) error {
	if crc := crc32.Update(salt, castagnoli, payload); crc != h.payloadCRC {
		return fmt.Errorf("frame %d: CRC of its records is %#x, want %#x", h.sequence, crc, h.payloadCRC)
	}
	return nil
}

// bytes returns how many bytes of its segment the frame takes.
func (h frameHeader) bytes() int64 { return alignUp(frameHeaderBytes + int64(h.length)) }

// decodeRecords passes each record of a verified frame to visit. data aliases payload.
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
		return fmt.Errorf("frame %d: %d bytes behind its last record", h.sequence, len(payload))
	}
	return nil
}

// decodeRecord reads the record at the beginning of b, which lies at offset of the segment. If only its checksum is
// wrong, it comes with the error.
func decodeRecord(salt uint32, segment, offset uint64, b []byte) (record, error) {
	if len(b) < recordHeaderBytes {
		return record{}, fmt.Errorf("record at offset %d is cut after %d bytes", offset, len(b))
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

// recordCRC covers the place of a record and everything in it but the CRC itself.
func recordCRC(salt uint32, segment, offset uint64, header, data []byte) uint32 {
	return crc32.Update(recordHeaderCRC(salt, segment, offset, header), castagnoli, data)
}
