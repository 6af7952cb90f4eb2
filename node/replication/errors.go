package replication

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"chasqui/node/rpc"
)

// Errors of Submit and Propose. The first four mean that the operation was certainly not proposed and never takes
// effect; ErrUnknownOutcome means that it still may.
var (
	// ErrNotLeader means this host does not lead the group; Replica.Leader may name the host that does.
	ErrNotLeader = errors.New("not the leader of this group")
	// ErrOverloaded means the group has as much waiting work as its limits allow.
	ErrOverloaded = errors.New("group has too much waiting work")
	// ErrExpired means the operation's deadline passed before it was proposed.
	ErrExpired = errors.New("deadline passed before the operation was proposed")
	// ErrClosed means the replica is stopped.
	ErrClosed = errors.New("replica is closed")
	// ErrUnknownOutcome means the operation was proposed and no response arrived; it may or may not take effect later.
	ErrUnknownOutcome = errors.New("outcome unknown: the operation may or may not take effect")
)

// RemoteError turns an error of Submit, Propose or ReadBarrier into a response for a client on another host. Its code
// says whether the operation may take effect. uncertain is the code for errors that do not rule this out. hint is the
// result of Replica.LeaderHint.
func RemoteError(err error, uncertain rpc.Code, hint string) *rpc.RemoteError {
	code := uncertain
	switch {
	case errors.Is(err, ErrNotLeader):
		return &rpc.RemoteError{Code: rpc.CodeNotLeader, Message: hint}
	case errors.Is(err, ErrOverloaded):
		code = rpc.CodeOverloaded
	case errors.Is(err, ErrExpired):
		code = rpc.CodeExpired
	case errors.Is(err, ErrClosed):
		code = rpc.CodeUnavailable
	case errors.Is(err, ErrChanged):
		code = rpc.CodeConflict
	}
	return &rpc.RemoteError{Code: code, Message: err.Error()}
}

// proposeError says what an error of raft.Apply means (its docs/apply.md). Only four of them are certain; every other
// one, most failures of StoreLogs and a lost leadership included, may leave an entry that a later leader commits. raft
// gives up the leadership when it cannot store an entry.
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
