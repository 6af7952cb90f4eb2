package balancer

import (
	"context"
	"fmt"

	"chasqui/node/msgpack"
	"chasqui/node/rpc"
)

// MethodPing is the RPC method with which one balancer pings the other. Request and answer are States.
const MethodPing rpc.Method = 101

// Peer is the other balancer of a pair.
type Peer interface {
	// Ping tells the peer this balancer's state, and returns the peer's state. An error means that no answer came
	// before ctx ended, or that the peer does not take part in holding this virtual IP.
	Ping(ctx context.Context, self State) (State, error)
}

const (
	stateVersion = 2
	stateFields  = 6
	idBytesMax   = 256
)

// Fields implements msgpack.Record.
func (s *State) Fields(f *msgpack.Fields) {
	f.Begin(6)
	version := uint64(stateVersion)
	if f.Uint64(&version); version != stateVersion {
		f.Fail(fmt.Errorf("balancer state has version %d, want %d", version, stateVersion))
	}
	f.String(&s.VIP, idBytesMax)
	f.String(&s.ID, idBytesMax)
	if msgpack.Number(f, &s.Priority, uint64(Secondary)); f.Reads() && s.Priority != Primary && s.Priority != Secondary {
		f.Fail(fmt.Errorf("balancer state has priority %d, want %d or %d", s.Priority, Primary, Secondary))
	}
	f.Bool(&s.Holding)
	f.Bool(&s.Draining)
}

// HandlePing answers the Ping of another balancer with this balancer's state. It notes the state of the other one if
// that is the peer. ok is false if this balancer neither holds the virtual IP nor stands by for it.
func (b *Balancer) HandlePing(peer State) (self State, ok bool) {
	b.mu.Lock()
	v := b.vips[peer.VIP]
	b.mu.Unlock()
	if v == nil {
		return State{}, false
	}
	v.mu.Lock()
	known := v.peerID == "" || v.peerID == peer.ID
	v.mu.Unlock()
	own := v.state() // before this balancer can release the address: the peer must learn that both have held it
	if known {
		v.heard(peer)
	}
	return own, true
}

// Register makes server answer the peer's pings.
func (b *Balancer) Register(server *rpc.Server) {
	server.HandleInline(MethodPing, func(call *rpc.Call) {
		var peer State
		if err := msgpack.Decode(call.Body(), &peer); err != nil {
			call.Fail(&rpc.RemoteError{Code: rpc.CodeBadRequest, Message: err.Error()})
			return
		}
		if !call.Peer().Speaks(peer.ID) {
			call.Fail(&rpc.RemoteError{Code: rpc.CodeForbidden,
				Message: fmt.Sprintf("the key of this connection is not that of %q", peer.ID)})
			return
		}
		if peer.ID == b.cfg.ID {
			call.Fail(&rpc.RemoteError{Code: rpc.CodeConflict, Message: fmt.Sprintf("both balancers are called %q", peer.ID)})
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
func NewPeer(client *rpc.Client, address string) Peer { return remotePeer{client, address} }

// dialAtOnce ends the pause after failed dials, which lasts for a while after the peer is back.
func (p remotePeer) dialAtOnce() {
	if _, connected := p.client.Supports(p.address); !connected {
		p.client.Drop(p.address)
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
		return State{}, fmt.Errorf("answer of the balancer at %s: %w", p.address, err)
	}
	return peer, nil
}
