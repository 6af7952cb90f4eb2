package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/backend/slot"
	"chasqui/node/replication"
	"chasqui/node/rpc"
)

// This file is the path of a command on a backend host. It has three steps:
//
//  1. execute admits the command. It rejects one that is forbidden, that adds messages for which there is no space, or
//     that exceeds its queue's rate limit. A receive continues in Server.receive, which can often avoid the next steps.
//  2. replicate submits the command to the slot's Raft log, unless too many bytes are pending there.
//  3. reply sends the result, once the state machine has applied the command.
//
// A client retries a command whose outcome it does not know. The first attempt may have been executed, and then only
// the state machine has its saved result. So a retry must reach the log, and step 1 only authorizes it.

// slot returns this host's replica of a slot.
func (s *Server) slot(number uint16) (*slot.Slot, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if slot := s.slots[number]; slot != nil {
		return slot, nil
	}
	return nil, &rpc.RemoteError{Code: rpc.CodeNotLeader} // this host has no replica; the client tries another host
}

// ledSlot returns a slot, or an error unless this host leads it.
func (s *Server) ledSlot(number uint16) (*slot.Slot, error) {
	slot, err := s.slot(number)
	if err == nil && !slot.Replica().IsLeader() {
		return nil, remoteError(slot, replication.ErrNotLeader)
	}
	return slot, err
}

// execute handles MethodExecute: it admits a command, and submits it to its slot.
//
// It runs on the goroutine that reads the connection. So it decodes as little as possible, and does not wait for the
// result.
func (s *Server) execute(call *rpc.Call) {
	began := s.host.Clock.Now()
	request, err := backend.DecodeExecute(call.Body())
	if err != nil {
		call.Fail(badRequest(err))
		return
	}
	if peer := call.Peer(); peer != (rpc.Peer{}) { // zero if the server does not authenticate its callers
		if err := s.authorize(peer, &request); err != nil {
			call.Fail(err)
			return
		}
	}
	if request.Leaderless { // any host serves such a queue, without Raft (docs/replication-modes.md)
		s.executeLeaderless(call, &request)
		return
	}
	target, err := s.slot(request.Slot)
	if err != nil {
		call.Fail(err)
		return
	}
	if request.Kind == queue.KindTake { // adds no messages, and is not rate limited
		s.take(call, target, &request)
		return
	}
	// A retry must reach the log. It skips the shortcut for empty receives, and the checks for caps and space.
	if !request.Retry {
		if request.Kind == queue.KindReceive {
			s.receive(call, target, &request, began) // adds no messages, so only the rate limit applies
			return
		}
		// The limits depend on where the command's messages come from: a send, another queue, a migration or a backup.
		kindForBudget := budgetKindIn(target, &request) // budget.None if it adds no messages
		if s.failIfCapped(call, target, &request, kindForBudget) {
			return
		}
		if reason := s.overloadReason(target, &request, kindForBudget); reason != "" {
			err := &rpc.RemoteError{Code: rpc.CodeOverloaded, Message: reason}
			s.logCommand(target, &request, began, err)
			call.Fail(err)
			return
		}
	}
	if !s.failIfThrottled(call, target, &request) { // never throttles a retry
		s.replicate(call, target, &request, began)
	}
}

// reloadTimeout is how long a receive waits for spilled messages to be reloaded from disk.
const reloadTimeout = time.Second

// receive executes a receive. If it would find nothing, the leader replies at once, without a log entry. If it would
// find only messages that are spilled to disk, it waits until they are reloaded, because many applications treat the
// first empty response as the end of the queue.
func (s *Server) receive(call *rpc.Call, target *slot.Slot, request *backend.Execute, began time.Time) {
	c, err := request.Decode()
	if err != nil {
		call.Fail(badRequest(err))
		return
	}
	submit := func(op replication.Operation) { target.Reservations().Receive(c, op) } // may respond from a reservation
	prediction := target.PredictReceive(c)
	switch {
	case prediction == slot.NoMessage: // comes first, so that an empty receive does not count towards the rate limit
		call.Reply((&queue.Result{Code: queue.OK}).Encode())
	case s.failIfThrottled(call, target, request):
		return // the receive exceeds the rate limit, and its call has been failed
	case prediction == slot.MessagesOnDisk:
		ctx, cancel := context.WithTimeout(call.Context(), reloadTimeout)
		target.Wait(ctx, c.Partition, c.SettingsVersion, c.Receive.Max, func(bool, error) {
			cancel()
			s.replicateWith(submit, call, target, request, began)
		})
	default:
		s.replicateWith(submit, call, target, request, began)
	}
}

