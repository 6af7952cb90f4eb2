package balancer

import (
	"context"
	"fmt"

	"chasqui/node/msgpack"
	"chasqui/node/rpc"
)

// Two balancers share each virtual IP, and are each other's peers. This file has the RPC with which they ping each
// other. A ping is about one virtual IP, and both the request and the response carry the sender's State for it.

// MethodPing is the RPC method of a ping.
const MethodPing rpc.Method = 101

// Peer is the other balancer of a pair.
type Peer interface {
	// Ping tells the peer this balancer's state, and returns the peer's state. It returns an error if no response arrives
	// before ctx ends, if the peer does not share this virtual IP, or if it rejects this balancer's key
	// (rpc.ErrKeyRefused).
	Ping(ctx context.Context, self State) (State, error)
}

// The wire format of a State.
const (
	stateVersion = 2
	stateFields  = 6
	idBytesMax   = 256
)

// Fields implements msgpack.Record. It both encodes and decodes a State.
func (s *State) Fields(f *msgpack.Fields) {
	f.Begin(stateFields)
	version := uint64(stateVersion)
	f.Uint64(&version)
	if version != stateVersion {
		f.Fail(fmt.Errorf("balancer state has version %d, want %d", version, stateVersion))
	}
	f.String(&s.VIP, idBytesMax)
	f.String(&s.ID, idBytesMax)
	f.Number(&s.Priority, uint64(Secondary))
	if f.Reads() && s.Priority != Primary && s.Priority != Secondary {
		f.Fail(fmt.Errorf("balancer state has priority %d, want %d or %d", s.Priority, Primary, Secondary))
	}
	f.Bool(&s.Holding)
	f.Bool(&s.PrefersStandby)
}

// HandlePing handles the ping of another balancer, and returns this balancer's state. If the sender is the current
// peer, its state is recorded. ok is false if this balancer neither holds the virtual IP nor stands by for it.
func (b *Balancer) HandlePing(peer State) (self State, ok bool) {
	b.mu.Lock()
	v := b.vips[peer.VIP]
	b.mu.Unlock()
	if v == nil {
		return State{}, false
	}
	v.mu.Lock()
	isOurPeer := v.peerID == "" || v.peerID == peer.ID // if the peer's ID is not configured, any sender counts
	v.mu.Unlock()

	// Read our own state before the peer's is recorded. If both balancers hold the address, the peer's state may make this
	// one release it. The response must still say Holding. The peer then learns that there were two holders, and announces
	// the address to the network again.
	self = v.state()
	if isOurPeer {
		v.notePeerState(peer)
	}
	return self, true
}

// Register makes server handle the pings of peers.
func (b *Balancer) Register(server *rpc.Server) {
	server.HandleInline(MethodPing, func(call *rpc.Call) {
		var peer State
		if err := msgpack.Decode(call.Body(), &peer); err != nil {
			call.Fail(&rpc.RemoteError{Code: rpc.CodeBadRequest, Message: err.Error()})
			return
		}
		if !call.Peer().Speaks(peer.ID) { // the authenticated caller must be the balancer that the state names
			call.Fail(&rpc.RemoteError{Code: rpc.CodeForbidden,
				Message: fmt.Sprintf("this connection's key does not belong to %q", peer.ID)})
			return
		}
		if peer.ID == b.cfg.ID {
			call.Fail(&rpc.RemoteError{Code: rpc.CodeConflict, Message: fmt.Sprintf("both balancers are named %q", peer.ID)})
			return
		}
		self, ok := b.HandlePing(peer)
		if !ok {
			call.Fail(&rpc.RemoteError{Code: rpc.CodeUnavailable, Message: fmt.Sprintf("%q does not share the virtual IP %s",
				b.cfg.ID, peer.VIP)})
			return
		}
		call.Reply(msgpack.Encode(&self))
	})
}

// remotePeer is a peer in another process.
type remotePeer struct {
	client  *rpc.Client
	address string
}

// NewPeer returns the peer whose RPC server listens on address.
func NewPeer(client *rpc.Client, address string) Peer {
	return remotePeer{client: client, address: address}
}

// resetDialBackoff makes the next ping dial at once if there is no connection. After failed dials, the RPC client
// otherwise waits for a while, even if the peer is back.
func (p remotePeer) resetDialBackoff() {
	// Supports returns the peer's protocol versions, and whether there is a connection. Only the latter matters here.
	if _, connected := p.client.Supports(p.address); !connected {
		p.client.Drop(p.address) // forgets the failed dials
	}
}

// Ping implements Peer over the network.
func (p remotePeer) Ping(ctx context.Context, self State) (State, error) {
	body, err := p.client.Call(ctx, p.address, MethodPing, msgpack.Encode(&self))
	if err != nil {
		return State{}, err
	}
	var peer State
	if err := msgpack.Decode(body, &peer); err != nil {
		return State{}, fmt.Errorf("response of the balancer at %s: %w", p.address, err)
	}
	return peer, nil
}
