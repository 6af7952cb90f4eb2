package replication

import (
	"context"
	"fmt"
	"time"

	"chasqui/node/rpc"
)

// A state machine may keep a large part of its state in its own files, which its snapshots only refer to
// (Snapshot.Store). A replica that lacks such a file fetches it from the state machine of another member. This file
// transports these queries, whose contents are opaque to this package. The request is
//
//	number of the queried replica(4) | member name of the caller | query

// queryTimeout bounds one query.
const queryTimeout = 5 * time.Second

// QueryPeer sends query to the state machine of the member peer, and returns the result of its Config.HandleQuery. It
// blocks for at most queryTimeout.
func (r *Replica) QueryPeer(ctx context.Context, peer MemberName, query []byte) ([]byte, error) {
	address, err := r.groups.address(&r.cfg, peer.HostID())
	if err != nil {
		return nil, err
	}
	e := encoder{}
	e.u32(peer.NumberIn(r.cfg.GroupID))
	e.bytes([]byte(r.name))
	e.bytes(query)
	response, err := r.groups.bulk.client.CallWithin(ctx, queryTimeout, address, MethodQuery, e.b)
	if err != nil {
		return nil, fmt.Errorf("ask %s: %w", peer, err)
	}
	return response, nil
}

// handleQuery passes a member's query to the state machine. A busy host throttles the responses (snapshot_copies.go).
func (g *Groups) handleQuery(call *rpc.Call) {
	d := &decoder{b: call.Body()}
	number := d.u32()
	caller := string(d.bytes())
	query := d.bytes()
	replica, err := g.admitMember(call, d, number, caller)
	if err == nil && replica.cfg.HandleQuery == nil {
		err = errNoSuchReplica
	}
	if err != nil {
		call.Fail(err)
		return
	}

	ctx := call.Context()
	read := func() ([]byte, error) { return replica.cfg.HandleQuery(ctx, query) }
	response, err := g.bulk.serve(read, ctx.Done())
	if err != nil {
		call.Fail(&rpc.RemoteError{Code: rpc.CodeUnavailable, Message: err.Error()})
		return
	}
	call.ReplyBodyWhenRoom(response) // large responses wait for space in the write buffer
}

// prepareInstall calls Config.PrepareRestore, so that the state machine can fetch the files that a leader's snapshot
// refers to. from is the sender of the snapshot, and index is the snapshot's last entry. An error rejects the snapshot.
// The replica must keep its old state until it has the files, because that state may be the only other copy of
// acknowledged data.
func (g *Groups) prepareInstall(call *rpc.Call, number uint32, from MemberName, index uint64) error {
	replica, err := g.replica(number)
	if err != nil || replica.cfg.PrepareRestore == nil {
		return err
	}
	if err := replica.checkPeerIsMember(call, string(from)); err != nil {
		return err
	}
	// Respond before the sender's call times out. The sender then retries.
	ctx, cancel := context.WithTimeout(call.Context(), snapshotChunkTimeout/2)
	defer cancel()
	if err := replica.cfg.PrepareRestore(ctx, from, index); err != nil {
		return &rpc.RemoteError{Code: rpc.CodeUnavailable, Message: err.Error()}
	}
	return nil
}