// failIfThrottled fails a call and returns true if the command exceeds the rate limit of its queue.
func (s *Server) failIfThrottled(call *rpc.Call, target *slot.Slot, request *backend.Execute) bool {
	if request.Limit == nil || s.rateLimits.allow(request, target.Replica().IsLeader, s.host.Clock.Now()) {
		return false
	}
	call.Fail(&rpc.RemoteError{Code: rpc.CodeThrottled})
	return true
}

// replicate submits a command to the slot's Raft log, and replies with the result once the command is applied. It does
// not block.
func (s *Server) replicate(call *rpc.Call, target *slot.Slot, request *backend.Execute, began time.Time) {
	s.replicateWith(target.Replica().Submit, call, target, request, began)
}

// replicateWith is replicate with another way to submit the command.
func (s *Server) replicateWith(submit func(replication.Operation), call *rpc.Call, target *slot.Slot,
	request *backend.Execute, began time.Time) {
	arrival, ok := s.trackPending(call, request)
	if !ok { // too many bytes are pending, and trackPending has failed the call
		return
	}
	// MayOvertake lets a small command be proposed before commands that were submitted earlier.
	submit(replication.Operation{Data: request.Command, Deadline: call.Deadline(), MayOvertake: true,
		Done: func(applied any, err error) {
			arrival.Done()
			s.logCommand(target, request, began, err)
			if err != nil {
				call.Fail(remoteError(target, err))
				return
			}
			s.reply(call, target, request, applied.(*queue.Result))
		}})
}

// reply sends the result of a command that the state machine has applied. It does not block.
func (s *Server) reply(call *rpc.Call, target *slot.Slot, request *backend.Execute, result *queue.Result) {
	if request.Limit != nil {
		s.rateLimits.recordResult(request, result, s.host.Clock.Now())
	}
	if result.Forfeit != nil {
		if command, err := request.Decode(); err == nil { // always: the state machine has decoded it
			target.Reservations().LogForfeit(command.Partition, result.Forfeit)
		}
	}
	if bytes := slot.EvictedBytes(result); bytes > 0 { // some received messages have their bodies only on disk
		s.replyWithBodies(call, target, result, bytes)
		return
	}
	if request.Kind == queue.KindReceive {
		replyToReceive(call, target, request, result)
		return
	}
	// A handle from a scan can delete a message that was never received. If that message is spilled to disk, the state
	// machine cannot find it, and reports HandleExpired.
	missedMessages := request.Kind == queue.KindDelete && slices.Contains(result.Codes, queue.HandleExpired)
	if missedMessages && deleteSpilled(call, target, request, result) {
		return
	}
	call.Reply(result.Encode())
}

// replyToReceive sends the result of a receive. A receive may start to move messages to the dead-letter queue. If its
// result is empty, the reply waits for these moves, so that the client then finds the messages in the dead-letter
// queue.
func replyToReceive(call *rpc.Call, target *slot.Slot, request *backend.Execute, result *queue.Result) {
	if len(result.Messages) > 0 {
		// Hundreds of receives may complete at the same moment, each with megabytes. The messages are in memory anyway, so
		// the reply is encoded only when the connection's send buffer has space.
		call.ReplyWhenRoom(result.EncodeIn)
	} else if c, err := request.Decode(); err == nil { // always true: the command was decoded before
		target.AfterMoves(c.Partition, func() { call.Reply(result.Encode()) })
	}
}

// remoteError converts an error of the replica to an RPC error, with a hint at the current leader. It returns nil for
// nil.
func remoteError(slot *slot.Slot, err error) error {
	if err == nil {
		return nil
	}
	return replication.RemoteError(err, rpc.CodeUnknownOutcome, slot.Replica().LeaderHint())
}

