package secure

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/node"
	"chasqui/node/rpc"
)

// Network makes connections between hosts that have pinned each other's keys. Its methods may be called concurrently.
type Network struct {
	host   node.Host // its Network is the underlying transport
	config *tls.Config
	key    string // this host's fingerprint

	saving  sync.Mutex  // held while the store is written; taken before mu
	unsaved atomic.Bool // the last write of the store failed

	mu             sync.Mutex    // guards all below
	file           []Pin         // configured pins; see SetPins
	known          Known         // pins and revocations from the metadata service
	store          Store         // persists known; zero if it is not persisted
	unknownPeerAt  time.Time     // when the metadata service was last asked about an unknown peer
	answered       chan struct{} // closed when that lookup has finished
	ask            func(ctx context.Context, after uint64) (*Known, error)
	pins           map[string][]Pin                            // file and known, minus revoked keys, by fingerprint
	conns          map[*conn]bool                              // open connections
	own            *listener                                   // this host's listener; nil if it has none
	admit          func(context.Context, Applicant) *Admission // nil if hosts cannot join here
	founding       *Founding                                   // nil if the host has founded no cluster
	noticeStranger func(Stranger)                              // nil if rejected peers are only reported as a problem
	receive        func(context.Context, net.Conn)             // serves forwarded clients; nil if there is no handler
}

var (
	_ node.Network = (*Network)(nil)
	_ error        = (*unknownKeyError)(nil)
)

// New returns a network over host.Network for the host that has key. It accepts the keys of pins.
func New(host node.Host, key *Key, pins []Pin) *Network {
	n := &Network{host: host, key: key.Fingerprint, conns: map[*conn]bool{}}
	n.config = &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{key.certificate},
		Time: host.Clock.Now,
		// Both ends are chasqui. By default, each client would also generate a slow P-384 key for other servers.
		CurvePreferences: []tls.CurveID{tls.X25519MLKEM768},
		// Names, dates and issuers are ignored. VerifyConnection, which every handshake calls, checks the key.
		ClientAuth: tls.RequireAnyClientCert, InsecureSkipVerify: true,
		VerifyConnection: func(state tls.ConnectionState) error { return n.verify(state, "") },
		NextProtos:       []string{joinProtocol, foundProtocol, clientsProtocol, relayProtocol, relayedProtocol},
		// A resumed session would keep the identity from its first handshake, which may have been revoked since.
		SessionTicketsDisabled:      true,
		DynamicRecordSizingDisabled: true,
	}
	n.SetPins(pins)
	return n
}

// SetPins replaces the configured pins. Connections that are no longer allowed close at once.
func (n *Network) SetPins(pins []Pin) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.file = pins
	n.mergeLocked()
}

// ConfiguredPins returns the pins passed to New or SetPins, without those from the metadata service.
func (n *Network) ConfiguredPins() []Pin {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.file
}

// mergeLocked recomputes the accepted pins, and closes the connections of all other keys.
func (n *Network) mergeLocked() {
	n.pins = make(map[string][]Pin, len(n.file)+len(n.known.Pins))
	for _, p := range slices.Concat(n.file, n.known.Pins) {
		if !slices.Contains(n.pins[p.Fingerprint], p) && !slices.Contains(n.known.Revoked, p.Fingerprint) &&
			!n.isFormerLocked(p) {
			n.pins[p.Fingerprint] = append(n.pins[p.Fingerprint], p)
		}
	}
	for c := range n.conns {
		if peer, err := n.findLocked(c.key, c.dialled); err != nil || peer != c.peer {
			n.host.Log.Info("closing a connection, because its key is no longer accepted", "peer", c.peer.ID, "key", c.key)
			delete(n.conns, c)
			c.hangUp()
		}
	}
}

// Self returns the identity for which this host's own key is pinned. ok is false if the key is not pinned.
func (n *Network) Self() (self rpc.Peer, ok bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	pins := n.pins[n.key]
	if len(pins) == 0 {
		return rpc.Peer{}, false
	}
	return pins[0].Peer, true
}

