package replication

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"chasqui/node/rpc"
)

// transport is one group's raft.Transport. A server's id and its address, in raft's sense, are both its MemberName.
// Where its host answers is looked up at every call, so that a host may move. All groups share the rpc client's
// connections.
type transport struct {
	groups   *Groups
	cfg      *Config
	logs     *logStore // this host's log of the group
	consumer chan raft.RPC
	done     chan struct{}
	close    sync.Once
	stopping atomic.Bool // raft is about to stop, and waits until no snapshot is sent any more
	// mayCampaign returns false while the replica must not ask for votes. If it is nil, the replica always may.
	mayCampaign func() bool

	// progressed has room for one sign that a follower has answered.
	progressed chan struct{}

	mu         sync.Mutex // guards the fields below
	peers      map[MemberName]peerProgress
	loggedTerm uint64 // the latest term for which announce has logged that this host leads
}

// peerProgress is what the leader's transport has seen of one follower.
type peerProgress struct {
	match   uint64    // the last index the follower has acknowledged as stored
	term    uint64    // in which it has acknowledged match
	contact time.Time // when it last answered
	space   SpaceLevel
}

var (
	_ raft.Transport   = (*transport)(nil)
	_ raft.WithPreVote = (*transport)(nil) // without it raft only warns and elections lose their pre-vote
	_ raft.WithClose   = (*transport)(nil)
)

func newTransport(n *Groups, cfg *Config, logs *logStore) *transport {
	return &transport{
		groups: n, cfg: cfg, logs: logs, consumer: make(chan raft.RPC), done: make(chan struct{}),
		progressed: make(chan struct{}, 1), peers: make(map[MemberName]peerProgress),
	}
}

func (t *transport) Consumer() <-chan raft.RPC     { return t.consumer }
func (t *transport) LocalAddr() raft.ServerAddress { return raft.ServerAddress(t.cfg.member()) }

func (t *transport) EncodePeer(id raft.ServerID, _ raft.ServerAddress) []byte { return []byte(id) }
func (t *transport) DecodePeer(b []byte) raft.ServerAddress                   { return raft.ServerAddress(b) }

// SetHeartbeatHandler does nothing: every heartbeat goes through raft's main loop. The fast path would run
// appendEntries beside it and can let a deposed leader write an entry stamped with the new term (hashicorp/raft #695).
func (t *transport) SetHeartbeatHandler(func(raft.RPC)) {}

