package replication

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"chasqui/node"
	"chasqui/node/rpc"
	"chasqui/node/wal"
)

// transport implements raft.Transport for one group. A member's MemberName serves as both its raft.ServerID and its
// raft.ServerAddress. The network address is resolved at every call, so that a host may change it. All groups share the
// rpc client's connections.
type transport struct {
	groups   *Groups
	cfg      *Config
	logs     *logStore // this host's log of the group
	consumer chan raft.RPC
	done     chan struct{}
	close    sync.Once
	// running is cancelled before raft shuts down. raft closes done only after its goroutines have ended, so they must
	// not wait for done alone.
	running context.Context
	stop    context.CancelFunc
	// mayCampaign returns false while the replica must not request votes. If it is nil, the replica may always campaign.
	mayCampaign func() bool

	// mayPipeline returns false while a follower may run a version that does not expect a pipeline.
	mayPipeline func() bool
	// majorityRoundTrip is the time.Duration in which a majority answers this leader's heartbeats at best.
	majorityRoundTrip atomic.Int64

	// Failed calls are repeated with the help of these (retry.go).
	leadership *leadership
	committed  func() uint64
	snapshots  raft.SnapshotStore
	log        hclog.Logger
	// arrivals passes on each message for raft while a snapshot is received (Groups.watchTransfer).
	arrivals chan any

	// progressed signals that a follower has responded. Its capacity is 1.
	progressed chan struct{}

	mu         sync.Mutex // guards the fields below
	peers      map[MemberName]peerProgress
	loggedTerm uint64 // the latest term that logLeadership has logged
}

// peerProgress is the leader's view of one follower. Within one term, match never decreases.
type peerProgress struct {
	match   uint64     // the last index the follower has acknowledged as stored
	term    uint64     // the term in which it acknowledged match
	contact time.Time  // when it last responded
	space   SpaceState // how full its disk is

	roundTrip time.Duration // estimated from its heartbeats; 0 before the first
}

var (
	_ raft.Transport   = (*transport)(nil)
	_ raft.WithPreVote = (*transport)(nil) // without it raft only warns and elections lose their pre-vote
	_ raft.WithClose   = (*transport)(nil)
)

func newTransport(n *Groups, cfg *Config, logs *logStore) *transport {
	running, stop := context.WithCancel(context.Background())
	return &transport{
		groups: n, cfg: cfg, logs: logs, consumer: make(chan raft.RPC), done: make(chan struct{}),
		running: running, stop: stop, arrivals: make(chan any),
		leadership: new(leadership), committed: func() uint64 { return 0 },
		progressed: make(chan struct{}, 1), peers: make(map[MemberName]peerProgress),
	}
}

func (t *transport) Consumer() <-chan raft.RPC     { return t.consumer }
func (t *transport) LocalAddr() raft.ServerAddress { return raft.ServerAddress(t.cfg.member()) }

func (t *transport) EncodePeer(id raft.ServerID, _ raft.ServerAddress) []byte { return []byte(id) }
func (t *transport) DecodePeer(b []byte) raft.ServerAddress                   { return raft.ServerAddress(b) }

// SetHeartbeatHandler does nothing: every heartbeat goes through raft's main loop. The fast path would run
// appendEntries concurrently with that loop, and can let a deposed leader write an entry stamped with the new term
// (hashicorp/raft #695).
func (t *transport) SetHeartbeatHandler(func(raft.RPC)) {}

// TimeoutNow is disabled: raft's own leadership transfer can leave a later leader rejecting every write (hashicorp/raft
// #696). Replica.HandOver transfers leadership without it.
func (t *transport) TimeoutNow(raft.ServerID, raft.ServerAddress, *raft.TimeoutNowRequest,
	*raft.TimeoutNowResponse) error {
	return errors.New("raft's own leadership transfer is not used")
}

// appendEntriesMax and appendBytesMax limit the size of one append request. raft counts only entries, and one entry may
// hold a batch of a MiB. Without a bound in bytes, a follower that lags by more than fits into one RPC frame would
// never catch up. Entries that raft reads from the log and that are not sent must be read again, so appendEntriesMax is
// not much larger than what appendBytesMax allows.
const (
	appendEntriesMax = 16
	appendBytesMax   = 8 << 20
)

