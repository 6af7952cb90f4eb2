package server

import (
	"context"

	"chasqui/metadata"
	"chasqui/node"
	"chasqui/node/msgpack"
)

// A backend host that has just started may serve only after the leader of the metadata hosts has accepted its process.
// If only the link between these two hosts is broken, the backend host would stay out of service. So the followers
// relay its heartbeats to the leader until it is accepted.

// relayAfter is how long a process must have waited for its acceptance before followers relay its heartbeats. Normally
// it reaches the leader directly within that time.
const relayAfter = 2 * metadata.HeartbeatInterval

// relay forwards the heartbeat of a process that is not accepted yet to the leader, and returns the leader's response.
// It returns nil if there is no need to relay, if no other host is known to be the leader, or if the call fails.
func (s *Server) relay(ctx context.Context, info *metadata.HeartbeatInfo) *metadata.HeartbeatResponse {
	last, heard := s.liveness.of(processOf(info))
	if info.Accepted || !heard || node.Since(s.host.Clock, last.firstArrivedAt) < relayAfter {
		return nil
	}
	leader := s.replica.LeaderHint().Address
	if leader == "" {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, metadata.RelayTimeout)
	defer cancel()
	response := new(metadata.HeartbeatResponse)
	body, err := s.caller.Call(ctx, leader, metadata.MethodHeartbeat, msgpack.Encode(info))
	if err == nil {
		err = msgpack.Decode(body, response)
	}
	if err != nil {
		// This is no reason for a warning, because the backend host repeats its heartbeat.
		s.host.Log.Debug("a heartbeat was not relayed to the leader", "backend", info.Host.ID, "error", err)
		return nil
	}
	return response
}
