package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"chasqui/metadata"
	"chasqui/node/msgpack"
	"chasqui/node/rpc"
	"chasqui/node/secure"
)

// This file gets each request to the Raft leader that must serve it. A small installation has one Raft group, the root.
// A large one also has shards: further groups over which a table, the ring, spreads the queues. Any metadata host
// accepts any request. If it is not the responsible leader, it forwards the request, or tells the client the leader.

// handler serves the requests of one RPC method. It takes and returns encoded messages.
type handler = func(ctx context.Context, body []byte) ([]byte, error)

// typedHandler turns a function with a typed request and response into a handler, which decodes the request and encodes
// the response. PReq and PResp are the pointer types of Req and Resp.
func typedHandler[Req, Resp any, PReq msgpack.RecordOf[Req],
	PResp msgpack.RecordOf[Resp]](serve func(context.Context, PReq) (PResp, error)) handler {
	return func(ctx context.Context, body []byte) ([]byte, error) {
		request := PReq(new(Req))
		if err := msgpack.Decode(body, request); err != nil {
			return nil, badRequest(err)
		}
		response, err := serve(ctx, request)
		if err != nil {
			return nil, err
		}
		return msgpack.Encode(response), nil
	}
}

// leaderHandlers returns the handlers of the methods that are routed to the leader of a group.
func (cs *catalogService) leaderHandlers() map[rpc.Method]handler {
	return map[rpc.Method]handler{
		metadata.MethodChange:          cs.changeHandler(metadata.MethodChange),
		metadata.MethodAdminister:      cs.changeHandler(metadata.MethodAdminister),
		metadata.MethodGetQueue:        typedHandler(cs.getQueue),
		metadata.MethodRecentQueue:     typedHandler(cs.recentQueue),
		metadata.MethodDeletedQueue:    typedHandler(cs.deletedQueue),
		metadata.MethodPresentQueues:   typedHandler(cs.presentQueues),
		metadata.MethodLocateQueue:     typedHandler(cs.locateQueue),
		metadata.MethodListQueues:      typedHandler(cs.listQueues),
		metadata.MethodListSources:     typedHandler(cs.listDeadLetterSources),
		metadata.MethodListPushed:      typedHandler(cs.listPushed),
		metadata.MethodListDeleted:     typedHandler(cs.listDeleted),
		metadata.MethodRecords:         typedHandler(cs.records),
		metadata.MethodSubscriptions:   typedHandler(cs.subscriptions),
		metadata.MethodEvents:          typedHandler(cs.events),
		metadata.MethodBackups:         cs.backups,
		metadata.MethodTopology:        cs.server.handleTopology,
		metadata.MethodIdentityChanges: typedHandler(cs.server.identityChanges),
		metadata.MethodLastUses:        typedHandler(cs.server.lastUses),
		metadata.MethodKeyUses:         typedHandler(cs.server.keyUses),
		metadata.MethodListHosts:       cs.server.listHosts,
		metadata.MethodDataKeys:        typedHandler(cs.server.dataKeys),
	}
}

// routingHandler returns a handler that routes each request of a method to the leader of the responsible group. A
// request that lists queues goes to all shards.
func (s *Server) routingHandler(method rpc.Method) handler {
	return func(ctx context.Context, body []byte) ([]byte, error) {
		ring := s.ring()
		shard, spansAllShards, err := metadata.Route(ring, method, body)
		switch {
		case err != nil:
			return nil, badRequest(err)
		case spansAllShards:
			return s.queryAllShards(ctx, len(ring.Shards), method, body)
		}
		return s.serveOrForward(ctx, shard, method, body)
	}
}

// serveOrForward serves a request for a shard (or rootShard) if this host leads it, and otherwise forwards the request
// to the shard's leader. Requests for the root are forwarded only if Config.PassOn is set. Otherwise the client
// gets the error CodeNotLeader, and finds the leader itself.
func (s *Server) serveOrForward(ctx context.Context, shard int, method rpc.Method, body []byte) ([]byte, error) {
	response, err := s.serveLocally(ctx, shard, method, body)
	remote, ok := errors.AsType[*rpc.RemoteError](err)
	notLeader := ok && remote.Code == rpc.CodeNotLeader
	if !notLeader {
		return response, err
	}
	if shard == rootShard && !s.cfg.PassOn {
		return response, err
	}

	request := &metadata.Routed{Shard: shard, Method: method, Body: body, Peer: peerOf(ctx), Sender: senderOf(ctx)}
	response, err = s.shards.forwarder.Forward(ctx, request)
	return response, remoteError(err)
}

