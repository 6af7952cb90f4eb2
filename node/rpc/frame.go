package rpc

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"

	"chasqui/node/checksum"
	"chasqui/node/level"
)

// This file defines the wire format.
//
// A connection starts with a hello of 8 bytes from the client. The server responds with its own hello. The client sends
// nothing more until it has received a valid hello, so a rejected connection has certainly not carried a request.
//
//	 0                        6         7          8
//	+------------------------+---------+----------+
//	| "chqRP2"               | earlier | newest   |
//	+------------------------+---------+----------+
//
// The binary supports the levels (protocol versions, see package level) from "newest" minus "earlier" up to "newest".
// The two ends must have a level in common. Binaries that predate levels send "chqRPC" instead of "chqRP2", and are
// rejected.
//
// After the hello, each direction is a sequence of frames. Integers are big-endian. The length counts the bytes after
// the length field. The CRC-32C covers the whole frame except the CRC field. It is needed in addition to TCP's
// checksum, because network cards and memory do corrupt data.
//
//	 0        4      5            13       15              19       23
//	+--------+------+------------+--------+---------------+--------+---------------+
//	| length | type | request id | method | remaining ms  | crc32c | body ...      |
//	+--------+------+------------+--------+---------------+--------+---------------+
//	  uint32   uint8  uint64       uint16   uint32          uint32
//
//	type       direction           method      remaining ms            body
//	request    client to server    the method  to the deadline, 0=none arguments
//	response   server to client    0           0                       result
//	error      server to client    the Code    0                       message, UTF-8
//	cancel     client to server    0           0                       none; the caller has abandoned that request
//	ping       both                0           0                       none; request id is 0
//	detailed   server to client    the Code    0                       an error with further fields (errorframe.go)
const (
	helloBytes  = 8
	headerBytes = 23
	// lengthBytes is the size of the length field, which the length does not count.
	lengthBytes = 4
	crcOffset   = 19
	// noDeadline is the value of "remaining ms" in a request without a deadline, and in all other frames.
	noDeadline = 0
	// initialBodyBytesMax is the most memory that is allocated for a body before any of its bytes have arrived. So a peer
	// cannot cause a huge allocation with a false length alone. The value holds a 1 MiB batch of Raft entries and its
	// header. Most traffic consists of such batches, and is therefore read without a copy.
	initialBodyBytesMax = 1<<20 + 64<<10
	// bodyGrowth is the factor by which the buffer of a longer body grows each time it is full. So a body of 8 MiB needs
	// only one such step.
	bodyGrowth = 8
)

type frameType uint8

const (
	frameRequest frameType = iota + 1
	frameResponse
	frameError
	frameCancel
	framePing
	frameDetailedError
)

