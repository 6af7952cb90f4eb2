package replication

import (
	"context"
	"fmt"

	"github.com/hashicorp/raft"

	"chasqui/node/rpc"
)

// This file is the receiving side of Raft's AppendEntries, RequestVote and pre-vote RPCs. transport.go is the sending
// side. Each handler decodes a request, authorizes its sender, and passes it to the Raft instance of the addressed
// replica. On the way, the handlers work around several pitfalls of hashicorp/raft.
//
// Every response ends with this host's clock reading, from which leaders derive the replicated time (clock.go).

// errNoSuchReplica is the response to a message for a replica that this host does not have. A message never creates a
// replica. Otherwise a host that has lost its disk would respond with an empty replica, in place of the replica that
// has voted and acknowledged entries.
var errNoSuchReplica = &rpc.RemoteError{Code: rpc.CodeNotFound, Message: "this host has no such replica"}

// errNotAccepting is the response to a message while Raft is stopping, not yet running, or too busy to accept it.
var errNotAccepting = &rpc.RemoteError{Code: rpc.CodeUnavailable, Message: "replica is not accepting messages now"}

// handleAppend passes the leader's entries to this host's Raft instance, and responds once they are durable (gate.go).
// A request without entries is a heartbeat, or advances the commit index.
func (g *Groups) handleAppend(call *rpc.Call) {
	d := &decoder{b: call.Body()}
	number := d.u32()
	req, match, err := decodeAppendRequest(d)
	if err != nil {
		call.Fail(&rpc.RemoteError{Code: rpc.CodeBadRequest, Message: err.Error()})
		return
	}
	r, instance, err := g.targetReplica(call, number, req.RPCHeader)
	if err == nil {
		err = r.checkAppend(req, match)
	}
	if err != nil {
		call.Fail(err)
		return
	}

	leaderCommit := req.LeaderCommitIndex // recordAppend below needs the value from before the clamping
	clampCommitIndex(req)
	deriveChecksum(req, call.Body(), call.BodyChecksum()) // gives the entry its checksum, from that of the RPC frame
	resp, err := r.deliverAppend(call.Context(), instance, req)
	if err != nil {
		call.Fail(err)
		return
	}

	if acknowledgesEntries(req, resp) {
		if err := waitDurable(r.logs.lastPending()); err != nil {
			call.Fail(err)
			return
		}
	}
	if resp.Success {
		r.readiness.recordAppend(req, leaderCommit) // tracks whether the replica has caught up, for /readyz
	}
	call.Reply(g.clocks.appendClock(encodeAppendResponse(resp, g.Space().State)))
}

// checkAppend returns an error if the replica must reject an append, because its state machine cannot keep up or
// because it has lost entries. match is the last index that the replica has acknowledged, according to the leader.
func (r *Replica) checkAppend(req *raft.AppendEntriesRequest, match uint64) error {
	if r.cfg.CheckBackpressure != nil && len(req.Entries) > 0 {
		if err := r.cfg.CheckBackpressure(); err != nil {
			return &rpc.RemoteError{Code: rpc.CodeUnavailable, Message: err.Error()}
		}
	}
	return r.checkLostEntries(MemberName(req.ID), req.Term, match)
}

// clampCommitIndex lowers a request's commit index to the last entry that the request covers (figure 2 and section 5.3
// of the Raft paper). hashicorp/raft only lowers it to the last entry of the follower's log. That entry may be a stale
// one which the leader is about to replace, and the follower would apply it.
func clampCommitIndex(req *raft.AppendEntriesRequest) {
	req.LeaderCommitIndex = min(req.LeaderCommitIndex, req.PrevLogEntry+uint64(len(req.Entries)))
}