// IsOnlyKey reports whether a key is the only one of its owner that this host accepts.
func (n *Network) IsOnlyKey(owner rpc.Peer, fingerprint string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	has, others := false, false
	for key, pins := range n.pins {
		if pins[0].Peer == owner {
			has, others = has || key == fingerprint, others || key != fingerprint
		}
	}
	return has && !others
}

// MetadataPins returns the pins of the metadata hosts that are known, in the order of their addresses.
func (n *Network) MetadataPins() (found []Pin) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, pins := range n.pins {
		for _, p := range pins {
			if p.Has(MetadataHost) {
				found = append(found, p)
			}
		}
	}
	slices.SortFunc(found, func(a, b Pin) int {
		return cmp.Or(cmp.Compare(a.Address, b.Address), cmp.Compare(a.Fingerprint, b.Fingerprint))
	})
	return found
}

// MetadataHosts returns the addresses of the metadata hosts that are known, in order.
func (n *Network) MetadataHosts() (addresses []string) {
	for _, p := range n.MetadataPins() {
		addresses = append(addresses, p.Address)
	}
	return slices.Compact(addresses)
}

// PresentMetadataHosts returns the addresses of the metadata hosts that a host should use: the given addresses that are
// still pinned, followed by the metadata hosts that have joined since. It returns given if the host knows no keys, or
// only its own, as while it founds a cluster.
func (n *Network) PresentMetadataHosts(given []string) (addresses []string) {
	pins, uses := n.MetadataPins(), map[string]bool{}
	if len(given) > 0 && !slices.ContainsFunc(pins, func(p Pin) bool { return p.Fingerprint != n.key }) {
		return given
	}
	for _, address := range given {
		if i := slices.IndexFunc(pins, func(p Pin) bool { return p.Address == address }); i >= 0 {
			addresses, uses[pins[i].ID] = append(addresses, address), true
		}
	}
	for _, p := range pins {
		if !uses[p.ID] {
			addresses, uses[p.ID] = append(addresses, p.Address), true
		}
	}
	return addresses
}

// MetadataAddress returns the address of a metadata host: the given one, unless the host has been invited with another.
// It is "" if there is none.
func (n *Network) MetadataAddress(id, given string) string {
	known := n.Addresses(rpc.Peer{Role: MetadataHost, ID: id})
	if len(known) == 0 || slices.Contains(known, given) {
		return given
	}
	return slices.Min(known)
}

// Addresses returns the addresses for which the host with an id and a role is pinned, none if it is not pinned.
func (n *Network) Addresses(host rpc.Peer) (addresses []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, pins := range n.pins {
		for _, p := range pins {
			if p.ID == host.ID && p.Has(host.Role) {
				addresses = append(addresses, p.Address)
			}
		}
	}
	return addresses
}

// IsTiebreaker reports whether the host with an id is known as a tiebreaker. n may be nil.
func (n *Network) IsTiebreaker(id string) bool {
	return n != nil && slices.ContainsFunc(n.MetadataPins(), func(p Pin) bool {
		return p.ID == id && p.Role == TiebreakerRoles
	})
}

// Frontends returns the addresses of the frontends that are known, in order.
func (n *Network) Frontends() (addresses []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, pins := range n.pins {
		for _, p := range pins {
			if p.Has("frontend") {
				addresses = append(addresses, p.Address)
			}
		}
	}
	slices.Sort(addresses)
	return slices.Compact(addresses)
}

// unknownKeyError says that a key is not accepted.
type unknownKeyError struct {
	key, dialled string
	revoked      bool
}

// Error names the key.
func (e *unknownKeyError) Error() string {
	if e.dialled != "" {
		return fmt.Sprintf("the host at %s has the key %s, which is not pinned for this address", e.dialled, e.key)
	}
	if e.revoked {
		return fmt.Sprintf("the key %s was revoked", e.key)
	}
	return fmt.Sprintf("the key %s is not pinned", e.key)
}

