package nodetest

import (
	"io"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node"
)

func TestAHostInMemoryConforms(t *testing.T) {
	TestHost(t, func(t *testing.T) node.Host { return MemoryHost(t, "host", new(MemoryNetwork)) })
}

func TestVirtualTimeGoesOnWhileAConnectionWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, _ := connect(t, MemoryHost(t, "host", new(MemoryNetwork)))
		began := time.Now()
		require.NoError(t, here.SetReadDeadline(began.Add(time.Hour)))
		require.NoError(t, here.SetWriteDeadline(began.Add(2*time.Hour)))
		_, err := here.Read(make([]byte, 1))
		require.Error(t, err)
		require.Equal(t, time.Hour, time.Since(began))
		n, err := here.Write(make([]byte, 2*bufferBytes))
		require.Error(t, err)
		require.Equal(t, bufferBytes, n)
		require.Equal(t, 2*time.Hour, time.Since(began))
	})
}

func TestAConnectionInMemoryEndsAsWithTCP(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := connect(t, MemoryHost(t, "host", new(MemoryNetwork)))
		require.NoError(t, here.(interface{ CloseWrite() error }).CloseWrite())
		_, err := there.Read(make([]byte, 1))
		require.Equal(t, io.EOF, err)
		exchange(t, there, here, "the other direction is open")
		require.NoError(t, here.Close())
		_, err = there.Write([]byte("lost"))
		require.NoError(t, err)
		_, err = there.Write([]byte("refused"))
		require.ErrorIs(t, err, syscall.EPIPE)
		require.ErrorIs(t, here.Close(), net.ErrClosed)
	})
}
