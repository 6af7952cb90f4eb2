package server

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/rpc"
	"chasqui/node/secure"
)

// senderKey is the context key of the id or address of the host that sent a request.
type senderKey struct{}

// peerKey is the context key of the rpc.Peer that sent a call.
type peerKey struct{}

// checkSender returns an error unless the sender of a call may act on behalf of the host with this id.
func checkSender(ctx context.Context, id string) error {
	if peer, known := ctx.Value(peerKey{}).(rpc.Peer); known && !peer.Speaks(id) {
		return wrongSender(peer, id)
	}
	return nil
}

func wrongSender(peer rpc.Peer, id string) error {
	return &rpc.RemoteError{Code: rpc.CodeForbidden,
		Message: fmt.Sprintf("%s %q may not speak for %q", peer.Role, peer.ID, id)}
}

// withSender returns the call's context with the caller's permissions and identity: its id if it is authenticated, or
// else its address.
func withSender(call *rpc.Call) context.Context {
	ctx := context.WithValue(context.WithValue(call.Context(), peerKey{}, call.Peer()), allowsKey{}, call.Allows)
	if id := call.Peer().ID; id != "" {
		return context.WithValue(ctx, senderKey{}, id)
	}
	host, _, err := net.SplitHostPort(call.Address())
	if err != nil {
		host = call.Address()
	}
	return context.WithValue(ctx, senderKey{}, host)
}

// sign adds the sender to a command's actor, so that every change leaves an audit event.
func (g *group) sign(ctx context.Context, command *catalog.Command) {
	if command.Actor == nil {
		command.Actor = new(catalog.Actor)
	}
	command.Actor.Host, _ = ctx.Value(senderKey{}).(string)
	if peer, _ := ctx.Value(peerKey{}).(rpc.Peer); peer != (rpc.Peer{}) {
		command.Actor = verifiedActor(*command.Actor, peer)
	}
	command.Logged = g.trailLog.logged.Load()
}

// verifiedActor returns an actor without what its sender cannot know. An operator is identified by the name of the key,
// followed by the self-reported name. Only frontends have clients that sign, and operators at a web console.
func verifiedActor(a catalog.Actor, peer rpc.Peer) *catalog.Actor {
	if peer.Role == secure.Operator || a.Operator != "" && peer.Has(secure.Operator) {
		return catalog.Actor{Operator: fmt.Sprintf("%s (%s)", peer.ID, a.Operator), Action: a.Action, RequestID: a.RequestID,
			Host: a.Host}.Bounded()
	}
	if a.Operator != "" { // a user of the frontend's web console, who has no key that this host could verify
		a.Operator = fmt.Sprintf("%s (console of %s)", a.Operator, peer.ID)
	}
	return a.Bounded()
}

// events returns a page of the audit trail.
func (cs *catalogService) events(ctx context.Context,
	request *metadata.EventsRequest) (*metadata.EventsResponse, error) {
	if err := cs.barrier(ctx); err != nil {
		return nil, err
	}
	var answer metadata.EventsResponse
	cs.machine.read(func(c *catalog.Catalog) {
		if ring := c.Ring(); ring != nil {
			answer.Shards = len(ring.Shards)
		}
		answer.Events, answer.More = c.Events(request.Account, request.After, metadata.EventsPage)
	})
	return &answer, nil
}

// trailRetry is the pause after an event could not be logged.
const trailRetry = time.Second

// trailLog writes the events of the audit trail to the log of the leader.
type trailLog struct {
	wake   chan struct{} // capacity 1: there may be new events
	logged atomic.Uint64 // the number of the latest event in the log
}

// noteEvents wakes logEvents. It does not block: a slow log must not delay changes.
func (g *group) noteEvents() {
	select {
	case g.trailLog.wake <- struct{}{}:
	default: // a wake-up is already pending
	}
}

// logEvents logs each event while this host leads. An event leaves the catalog only after EventsMax later ones, so it
// is in a log by then, unless logging is stalled.
//
// Each change tells the other hosts how far the log has come (Command.Logged). If another host becomes the leader, it
// continues from there. It may repeat the latest events, which have the same eventID.
func (g *group) logEvents(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-g.trailLog.wake:
		}
		for more := g.replica.IsLeader(); more; {
			var events []*catalog.Event
			logged := g.trailLog.logged.Load()
			g.machine.read(func(c *catalog.Catalog) {
				logged = max(logged, c.Logged())
				events, more = c.Events("", logged, metadata.EventsPage)
			})
			for _, e := range events {
				if g.host.Audit(ctx, "audit", "", metadata.RecordOf(e)) != nil { // the host reports its log
					more = node.Wait(ctx, g.host.Clock, trailRetry) == nil && g.replica.IsLeader()
					break
				}
				logged = e.Number
			}
			g.trailLog.logged.Store(logged)
		}
	}
}
