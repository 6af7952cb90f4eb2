package real

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node"
)

// If the first DNS server is dead, each lookup takes longer than a host waits for a connection. The hosts must find one
// another all the same.
func TestADeadDNSServerDoesNotPartTheHosts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const dead = 5 * time.Second // until the next server is asked
		old, moved := []netip.Addr{netip.MustParseAddr("10.0.0.1")}, []netip.Addr{netip.MustParseAddr("10.0.0.2")}
		n, began := newNames(), time.Now()
		n.lookup = func(context.Context, string) ([]netip.Addr, error) {
			time.Sleep(dead)
			if time.Since(began) < 4*dead {
				return old, nil
			}
			return moved, nil
		}
		try := func() ([]netip.Addr, error) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			return n.addresses(ctx, "a")
		}
		_, err := try()
		require.ErrorIs(t, explainDial(err), node.ErrLocalResource, "it is not the other host's fault")
		time.Sleep(dead)
		found, err := try()
		require.NoError(t, err)
		require.Equal(t, old, found)

		time.Sleep(2 * dead)
		_, err = try() // its lookup ends with the new address
		require.NoError(t, err)
		time.Sleep(dead)
		found, err = try()
		require.NoError(t, err)
		require.Equal(t, moved, found)
		time.Sleep(dead)
	})
}

func TestTheLastAddressesServeWhileNoDNSServerDoes(t *testing.T) {
	n, wrong := newNames(), error(nil)
	n.lookup = func(context.Context, string) ([]netip.Addr, error) {
		return []netip.Addr{netip.IPv6Loopback()}, wrong
	}
	_, err := n.addresses(t.Context(), "a")
	require.NoError(t, err)
	wrong = errors.New("no server")
	found, err := n.addresses(t.Context(), "a")
	require.NoError(t, err)
	require.Equal(t, []netip.Addr{netip.IPv6Loopback()}, found)
	_, err = n.addresses(t.Context(), "b")
	require.ErrorIs(t, err, wrong)
	wrong = &net.DNSError{IsNotFound: true}
	_, err = n.addresses(t.Context(), "a")
	require.ErrorIs(t, err, wrong, "the host is gone")

	wrong = nil
	for i := range namesMax + 10 {
		_, err := n.addresses(t.Context(), fmt.Sprint(i))
		require.NoError(t, err)
	}
	require.Len(t, n.known, namesMax)
}

// A name may stand for several addresses, and the service may be at the last one.
func TestAllAddressesOfANameAreTried(t *testing.T) {
	host, err := New(Options{Name: "test", LogOutput: io.Discard})
	require.NoError(t, err)
	defer host.Tasks.Stop()
	listener, err := host.Network.Listen("127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	_, port, err := net.SplitHostPort(listener.Addr().String())
	require.NoError(t, err)
	host.Network.(network).names.lookup = func(_ context.Context, name string) ([]netip.Addr, error) {
		require.Equal(t, "queue.example", name)
		return []netip.Addr{netip.MustParseAddr("127.0.0.2"), netip.MustParseAddr("::ffff:127.0.0.1")}, nil
	}
	silent := make(chan struct{})
	defer close(silent)
	host.External.(outside).names.lookup = host.Network.(network).names.lookup
	for _, dial := range []func() (net.Conn, error){
		func() (net.Conn, error) { return host.Network.Dial(t.Context(), "queue.example:"+port) },
		func() (net.Conn, error) {
			return host.External.Dial(t.Context(), "queue.example:"+port, func(netip.AddrPort) error { return nil })
		},
		func() (net.Conn, error) {
			return host.External.Dial(t.Context(), "queue.example:"+port, func(to netip.AddrPort) error {
				if to.Addr() == netip.MustParseAddr("127.0.0.2") { // as behind a firewall that drops what goes there
					<-silent
				}
				return nil
			})
		},
	} {
		conn, err := dial()
		require.NoError(t, err)
		require.Equal(t, listener.Addr().String(), conn.RemoteAddr().String())
		require.NoError(t, conn.Close())
	}
}
