package nodetest

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"syscall"

	"chasqui/node"
)

const (
	// firstFreePort is where the search for a free port begins.
	firstFreePort = 32768
	// backlog is how many connections may wait for Accept. Further ones are refused.
	backlog = 4096
)

// MemoryNetwork is the network of one machine that has every IP address, for tests in virtual time (testing/synctest).
// Hosts that share it reach one another, and nothing else. It has no name service. Bytes take no time, and a
// connection has buffers, as with TCP. The zero value is ready for use.
type MemoryNetwork struct {
	mu        sync.Mutex // guards all below
	listeners map[string]*memoryListener
	ports     int // how many were picked; a port is picked only once, so an old address leads to no other host
}

var _ node.Network = (*MemoryNetwork)(nil)

// Listen starts accepting connections on address.
func (n *MemoryNetwork) Listen(address string) (net.Listener, error) {
	at, err := parseAddress(address)
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if tcp, ok := at.(*net.TCPAddr); ok && tcp.Port == 0 {
		n.pickPort(tcp)
	}
	if n.listenerAt(at) != nil {
		return nil, fmt.Errorf("listen on %s: %w", address, node.ErrAddressInUse)
	}
	l := &memoryListener{network: n, address: at, waiting: make(chan net.Conn, backlog), closed: make(chan struct{})}
	if n.listeners == nil {
		n.listeners = make(map[string]*memoryListener)
	}
	n.listeners[at.String()] = l
	return l, nil
}

// Dial connects to address. It returns before the listener accepts the connection.
func (n *MemoryNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	return n.dial(ctx, net.IPv4(127, 0, 0, 1), address)
}

// Connect gives a host this network in the place of the machine's.
func (n *MemoryNetwork) Connect(host *node.Host) {
	host.Network, host.External, host.VirtualIPs = n, memoryOutside{n}, everyAddress{}
}

// From returns the same network for a host whose connections come from ip, and not from 127.0.0.1.
func (n *MemoryNetwork) From(ip net.IP) node.Network { return networkFrom{n, ip} }

type networkFrom struct {
	*MemoryNetwork
	ip net.IP
}

// Dial connects to address.
func (n networkFrom) Dial(ctx context.Context, address string) (net.Conn, error) {
	return n.dial(ctx, n.ip, address)
}

func (n *MemoryNetwork) dial(ctx context.Context, source net.IP, address string) (net.Conn, error) {
	to, err := parseAddress(address)
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return nil, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.listenerAt(to)
	if l == nil || len(l.waiting) == backlog {
		return nil, &net.OpError{Op: "dial", Net: to.Network(), Addr: to, Err: syscall.ECONNREFUSED}
	}
	var from net.Addr = &net.UnixAddr{Net: "unix", Name: "@"}
	if to.Network() == "tcp" {
		from = n.pickPort(&net.TCPAddr{IP: source})
	}
	near, far := newMemoryConns(from, to)
	l.waiting <- far
	return near, nil
}

// Copy moves bytes from src to dst until src ends.
func (n *MemoryNetwork) Copy(dst, src net.Conn, moved func()) error {
	return node.CopyBuffered(dst, src, moved)
}

// listenerAt returns the listener that gets the connections to an address, or nil.
func (n *MemoryNetwork) listenerAt(at net.Addr) *memoryListener {
	if tcp, ok := at.(*net.TCPAddr); ok {
		return cmp.Or(n.listeners[at.String()], n.listeners[fmt.Sprint("0.0.0.0:", tcp.Port)])
	}
	return n.listeners[at.String()]
}

// pickPort gives at a free port, and returns at.
func (n *MemoryNetwork) pickPort(at *net.TCPAddr) *net.TCPAddr {
	for {
		at.Port = firstFreePort + n.ports%(1<<16-firstFreePort)
		n.ports++
		if n.listenerAt(at) == nil {
			return at
		}
	}
}

func parseAddress(address string) (net.Addr, error) {
	if path, ok := strings.CutPrefix(address, node.LocalPrefix); ok {
		return &net.UnixAddr{Net: "unix", Name: path}, nil
	}
	if strings.HasPrefix(address, ":") {
		address = "0.0.0.0" + address
	}
	at, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, fmt.Errorf("address %q: %w", address, err)
	}
	return net.TCPAddrFromAddrPort(at), nil
}

type memoryListener struct {
	network *MemoryNetwork
	address net.Addr
	waiting chan net.Conn // filled under network.mu
	closed  chan struct{}
}

// Accept waits for the next connection.
func (l *memoryListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.waiting:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close frees the address, and ends the connections that were not accepted.
func (l *memoryListener) Close() error {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	if l.network.listeners[l.address.String()] != l {
		return net.ErrClosed
	}
	delete(l.network.listeners, l.address.String())
	close(l.closed)
	for {
		select {
		case conn := <-l.waiting:
			_ = conn.Close() // it fails only the second time
		default:
			return nil
		}
	}
}

// Addr returns the address.
func (l *memoryListener) Addr() net.Addr { return l.address }

// memoryOutside leads the addresses that users name into a MemoryNetwork.
type memoryOutside struct{ network *MemoryNetwork }

// Dial connects to address if check allows it.
func (o memoryOutside) Dial(ctx context.Context, address string, check func(netip.AddrPort) error) (net.Conn, error) {
	to, err := netip.ParseAddrPort(address)
	if err == nil {
		err = check(to)
	}
	if err != nil {
		return nil, fmt.Errorf("dial %s: %w", address, err)
	}
	return o.network.Dial(ctx, address)
}

// everyAddress is the node.VirtualIPs of a machine that has every address anyway.
type everyAddress struct{}

func (everyAddress) Hold(netip.Addr) error     { return nil }
func (everyAddress) Announce(netip.Addr) error { return nil }
func (everyAddress) Release(netip.Addr) error  { return nil }
