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
	"chasqui/node/wakeup"
	"chasqui/node/wal"
)

// transport implements raft.Transport for one group. It sends Raft's RPCs, and passes incoming RPCs from the handlers
// (handlers.go) to Raft's main loop. All groups of a host share the connections of one RPC client.
//
// A member's MemberName serves as both its raft.ServerID and its raft.ServerAddress. The network address is resolved
// for every call, so a host may change its address.
type transport struct {
	groups    *Groups
	cfg       *Config
	logs      *logStore     // this replica's log
	consumer  chan raft.RPC // incoming RPCs, for Raft's main loop
	closed    chan struct{} // closed by Close
	closeOnce sync.Once
	// stop cancels ctx before Raft shuts down, which unblocks the calls of Raft's goroutines. Close would be too late for
	// that, because Raft calls it only after its goroutines have ended.
	ctx  context.Context
	stop context.CancelFunc
	// mayCampaign returns false while the replica must not request votes, because it may have lost entries or votes. If it
	// is nil, the replica may always campaign.
	mayCampaign func() bool

	// majorityRoundTrip is the estimated network round trip from this leader to a quorum, as a time.Duration.
	majorityRoundTrip atomic.Int64

	// retry.go needs the next four fields to retry failed calls.
	leadership  *leadership
	commitIndex func() uint64
	snapshots   raft.SnapshotStore
	log         hclog.Logger

	// arrivals gets a copy of each incoming message while a snapshot is being received (Groups.watchTransfer).
	arrivals chan any
	// progressed signals that a follower has responded.
	progressed wakeup.Signal

	mu         sync.Mutex // guards the fields below
	peers      map[MemberName]peerProgress
	loggedTerm uint64 // the latest term that logLeadership has logged
}

var (
	_ raft.Transport   = (*transport)(nil)
	_ raft.WithPreVote = (*transport)(nil) // without this interface, Raft only logs a warning and disables pre-votes
	_ raft.WithClose   = (*transport)(nil)
)

// peerProgress is the leader's view of one follower. Within one term, match never decreases.
type peerProgress struct {
	match   uint64     // the last index the follower has acknowledged as stored
	term    uint64     // the term in which the follower acknowledged match
	contact time.Time  // when the follower last responded
	aliveAt time.Time  // when the leader sent the latest request that the follower has responded to
	space   SpaceState // how full the follower's disk is

	heartbeats roundTripFilter // how long the latest heartbeats took
	roundTrip  time.Duration   // the estimate from these heartbeats; 0 before the first response
}

var (
	errMayNotCampaign = errors.New("this host may have lost its votes or acknowledged entries, so it does not campaign")
	errSteppedDown    = errors.New("this replica is no longer the leader")
	errMemberRemoved  = errors.New("this member is removed and gets no more entries")
)

func newTransport(g *Groups, cfg *Config, logs *logStore) *transport {
	ctx, stop := context.WithCancel(context.Background())
	return &transport{
		groups:      g,
		cfg:         cfg,
		logs:        logs,
		consumer:    make(chan raft.RPC),
		closed:      make(chan struct{}),
		ctx:         ctx,
		stop:        stop,
		arrivals:    make(chan any),
		leadership:  new(leadership),
		commitIndex: func() uint64 { return 0 },
		progressed:  wakeup.New(),
		peers:       make(map[MemberName]peerProgress),
	}
}

func (t *transport) Consumer() <-chan raft.RPC     { return t.consumer }
func (t *transport) LocalAddr() raft.ServerAddress { return raft.ServerAddress(t.cfg.member()) }

func (t *transport) EncodePeer(id raft.ServerID, _ raft.ServerAddress) []byte { return []byte(id) }
func (t *transport) DecodePeer(b []byte) raft.ServerAddress                   { return raft.ServerAddress(b) }

// SetHeartbeatHandler does nothing, so every heartbeat goes through Raft's main loop. The handler that Raft offers here
// is a fast path that runs concurrently with the main loop. It can make a deposed leader write an entry with its
// successor's term (hashicorp/raft #695).
func (t *transport) SetHeartbeatHandler(func(raft.RPC)) {}