// findLocked returns the owner of a key. If the other host was dialled, the key must be pinned for that address.
func (n *Network) findLocked(key, dialled string) (rpc.Peer, error) {
	for _, pin := range n.pins[key] {
		if dialled == "" || pin.Address == dialled {
			return pin.Peer, nil
		}
	}
	return rpc.Peer{}, &unknownKeyError{key, dialled, slices.Contains(n.known.Revoked, key)}
}

// verify looks up the key with which the peer of a handshake has signed. A peer that wants to join need not be known.
func (n *Network) verify(state tls.ConnectionState, dialled string) error {
	key := fingerprint(state.PeerCertificates[0])
	find := func() error {
		n.mu.Lock()
		defer n.mu.Unlock()
		if dialled == "" && (state.NegotiatedProtocol == joinProtocol && n.admit != nil || state.NegotiatedProtocol ==
			foundProtocol && n.founding != nil) {
			return nil
		}
		_, err := n.findLocked(key, dialled)
		return err
	}
	if find() == nil {
		return nil
	}
	n.refreshForUnknownPeer(n.host.Tasks.Context())
	return find()
}

// Dial connects to the host at address, whose key must be pinned for it, until ctx ends.
func (n *Network) Dial(ctx context.Context, address string) (net.Conn, error) {
	return n.dial(ctx, address)
}

// dial connects to a host for the given protocols, or for RPC if there are none.
func (n *Network) dial(ctx context.Context, address string, protocols ...string) (net.Conn, error) {
	if !n.knows(address) {
		n.refreshForUnknownPeer(ctx)
	}
	if !n.knows(address) {
		return nil, fmt.Errorf(
			"no known host has the address %s: give it exactly as the host's invitation or its line in --pins has it",
			address,
		)
	}
	if own := n.listenerAt(address); own != nil && len(protocols) == 0 {
		return own.connectSelf(ctx, address)
	}
	raw, err := n.host.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return n.greet(ctx, raw, address, protocols...)
}

// greet is the handshake of the end that has dialled.
func (n *Network) greet(ctx context.Context, raw net.Conn, address string, protocols ...string) (net.Conn, error) {
	config := n.config.Clone()
	config.NextProtos = protocols
	config.VerifyConnection = func(state tls.ConnectionState) error { return n.verify(state, address) }
	c, err := n.handshake(ctx, raw, tls.Client(newWire(raw), config), address)
	if err != nil && ctx.Err() == nil {
		err = fmt.Errorf("TLS handshake with %s: %w", address, err)
	}
	return c, err
}

// knows reports whether a key is pinned for address.
func (n *Network) knows(address string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, pins := range n.pins {
		if slices.ContainsFunc(pins, func(p Pin) bool { return p.Address == address }) {
			return true
		}
	}
	return false
}

// handshake runs the TLS handshake over raw and returns the connection. If it returns an error, it has closed raw.
func (n *Network) handshake(ctx context.Context, raw net.Conn, encrypted *tls.Conn, dialled string) (net.Conn, error) {
	err := encrypted.HandshakeContext(ctx)
	if err == nil {
		key := fingerprint(encrypted.ConnectionState().PeerCertificates[0])
		c := &conn{stream: &tlsStream{Conn: encrypted}, raw: raw, network: n, dialled: dialled, key: key}
		if err = n.add(c); err == nil {
			return c, nil
		}
	}
	if closed := raw.Close(); closed != nil && !errors.Is(closed, net.ErrClosed) {
		n.host.Log.Debug("close a connection after its handshake", "error", closed)
	}
	return nil, err
}

// add registers a connection. The pins may have changed since the handshake checked them; from now on SetPins sees the
// connection.
func (n *Network) add(c *conn) (err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if c.peer, err = n.findLocked(c.key, c.dialled); err == nil {
		n.conns[c] = true
	}
	return err
}

// forget drops a connection that has ended.
func (n *Network) forget(c *conn) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.conns, c)
}

// Peer returns the authenticated identity of the other end of a connection, which must come from this Network.
func (n *Network) Peer(of net.Conn) rpc.Peer { return of.(*conn).peer }

// Copy moves bytes from src to dst until src ends.
func (n *Network) Copy(dst, src net.Conn, moved func()) error {
	return node.CopyBuffered(dst, src, moved)
}
