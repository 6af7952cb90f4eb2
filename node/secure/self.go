package secure

import (
	"cmp"
	"context"
	"net"
)

// A host that runs all roles also calls itself: its frontend sends some commands to its own backend. Such a connection
// stays within the process, where it needs neither encryption nor system calls.

// ownEnd is one end of a connection of a host with itself.
type ownEnd struct {
	net.Conn
	address ownAddress
}

// RemoteAddr returns the address that was dialled, at both ends.
func (e ownEnd) RemoteAddr() net.Addr { return e.address }

// CloseWrite ends both directions, because net.Pipe has no half-close.
func (e ownEnd) CloseWrite() error { return e.Close() }

type ownAddress string

func (ownAddress) Network() string  { return "self" }
func (a ownAddress) String() string { return string(a) }

// listenerAt returns the listener of this host if an address is its own, and else nil.
func (n *Network) listenerAt(address string) *listener {
	n.mu.Lock()
	defer n.mu.Unlock()
	if _, err := n.findLocked(n.key, address); err != nil {
		return nil
	}
	return n.own
}

// connectSelf connects this host with its own listener, until ctx ends.
func (l *listener) connectSelf(ctx context.Context, address string) (net.Conn, error) {
	raw, accepting := net.Pipe()
	near, far := l.endOf(raw, address), l.endOf(accepting, address)
	near.dialled = address
	err := cmp.Or(l.network.add(near), l.network.add(far)) // an error means that the key was revoked meanwhile
	if err == nil {
		select {
		case l.accepted <- accepted{conn: far}:
			return near, nil
		case <-l.tasks.Context().Done():
			err = net.ErrClosed
		case <-ctx.Done():
			err = context.Cause(ctx)
		}
	}
	l.close(near)
	l.close(far)
	return nil, err
}

func (l *listener) endOf(raw net.Conn, address string) *conn {
	return &conn{stream: ownEnd{raw, ownAddress(address)}, raw: raw, network: l.network, key: l.network.key}
}