// serveLocally serves a request from this host's replica of a shard. It fails with CodeNotLeader if this host has no
// such replica, or if the request needs the leader and the replica is a follower.
func (s *Server) serveLocally(ctx context.Context, shard int, method rpc.Method, body []byte) ([]byte, error) {
	cs := s.serviceOf(shard)
	if cs == nil {
		return nil, &rpc.RemoteError{Code: rpc.CodeNotLeader}
	}
	handle := cs.handlers[method]
	if handle == nil {
		return nil, badRequest(fmt.Errorf("method %d is not for the leader of a group", method))
	}
	return handle(ctx, body)
}

// remoteError converts the error of a forwarded request into the RPC error for the original caller. It keeps the
// distinction between a request that may have been executed and one that certainly was not.
func remoteError(err error) error {
	var remote *rpc.RemoteError
	switch {
	case err == nil:
		return nil
	case errors.Is(err, metadata.ErrUnknownOutcome):
		return &rpc.RemoteError{Code: rpc.CodeUnknownOutcome, Message: err.Error()}
	case errors.Is(err, metadata.ErrInvalidRequest) && errors.As(err, &remote):
		return remote
	}
	return &rpc.RemoteError{Code: rpc.CodeUnavailable, Message: err.Error(), NeededLevel: metadata.NeededLevel(err)}
}

// handleRouted serves a request that is wrapped in a metadata.Routed, which names its shard. It comes from a client
// that knows the ring, or from a metadata host that forwards it. Such a request is never forwarded again.
func (s *Server) handleRouted(ctx context.Context, body []byte) ([]byte, error) {
	var request metadata.Routed
	if err := msgpack.Decode(body, &request); err != nil {
		return nil, badRequest(err)
	}

	// A forwarded request names its original sender. That name is trusted only if the request comes from a metadata host,
	// which has already checked the original sender's permissions. Without TLS, peers have no identity, and all are
	// trusted.
	peer := peerOf(ctx)
	mayForward := peer == (rpc.Peer{}) || peer.Has(secure.MetadataHost)
	if mayForward && request.Sender != "" {
		// The request was forwarded, so the handlers must see the original sender (sender.go).
		ctx = context.WithValue(ctx, peerKey{}, request.Peer)
		ctx = context.WithValue(ctx, senderKey{}, request.Sender)
	} else if !callerMayCall(ctx, request.Method) { // the RPC server has checked only the wrapper's method
		message := fmt.Sprintf("%s %q may not call method %d here", peer.Role, peer.ID, request.Method)
		return nil, &rpc.RemoteError{Code: rpc.CodeForbidden, Message: message}
	}

	// A host that has just started may not know the ring yet. If this host knows it, it verifies the sender's routing.
	if ring := s.ring(); ring != nil {
		shard, spansAllShards, err := metadata.Route(ring, request.Method, request.Body)
		if err != nil {
			return nil, badRequest(err)
		}
		if !spansAllShards && shard != request.Shard {
			message := fmt.Sprintf("this request belongs to shard %d and not to shard %d", shard, request.Shard)
			return nil, &rpc.RemoteError{Code: rpc.CodeUnavailable, Message: message}
		}
	}
	return s.serveLocally(ctx, request.Shard, request.Method, request.Body)
}

// queryAllShards sends a list request to all shards concurrently, and merges their responses. It fails if any shard
// fails, because the client would mistake a partial list for a complete one.
func (s *Server) queryAllShards(ctx context.Context, shardCount int, method rpc.Method, body []byte) ([]byte, error) {
	responses := make([][]byte, shardCount)
	errs := make([]error, shardCount)
	s.host.Tasks.Each("ask a shard", shardCount, func(i int) {
		responses[i], errs[i] = s.serveOrForward(ctx, i+1, method, body) // shards are numbered from 1
	})
	if err := cmp.Or(errs...); err != nil { // the first error
		return nil, err
	}
	return metadata.Merge(method, body, responses)
}
