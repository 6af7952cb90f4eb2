package server

import (
	"context"
	"slices"
	"strings"

	"chasqui/metadata"
	"chasqui/node"
	"chasqui/node/msgpack"
	"chasqui/node/replicas"
	"chasqui/node/rpc"
	"chasqui/node/secure"
)

// Only the leader can accept a new process of a backend host. One broken link would keep the host out of all its slots,
// so followers relay its heartbeats until it is accepted.

// relayAfter is how long a process waits before followers relay its heartbeats. The direct way usually takes a moment.
const relayAfter = 2 * metadata.HeartbeatInterval

// relay returns the leader's response to the heartbeat of a process that waits, or nil if there is no such response.
func (s *Server) relay(ctx context.Context, info *metadata.HeartbeatInfo) *metadata.HeartbeatResponse {
	last, heard := s.liveness.of(processOf(info))
	if info.Accepted || !heard || node.Since(s.host.Clock, last.since) < relayAfter {
		return nil
	}
	_, leader, known := strings.Cut(s.replica.LeaderHint(), " ")
	if !known {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, metadata.RelayTimeout)
	defer cancel()
	answer := new(metadata.HeartbeatResponse)
	body, err := s.caller.Call(ctx, leader, metadata.MethodHeartbeat, msgpack.Encode(info))
	if err == nil {
		err = msgpack.Decode(body, answer)
	}
	if err != nil { // the host repeats its heartbeat; leaders of earlier releases refuse the call
		s.host.Log.Debug("a heartbeat was not relayed to the leader", "backend", info.Host.ID, "error", err)
		return nil
	}
	return answer
}

// checkHeartbeatSender returns an error unless a call comes from the backend host with this id, or from a voter of this
// group. A voter could change the catalog anyway.
func (s *Server) checkHeartbeatSender(ctx context.Context, id string) error {
	peer, _ := ctx.Value(peerKey{}).(rpc.Peer)
	role := secure.MetadataHost
	if s.cfg.Cell != "" {
		role = secure.Manager
	}
	isPeer := func(m replicas.Member) bool { return m.ID == peer.ID }
	if peer.Speaks(id) && (peer.Role == "" || peer.Has(secure.BackendHost)) ||
		peer.Has(role) && slices.ContainsFunc(s.presentMembers(), isPeer) {
		return nil
	}
	return wrongSender(peer, id)
}
