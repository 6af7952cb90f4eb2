package secure

import (
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestAConnectionOfAHostWithItselfEndsWhole(t *testing.T) {
	near, far := net.Pipe()
	copied, reader := net.Pipe()
	end := ownEnd{near, "host:1"}
	require.Equal(t, "self", end.RemoteAddr().Network())
	go func() {
		_, err := io.WriteString(end, "all")
		assert.NoError(t, err)
		assert.NoError(t, end.CloseWrite())
	}()
	go func() {
		assert.NoError(t, new(Network).Copy(copied, far, func() {}))
		assert.NoError(t, copied.Close())
	}()
	text, err := io.ReadAll(reader)
	require.NoError(t, err)
	require.Equal(t, "all", string(text))
}