var (
	helloMagic = []byte("chqRP2")
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

// frame is one frame as it was read.
type frame struct {
	kind        frameType
	id          uint64
	method      uint16
	remainingMS uint32
	body        []byte // not shared with any other frame; nil if empty
	bodyCRC     uint32 // its CRC-32C
}

// header is the first headerBytes bytes of a frame.
type header [headerBytes]byte

// Part is a part of a request's body.
type Part struct {
	Data []byte
	// Immutable guarantees that Data is never modified, not even after the call has returned. The client can then send
	// Data without copying it.
	Immutable bool
	// Checksum is the CRC-32C of Data, or 0 if the client should compute it. The client does not verify a given checksum.
	// If it is wrong, the server rejects the frame and closes the connection.
	Checksum uint32
}

// makeHeader returns the header, including the checksum, of a frame whose body is the concatenation of the parts.
func makeHeader(kind frameType, id uint64, method uint16, remainingMS uint32, body ...Part) header {
	var h header
	binary.BigEndian.PutUint32(h[0:], uint32(headerBytes-lengthBytes+totalBytes(body)))
	h[4] = byte(kind)
	binary.BigEndian.PutUint64(h[5:], id)
	binary.BigEndian.PutUint16(h[13:], method)
	binary.BigEndian.PutUint32(h[15:], remainingMS)
	binary.BigEndian.PutUint32(h[crcOffset:], frameChecksum(h[:], body...))
	return h
}

// frameChecksum returns the CRC of the header h up to its CRC field, followed by the body.
func frameChecksum(h []byte, body ...Part) uint32 {
	sum := crc32.Checksum(h[:crcOffset], castagnoli)
	for _, part := range body {
		if part.Checksum != 0 {
			sum = checksum.Combine(sum, part.Checksum, int64(len(part.Data)))
		} else {
			sum = crc32.Update(sum, castagnoli, part.Data)
		}
	}
	return sum
}

func totalBytes(parts []Part) int {
	n := 0
	for _, part := range parts {
		n += len(part.Data)
	}
	return n
}

// concatParts returns the concatenation of the parts, in a new slice.
func concatParts(parts []Part) []byte {
	body := make([]byte, 0, totalBytes(parts))
	for _, part := range parts {
		body = append(body, part.Data...)
	}
	return body
}

// readFrame reads the next frame. The error is errBadFrame if the bytes are not a valid frame, io.EOF if the stream
// ends between two frames, and io.ErrUnexpectedEOF if it ends inside a frame.
func readFrame(r *bufio.Reader, maxFrameBytes int) (frame, error) {
	head, err := r.Peek(headerBytes)
	if err != nil {
		if err == io.EOF && len(head) > 0 {
			err = io.ErrUnexpectedEOF
		}
		return frame{}, err
	}
	length := int64(binary.BigEndian.Uint32(head))
	f := frame{
		kind:        frameType(head[4]),
		id:          binary.BigEndian.Uint64(head[5:]),
		method:      binary.BigEndian.Uint16(head[13:]),
		remainingMS: binary.BigEndian.Uint32(head[15:]),
	}
	bodyBytes := length - (headerBytes - lengthBytes)
	switch {
	case bodyBytes < 0 || length+lengthBytes > int64(maxFrameBytes):
		return frame{}, fmt.Errorf("%w: length %d is not in [%d, %d]",
			errBadFrame, length, headerBytes-lengthBytes, maxFrameBytes-lengthBytes)
	case f.kind < frameRequest || f.kind > frameDetailedError:
		return frame{}, fmt.Errorf("%w: unknown type %d", errBadFrame, f.kind)
	case (f.kind == frameCancel || f.kind == framePing) && bodyBytes > 0:
		return frame{}, fmt.Errorf("%w: type %d with a body of %d bytes", errBadFrame, f.kind, bodyBytes)
	}

	want := binary.BigEndian.Uint32(head[crcOffset:])
	headerCRC := crc32.Checksum(head[:crcOffset], castagnoli)
	if _, err := r.Discard(headerBytes); err != nil { // invalidates head
		return frame{}, err
	}
	f.body, err = readBody(r, int(bodyBytes))
	if err != nil {
		return frame{}, err
	}
	// The body gets a CRC of its own, for Call.BodyChecksum. Combine derives the CRC of the whole frame from the two.
	f.bodyCRC = crc32.Checksum(f.body, castagnoli)
	if crc := checksum.Combine(headerCRC, f.bodyCRC, bodyBytes); crc != want {
		return frame{}, fmt.Errorf("%w: checksum is %08x, the frame says %08x", errBadFrame, crc, want)
	}
	return f, nil
}

// readBody reads n bytes into a new slice. A large slice grows in steps as the bytes arrive (see initialBodyBytesMax).
func readBody(r io.Reader, n int) ([]byte, error) {
	if n == 0 {
		return nil, nil
	}
	body := make([]byte, min(n, initialBodyBytesMax))
	for have := 0; ; {
		read, err := io.ReadFull(r, body[have:])
		have += read
		if err != nil {
			if err == io.EOF {
				err = io.ErrUnexpectedEOF
			}
			return nil, err
		}
		if have == n {
			return body, nil
		}
		grown := make([]byte, min(n, bodyGrowth*have))
		copy(grown, body)
		body = grown
	}
}

// hello returns the bytes that either end of a connection sends first.
func hello() []byte {
	ours := level.Supported()
	return append(bytes.Clone(helloMagic), byte(ours.Newest-ours.Oldest), byte(ours.Newest))
}

// readHello reads and checks the peer's hello, and returns the levels that the peer supports. The error is
// errForeignPeer if the peer speaks another protocol, and errVersion if the two binaries have no level in common. If
// the peer is the newer one, the error also wraps ErrTooOld.
func readHello(r io.Reader) (theirs level.Range, err error) {
	var got [helloBytes]byte
	if n, err := io.ReadFull(r, got[:]); err != nil {
		return theirs, fmt.Errorf("read hello: %d of %d bytes: %w", n, helloBytes, err)
	}
	if !bytes.Equal(got[:len(helloMagic)], helloMagic) {
		return theirs, fmt.Errorf("%w: it began with %q%s", errForeignPeer, got[:], guessProtocol(got[:]))
	}
	earlier := int(got[helloBytes-2])
	newest := int(got[helloBytes-1])
	theirs = level.Range{Oldest: newest - earlier, Newest: newest}
	if ours := level.Supported(); !ours.Overlaps(theirs) {
		err = fmt.Errorf("%w: theirs supports levels %d to %d, ours %d to %d", errVersion, theirs.Oldest,
			theirs.Newest, ours.Oldest, ours.Newest)
		if theirs.Newest > ours.Newest {
			return theirs, fmt.Errorf("%w (%w). %s", ErrTooOld, err, upgradeAdvice)
		}
		err = fmt.Errorf("%w. Only the last release can run beside this version: stop all hosts, and upgrade them "+
			"together", err)
		return theirs, err
	}
	return theirs, nil
}

// guessProtocol guesses from the first bytes of a connection which other protocol the peer speaks. It returns a hint to
// append to the error message, or "".
func guessProtocol(first []byte) string {
	for _, method := range []string{"GET ", "POST ", "PUT ", "HEAD ", "OPTIONS ", "DELETE ", "PRI * HT", "HTTP/1."} {
		if bytes.HasPrefix(first, []byte(method)) {
			return ", which is HTTP: is this the wrong port?"
		}
	}
	if first[0] == 0x16 && first[1] == 0x03 { // a TLS handshake record
		return ", which is TLS: is this the wrong port?"
	}
	if bytes.HasPrefix(first, []byte("chqRPC")) {
		return ", which is a version of chasqui that cannot work with this one: stop all hosts, then start them " +
			"all with one version"
	}
	return ""
}