// TimeoutNow is disabled, because the library's leadership transfer can leave a later leader rejecting every write
// (hashicorp/raft #696). Replica.HandOver transfers the leadership without it.
func (t *transport) TimeoutNow(raft.ServerID, raft.ServerAddress, *raft.TimeoutNowRequest,
	*raft.TimeoutNowResponse) error {
	return errors.New("raft's own leadership transfer is not used")
}

// Close unblocks all waiting calls. The RPC client is shared and stays open.
func (t *transport) Close() error {
	t.closeOnce.Do(func() { close(t.closed) })
	return nil
}

// appendEntriesMax and appendBytesMax limit the size of one AppendEntries request. Raft limits only the number of
// entries, but one entry may hold a batch of 1 MiB. Without a limit in bytes, a request could exceed the size of an RPC
// frame, and a lagging follower would never catch up.
//
// Entries beyond appendBytesMax are dropped from the request, and must be read again for the next one. To limit that
// waste, appendEntriesMax is only twice the number of 1 MiB entries that fit.
const (
	appendEntriesMax = 16
	appendBytesMax   = 8 << 20
)

// AppendEntries sends entries or a heartbeat, and waits for the response. It applies a timeout, because Raft sets no
// deadline, and a stuck call would stop replication to that follower.
//
// AppendEntries may remove entries from req, for example those beyond appendBytesMax. That is safe because Raft reads
// req afterwards to learn which entries the follower has received. A follower's acknowledgement is returned only after
// the entries are durable on this host too (gate.go).
func (t *transport) AppendEntries(id raft.ServerID, _ raft.ServerAddress, req *raft.AppendEntriesRequest,
	resp *raft.AppendEntriesResponse) error {
	if isHeartbeat(req) {
		// Delay the heartbeat a little, so that the heartbeats of all groups are sent together.
		t.groups.heartbeats.wait(t.groups.host.Clock, t.cfg.HeartbeatTimeout/heartbeatDelayDivisor, t.closed)
		// After a leader steps down, Raft keeps sending heartbeats to a follower until its pending append or snapshot to that
		// follower has ended. The follower would believe that it has a leader, and deny all votes for seconds. So such
		// heartbeats are not sent.
		if t.leadership.hasEnded(req.Term) {
			return errSteppedDown
		}
	}
	t.logLeadership(req.Term)
	if err := t.trimAppend(id, req); err != nil {
		return err
	}

	localAppend := t.logs.lastPending() // once this write is durable, so are all entries of the request
	start := t.groups.host.Clock.Now()
	err := t.retryAppend(id, req, resp, func() error {
		body, err := t.callWithClock(id, MethodAppend, t.appendTimeout(req), t.encodeAppend(id, req)...)
		if err != nil {
			return err
		}
		return t.finishAppend(id, req, resp, body, start, localAppend)
	})
	if err == nil && isHeartbeat(req) {
		t.recordRoundTrip(MemberName(id), node.Since(t.groups.host.Clock, start))
	}
	return err
}

// trimAppend prepares the entries of req for sending. It removes those that must not be sent or do not fit.
//
// To save memory, the log store may have given Raft large entries without their data (readahead.go). trimAppend loads
// that data.
func (t *transport) trimAppend(id raft.ServerID, req *raft.AppendEntriesRequest) error {
	if err := t.withholdRemoval(MemberName(id), req); err != nil {
		return err
	}
	for i := 0; i < len(req.Entries); i++ {
		entry, err := t.logs.withData(req.Entries[i])
		if err != nil {
			return err
		}
		req.Entries[i] = entry
		req.Entries = limitEntryBytes(req.Entries) // after each entry, so that little is loaded in vain
	}
	return nil
}

