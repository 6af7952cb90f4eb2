package queue

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"chasqui/node/checksum"
	"chasqui/node/msgpack"
)

// This file frames a snapshot. A snapshot is a stream of records (snapshot.go), cut into chunks that each have a
// checksum. The reader verifies the checksum of a chunk before it uses its bytes or allocates memory for its records.
// The sizes below are in bytes.
//
//	header    magic "chqslot\n" (8) | version (4) | CRC (4) of these 12 bytes
//	chunk     length n > 0 (4) | n bytes of the record stream | CRC (4) of length and bytes
//	...
//	trailer   length 0 (4) | record count (8) | CRC (4) of the whole record stream | CRC (4) of these 16 bytes
//
// Numbers are little-endian, and CRC is CRC-32C. In the record stream, each record is preceded by its length as a
// varint, and may continue in the next chunk. A missing trailer is an error, and so are bytes after the trailer.
const (
	snapshotMagic = "chqslot\n"
	// snapshotVersion is the version that is written. Versions from oldestSnapshotVersion on are read; snapshot.go
	// says what the older ones lack.
	snapshotVersion       = 6
	oldestSnapshotVersion = 1
	// chunkBytes is the size of every chunk but the last. chunkBytesMax is the largest size that a reader accepts.
	chunkBytes    = 256 << 10
	chunkBytesMax = 1 << 20
	// chunkLengthBytes is the size of a chunk's length field.
	chunkLengthBytes = 4
)

// ErrBadSnapshot means that a snapshot is truncated, damaged, or of a version that this release does not know.
var ErrBadSnapshot = errors.New("bad snapshot")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// chunkWriter writes a record stream as chunks. To avoid copies, it encodes each record directly into the buffer from
// which the chunks are written.
type chunkWriter struct {
	to io.Writer
	// stream begins with space for a chunk's length field. The part of the record stream that has not been written yet
	// follows.
	stream []byte
	// encoder encodes records into the memory of stream.
	encoder      *msgpack.Writer
	recordCount  uint64
	old          oldRules // some records depend on them
	streamCRC    uint32   // CRC of the record stream as far as it has been written
	bytesWritten int64
	err          error // the first error
}

// recordLengthBytes is the space that is reserved for a record's length, which is known only after the record is
// encoded. A varint of this size fits records of 128 bytes to 16 KiB. If the length needs fewer or more bytes, add
// shifts the record.
const recordLengthBytes = 2

// newChunkWriter writes the header. Errors of all writes are returned only by finish.
func newChunkWriter(to io.Writer) *chunkWriter {
	stream := make([]byte, chunkLengthBytes, chunkLengthBytes+2*chunkBytes)
	w := &chunkWriter{to: to, stream: stream, encoder: msgpack.NewWriter()}
	header := binary.LittleEndian.AppendUint32([]byte(snapshotMagic), snapshotVersion)
	w.write(appendCRC(header))
	return w
}

// add adds one record: its length as a varint, then the bytes that encode writes.
func (w *chunkWriter) add(encode func(*msgpack.Writer)) {
	if w.err != nil {
		return
	}
	at := len(w.stream)
	w.encoder.Reset(append(w.stream, make([]byte, recordLengthBytes)...))
	encode(w.encoder)
	size := w.encoder.Len() - at - recordLengthBytes

	var length [binary.MaxVarintLen64]byte
	n := binary.PutUvarint(length[:], uint64(size))
	w.stream = slices.Replace(w.encoder.Body(), at, at+recordLengthBytes, length[:n]...)
	w.recordCount++
	if len(w.stream) >= chunkLengthBytes+chunkBytes {
		w.writeFull()
	}
}

// writeFull writes all full chunks, and moves the remaining bytes to the front of the buffer.
func (w *chunkWriter) writeFull() {
	const size = chunkLengthBytes + chunkBytes
	start := 0
	for len(w.stream)-start >= size {
		// Each chunk needs space for its length field before its data. The first chunk has that space at the front of the
		// buffer. Each later chunk uses the last bytes of the previous chunk, which is already written.
		w.writeChunk(w.stream[start : start+size])
		start += chunkBytes
	}
	w.stream = append(w.stream[:chunkLengthBytes], w.stream[start+chunkLengthBytes:]...)
}

