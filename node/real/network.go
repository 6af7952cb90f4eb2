package real

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"chasqui/node"
)

// keepAlive is how long a connection may be silent before TCP probes whether the other host is still there.
const keepAlive = 15 * time.Second

// network is TCP, and Unix sockets for local addresses. Nagle's algorithm is off (Go's default): the code that writes
// frames gathers them itself.
type network struct {
	names *names
	local *net.TCPAddr // that connections come from; nil leaves it to the system
}

var _ node.Network = network{}

// NewNetwork returns the network of this machine, for a program that needs nothing else of a host.
func NewNetwork() node.Network { return network{names: newNames()} }

// Listen starts accepting connections on address.
func (network) Listen(address string) (net.Listener, error) {
	if path, ok := strings.CutPrefix(address, node.LocalPrefix); ok {
		return listenLocally(path, os.Chmod)
	}
	config := net.ListenConfig{KeepAlive: keepAlive}
	listener, err := config.Listen(context.Background(), "tcp", address)
	if errors.Is(err, syscall.EADDRINUSE) {
		return nil, fmt.Errorf("%w: %w", node.ErrAddressInUse, err)
	}
	return listener, err
}

// Dial connects to address, until ctx ends.
func (n network) Dial(ctx context.Context, address string) (net.Conn, error) {
	dialer := net.Dialer{KeepAlive: keepAlive}
	var conn net.Conn
	var err error
	if path, ok := strings.CutPrefix(address, node.LocalPrefix); ok {
		conn, err = dialLocally(ctx, &dialer, path)
	} else {
		if n.local != nil {
			dialer.LocalAddr, dialer.Control = n.local, choosePortLate
		}
		conn, err = n.names.dial(ctx, &dialer, address)
	}
	if err != nil {
		awaitExpiry(ctx)
		return nil, explainDial(err)
	}
	return conn, nil
}

// Lacks implements node.ChangingNetwork. It binds a socket, because a service may be forbidden to list the interfaces.
func (network) Lacks(ip netip.Addr) bool {
	socket, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(ip, 0)))
	if err == nil {
		_ = socket.Close() // nothing was sent
	}
	return errors.Is(err, syscall.EADDRNOTAVAIL)
}

// outside is TCP for addresses that users name.
type outside struct{ names *names }

var _ node.ExternalDialer = outside{}

// Dial connects to address, if check allows that.
func (o outside) Dial(ctx context.Context, address string, check func(netip.AddrPort) error) (net.Conn, error) {
	dialer := net.Dialer{KeepAlive: keepAlive, Control: func(_, resolved string, _ syscall.RawConn) error {
		to, err := netip.ParseAddrPort(resolved)
		if err != nil {
			return fmt.Errorf("address %s: %w", resolved, err)
		}
		return check(to)
	}}
	conn, err := o.names.dial(ctx, &dialer, address)
	if err != nil {
		awaitExpiry(ctx)
		return nil, explainDial(err)
	}
	return conn, nil
}

// awaitExpiry waits for the end of a context whose deadline has passed. Package net has its own timer, which may fire
// first. A caller that checks ctx.Err would then blame the other host for the timeout.
func awaitExpiry(ctx context.Context) {
	if deadline, ok := ctx.Deadline(); ok && !time.Now().Before(deadline) {
		<-ctx.Done()
	}
}

// dialShortages are the errors of a dial that are this host's own. EADDRINUSE and EADDRNOTAVAIL mean that no port is
// left for the connection; EAGAIN means the same on some systems.
var dialShortages = []error{
	syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM, syscall.EADDRINUSE, syscall.EADDRNOTAVAIL,
	syscall.EAGAIN,
}

// explainDial marks an error that says nothing about the other host. A name that does not exist is no such error.
func explainDial(err error) error {
	lookup, ok := errors.AsType[*net.DNSError](err)
	unanswered := ok && !lookup.IsNotFound
	if unanswered || slices.ContainsFunc(dialShortages, func(e error) bool { return errors.Is(err, e) }) {
		return fmt.Errorf("%w: %w", node.ErrLocalResource, err)
	}
	return err
}

// localAddress reads Options.LocalAddress.
func localAddress(ip string) (*net.TCPAddr, error) {
	if ip == "" {
		return nil, nil
	}
	parsed := net.ParseIP(ip)
	if parsed == nil {
		return nil, fmt.Errorf("local address %q is not an IP address", ip)
	}
	return &net.TCPAddr{IP: parsed}, nil
}
