package filler

import (
	"testing"

	"github.com/klauspost/compress/s2"
	"github.com/stretchr/testify/require"
)

func TestTextHasItsLengthAndDoesNotShrink(t *testing.T) {
	for _, length := range []int{0, 1, 2, 3, 4, 5, 1023, 1 << 20} {
		text := Text(length)
		require.Len(t, text, length)
		require.Regexp(t, `^[\w-]*$`, text)
		//lint:ignore SA1019 frontends compress with this function
		require.GreaterOrEqual(t, len(s2.Encode(nil, []byte(text))), length*99/100)
	}
}
