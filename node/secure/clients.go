package secure

import (
	"context"
	"net"
	"strings"

	"chasqui/node"
)

// A host that runs all roles takes clients from the balancers of other hosts at its port between hosts, over
// connections of their own kind. Only a balancer's key can open one, so the frontend can trust what the peer reports
// about the client. An address would not do: it may also be that of a client on the balancer's machine.
const clientsProtocol = "chasqui-clients"

// Receive has serve called for each client that a balancer brings. serve must close the connection. It may be called
// concurrently.
func (n *Network) Receive(serve func(ctx context.Context, conn net.Conn)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.receive = serve
}

// deliverClientConn passes on a connection that was opened for a client.
func (n *Network) deliverClientConn(ctx context.Context, c *conn) {
	n.mu.Lock()
	serve := n.receive
	n.mu.Unlock()
	if serve == nil || !c.peer.Has("balancer") {
		n.host.Log.Debug("nobody takes clients here, or not from this host", "peer", c.peer.ID, "role", c.peer.Role)
		_ = c.Close()
		return
	}
	serve(ctx, c)
}

// ForClients returns a network for a balancer. It reaches frontends of hosts that run all roles at the port between
// hosts, and everything else as the host's own network does.
func (n *Network) ForClients(port string) node.Network {
	return clientsNetwork{n.host.Network, n, port}
}

type clientsNetwork struct {
	node.Network
	secure *Network
	port   string // between hosts
}

// Dial connects to a frontend.
func (c clientsNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(address)
	if between := net.JoinHostPort(host, c.port); err == nil && !strings.HasPrefix(address, node.LocalPrefix) &&
		c.secure.knows(between) {
		return c.secure.dial(ctx, between, clientsProtocol)
	}
	return c.Network.Dial(ctx, address)
}

// Copy moves bytes from src to dst until src ends.
func (c clientsNetwork) Copy(dst, src net.Conn, moved func()) error {
	return node.CopyBuffered(dst, src, moved)
}
