package leaderless

import (
	"context"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node"
	"chasqui/node/nodetest"
)

const (
	// patience is the longest wait, in virtual time.
	patience = 30 * time.Second
	// delayMax is the longest time that bytes take from one host to another.
	delayMax = 2 * time.Millisecond
)

// newHost returns a host that reaches no other, for a test in virtual time.
func newHost(t *testing.T) node.Host {
	t.Helper()
	return nodetest.MemoryHost(t, "host", new(nodetest.MemoryNetwork))
}

// eventually lets virtual time pass until condition holds. It asks only while all other goroutines wait.
func eventually(t *testing.T, condition func() bool) {
	t.Helper()
	for began := time.Now(); ; time.Sleep(time.Millisecond) {
		synctest.Wait()
		if condition() {
			return
		}
		require.Less(t, time.Since(began), patience, "the condition does not hold")
	}
}

// slowNetwork delays the bytes of the connections that it dials, in both directions. Without delays all hosts would
// have each operation at the same moment, and a host that answers too early would not be found out.
type slowNetwork struct {
	node.Network
	delays *delays
}

func (n slowNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := n.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return slowConn{conn, n.delays}, nil
}

type slowConn struct {
	net.Conn
	delays *delays
}

func (c slowConn) Write(p []byte) (int, error) {
	time.Sleep(c.delays.next())
	return c.Conn.Write(p)
}

func (c slowConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		time.Sleep(c.delays.next())
	}
	return n, err
}

// delays is a sequence of times up to delayMax, the same in each run. The zero value is ready for use.
type delays struct {
	mu     sync.Mutex // guards random
	random rand.PCG
}

func (d *delays) next() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	return time.Duration(d.random.Uint64() % uint64(delayMax))
}