// withholdRemoval drops from req the entry that removes the receiver from the group, and all later entries. It returns
// an error if no entry is left, because Raft would otherwise retry immediately.
//
// hashicorp/raft would send a member the entry that removes it, which can block all elections. A member that has this
// entry never campaigns, even while the entry is uncommitted (contrary to section 4.2.2 of Ongaro's dissertation).
// Suppose that the leader dies before any other member has the entry. The removed member then has the longest log, so
// it grants no vote. If the others need that vote for a majority, no leader can be elected.
//
// Without the entry, the member keeps requesting pre-votes until its host stops it, which is harmless.
func (t *transport) withholdRemoval(id MemberName, req *raft.AppendEntriesRequest) error {
	// Only the latest configuration counts. An earlier one may lack the receiver because it was added later.
	latest := t.logs.members.latest()
	if latest.Has(id) || len(req.Entries) == 0 {
		return nil
	}
	// latest.Index is the index of the entry that holds this configuration.
	firstWithheld := slices.IndexFunc(req.Entries, func(entry *raft.Log) bool { return entry.Index >= latest.Index })
	switch {
	case firstWithheld == 0:
		return errMemberRemoved
	case firstWithheld > 0:
		req.Entries = req.Entries[:firstWithheld]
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

// appendTimeout returns the timeout for a call. A request without entries need not wait for the follower's disk.
func (t *transport) appendTimeout(req *raft.AppendEntriesRequest) time.Duration {
	if len(req.Entries) == 0 {
		return 2 * t.cfg.HeartbeatTimeout
	}
	return t.cfg.AppendTimeout
}

func (t *transport) encodeAppend(id raft.ServerID, req *raft.AppendEntriesRequest) []rpc.Part {
	return encodeAppendRequest(t.replicaNumber(id), req, t.matchIndex(MemberName(id), req.Term))
}

// finishAppend decodes the body of an append response into resp, and records the follower's progress. If the response
// acknowledges entries, finishAppend first waits until the leader's own write, localAppend, is durable.
func (t *transport) finishAppend(id raft.ServerID, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
	body []byte, sentAt time.Time, localAppend *wal.Pending) error {
	space, err := decodeAppendResponse(body, resp)
	if err != nil {
		return fmt.Errorf("response of %s to an append: %w", id, err)
	}
	if acknowledgesEntries(req, resp) {
		if err := waitDurable(localAppend); err != nil {
			return err
		}
	}
	t.recordProgress(MemberName(id), req, resp, sentAt, space)
	// A term that is higher by only one needs no help, because the next election reaches it.
	if resp.Term > req.Term+1 {
		t.adoptTerm(id, resp.Term)
	}
	return nil
}

// adoptTerm raises this replica's term to the much higher term of another member.
//
// A leader of hashicorp/raft steps down when a response has a higher term, but does not adopt that term. Normally the
// other member then campaigns, and so spreads its term. A non-voter never campaigns, so the group's term would rise by
// only one with each election. But the term of a rejoining non-voter can jump by a thousand (rejoin_stale.go). It would
// then depose a thousand leaders in a row.
//
// Raft does adopt the term of a request. So adoptTerm delivers a fake vote request to the local Raft. The request
// claims an empty log, so Raft adopts its term but denies the vote.
func (t *transport) adoptTerm(member raft.ServerID, term uint64) {
	request := &raft.RequestVoteRequest{
		Term:               term,
		LeadershipTransfer: true, // makes Raft consider the request although it knows a leader
		RPCHeader:          raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, Addr: []byte(member)},
	}
	_, _ = t.deliver(t.ctx, raft.RPC{Command: request}) // fails only if Raft has stopped
}

// RequestVote asks a member for its vote. It fails while this replica must not campaign.
func (t *transport) RequestVote(id raft.ServerID, _ raft.ServerAddress, req *raft.RequestVoteRequest,
	resp *raft.RequestVoteResponse) error {
	if t.mayCampaign != nil && !t.mayCampaign() {
		return errMayNotCampaign
	}
	request := encodeVoteRequest(t.replicaNumber(id), voteRequest{
		header: req.RPCHeader, term: req.Term, lastIndex: req.LastLogIndex, lastTerm: req.LastLogTerm,
		leadershipTransferRequested: req.LeadershipTransfer,
	})
	// A vote needs the long AppendTimeout, because the voter must fsync it.
	body, err := t.callWithClock(id, MethodVote, t.cfg.AppendTimeout, rpc.Part{Data: request})
	if err != nil {
		return err
	}
	resp.RPCHeader, resp.Term, resp.Granted, err = decodeVoteResponse(body)
	return err
}

// RequestPreVote asks a member whether it would vote for this replica. It fails while this replica must not campaign.
func (t *transport) RequestPreVote(id raft.ServerID, _ raft.ServerAddress, req *raft.RequestPreVoteRequest,
	resp *raft.RequestPreVoteResponse) error {
	if t.mayCampaign != nil && !t.mayCampaign() {
		return errMayNotCampaign
	}
	t.staggerCampaign(t.logs.members.latest().Voters) // each voter waits for a different time, to avoid split votes
	request := encodeVoteRequest(t.replicaNumber(id), voteRequest{
		header: req.RPCHeader, term: req.Term, lastIndex: req.LastLogIndex, lastTerm: req.LastLogTerm,
	})
	body, err := t.callWithClock(id, MethodPreVote, t.cfg.HeartbeatTimeout, rpc.Part{Data: request})
	if err != nil {
		return err
	}
	resp.RPCHeader, resp.Term, resp.Granted, err = decodeVoteResponse(body)
	return err
}

// replicaNumber returns the number that identifies a member's replica on the member's host.
func (t *transport) replicaNumber(id raft.ServerID) uint32 {
	return MemberName(id).NumberIn(t.cfg.GroupID)
}

// call is callParts for a body in one piece.
func (t *transport) call(id raft.ServerID, method rpc.Method, timeout time.Duration, body []byte) ([]byte, error) {
	return t.callParts(id, method, timeout, rpc.Part{Data: body})
}

// callWithClock is callParts for methods whose responses end with the responder's clock reading (clock.go). It records
// the reading, and strips it from the response.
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

// callParts calls a method on a member's host, and waits for the response until the timeout or until the transport
// stops.
func (t *transport) callParts(id raft.ServerID, method rpc.Method, timeout time.Duration,
	body ...rpc.Part) ([]byte, error) {
	address, err := t.groups.address(t.cfg, MemberName(id).HostID())
	if err != nil {
		return nil, err
	}
	client := t.groups.client
	if method == MethodSnapshot {
		client = t.groups.bulk.client // separate connections, so that snapshots do not delay appends
	}
	return client.CallWhile(t.groups.host.Tasks.Context(), t.ctx.Done(), timeout, address, method, body...)
}

// deliver passes a message to Raft's main loop and waits for the response. The channel is unbuffered, so a message
// whose sender has timed out is dropped before Raft sees it.
func (t *transport) deliver(ctx context.Context, message raft.RPC) (any, error) {
	t.noteArrival(message.Command)
	response := make(chan raft.RPCResponse, 1)
	message.RespChan = response
	select {
	case t.consumer <- message:
	case <-t.closed:
		return nil, errNotAccepting
	case <-ctx.Done():
		return nil, errNotAccepting
	}
	select {
	case result := <-response:
		return result.Response, result.Error
	case <-t.closed:
		return nil, errNotAccepting
	}
}

// noteArrival shows an incoming message to the watcher of a snapshot transfer, if a snapshot is being received.
func (t *transport) noteArrival(message any) {
	select {
	case t.arrivals <- message:
	default:
	}
}

// logLeadership logs, once per term, that this host is the leader. term comes from an append, which only a leader
// sends. So this log line is independent of the Raft observer that leader.go uses.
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

// recordProgress records a follower's response to an append that was sent at sentAt: the time of contact, the match
// index, and how full the follower's disk is.
func (t *transport) recordProgress(id MemberName, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
	sentAt time.Time, space SpaceState) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.peers[id]
	p.contact = t.groups.host.Clock.Now()
	if sentAt.After(p.aliveAt) { // a heartbeat can overtake an append
		p.aliveAt = sentAt
	}
	p.space = space
	if resp.Success {
		match := req.PrevLogEntry
		if n := len(req.Entries); n > 0 {
			match = req.Entries[n-1].Index
		}
		if p.term != req.Term {
			// The follower may have truncated uncommitted entries since the earlier term.
			p.match = 0
			p.term = req.Term
		}
		p.match = max(p.match, match)
	}
	t.peers[id] = p

	t.progressed.Notify()
}

// progress returns a copy of the leader's view of all followers.
func (t *transport) progress() map[MemberName]peerProgress {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.peers)
}
