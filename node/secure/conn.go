package secure

import (
	"errors"
	"fmt"
	"net"

	"chasqui/node/rpc"
)

// conn is a connection between two hosts, or of a host with itself.
type conn struct {
	stream
	raw     net.Conn
	network *Network
	dialled string // the address, if this end has dialled
	key     string // the peer's, as a fingerprint
	peer    rpc.Peer
}

// stream is the transport that a conn wraps: a *tlsStream, or an ownEnd.
type stream interface {
	net.Conn
	CloseWrite() error
}

// Read reads decrypted bytes. In TLS 1.3 a host that has dialled learns only here that the other refuses its key.
func (c *conn) Read(p []byte) (int, error) {
	n, err := c.stream.Read(p)
	if err == nil || c.dialled == "" {
		return n, err
	}
	var alert *net.OpError // allocates memory
	if errors.As(err, &alert) && alert.Op == "remote error" {
		return n, fmt.Errorf("%s %s %w: it was revoked, or the host must join (see chasqui host --help): %w", c.peer.Role,
			c.peer.ID, rpc.ErrKeyRefused, err)
	}
	return n, err
}

// Close closes the connection at once. It sends no TLS close_notify, which could block for as long as the peer does not
// read. All messages on these connections are length-prefixed, so the peer detects truncation.
func (c *conn) Close() error {
	c.network.forget(c)
	return c.raw.Close()
}

// hangUp closes the connection because its peer's key is no longer accepted.
func (c *conn) hangUp() {
	if outer, relayed := c.raw.(*conn); relayed { // its Close takes a lock that the caller may hold
		outer.hangUp()
	} else if err := c.raw.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
		c.network.host.Log.Debug("close a connection", "error", err)
	}
}