// writeChunk fills in the length field at the start of chunk, and writes the chunk and its CRC.
func (w *chunkWriter) writeChunk(chunk []byte) {
	data := chunk[chunkLengthBytes:]
	binary.LittleEndian.PutUint32(chunk, uint32(len(data)))
	// The data is checksummed only once. Both the stream's CRC and the chunk's CRC are combined from that sum.
	size := int64(len(data))
	dataSum := crc32.Checksum(data, castagnoli)
	w.streamCRC = checksum.Combine(w.streamCRC, dataSum, size)
	chunkSum := checksum.Combine(crc32.Checksum(chunk[:chunkLengthBytes], castagnoli), dataSum, size)
	w.write(chunk)
	w.write(binary.LittleEndian.AppendUint32(nil, chunkSum))
}

// finish writes the rest of the stream and the trailer. It returns the number of bytes written and the first error.
func (w *chunkWriter) finish() (int64, error) {
	if len(w.stream) > chunkLengthBytes {
		w.writeChunk(w.stream)
	}
	w.encoder.Discard()
	trailer := binary.LittleEndian.AppendUint32(nil, 0)
	trailer = binary.LittleEndian.AppendUint64(trailer, w.recordCount)
	trailer = binary.LittleEndian.AppendUint32(trailer, w.streamCRC)
	w.write(appendCRC(trailer))
	return w.bytesWritten, w.err
}

func (w *chunkWriter) write(data []byte) {
	if w.err != nil {
		return
	}
	n, err := w.to.Write(data)
	w.bytesWritten += int64(n)
	if err != nil {
		w.err = fmt.Errorf("writing snapshot after %d bytes: %w", w.bytesWritten, err)
	}
}

func appendCRC(data []byte) []byte {
	return binary.LittleEndian.AppendUint32(data, crc32.Checksum(data, castagnoli))
}

// chunkReader reads what chunkWriter wrote.
type chunkReader struct {
	from io.Reader
	// rest is the part of the current chunk that has not been read yet. The chunk is in buffer.
	rest, buffer []byte
	// joined is the memory in which a record that spans several chunks is put together.
	joined      []byte
	recordCount uint64
	streamCRC   uint32 // CRC of the record stream as far as it has been read
	ended       bool   // the trailer has been read
}

// newChunkReader reads and checks the header.
func newChunkReader(from io.Reader) (*chunkReader, error) {
	r := &chunkReader{from: from}
	header, _, err := r.readChecked(nil, len(snapshotMagic)+4, "header")
	if err != nil {
		return nil, err
	}
	if magic := string(header[:len(snapshotMagic)]); magic != snapshotMagic {
		return nil, fmt.Errorf("%w: begins with %q, not %q", ErrBadSnapshot, magic, snapshotMagic)
	}
	version := binary.LittleEndian.Uint32(header[len(snapshotMagic):])
	if version < oldestSnapshotVersion || version > snapshotVersion {
		return nil, fmt.Errorf("%w: version %d, this binary reads versions %d to %d", ErrBadSnapshot, version,
			oldestSnapshotVersion, snapshotVersion)
	}
	return r, nil
}

// next returns the next record, which must have at most maxBytes, or io.EOF after a valid trailer. The record is valid
// until the next call.
func (r *chunkReader) next(maxBytes int) ([]byte, error) {
	if len(r.rest) == 0 {
		if err := r.fill(); err != nil {
			return nil, err
		}
		if r.ended {
			return nil, io.EOF
		}
	}
	size, err := r.length()
	if err != nil {
		return nil, err
	}
	if size > uint64(maxBytes) {
		return nil, fmt.Errorf("%w: record %d of %d bytes, at most %d", ErrBadSnapshot, r.recordCount, size, maxBytes)
	}
	var record []byte
	if size <= uint64(len(r.rest)) {
		record = r.rest[:size]
		r.rest = r.rest[size:]
	} else {
		r.joined = slices.Grow(r.joined[:0], int(size))[:size]
		record = r.joined
		if err := r.read(record); err != nil {
			return nil, err
		}
	}
	r.recordCount++
	return record, nil
}