// AppendEntries sends entries or a heartbeat and waits for the response. The call has a timeout, because raft sets no
// deadline and a stuck call would stop replication to that peer. Entries beyond appendBytesMax are removed from req;
// raft reads req afterwards to learn what the follower received. A follower's acknowledgement reaches raft only after
// the entries are durable on this host too (gate.go).
func (t *transport) AppendEntries(id raft.ServerID, _ raft.ServerAddress, req *raft.AppendEntriesRequest,
	resp *raft.AppendEntriesResponse) error {
	if isHeartbeat(req) {
		// Delay the heartbeat a little, so that the heartbeats of all groups are sent together.
		t.groups.heartbeats.wait(t.groups.host.Clock, t.cfg.HeartbeatTimeout/heartbeatDelayDivisor, t.done)
	}
	t.logLeadership(req.Term)
	if err := t.trimAppend(id, req); err != nil {
		return err
	}
	localAppend := t.logs.lastPending() // covers all entries of the request
	start := t.groups.host.Clock.Now()
	err := t.repeatAppend(id, req, resp, func() error {
		body, err := t.callWithClock(id, MethodAppend, t.appendTimeout(req), t.encodeAppend(id, req)...)
		if err != nil {
			return err
		}
		return t.finishAppend(id, req, resp, body, localAppend)
	})
	if err == nil && isHeartbeat(req) {
		t.recordRoundTrip(MemberName(id), node.Since(t.groups.host.Clock, start))
	}
	return err
}

// trimAppend removes the entries from req that must not be sent with it, and gives the others their data.
func (t *transport) trimAppend(id raft.ServerID, req *raft.AppendEntriesRequest) error {
	err := t.withholdRemoval(MemberName(id), req)
	for i := 0; err == nil && i < len(req.Entries); i++ {
		var entry *raft.Log
		if entry, err = t.logs.withData(req.Entries[i]); err == nil {
			req.Entries[i] = entry
			req.Entries = limitEntryBytes(req.Entries)
		}
	}
	return err
}

func (t *transport) appendTimeout(req *raft.AppendEntriesRequest) time.Duration {
	if len(req.Entries) == 0 {
		return 2 * t.cfg.HeartbeatTimeout
	}
	return t.cfg.AppendTimeout
}

func (t *transport) encodeAppend(id raft.ServerID, req *raft.AppendEntriesRequest) []rpc.Part {
	return encodeAppendRequest(t.replicaNumber(id), req, t.matchIndex(MemberName(id), req.Term))
}

// finishAppend decodes the body of a response into resp. An acknowledgement waits for localAppend.
func (t *transport) finishAppend(id raft.ServerID, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
	body []byte, localAppend *wal.Pending) error {
	space, err := decodeAppendResponse(body, resp)
	if err != nil {
		return fmt.Errorf("answer of %s to an append: %w", id, err)
	}
	if acknowledgesEntries(req, resp) {
		if err := waitDurable(localAppend); err != nil {
			return err
		}
	}
	t.recordProgress(MemberName(id), req, resp, space)
	if resp.Term > req.Term+1 {
		t.adoptTerm(id, resp.Term)
	}
	return nil
}

// adoptTerm raises the term of this replica to that of a member. A leader of hashicorp/raft steps down when a response
// has a higher term, but keeps its own. A learner never campaigns, so after its term has jumped (stalefolder.go) it
// would depose a thousand leaders, one for each term. Only requests set raft's term, so raft gets one for a vote, which
// it refuses because of the empty log.
func (t *transport) adoptTerm(member raft.ServerID, term uint64) {
	request := &raft.RequestVoteRequest{Term: term, LeadershipTransfer: true,
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, Addr: []byte(member)}}
	_, _ = t.deliver(t.running, raft.RPC{Command: request}) // it fails only if raft has stopped
}

// withholdRemoval drops from req the entry that removes the receiver from the group, and all later entries. It returns
// an error if no entry is left, because raft would otherwise retry immediately.
//
// raft sends a member its own removal. A member that has this entry never campaigns, even if the entry is uncommitted,
// contrary to section 4.2.2 of Ongaro's dissertation. If the leader dies before others have the entry, that member has
// the longest log and grants no vote, so no leader can be elected. Without the entry the member requests pre-votes
// until its host stops it, which is harmless.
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