// deliverAppend passes an append to Raft, and returns Raft's response.
func (r *Replica) deliverAppend(ctx context.Context, instance *raftInstance,
	req *raft.AppendEntriesRequest) (*raft.AppendEntriesResponse, error) {
	// A heartbeat of the current term gets a response even while Raft's main loop is busy (heartbeat.go).
	if isHeartbeat(req) && req.Term == instance.raft.CurrentTerm() {
		return r.deliverHeartbeat(ctx, instance, req)
	}

	uncovered := skipCovered(req, r.appliedSnapshot(instance)) // drops the entries that the local snapshot covers
	r.awaitPrevious(ctx, uncovered)                            // pipelined appends may be handled out of order
	result, err := instance.transport.deliver(ctx, raft.RPC{Command: uncovered})
	if err != nil {
		return nil, err
	}

	resp := result.(*raft.AppendEntriesResponse)
	if couldNotStore(req, resp) {
		// The disk is probably full, and Raft has ignored the request's commit index too. But the replica can free
		// space only by taking a snapshot of committed entries. So deliver the commit index again, without entries.
		commit := *req
		commit.Entries = nil
		clampCommitIndex(&commit)
		_, err = r.deliverAppend(ctx, instance, &commit)
	}
	return resp, err
}

// handleVote passes a RequestVote RPC to Raft.
func (g *Groups) handleVote(call *rpc.Call) {
	v, instance := g.screenVoteRequest(call)
	if instance == nil {
		return
	}
	// Raft would deny its vote to a candidate whose ID is not in its configuration, which may be stale (see knownVoter).
	// Without an ID, Raft skips that check, and identifies the candidate by its address.
	v.header.ID = nil
	result, err := instance.transport.deliver(call.Context(), raft.RPC{Command: &raft.RequestVoteRequest{
		RPCHeader: v.header, Term: v.term, LastLogIndex: v.lastIndex,
		LastLogTerm: v.lastTerm, LeadershipTransfer: v.leadershipTransferRequested,
	}})
	if err != nil {
		call.Fail(err)
		return
	}
	vote := result.(*raft.RequestVoteResponse)
	call.Reply(g.clocks.appendClock(encodeVoteResponse(vote.RPCHeader, vote.Term, vote.Granted)))
}

// handlePreVote passes a pre-vote request to Raft.
func (g *Groups) handlePreVote(call *rpc.Call) {
	v, instance := g.screenVoteRequest(call)
	if instance == nil {
		return
	}
	// As in handleVote, Raft would deny a candidate whose ID it does not know. So substitute an ID that it knows.
	v.header.ID = knownVoter(instance.raft)
	result, err := instance.transport.deliver(call.Context(), raft.RPC{Command: &raft.RequestPreVoteRequest{
		RPCHeader: v.header, Term: v.term, LastLogIndex: v.lastIndex, LastLogTerm: v.lastTerm,
	}})
	if err != nil {
		call.Fail(err)
		return
	}
	vote := result.(*raft.RequestPreVoteResponse)
	call.Reply(g.clocks.appendClock(encodeVoteResponse(vote.RPCHeader, vote.Term, vote.Granted)))
}

// screenVoteRequest decodes a vote or pre-vote request, and returns it with the Raft instance that must handle it. If
// the request is invalid or this replica must not vote, screenVoteRequest sends the response itself and returns a nil
// instance.
func (g *Groups) screenVoteRequest(call *rpc.Call) (v voteRequest, instance *raftInstance) {
	d := &decoder{b: call.Body()}
	number := d.u32()
	v, err := decodeVoteRequest(d)
	if err != nil {
		call.Fail(&rpc.RemoteError{Code: rpc.CodeBadRequest, Message: err.Error()})
		return v, nil
	}
	r, instance, err := g.targetReplica(call, number, v.header)
	if err != nil {
		call.Fail(err)
		return v, nil
	}

	// A replica that may have lost entries restricts its votes (rejoin.go, rejoin_stale.go).
	denial, err := r.checkCandidate(logEnd{term: v.lastTerm, index: v.lastIndex})
	if err != nil {
		call.Fail(err)
		return v, nil
	}
	if denial != nil {
		// Raft never sees the request, but the watcher of a snapshot transfer must (Groups.watchTransfer). If the sender
		// of a snapshot dies, the transfer blocks Raft's main loop until a candidate's request aborts it. If it were still
		// blocked when the replica may vote again, that would cost one more election.
		instance.transport.noteArrival(v)
		call.Reply(g.clocks.appendClock(denial))
		return v, nil
	}

	instance.unstickCandidate(call.Context()) // so that a leader that is long gone does not prevent the vote
	return v, instance
}

