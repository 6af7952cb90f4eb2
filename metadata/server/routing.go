package server

import (
	"context"
	"errors"
	"fmt"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/level/feature"
	"chasqui/node/msgpack"
	"chasqui/node/rpc"
	"chasqui/node/secure"
)

// Any metadata host accepts any request. It serves the request if it leads the responsible group, and otherwise
// forwards it.

// handler serves the requests of one method.
type handler = func(ctx context.Context, body []byte) ([]byte, error)

// answers adapts a typed function to a handler: it decodes the request and encodes the response.
func answers[Q, A any, PQ msgpack.RecordOf[Q], PA msgpack.RecordOf[A]](
	answer func(context.Context, PQ) (PA, error),
) handler {
	return func(ctx context.Context, body []byte) ([]byte, error) {
		question := PQ(new(Q))
		if err := msgpack.Decode(body, question); err != nil {
			return nil, badRequest(err)
		}
		found, err := answer(ctx, question)
		if err != nil {
			return nil, err
		}
		return msgpack.Encode(found), nil
	}
}

// leaderHandlers returns the handlers of the methods that only a group's leader can serve.
func (cs *catalogService) leaderHandlers() map[rpc.Method]handler {
	return map[rpc.Method]handler{
		metadata.MethodChange:          cs.changeBy(metadata.MethodChange),
		metadata.MethodAdminister:      cs.changeBy(metadata.MethodAdminister),
		metadata.MethodGetQueue:        answers(cs.getQueue),
		metadata.MethodRecentQueue:     answers(cs.recentQueue),
		metadata.MethodLocateQueue:     answers(cs.whereabouts),
		metadata.MethodListQueues:      answers(cs.listQueues),
		metadata.MethodListSources:     answers(cs.listSources),
		metadata.MethodListPushed:      answers(cs.listPushed),
		metadata.MethodListDeleted:     answers(cs.listDeleted),
		metadata.MethodRecords:         answers(cs.records),
		metadata.MethodSubscriptions:   answers(cs.subscriptions),
		metadata.MethodEvents:          answers(cs.events),
		metadata.MethodBackups:         cs.backups,
		metadata.MethodTopology:        cs.server.answerTopology,
		metadata.MethodIdentityChanges: answers(cs.server.identityChanges),
		metadata.MethodListHosts:       cs.server.listHosts,
		metadata.MethodDataKeys:        answers(cs.server.dataKeys),
	}
}

// routingHandler returns a handler that routes each request to the leader of the responsible group.
func (s *Server) routingHandler(method rpc.Method) handler {
	return func(ctx context.Context, body []byte) ([]byte, error) {
		ring := s.ring()
		shard, all, err := metadata.Route(ring, method, body)
		switch {
		case err != nil:
			return nil, badRequest(err)
		case all:
			return s.askAll(ctx, len(ring.Shards), method, body)
		}
		return s.answerOrPassOn(ctx, shard, method, body)
	}
}

// passesOn reports whether clients may send every request to any metadata host. All hosts must support forwarding.
func (s *Server) passesOn() bool { return s.cfg.PassOn && s.level() >= feature.Shards }

// answerOrPassOn serves a request for a shard locally, or forwards it to the shard's leader. Without PassOn, clients
// find the leader of the root themselves.
func (s *Server) answerOrPassOn(ctx context.Context, shard int, method rpc.Method, body []byte) ([]byte, error) {
	answer, err := s.answerHere(ctx, shard, method, body)
	var refusal *rpc.RemoteError
	if !errors.As(err, &refusal) || refusal.Code != rpc.CodeNotLeader || shard == 0 && !s.passesOn() {
		return answer, err
	}
	request := &metadata.Routed{Shard: shard, Method: method, Body: body}
	request.Peer, _ = ctx.Value(peerKey{}).(rpc.Peer)
	request.Sender, _ = ctx.Value(senderKey{}).(string)
	answer, err = s.shards.others.Forward(ctx, request)
	return answer, remoteError(err)
}

