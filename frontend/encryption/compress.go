package encryption

import (
	"slices"
	"sync"

	"github.com/klauspost/compress/s2"
)

// A body is sent to three hosts and written twice on each, and nothing can compress it once it is encrypted. So the
// frontend compresses it first, as an S2 block.
//
// The length of a ciphertext then depends on the content. Someone who can add text to a body that has a secret, and who
// sees these lengths, can guess the secret. So each body is compressed alone, without its attributes, and never in a
// queue with a KMS key of its own.

const (
	// compressBytesMin is the size of the smallest body that is compressed.
	compressBytesMin = 512
	// A body stays as it is, unless compression saves at least 1/savedPartsMax of it.
	savedPartsMax = 8
	// expandedBytesMax is the size of the largest body that is compressed, which is the largest that SQS allows.
	expandedBytesMax = 1 << 20
)

// compressBuffers holds values of type *[]byte.
var compressBuffers = sync.Pool{New: func() any { return new([]byte) }}

// compress passes the compressed body to seal, which must not keep it, and returns seal's result. It returns nil if the
// body is not worth compressing. plainBytes is the size that would be stored otherwise.
func compress(body []byte, plainBytes int, seal func(compressed []byte) []byte) []byte {
	if len(body) < compressBytesMin || len(body) > expandedBytesMax {
		return nil
	}
	buffer := compressBuffers.Get().(*[]byte)
	defer compressBuffers.Put(buffer)
	*buffer = slices.Grow((*buffer)[:0], s2.MaxEncodedLen(len(body)))
	//lint:ignore SA1019 S2 is a stored format, and the Snappy encoder shrinks no body below a twentieth
	compressed := s2.Encode(*buffer, body)
	if len(compressed) > plainBytes-plainBytes/savedPartsMax {
		return nil
	}
	return seal(compressed)
}

// expand returns the body that compress has compressed.
func expand(compressed []byte) ([]byte, error) {
	size, err := s2.DecodedLen(compressed)
	if err != nil || size > expandedBytesMax {
		return nil, errDamaged
	}
	body, err := s2.Decode(nil, compressed)
	if err != nil {
		return nil, errDamaged
	}
	return body, nil
}
