package frontend

import (
	"bytes"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"
)

func TestABodyIsNotChangedByLaterBodies(t *testing.T) {
	var b buffers
	var sent, got [][]byte
	for _, size := range []int{0, 1, 5 * pieceBytes, pieceBytes - 1, pieceBytes, pieceBytes + 1, 2 * pieceBytes} {
		for _, expected := range []int{size, 1 << 20} { // the size of a chunked body is not known
			body := bytes.Repeat([]byte{byte(len(sent)), 1, 2}, size)[:size]
			pieces, have, _ := b.read(iotest.HalfReader(bytes.NewReader(body)), expected) // it may end with io.EOF
			require.Equal(t, size, have)
			sent, got = append(sent, body), append(got, b.join(pieces))
		}
	}
	for i := range sent {
		require.True(t, bytes.Equal(sent[i], got[i]), "a body of %d bytes", len(sent[i]))
	}
}

func TestASmallAnswerHoldsNoLargeBuffer(t *testing.T) {
	var b buffers
	for _, size := range []int{10 << 20, 1 << 20, 300 << 10, 100 << 10, 120 << 10, 1000, 0} {
		buffer := b.response(size)
		require.Empty(t, buffer.bytes)
		require.GreaterOrEqual(t, cap(buffer.bytes), size)
		require.LessOrEqual(t, cap(buffer.bytes), max(2*size, firstClassBytes))
		buffer.bytes = buffer.bytes[:size]
		b.releaseResponse(buffer)
	}
}