// answerHere answers a request if this host leads the shard.
func (s *Server) answerHere(ctx context.Context, shard int, method rpc.Method, body []byte) ([]byte, error) {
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

// remoteError converts an error of a metadata.Client into a response for the original caller.
func remoteError(err error) error {
	var refusal *rpc.RemoteError
	switch {
	case err == nil:
		return nil
	case errors.Is(err, metadata.ErrUnknownOutcome):
		return &rpc.RemoteError{Code: rpc.CodeUnknownOutcome, Message: err.Error()}
	case errors.Is(err, metadata.ErrInvalidRequest) && errors.As(err, &refusal):
		return refusal
	}
	return &rpc.RemoteError{Code: rpc.CodeUnavailable, Message: err.Error()}
}

// allowsKey is the context key of the function that reports which methods the caller may call.
type allowsKey struct{}

// answerRouted serves a request that names its shard: from a shard-aware client, or forwarded by another host.
func (s *Server) answerRouted(ctx context.Context, body []byte) ([]byte, error) {
	var request metadata.Routed
	if err := msgpack.Decode(body, &request); err != nil {
		return nil, badRequest(err)
	}
	peer, _ := ctx.Value(peerKey{}).(rpc.Peer)
	if passedOn := peer == (rpc.Peer{}) || peer.Has(secure.MetadataHost); passedOn && request.Sender != "" {
		ctx = context.WithValue(context.WithValue(ctx, peerKey{}, request.Peer), senderKey{}, request.Sender)
	} else if allows, ok := ctx.Value(allowsKey{}).(func(rpc.Method) bool); ok && !allows(request.Method) {
		return nil, &rpc.RemoteError{Code: rpc.CodeForbidden, Message: fmt.Sprintf("%s %q may not call method %d here",
			peer.Role, peer.ID, request.Method)}
	}
	if ring := s.ring(); ring != nil { // otherwise this host has just started
		shard, all, err := metadata.Route(ring, request.Method, request.Body)
		if err != nil {
			return nil, badRequest(err)
		}
		if !all && shard != request.Shard { // the sender has just started
			return nil, &rpc.RemoteError{Code: rpc.CodeUnavailable,
				Message: fmt.Sprintf("this request belongs to shard %d and not to shard %d", shard, request.Shard)}
		}
	}
	return s.answerHere(ctx, request.Shard, request.Method, request.Body)
}

// askAll sends a request to all shards, and merges their responses.
func (s *Server) askAll(ctx context.Context, shards int, method rpc.Method, body []byte) ([]byte, error) {
	answers, failures := make([][]byte, shards), make([]error, shards)
	s.host.Tasks.Each("ask a shard", shards, func(i int) {
		answers[i], failures[i] = s.answerOrPassOn(ctx, i+1, method, body)
	})
	for _, err := range failures {
		if err != nil { // a list that lacks queues would look complete
			return nil, err
		}
	}
	return metadata.Merge(method, body, answers)
}

// queueInShards returns the name of a queue that an account has in shards, or "" if it has none. With restorable,
// deleted queues count too, as long as they can be restored. Without shards it returns "", because the catalog checks
// that itself. A queue that is created at the same moment is not seen.
func (s *Server) queueInShards(ctx context.Context, account string, restorable bool) (name string, err error) {
	ring := s.ring()
	if ring == nil {
		return "", nil
	}
	request := msgpack.Encode(&metadata.ListRequest{Account: account, Limit: 1})
	body, err := s.askAll(ctx, len(ring.Shards), metadata.MethodListQueues, request)
	if err != nil {
		return "", err
	}
	var present metadata.ListResponse
	if err := msgpack.Decode(body, &present); err != nil || len(present.Names) > 0 || !restorable {
		return append(present.Names, "")[0], err
	}
	if body, err = s.askAll(ctx, len(ring.Shards), metadata.MethodListDeleted, request); err != nil {
		return "", err
	}
	var deleted metadata.DeletedResponse
	if err := msgpack.Decode(body, &deleted); err != nil || len(deleted) == 0 {
		return "", err
	}
	return deleted[0].Name, nil
}

// topicInShards returns the display name of a topic that an account has in any shard, or "".
func (s *Server) topicInShards(ctx context.Context, account string) (string, error) {
	ring := s.ring()
	if ring == nil {
		return "", nil
	}
	request := msgpack.Encode(&metadata.ListRequest{Account: account, Prefix: catalog.TopicRecord(""), Limit: 2})
	body, err := s.askAll(ctx, len(ring.Shards), metadata.MethodListQueues, request)
	var found metadata.ListResponse
	if err == nil {
		err = msgpack.Decode(body, &found)
	}
	for _, name := range found.Names {
		if name != catalog.TopicRecord(catalog.SignerTopic) {
			return catalog.DisplayName(name), err
		}
	}
	return "", err
}