// knownVoter returns the ID of an arbitrary voter in Raft's latest configuration.
//
// hashicorp/raft denies its vote to a candidate that is not a voter in its own latest configuration, although this
// configuration may be stale. Suppose that a follower is disconnected while another member is replaced. Then the leader
// dies, and the follower reconnects. The new member has the longer log, but the follower would never vote for it, so
// two of three members would stay without a leader forever.
//
// The Raft paper has no such rule (section 6). To bypass it, pre-vote requests are passed to Raft under the ID of a
// known voter, and vote requests without an ID. Raft still compares terms and logs, on which a vote depends.
func knownVoter(running *raft.Raft) []byte {
	for _, server := range running.GetConfiguration().Configuration().Servers {
		if server.Suffrage == raft.Voter {
			return []byte(server.ID)
		}
	}
	return nil
}

// unstickCandidate works around a pitfall of hashicorp/raft. A candidate that receives a snapshot records the sender as
// its leader. Candidates never forget a leader, so this replica would then deny its vote to everyone else.
// unstickCandidate turns such a candidate into a follower by faking a heartbeat from that leader. A follower does
// forget a leader that stays silent.
func (i *raftInstance) unstickCandidate(ctx context.Context) {
	term := i.raft.CurrentTerm()
	_, leader := i.raft.LeaderWithID()
	if leader == "" || i.raft.State() != raft.Candidate {
		return
	}
	heartbeat := &raft.AppendEntriesRequest{Term: term, RPCHeader: headerFrom(MemberName(leader))}
	_, _ = i.transport.deliver(ctx, raft.RPC{Command: heartbeat}) // if this fails, the vote request fails too
}

// targetReplica authorizes the sender of a message, and returns the addressed replica and its Raft instance. number and
// header come from the message.
func (g *Groups) targetReplica(call *rpc.Call, number uint32, header raft.RPCHeader) (*Replica, *raftInstance, error) {
	r, err := g.replica(number)
	if err != nil {
		return nil, nil, err
	}
	if err := r.checkSender(call, header); err != nil {
		return nil, nil, err
	}
	if instance := r.currentRaft(); instance != nil {
		return r, instance, nil
	}
	return nil, nil, errNotAccepting
}

// admitMember returns the replica that a request addresses, if the request is well-formed and comes from the member
// caller. d has read all fields of the request, among them number and caller.
func (g *Groups) admitMember(call *rpc.Call, d *decoder, number uint32, caller string) (*Replica, error) {
	if err := d.end(); err != nil {
		return nil, &rpc.RemoteError{Code: rpc.CodeBadRequest, Message: err.Error()}
	}
	r, err := g.replica(number)
	if err != nil {
		return nil, err
	}
	return r, r.checkPeerIsMember(call, caller)
}

// checkSender returns an error unless the caller is the member that the message names as its sender. Raft trusts that
// name. A host that could impersonate another host, or send as a replica outside the group, could therefore make itself
// the leader of any group.
func (r *Replica) checkSender(call *rpc.Call, header raft.RPCHeader) error {
	if string(header.Addr) != string(header.ID) {
		message := fmt.Sprintf("the message names two senders, %q and %q", header.ID, header.Addr)
		return &rpc.RemoteError{Code: rpc.CodeBadRequest, Message: message}
	}
	return r.checkPeerIsMember(call, string(header.ID))
}

// checkPeerIsMember returns an error unless id is the name of a member of the group, and the caller is authenticated as
// that member's host. On connections without TLS, the second check (Peer.Speaks) always passes.
func (r *Replica) checkPeerIsMember(call *rpc.Call, id string) error {
	name := MemberName(id)
	if call.Peer().Speaks(name.HostID()) && r.isMember(name) {
		return nil
	}
	message := fmt.Sprintf("%q may not speak for %q in group %s", call.Peer().ID, id, r.cfg.Name)
	return &rpc.RemoteError{Code: rpc.CodeForbidden, Message: message}
}

// isMember reports whether a replica belongs to the group, according to the local log or to Config.IsMember.
func (r *Replica) isMember(name MemberName) bool {
	return r.members.latest().Has(name) || (r.cfg.IsMember != nil && r.cfg.IsMember(name))
}