func badRequest(err error) error {
	return &rpc.RemoteError{Code: rpc.CodeBadRequest, Message: err.Error()}
}

const (
	// slowAfter is how long a command may take before it is logged.
	slowAfter = time.Second
	// linesPerSecond limits the log lines about commands, because all commands fail at once when a host fails.
	linesPerSecond = 100
)

// logCommand logs a command that failed or was slow, with the request ID that the client sees. err is nil if the
// command was executed. It is not a failure if another host leads the slot.
func (s *Server) logCommand(slot *slot.Slot, request *backend.Execute, began time.Time, err error) {
	now := s.host.Clock.Now()
	took := now.Sub(began)
	level := slog.LevelWarn
	if err == nil {
		level = slog.LevelInfo
	}
	isFast := err == nil && took < slowAfter
	isRedirected := errors.Is(err, replication.ErrNotLeader) || errors.Is(err, replication.ErrClosed)
	if isFast || isRedirected || !s.logLimiter.Allow(now, 1) {
		return
	}
	attributes := []any{"request_id", queue.RequestOf(request.Command).String()}
	if command, decodeErr := request.Decode(); decodeErr == nil {
		account, name := slot.QueueOf(command.Partition)
		attributes = append(attributes, "account", account, "queue", name, "partition", command.Partition.String())
	}
	attributes = append(attributes, "action", request.Kind.String(), "slot", request.Slot, "took",
		took.Round(time.Microsecond))
	if err != nil {
		attributes = append(attributes, "error", err)
	}
	s.host.Log.Log(s.host.Tasks.Context(), level, "command", attributes...)
}

// authorize returns an error if the peer's role forbids the command, or if the command may be forged. A false kind
// would evade the check of the role, and settings with a huge version would block their queue (versions.go).
func (s *Server) authorize(peer rpc.Peer, request *backend.Execute) error {
	switch {
	case queue.KindOf(request.Command) != request.Kind:
		return &rpc.RemoteError{Code: rpc.CodeBadRequest, Message: "the request's declared kind does not match its command"}
	case !mayExecute(peer, request.Kind):
		return &rpc.RemoteError{Code: rpc.CodeForbidden, Message: fmt.Sprintf("%s %q may not send such a command",
			peer.Role, peer.ID)}
	case s.hasUnknownVersion(request):
		return &rpc.RemoteError{Code: rpc.CodeUnavailable,
			Message: "this host has not seen this catalog version yet"}
	}
	return nil
}

// mayExecute reports whether a peer's role allows it to send a kind of command.
func mayExecute(peer rpc.Peer, kind queue.Kind) bool {
	switch kind.Senders() {
	case queue.Clients:
		return peer.Role != "backend"
	case queue.Frontends:
		return peer.Has("frontend")
	case queue.Backends:
		return peer.Has("backend")
	case queue.Operators:
		return peer.Has("operator")
	case queue.Anyone:
		return true
	}
	return false
}

// hasUnknownVersion reports whether a command has settings whose version is too far ahead of the catalog's. A partition
// that accepted them would reject the real settings as stale.
func (s *Server) hasUnknownVersion(request *backend.Execute) bool {
	if request.Kind != queue.KindConfigure && request.Kind != queue.KindDrop {
		return false
	}
	c, err := request.Decode()
	if err != nil {
		return false // the slot rejects it
	}
	latest := s.catalogVersionOf(c.Partition.Queue)
	if latest == unknownVersion {
		return false
	}
	version := uint64(0)
	if c.Settings != nil {
		version = c.Settings.Version
	}
	if c.SoftDelete != nil {
		version = max(version, c.SoftDelete.Settings.Version)
	}
	// A host learns the catalog's version from heartbeats, so valid settings may be somewhat ahead of that version. The
	// margin is wider for the additional shards of a large catalog (those above 0), because their versions take longer to
	// arrive.
	if queue.ShardOf(c.Partition.Queue) > 0 {
		return version > latest+shardAheadMax
	}
	return version > latest+settingsAheadMax
}