// length reads a record's length. Its bytes may be spread over two chunks.
func (r *chunkReader) length() (uint64, error) {
	var encoded [binary.MaxVarintLen64]byte
	for i := range encoded {
		if err := r.read(encoded[i : i+1]); err != nil {
			return 0, err
		}
		if encoded[i] < 0x80 { // the last byte of a varint
			if size, n := binary.Uvarint(encoded[:i+1]); n > 0 {
				return size, nil
			}
			break
		}
	}
	return 0, fmt.Errorf("%w: record %d has a length of more than 64 bits", ErrBadSnapshot, r.recordCount)
}

// read fills data from the record stream.
func (r *chunkReader) read(data []byte) error {
	for len(data) > 0 {
		if len(r.rest) == 0 {
			if err := r.fill(); err != nil {
				return err
			}
			if r.ended {
				return fmt.Errorf("%w: the stream ends inside record %d", ErrBadSnapshot, r.recordCount)
			}
		}
		n := copy(data, r.rest)
		data = data[n:]
		r.rest = r.rest[n:]
	}
	return nil
}

// fill reads and checks the next chunk, or the trailer.
func (r *chunkReader) fill() error {
	var length [chunkLengthBytes]byte
	if _, err := io.ReadFull(r.from, length[:]); err != nil {
		return fmt.Errorf("%w: truncated after %d records: %w", ErrBadSnapshot, r.recordCount, err)
	}
	size := binary.LittleEndian.Uint32(length[:])
	if size == 0 {
		return r.finish(length[:])
	}
	if size > chunkBytesMax {
		return fmt.Errorf("%w: chunk of %d bytes, at most %d", ErrBadSnapshot, size, chunkBytesMax)
	}
	chunk, sum, err := r.readChecked(length[:], int(size), "chunk")
	if err != nil {
		return err
	}
	r.rest = chunk
	r.streamCRC = checksum.Combine(r.streamCRC, sum, int64(size))
	return nil
}

// finish reads and checks the rest of the trailer, whose length field has been read.
func (r *chunkReader) finish(length []byte) error {
	trailer, _, err := r.readChecked(length, 12, "trailer") // the record count (8) and the stream's CRC (4)
	if err != nil {
		return err
	}
	if records := binary.LittleEndian.Uint64(trailer); records != r.recordCount {
		return fmt.Errorf("%w: %d records, the trailer says %d", ErrBadSnapshot, r.recordCount, records)
	}
	if total := binary.LittleEndian.Uint32(trailer[8:]); total != r.streamCRC {
		return fmt.Errorf("%w: record stream has CRC %08x, the trailer says %08x", ErrBadSnapshot, r.streamCRC, total)
	}
	var after [1]byte
	if _, err := io.ReadFull(r.from, after[:]); !errors.Is(err, io.EOF) {
		if err == nil {
			return fmt.Errorf("%w: bytes after the trailer", ErrBadSnapshot)
		}
		return fmt.Errorf("reading the end of a snapshot: %w", err)
	}
	r.ended = true
	return nil
}

// readChecked reads size bytes, and checks the CRC that follows them. prefix has bytes that the caller has already
// read, and that the CRC covers too. The parameter what names the bytes in errors.
//
// It returns the bytes, which are valid until the next call, and the CRC of these bytes alone.
func (r *chunkReader) readChecked(prefix []byte, size int, what string) ([]byte, uint32, error) {
	if cap(r.buffer) < size+4 {
		r.buffer = make([]byte, size+4)
	}
	data := r.buffer[:size+4]
	if _, err := io.ReadFull(r.from, data); err != nil {
		return nil, 0, fmt.Errorf("%w: truncated in a %s after %d records: %w", ErrBadSnapshot, what, r.recordCount, err)
	}
	dataSum := crc32.Checksum(data[:size], castagnoli)
	sum := checksum.Combine(crc32.Checksum(prefix, castagnoli), dataSum, int64(size))
	if want := binary.LittleEndian.Uint32(data[size:]); sum != want {
		return nil, 0, fmt.Errorf("%w: %s after %d records has CRC %08x, want %08x", ErrBadSnapshot, what,
			r.recordCount, sum, want)
	}
	return data[:size], dataSum, nil
}
