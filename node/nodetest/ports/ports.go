// Package ports reserves loopback TCP ports for tests and benchmarks that need an address before its server starts,
// or an address on which nothing listens.
//
// It is not safe to listen on port 0, close the listener and keep the address: the kernel may give that port to the
// next listener or connection of any process. So this package takes ports from a range that the kernel does not assign,
// and claims each one by binding the UDP port of the same number. That leaves the TCP port free for the server,
// excludes all other users of this package, and ends with the process. A claim covers all loopback addresses.
package ports

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
)

// The range ends below the ports that "chasqui up" and "chasqui dev" give to their roles (from 20000), and below the
// ephemeral ports (from 32768 on Linux).
const (
	First = 10000
	count = 10000
)

// Claims belong to the process, and so does this state.
var (
	// tried counts the ports that this process has tried, so that a released port is the last one to be used again.
	tried atomic.Uint32
	// kept has the claims of Reserve as its keys. The garbage collector would otherwise close their sockets.
	kept sync.Map
)

// Claim is the exclusive right to listen on a port.
type Claim struct{ socket *net.UDPConn }

// Test is the part of testing.TB that ForTest needs.
type Test interface {
	Helper()
	Cleanup(func())
	Fatal(args ...any)
}

// ForTest returns an address of 127.0.0.1 that is reserved until the test ends.
func ForTest(t Test) string {
	t.Helper()
	claim, err := claimNext()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(claim.Release)
	return claim.Address()
}

// Reserve returns an address of 127.0.0.1 that is reserved until the process exits.
func Reserve() (string, error) {
	claim, err := claimNext()
	if err != nil {
		return "", err
	}
	kept.Store(claim, nil)
	return claim.Address(), nil
}

func claimNext() (*Claim, error) {
	for range count {
		claim, err := ClaimPort(nextPort())
		if !errors.Is(err, syscall.EADDRINUSE) {
			return claim, err
		}
	}
	return nil, fmt.Errorf("all ports from %d to %d are in use", First, First+count-1)
}

// nextPort cycles through the range. Processes with consecutive ids begin far apart.
func nextPort() uint16 { return uint16(First + (uint32(os.Getpid())*97+tried.Add(1))%count) }

// ClaimPort claims the given port. The error wraps syscall.EADDRINUSE if the port is claimed, or if it has a listener.
func ClaimPort(port uint16) (*Claim, error) {
	address := netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), port)
	socket, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(address))
	if err != nil {
		return nil, err
	}
	claim := &Claim{socket: socket}
	if err := probe(address); err != nil {
		claim.Release()
		return nil, fmt.Errorf("probe %s: %w", address, err)
	}
	return claim, nil
}

// Address returns the claimed port on 127.0.0.1.
func (c *Claim) Address() string { return c.socket.LocalAddr().String() }

// Release ends the claim.
func (c *Claim) Release() {
	_ = c.socket.Close() // nothing was sent
}
