package secure

import (
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node/nodetest"
)

type countedWrites struct {
	net.Conn
	writes int
}

func (c *countedWrites) Write(p []byte) (int, error) {
	c.writes++
	return c.Conn.Write(p)
}

func TestTheRecordsOfAWriteShareSystemCalls(t *testing.T) {
	near, far := connect(t, newParty(t, "alice"), newParty(t, "bob"))
	w := near.(*conn).stream.(*tlsStream).NetConn().(*wire)
	counted := &countedWrites{Conn: w.Conn}
	w.Conn = counted
	sent := make([]byte, 8*wireWriteBytes)
	_, _ = nodetest.RealHost(t).Random.Read(sent)
	for size, writes := range map[int]int{0: 0, 1: 1, tlsRecordBytes: 1, tlsRecordBytes + 1: 1, wireWriteBytes: 1,
		wireWriteBytes + 1: 2, len(sent): 8} {
		got, done := make([]byte, size), make(chan error, 1)
		go func() {
			_, err := io.ReadFull(far, got)
			done <- err
		}()
		counted.writes = 0
		n, err := near.Write(sent[:size])
		require.NoError(t, err)
		require.NoError(t, <-done)
		require.Equal(t, sent[:n], got)
		require.Equal(t, writes, counted.writes, "%d bytes", size)
	}
	require.NoError(t, near.Close())
	n, err := near.Write(sent)
	require.Error(t, err)
	require.Zero(t, n)
}
