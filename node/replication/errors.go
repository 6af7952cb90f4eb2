package replication

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"chasqui/node/rpc"
)

// These are the errors of Submit and Propose. The first four mean that the operation was certainly not proposed and
// will never take effect. After ErrUnknownOutcome it may still take effect.
var (
	// ErrNotLeader means that this host is not the group's leader. Replica.Leader may name the leader.
	ErrNotLeader = errors.New("not the leader of this group")
	// ErrOverloaded means that too many operations are waiting, or that the operation is too large.
	ErrOverloaded = errors.New("group has too many pending operations")
	// ErrExpired means that the operation's deadline passed before it was proposed.
	ErrExpired = errors.New("deadline passed before the operation was proposed")
	// ErrClosed means that the replica is stopped.
	ErrClosed = errors.New("replica is closed")
	// ErrUnknownOutcome means that the operation was proposed, but its result did not arrive. It may or may not take
	// effect later.
	ErrUnknownOutcome = errors.New("outcome unknown: the operation may or may not take effect")
)

// RemoteError converts an error of Submit, Propose or ReadBarrier into an RPC error for a client on another host. The
// RPC error's code tells the client whether the operation may still take effect. The caller passes the code for an
// unknown outcome as unknownOutcomeCode. hint names the leader, and is the result of Replica.LeaderHint.
func RemoteError(err error, unknownOutcomeCode rpc.Code, hint rpc.Hint) *rpc.RemoteError {
	code := unknownOutcomeCode
	switch {
	case errors.Is(err, ErrNotLeader):
		return &rpc.RemoteError{Code: rpc.CodeNotLeader, Leader: hint}
	case errors.Is(err, ErrOverloaded):
		code = rpc.CodeOverloaded
	case errors.Is(err, ErrExpired):
		code = rpc.CodeExpired
	case errors.Is(err, ErrClosed):
		code = rpc.CodeUnavailable
	case errors.Is(err, ErrChanged): // a membership change or a leadership transfer was rejected
		code = rpc.CodeConflict
	}
	return &rpc.RemoteError{Code: code, Message: err.Error()}
}

// proposeError maps an error of raft.Apply to one of the errors above (see docs/apply.md in hashicorp/raft). Only four
// errors prove that the entry is in no log. After any other error, a later leader may still commit the entry. That
// includes a lost leadership and most failures of StoreLogs.
//
// One of the four is errNotStored, with which the log store rejects a single entry on a full disk. It counts as
// ErrNotLeader, because a Raft leader steps down when it cannot store an entry.
func proposeError(err error) error {
	switch {
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress),
		errors.Is(err, errNotStored):
		return fmt.Errorf("%w: %w", ErrNotLeader, err)
	case errors.Is(err, raft.ErrEnqueueTimeout):
		return fmt.Errorf("%w: %w", ErrOverloaded, err)
	default:
		return fmt.Errorf("%w: %w", ErrUnknownOutcome, err)
	}
}