// AppendEntriesPipeline is off: a pipeline can stop for good after a rejected append (hashicorp/raft #612), and with
// one batch in flight it gains nothing measurable.
func (t *transport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

// TimeoutNow is refused: raft's own leadership transfer can leave a later leader refusing every write (hashicorp/raft
// #696). Replica.HandOver does without it.
func (t *transport) TimeoutNow(raft.ServerID, raft.ServerAddress, *raft.TimeoutNowRequest,
	*raft.TimeoutNowResponse) error {
	return errors.New("raft's own leadership transfer is not used")
}

// appendEntriesMax and appendBytesMax bound what a follower is sent at once. raft counts only entries, and one entry
// may hold a batch of a MiB. Without a bound in bytes, a follower that lacks more than fits into a frame would never
// get it. Entries that raft reads from the log and that are not sent must be read again, so appendEntriesMax is not
// much larger than what appendBytesMax allows.
const (
	appendEntriesMax = 16
	appendBytesMax   = 8 << 20
)

// AppendEntries sends entries or a heartbeat and waits for the answer. The wait is bounded, because raft sets no
// deadline and a stuck call would end replication to that peer. Entries beyond appendBytesMax are cut off req; raft
// reads in req afterwards what the follower got. raft hears that a follower has stored entries only after this host has
// stored them too (gate.go).
func (t *transport) AppendEntries(id raft.ServerID, _ raft.ServerAddress, req *raft.AppendEntriesRequest,
	resp *raft.AppendEntriesResponse) error {
	if isHeartbeat(req) {
		t.groups.heartbeats.wait(t.groups.host.Clock, t.cfg.HeartbeatTimeout/heartbeatDelayDivisor, t.done)
	}
	t.logLeadership(req.Term)
	if err := t.withholdRemoval(MemberName(id), req); err != nil {
		return err
	}
	req.Entries = limitEntryBytes(req.Entries)
	own := t.logs.lastPending() // the entries of the request are no newer
	timeout := t.cfg.AppendTimeout
	if len(req.Entries) == 0 {
		timeout = 2 * t.cfg.HeartbeatTimeout
	}
	body, err := t.callWithClock(id, MethodAppend, timeout, encodeAppendRequest(t.replicaNumber(id), req,
		t.matchIndex(MemberName(id), req.Term))...)
	if err != nil {
		return err
	}
	space, err := decodeAppendResponse(body, resp)
	if err != nil {
		return fmt.Errorf("answer of %s to an append: %w", id, err)
	}
	if acknowledgesEntries(req, resp) {
		if err := waitDurable(own); err != nil {
			return err
		}
	}
	t.recordProgress(MemberName(id), req, resp, space)
	return nil
}

// withholdRemoval takes the entry that removes the receiver from the group out of req, and all entries behind it. It
// returns an error if none is left, because raft would otherwise try again at once.
//
// raft sends a member its own removal. A member that has it never campaigns, committed or not, against section 4.2.2 of
// Ongaro's dissertation. If the leader dies before others have the entry, that member has the longest log: it votes for
// no one, and nobody leads. Without the entry it asks for pre-votes until its host stops it, which does no harm.
func (t *transport) withholdRemoval(id MemberName, req *raft.AppendEntriesRequest) error {
	latest := t.logs.members.latest() // earlier ones may lack a new member
	if latest.Has(id) || len(req.Entries) == 0 {
		return nil
	}
	at := slices.IndexFunc(req.Entries, func(entry *raft.Log) bool { return entry.Index >= latest.Index })
	switch {
	case at == 0:
		return errWithheld
	case at > 0:
		req.Entries = req.Entries[:at]
	}
	return nil
}

// limitEntryBytes returns the first entries, up to appendBytesMax together, but at least one if there is any.
func limitEntryBytes(entries []*raft.Log) []*raft.Log {
	total := 0
	for i, entry := range entries {
		total += entryWireBytesMin + len(entry.Data)
		if total > appendBytesMax && i > 0 {
			return entries[:i]
		}
	}
	return entries
}

func (t *transport) RequestVote(id raft.ServerID, _ raft.ServerAddress, req *raft.RequestVoteRequest,
	resp *raft.RequestVoteResponse) error {
	if t.mayCampaign != nil && !t.mayCampaign() {
		return errRejoining
	}
	body, err := t.callWithClock(id, MethodVote, t.cfg.HeartbeatTimeout,
		rpc.Part{Data: encodeVoteRequest(t.replicaNumber(id), voteRequest{
			header: req.RPCHeader, term: req.Term, lastIndex: req.LastLogIndex, lastTerm: req.LastLogTerm,
			leadershipTransferRequested: req.LeadershipTransfer,
		})})
	if err != nil {
		return err
	}
	resp.RPCHeader, resp.Term, resp.Granted, err = decodeVoteResponse(body)
	return err
}

func (t *transport) RequestPreVote(id raft.ServerID, _ raft.ServerAddress, req *raft.RequestPreVoteRequest,
	resp *raft.RequestPreVoteResponse) error {
	if t.mayCampaign != nil && !t.mayCampaign() {
		return errRejoining
	}
	t.staggerCampaign(t.logs.members.latest().Voters)
	body, err := t.callWithClock(id, MethodPreVote, t.cfg.HeartbeatTimeout,
		rpc.Part{Data: encodeVoteRequest(t.replicaNumber(id), voteRequest{
			header: req.RPCHeader, term: req.Term, lastIndex: req.LastLogIndex, lastTerm: req.LastLogTerm,
		})})
	if err != nil {
		return err
	}
	resp.RPCHeader, resp.Term, resp.Granted, err = decodeVoteResponse(body)
	return err
}

var (
	errRejoining = errors.New("this host may have forgotten what it promised its group, and does not campaign")
	errWithheld  = errors.New("this member is removed and gets no more entries")
)

// InstallSnapshot streams a snapshot; see install.go.
func (t *transport) InstallSnapshot(id raft.ServerID, _ raft.ServerAddress, req *raft.InstallSnapshotRequest,
	resp *raft.InstallSnapshotResponse, data io.Reader) error {
	return t.sendSnapshot(id, req, resp, data)
}

// Close ends all waits. The rpc client is shared and stays open.
func (t *transport) Close() error {
	t.close.Do(func() { close(t.done) })
	return nil
}

// replicaNumber returns the number by which the host of a member knows its replica.
func (t *transport) replicaNumber(id raft.ServerID) uint32 {
	return MemberName(id).NumberIn(t.cfg.GroupID)
}

func (t *transport) call(id raft.ServerID, method rpc.Method, timeout time.Duration, body []byte) ([]byte, error) {
	return t.callParts(id, method, timeout, rpc.Part{Data: body})
}

// callWithClock is callParts for the methods whose answers carry the clock of the host that answers.
func (t *transport) callWithClock(id raft.ServerID, method rpc.Method, timeout time.Duration,
	body ...rpc.Part) ([]byte, error) {
	clocks := t.groups.clocks
	asked := clocks.now()
	answer, err := t.callParts(id, method, timeout, body...)
	if err != nil {
		return nil, err
	}
	answer, ms, err := splitClock(answer)
	if err == nil {
		clocks.recordReading(MemberName(id).HostID(), ms, asked, clocks.now())
	}
	return answer, err
}

func (t *transport) callParts(id raft.ServerID, method rpc.Method, timeout time.Duration,
	body ...rpc.Part) ([]byte, error) {
	address, err := t.groups.address(t.cfg, MemberName(id).HostID())
	if err != nil {
		return nil, err
	}
	return t.groups.client.CallParts(t.groups.host.Tasks.Context(), timeout, address, method, body...)
}

// deliver hands a message to raft's main loop and waits for its answer. The channel has no buffer: a message whose
// sender has given up is dropped before raft sees it.
func (t *transport) deliver(ctx context.Context, message raft.RPC) (any, error) {
	answer := make(chan raft.RPCResponse, 1)
	message.RespChan = answer
	select {
	case t.consumer <- message:
	case <-t.done:
		return nil, errNotAccepting
	case <-ctx.Done():
		return nil, errNotAccepting
	}
	select {
	case a := <-answer:
		return a.Response, a.Error
	case <-t.done:
		return nil, errNotAccepting
	}
}

// logLeadership logs, once per term, that this host leads in it. Only a leader sends appends, and term is what it sends
// to its followers. So this line does not depend on what raft says of its term elsewhere (leadership.go).
func (t *transport) logLeadership(term uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if term > t.loggedTerm {
		t.loggedTerm = term
		t.groups.host.Log.Info("leads", "group", t.cfg.Name, "term", term)
	}
}

// matchIndex returns the last index that a follower has acknowledged as stored in a term that this host leads. The
// follower compares it with what it has: see Replica.checkLostEntries.
func (t *transport) matchIndex(id MemberName, term uint64) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.peers[id]; p.term == term {
		return p.match
	}
	return 0
}