// limitEntryBytes returns the longest prefix of entries that fits into appendBytesMax, but at least one entry.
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
	body, err := t.callWithClock(id, MethodVote, t.cfg.AppendTimeout, // a vote waits for the disk too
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
	t.staggerCampaign(t.logs.members.latest().Voters) // each voter waits for a different time, to avoid split votes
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

// Close unblocks all waiting calls. The rpc client is shared and stays open.
func (t *transport) Close() error {
	t.close.Do(func() { close(t.done) })
	return nil
}

// replicaNumber returns the number that identifies a member's replica on the member's host.
func (t *transport) replicaNumber(id raft.ServerID) uint32 {
	return MemberName(id).NumberIn(t.cfg.GroupID)
}

func (t *transport) call(id raft.ServerID, method rpc.Method, timeout time.Duration, body []byte) ([]byte, error) {
	return t.callParts(id, method, timeout, rpc.Part{Data: body})
}

// callWithClock wraps callParts for methods whose responses end with the responder's clock reading (clock.go). It
// records the reading, and strips it from the response.
func (t *transport) callWithClock(id raft.ServerID, method rpc.Method, timeout time.Duration,
	body ...rpc.Part) ([]byte, error) {
	clocks := t.groups.clocks
	sentAt := clocks.now()
	response, err := t.callParts(id, method, timeout, body...)
	if err != nil {
		return nil, err
	}
	response, ms, err := splitClock(response)
	if err == nil {
		clocks.recordReading(MemberName(id).HostID(), ms, sentAt, clocks.now())
	}
	return response, err
}

func (t *transport) callParts(id raft.ServerID, method rpc.Method, timeout time.Duration,
	body ...rpc.Part) ([]byte, error) {
	address, err := t.groups.address(t.cfg, MemberName(id).HostID())
	if err != nil {
		return nil, err
	}
	client := t.groups.client
	if method == MethodSnapshot {
		client = t.groups.copies.client
	}
	return client.CallWhile(t.groups.host.Tasks.Context(), t.running.Done(), timeout, address, method, body...)
}

// deliver passes a message to raft's main loop and waits for the response. The channel is unbuffered, so a message
// whose sender has timed out is dropped before raft sees it.
func (t *transport) deliver(ctx context.Context, message raft.RPC) (any, error) {
	t.noteArrival(message.Command)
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

// noteArrival tells the transfer of a snapshot, if there is one, that a message has come.
func (t *transport) noteArrival(message any) {
	select {
	case t.arrivals <- message:
	default:
	}
}

// logLeadership logs, once per term, that this host is the leader. Only a leader sends appends, and term comes from an
// append. So the log line does not depend on raft's other reports of its term (leadership.go).
func (t *transport) logLeadership(term uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if term > t.loggedTerm {
		t.loggedTerm = term
		t.groups.host.Log.Info("leads", "group", t.cfg.Name, "term", term)
	}
}

// matchIndex returns the last index that a follower has acknowledged to this leader in the given term. The leader sends
// it with each append, so that the follower can detect that it has lost entries (Replica.checkLostEntries).
func (t *transport) matchIndex(id MemberName, term uint64) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.peers[id]; p.term == term {
		return p.match
	}
	return 0
}

// recordProgress records a follower's match index, and how full its disk is.
func (t *transport) recordProgress(id MemberName, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
	space SpaceState) {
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
			p.match, p.term = 0, req.Term // it may have truncated uncommitted entries since the earlier term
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

// Each raft message names its sender, and raft trusts that name. So a host must not be able to impersonate another
// host, or to send as a replica outside the group: it could make itself the leader of any group. A replica's name
// contains the id of its host.

// checkSender returns an error unless the caller is the member that the message names as its sender.
func (r *Replica) checkSender(call *rpc.Call, header raft.RPCHeader) error {
	if string(header.Addr) != string(header.ID) {
		return &rpc.RemoteError{Code: rpc.CodeBadRequest, Message: fmt.Sprintf("the message names two senders, %q and %q",
			header.ID, header.Addr)}
	}
	return r.checkPeerIsMember(call, string(header.ID))
}

// checkPeerIsMember returns an error unless id names a member of the group, and the caller is authenticated as that
// member's host. Peer.Speaks checks the latter, and is always true on connections without TLS.
func (r *Replica) checkPeerIsMember(call *rpc.Call, id string) error {
	name := MemberName(id)
	if call.Peer().Speaks(name.HostID()) && (r.members.latest().Has(name) || r.cfg.IsMember != nil &&
		r.cfg.IsMember(name)) {
		return nil
	}
	return &rpc.RemoteError{Code: rpc.CodeForbidden, Message: fmt.Sprintf("%q may not speak for %q in group %s",
		call.Peer().ID, id, r.cfg.Name)}
}
