package segmentstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"path"
	"slices"
	"strconv"
	"strings"

	"chasqui/backend/queue"
	"chasqui/node"
)

const (
	magic      = "chqruns1"
	entryBytes = 48
	// tableEntries is how many segments a file can have, and tableBytes where the first of them lies.
	tableEntries = 1365
	tableBytes   = len(magic) + tableEntries*entryBytes
	nameSuffix   = ".runs"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// entry is what the table of a file says of a segment.
type entry struct {
	id     queue.SegmentID
	size   int
	sum    uint64
	offset int64
	// tableOffset is where the entry itself lies in the file.
	tableOffset int64
	// cut says that the file ends before the segment does.
	cut bool
}

func (e *entry) encode() []byte {
	b := binary.LittleEndian.AppendUint64(make([]byte, 0, entryBytes), e.id.Partition.Queue)
	b = binary.LittleEndian.AppendUint32(b, uint32(e.id.Partition.Partition))
	b = binary.LittleEndian.AppendUint32(b, uint32(e.size))
	b = binary.LittleEndian.AppendUint64(b, e.id.Number)
	b = binary.LittleEndian.AppendUint64(b, e.sum)
	b = binary.LittleEndian.AppendUint64(b, uint64(e.offset))
	b = binary.LittleEndian.AppendUint32(b, 0)
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// decodeEntry returns false for what is no entry.
func decodeEntry(b []byte) (e entry, ok bool) {
	if binary.LittleEndian.Uint32(b[entryBytes-4:]) != crc32.Checksum(b[:entryBytes-4], castagnoli) {
		return entry{}, false
	}
	e.id.Partition.Queue, e.id.Partition.Partition = binary.LittleEndian.Uint64(b),
		uint16(binary.LittleEndian.Uint32(b[8:]))
	e.size, e.id.Number = int(binary.LittleEndian.Uint32(b[12:])), binary.LittleEndian.Uint64(b[16:])
	e.sum, e.offset = binary.LittleEndian.Uint64(b[24:]), int64(binary.LittleEndian.Uint64(b[32:]))
	return e, true
}

func fileName(number uint64) string { return fmt.Sprintf("%016x%s", number, nameSuffix) }

// fileNumber returns false for the names of other files.
func fileNumber(name string) (uint64, bool) {
	digits, ok := strings.CutSuffix(name, nameSuffix)
	number, err := strconv.ParseUint(digits, 16, 64)
	return number, ok && err == nil
}

// readTable returns the entries of a file. It returns none, and no error, for a file that a crash has left without a
// beginning. damaged is how many entries cannot be read. The error wraps node.ErrDamaged if the file has no table.
func readTable(disk node.Disk, name string) (entries []entry, damaged int, err error) {
	file, err := disk.Open(name)
	if err != nil {
		return nil, 0, err
	}
	defer file.Close()
	table := make([]byte, tableBytes)
	n, err := file.ReadAt(table, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, 0, fmt.Errorf("read the table of %s: %w", name, err)
	}
	table = table[:n]
	if n < len(magic) || isZero(table[:len(magic)]) {
		return nil, 0, nil
	}
	size, err := file.Size()
	if err != nil {
		return nil, 0, fmt.Errorf("read the size of %s: %w", name, err)
	}
	for at := len(magic); at+entryBytes <= len(table); at += entryBytes {
		if e, ok := decodeEntry(table[at:]); ok {
			e.tableOffset = int64(at)
			e.cut = e.offset+int64(e.size) > size
			entries = append(entries, e)
		} else if !isZero(table[at : at+entryBytes]) {
			damaged++
		}
	}
	if len(entries) == 0 && string(table[:len(magic)]) != magic {
		return nil, 0, fmt.Errorf("%w: %s does not begin with %s", node.ErrDamaged, name, magic)
	}
	return entries, damaged, nil
}

// Stored says where a segment lies in a file.
type Stored struct {
	Segment queue.SegmentID
	Sum     uint64
	Offset  int64
	Size    int
}

// List returns the segments in a file of a segment store. It is for those who look at a disk from outside.
func List(disk node.Disk, name string) ([]Stored, error) {
	entries, _, err := readTable(disk, name)
	segments := make([]Stored, len(entries))
	for i, e := range entries {
		segments[i] = Stored{Segment: e.id, Sum: e.sum, Offset: e.offset, Size: e.size}
	}
	return segments, err
}

// IsFile reports whether name is the name of a segment store's file.
func IsFile(name string) bool {
	_, ok := fileNumber(path.Base(name))
	return ok
}

func isZero(b []byte) bool { return !slices.ContainsFunc(b, func(c byte) bool { return c != 0 }) }

// writer fills a file.
type writer struct {
	number  uint64
	file    node.File
	entries int
	end     int64
}

// create makes a new file. It has no name that lasts before its first segment is there.
func create(disk node.Disk, dir string, number uint64) (*writer, error) {
	file, err := disk.Create(path.Join(dir, fileName(number)))
	if err != nil {
		return nil, err
	}
	if _, err := file.WriteAt([]byte(magic), 0); err != nil {
		return nil, errors.Join(err, file.Close(), disk.Remove(path.Join(dir, fileName(number))))
	}
	return &writer{number: number, file: file, end: int64(tableBytes)}, nil
}

// write adds a segment. After an error the next one takes its place.
func (w *writer) write(segment *queue.Segment) (entry, error) {
	e := entry{id: segment.ID, size: segment.Size, sum: segment.Sum, offset: w.end}
	e.tableOffset = int64(len(magic) + w.entries*entryBytes)
	if _, err := w.file.WriteAt(segment.Records, e.offset); err != nil {
		return e, err
	}
	if _, err := w.file.WriteAt(e.encode(), e.tableOffset); err != nil {
		return e, err
	}
	w.entries++
	w.end += int64(e.size)
	return e, nil
}