// recordProgress remembers a follower's progress, and how its disk is.
func (t *transport) recordProgress(id MemberName, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
	space SpaceLevel) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.peers[id]
	p.contact, p.space = t.groups.host.Clock.Now(), space
	if resp.Success {
		match := req.PrevLogEntry
		if n := len(req.Entries); n > 0 {
			match = req.Entries[n-1].Index
		}
		if p.term != req.Term {
			p.match, p.term = 0, req.Term // in another term it may have had to drop entries that were not committed
		}
		p.match = max(p.match, match)
	}
	t.peers[id] = p
	select {
	case t.progressed <- struct{}{}:
	default:
	}
}

func (t *transport) progress() map[MemberName]peerProgress {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.peers)
}

// Each message of raft names the replica that sends it, and raft believes that. So a host must not send messages in the
// name of another one, or of one that is not in the group: it could make itself the leader of any group. The name of a
// replica says which host has it.

// checkSender returns an error unless the host that calls may speak for the replica that a message names.
func (r *Replica) checkSender(call *rpc.Call, header raft.RPCHeader) error {
	if string(header.Addr) != string(header.ID) {
		return &rpc.RemoteError{Code: rpc.CodeBadRequest, Message: fmt.Sprintf("the message names two senders, %q and %q",
			header.ID, header.Addr)}
	}
	return r.checkPeerIsMember(call, string(header.ID))
}

// checkPeerIsMember returns an error unless the host that calls may speak for the member with this id.
func (r *Replica) checkPeerIsMember(call *rpc.Call, id string) error {
	name := MemberName(id)
	if call.Peer().Speaks(name.HostID()) && (r.members.latest().Has(name) || r.cfg.IsMember != nil &&
		r.cfg.IsMember(name)) {
		return nil
	}
	return &rpc.RemoteError{Code: rpc.CodeForbidden, Message: fmt.Sprintf("%q may not speak for %q in group %s",
		call.Peer().ID, id, r.cfg.Name)}
}
