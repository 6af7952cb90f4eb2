package frontend

import (
	"bytes"
	"io"
	"math/bits"
	"slices"
	"sync"
)

const (
	// pieceBytes is how much of a body is read into one buffer. Ten messages of 1 KiB fit, and are not copied again.
	pieceBytes = 16 << 10
	// Buffers of answers are kept by size, so that a small answer does not hold a large buffer. The first class ends at
	// firstClassBytes, and each further class at twice the size.
	firstClassBytes, responseClasses = 64 << 10, 5
)

// buffers keeps memory for reuse. New memory must be cleared and collected, which costs more than filling it.
type buffers struct {
	pieces    sync.Pool                  // of *[pieceBytes]byte
	responses [responseClasses]sync.Pool // of *responseBuffer
}

// read reads up to size bytes. It takes pieces as bytes arrive, so an incomplete body uses little more memory than the
// client has sent. The error may be io.EOF.
func (b *buffers) read(r io.Reader, size int) (pieces [][]byte, have int, err error) {
	for have < size && err == nil {
		var piece []byte
		if size <= pieceBytes {
			piece = make([]byte, size)
		} else if kept, ok := b.pieces.Get().(*[pieceBytes]byte); ok {
			piece = kept[:min(size-have, pieceBytes)]
		} else {
			piece = make([]byte, min(size-have, pieceBytes), pieceBytes)
		}
		n := 0
		for n < len(piece) && err == nil {
			var read int
			read, err = r.Read(piece[n:])
			n += read
		}
		pieces, have = append(pieces, piece[:n]), have+n
	}
	return pieces, have, err
}

// join returns the result of read in memory that belongs to the caller, and takes the pieces back.
func (b *buffers) join(pieces [][]byte) []byte {
	if len(pieces) == 1 && cap(pieces[0]) == len(pieces[0]) {
		return pieces[0]
	}
	body := bytes.Join(pieces, nil) // unlike slices.Concat, it does not clear the memory first
	for _, piece := range pieces {
		if cap(piece) == pieceBytes {
			b.pieces.Put((*[pieceBytes]byte)(piece[:pieceBytes]))
		}
	}
	return body
}

// responseBuffer holds an encoded response.
type responseBuffer struct{ bytes []byte }

func responseClass(size int) int { return bits.Len(uint(max(0, size-1) / firstClassBytes)) }

// response returns an empty buffer with room for so many bytes.
func (b *buffers) response(size int) *responseBuffer {
	var buffer *responseBuffer
	if class := responseClass(size); class < responseClasses {
		buffer, _ = b.responses[class].Get().(*responseBuffer) // nil if the pool is empty
	}
	if buffer == nil || cap(buffer.bytes) < size {
		return &responseBuffer{slices.Grow([]byte(nil), size)}
	}
	buffer.bytes = buffer.bytes[:0]
	return buffer
}

func (b *buffers) releaseResponse(buffer *responseBuffer) {
	if class := responseClass(cap(buffer.bytes)); class < responseClasses {
		b.responses[class].Put(buffer)
	}
}
