package replication

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"chasqui/node"
	"chasqui/node/replicas"
	"chasqui/node/rpc"
	"chasqui/node/wal"
)

// RPC methods of the transport.
const (
	MethodAppend      rpc.Method = 1
	MethodVote        rpc.Method = 2
	MethodPreVote     rpc.Method = 3
	MethodSnapshot    rpc.Method = 4
	MethodMemberState rpc.Method = 5 // at startup (stalefolder.go, rejoin.go)
	MethodProcessID   rpc.Method = 6 // also probes (probe.go)
	MethodCampaign    rpc.Method = 7 // leadership transfer (handover.go)
	MethodQuery       rpc.Method = 8 // between state machines (query.go)
)

// Groups holds what all replicas of one process share: the connections to peers, one journal, one folder of snapshots.
// Its methods may be called concurrently.
type Groups struct {
	// OnDamage, unless it is nil, is called instead of Host.Fail if a replica that has waited for the other members
	// cannot start because its files are damaged. It must end the host, and must be set before the first Start.
	OnDamage func(error)

	host            node.Host
	client          *rpc.Client
	journal         *wal.Journal
	dir             string
	snapshotLimiter *rateLimiter // limits the snapshot I/O of all groups
	copies          *copies
	clocks          *memberClocks
	processID       uint64 // random; detects a second process that runs as the same host
	// snapshotPermit is a semaphore of size 1. The groups write their snapshots one at a time, so the disk does not need
	// space for all of them at once.
	snapshotPermit chan struct{}
	reserve        *reserveFile // disk space that is set aside for snapshots
	space          spaceMonitor
	files          fileMonitor
	heartbeats     heartbeatBatcher
	links          links
	tiebreaker     atomic.Bool
	tasks          *node.Tasks
	resolve        func(hostID string) (address string, ok bool)

	directoryDeleted atomic.Bool // the data directory is gone, so no file can be created

	levelMu fifoLock // guards level
	level   int      // the highest level recorded in the data folder; 0 until it is read

	lifecycleMu fifoLock // held while a replica is started or deleted, which waits for the disk

	mu        sync.Mutex                   // guards the fields below
	replicas  map[uint32]*Replica          // by replica number (MemberName.NumberIn)
	receiving map[uint32]*incomingSnapshot // snapshot transfers in progress, by replica number
	closed    bool
}

// NewGroups registers the transport's methods with server and stores snapshots under dir. resolve returns a host's
// current address; if it does not know one, the address in the group's Members is used. The caller must close the
// server, the client and the journal, after the Groups.
func NewGroups(host node.Host, server *rpc.Server, client *rpc.Client, journal *wal.Journal, dir string,
	resolve func(hostID string) (address string, ok bool)) *Groups {
	n := &Groups{
		host: host, client: client, journal: journal, dir: dir, reserve: newReserve(host.Disk, dir),
		snapshotLimiter: &rateLimiter{clock: host.Clock}, clocks: newMemberClocks(host.Clock),
		processID: host.Random.Uint64(), resolve: resolve,
		replicas: make(map[uint32]*Replica), receiving: make(map[uint32]*incomingSnapshot),
		snapshotPermit: make(chan struct{}, 1), tasks: host.Tasks.Group(),
	}
	n.space.groups, n.files.groups = n, n
	n.copies = newCopies(host.Clock, client.SeparateCounted(), journal.Stats)
	n.links = links{groups: n, peers: make(map[string]*link)}
	journal.SetSpaceProvider(n.space.releaseReserve) // on a full disk the journal may take the reserved space
	n.tasks.Go("room on the disk", n.space.run)      // monitors free space
	n.tasks.Go("check the files", n.files.run)
	n.tasks.Go("note what is committed", n.persistCommitIndexes)
	n.tasks.Go("finish deletions", n.finishDeletions) // of replicas, after an error or a crash
	n.tasks.Go("ask for leaders that are missed", n.probeSilentLeaders)
	n.tasks.Go("probe links", n.links.run)
	server.Handle(MethodAppend, n.handleAppend)
	server.AtEnd(MethodAppend, n.onLeaderDisconnect) // called when such a connection closes
	server.Handle(MethodVote, n.handleVote)
	server.Handle(MethodPreVote, n.handlePreVote)
	server.Handle(MethodSnapshot, n.handleSnapshotChunk)
	server.Handle(MethodMemberState, n.handleMemberState)
	server.Handle(MethodProcessID, n.handleProcessID)
	server.Handle(MethodCampaign, n.handleCampaign)
	server.Handle(MethodQuery, n.handleQuery)
	return n
}

// Start starts this host's replica of a group. If neither the journal nor a snapshot has state of the group, the group
// is bootstrapped with cfg.Members, which must then be the same on all members. With cfg.Rejoin (after a lost disk) the
// replica first queries the other members. That lasts as long as they are unreachable, and Start does not wait for it.
func (n *Groups) Start(cfg Config, machine StateMachine) (*Replica, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	n.lifecycleMu.Lock()
	defer n.lifecycleMu.Unlock()
	cfg.Preferred = cfg.Preferred && !n.tiebreaker.Load()
	number := cfg.number()
	if err := n.checkStopped(number); err != nil {
		return nil, err
	}
	snapshots, err := openSnapshotStore(n.host, n.snapshotDir(number), n.snapshotLimiter)
	if err != nil {
		return nil, err
	}
	r, err := startReplica(n, cfg, machine, snapshots)
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.replicas[number] = r
	return r, nil
}

// checkStopped returns an error if the replica is running, or if n is closed.
func (n *Groups) checkStopped(number uint32) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case n.closed:
		return ErrClosed
	case n.replicas[number] != nil:
		return fmt.Errorf("replica %d runs on this host", number)
	}
	return nil
}

// unregister removes a stopped replica from n.
func (n *Groups) unregister(r *Replica) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.replicas, r.cfg.number())
}

// snapshotDir returns the folder of a replica's snapshots. The initial replicas of a group have the group's id as their
// number.
func (n *Groups) snapshotDir(number uint32) string { return snapshotDir(n.dir, number) }

func snapshotDir(dir string, number uint32) string {
	return path.Join(dir, fmt.Sprintf("group-%d", number))
}

// Folder returns the folder in which a replica keeps its snapshots. The state machine may have files there too. Their
// names must not end in .snap or .tmp. They are deleted with the replica.
func (n *Groups) Folder(cfg *Config) string { return n.snapshotDir(cfg.number()) }

// Replicas returns the status of every replica on this host, in order of group.
func (n *Groups) Replicas() []Status { return sortedStatus(n.allReplicas()) }

func (n *Groups) allReplicas() []*Replica {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Collect(maps.Values(n.replicas))
}

// NonRaftLog gives a log in the journal, and access to other hosts, to a package that replicates without raft.
// Leaderless queues (backend/leaderless) use it.
type NonRaftLog struct {
	// Log is a log in the host's journal for the caller's exclusive use.
	Log *wal.Group
	// Client calls the other hosts, and Address resolves their addresses.
	Client  *rpc.Client
	Address func(hostID string) (address string, ok bool)
	// EntryBytes is the maximum size of an entry.
	EntryBytes int
	// Pinned reports whether the log's oldest entries prevent the journal from recycling a segment.
	Pinned func() bool
}

// NonRaftLog returns the non-raft log with the given number, which is at least replicas.FirstNonRaftLog.
func (n *Groups) NonRaftLog(number uint32) NonRaftLog {
	return NonRaftLog{
		Log: n.journal.Group(number), Client: n.client, Address: n.resolve, EntryBytes: int(n.journal.SegmentBytes() / 2),
		Pinned: func() bool { return n.journal.Group(number).PinningIndex() > 0 },
	}
}

// Peers returns the client and the addresses by which this host reaches other hosts.
func (n *Groups) Peers() (*rpc.Client, func(hostID string) (address string, ok bool)) {
	return n.client, n.resolve
}

// NonRaftLogNumbers returns the numbers of the non-raft logs that have entries.
func (n *Groups) NonRaftLogNumbers() []uint32 {
	return slices.DeleteFunc(n.journal.Groups(), func(number uint32) bool {
		return number < replicas.FirstNonRaftLog || n.journal.Group(number).LastIndex() == 0
	})
}

// JournalStats returns the statistics of the host's journal.
func (n *Groups) JournalStats() wal.Stats { return n.journal.Stats() }

// JournalSequence returns the number of the last durable frame of the host's journal; see wal.Stats.
func (n *Groups) JournalSequence() uint64 { return n.journal.Sequence() }

// Close stops all replicas. What was acknowledged is on disk already.
func (n *Groups) Close() {
	n.lifecycleMu.Lock()
	defer n.lifecycleMu.Unlock()
	n.mu.Lock()
	n.closed = true
	n.mu.Unlock()
	n.tasks.Stop()
	all := n.allReplicas()
	n.host.Tasks.Each("stop a replica", len(all), func(i int) { all[i].Close() }) // each may wait for an entry
	n.copies.client.Close()
}

func (n *Groups) address(cfg *Config, id string) (string, error) {
	if n.resolve != nil {
		if address, ok := n.resolve(id); ok {
			return address, nil
		}
	}
	for _, m := range cfg.Members {
		if m.ID == id && m.Address != "" {
			return m.Address, nil
		}
	}
	return "", fmt.Errorf("group %s: no address is known for host %s", cfg.Name, id)
}

// errNoSuchReplica is the response to a message for a replica that this host does not have. A message never creates a
// replica: a host that has lost its disk would otherwise respond with an empty replica in place of one that has voted
// and acknowledged entries.
var errNoSuchReplica = &rpc.RemoteError{Code: rpc.CodeNotFound, Message: "this host has no such replica"}

// targetReplica returns the replica to which a message is addressed, and its raft, after it has authorized the sender.
// err is the error from decoding the message.
func (n *Groups) targetReplica(call *rpc.Call, number uint32, header raft.RPCHeader,
	err error) (*Replica, *raftInstance, error) {
	if err != nil {
		return nil, nil, &rpc.RemoteError{Code: rpc.CodeBadRequest, Message: err.Error()}
	}
	r, err := n.replica(number)
	if err != nil {
		return nil, nil, err
	}
	if err := r.checkSender(call, header); err != nil {
		return nil, nil, err
	}
	if running := r.currentRaft(); running != nil {
		return r, running, nil
	}
	return nil, nil, errNotAccepting
}

func (n *Groups) replica(number uint32) (*Replica, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if r := n.replicas[number]; r != nil {
		return r, nil
	}
	return nil, errNoSuchReplica
}

// knownVoter returns the id of any voter in raft's latest configuration. Pre-vote requests are passed to raft under
// this id, and vote requests without an id, because raft denies its vote to a candidate that is not a voter in its own
// latest configuration. That configuration may be stale. Suppose that a follower is disconnected while another member
// is replaced, then the leader dies, and the follower reconnects. The new member has the longer log, but the follower
// would never vote for it, so two of three members would stay without a leader forever. The raft paper has no such rule
// (section 6). A vote depends on terms and logs, and raft still compares those.
func knownVoter(running *raft.Raft) []byte {
	for _, server := range running.GetConfiguration().Configuration().Servers {
		if server.Suffrage == raft.Voter {
			return []byte(server.ID)
		}
	}
	return nil
}

// clampCommitIndex lowers a request's commit index to the last entry that the request covers (section 5.3 of the raft
// paper, figure 2). raft lowers it only to the follower's last entry. That may be a stale entry which the leader is
// about to replace, and the follower would apply it.
func clampCommitIndex(req *raft.AppendEntriesRequest) {
	req.LeaderCommitIndex = min(req.LeaderCommitIndex, req.PrevLogEntry+uint64(len(req.Entries)))
}

// handleAppend passes the leader's entries to this host's raft, and responds once they are durable (gate.go). A request
// without entries is a heartbeat, or advances the commit index.
func (n *Groups) handleAppend(call *rpc.Call) {
	d := &decoder{b: call.Body()}
	number := d.u32()
	req, match, err := decodeAppendRequest(d)
	r, running, err := n.targetReplica(call, number, req.RPCHeader, err)
	if err == nil {
		err = r.checkAppend(req, match)
	}
	if err != nil {
		call.Fail(err)
		return
	}
	committed := req.LeaderCommitIndex
	clampCommitIndex(req)
	deriveChecksum(req, call.Body(), call.BodyChecksum())
	resp, err := r.deliverAppend(call.Context(), running, req)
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
		r.readiness.recordAppend(req, committed) // tracks whether the replica has caught up, for /readyz
	}
	call.Reply(n.clocks.appendClock(encodeAppendResponse(resp, n.Space().State)))
}

// deliverAppend passes an append to raft, and returns raft's response.
func (r *Replica) deliverAppend(ctx context.Context, in *raftInstance,
	req *raft.AppendEntriesRequest) (*raft.AppendEntriesResponse, error) {
	if isHeartbeat(req) && req.Term == in.raft.CurrentTerm() {
		return r.deliverHeartbeat(ctx, in, req)
	}
	rest := skipCovered(req, r.appliedSnapshot(in))
	r.awaitPrevious(ctx, rest)
	result, err := in.transport.deliver(ctx, raft.RPC{Command: rest})
	if err != nil {
		return nil, err
	}
	resp := result.(*raft.AppendEntriesResponse)
	if couldNotStore(req, resp) {
		// raft has ignored the commit index too. But only a snapshot of committed entries makes room in the journal.
		commit := *req
		commit.Entries = nil
		clampCommitIndex(&commit)
		_, err = r.deliverAppend(ctx, in, &commit)
	}
	return resp, err
}

// checkAppend returns an error if the replica must reject an append: its state machine cannot keep up, or it has lost
// entries. match is the last index that it has acknowledged to this leader.
func (r *Replica) checkAppend(req *raft.AppendEntriesRequest, match uint64) error {
	if r.cfg.CheckBackpressure != nil && len(req.Entries) > 0 {
		if err := r.cfg.CheckBackpressure(); err != nil {
			return &rpc.RemoteError{Code: rpc.CodeUnavailable, Message: err.Error()}
		}
	}
	return r.checkLostEntries(MemberName(req.ID), req.Term, match)
}

func (n *Groups) handleVote(call *rpc.Call) {
	v, running := n.screenVoteRequest(call)
	if running == nil {
		return
	}
	v.header.ID = nil // see knownVoter; the candidate's address says to whom the vote goes
	result, err := running.transport.deliver(call.Context(), raft.RPC{Command: &raft.RequestVoteRequest{
		RPCHeader: v.header, Term: v.term, LastLogIndex: v.lastIndex,
		LastLogTerm: v.lastTerm, LeadershipTransfer: v.leadershipTransferRequested,
	}})
	if err != nil {
		call.Fail(err)
		return
	}
	vote := result.(*raft.RequestVoteResponse)
	call.Reply(n.clocks.appendClock(encodeVoteResponse(vote.RPCHeader, vote.Term, vote.Granted)))
}

func (n *Groups) handlePreVote(call *rpc.Call) {
	v, running := n.screenVoteRequest(call)
	if running == nil {
		return
	}
	v.header.ID = knownVoter(running.raft)
	result, err := running.transport.deliver(call.Context(), raft.RPC{Command: &raft.RequestPreVoteRequest{
		RPCHeader: v.header, Term: v.term, LastLogIndex: v.lastIndex, LastLogTerm: v.lastTerm,
	}})
	if err != nil {
		call.Fail(err)
		return
	}
	vote := result.(*raft.RequestPreVoteResponse)
	call.Reply(n.clocks.appendClock(encodeVoteResponse(vote.RPCHeader, vote.Term, vote.Granted)))
}

// screenVoteRequest decodes a vote or pre-vote request, and returns it with the raft that must handle it. If the
// request is invalid or this replica must not vote, screenVoteRequest responds itself, and running is nil.
func (n *Groups) screenVoteRequest(call *rpc.Call) (v voteRequest, running *raftInstance) {
	d := &decoder{b: call.Body()}
	number := d.u32()
	v, err := decodeVoteRequest(d)
	r, running, err := n.targetReplica(call, number, v.header, err)
	if err != nil {
		call.Fail(err)
		return v, nil
	}
	denial, err, refused := r.refuseVote(logEnd{v.lastTerm, v.lastIndex}) // for example during a rejoin
	switch {
	case !refused:
		running.doubtLeader(call.Context())
		return v, running
	case err != nil:
		call.Fail(err)
	default:
		running.transport.noteArrival(v) // a stalled snapshot must not cost another election when the refusals end
		call.Reply(n.clocks.appendClock(denial))
	}
	return v, nil
}

// doubtLeader makes a candidate that knows a leader a follower, which forgets a silent leader. A candidate of raft
// learns of a leader from a snapshot, never forgets that leader, and so refuses its vote to all others.
func (in *raftInstance) doubtLeader(ctx context.Context) {
	term := in.raft.CurrentTerm()
	if _, leader := in.raft.LeaderWithID(); leader != "" && in.raft.State() == raft.Candidate {
		heartbeat := &raft.AppendEntriesRequest{Term: term,
			RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(leader), Addr: []byte(leader)}}
		_, _ = in.transport.deliver(ctx, raft.RPC{Command: heartbeat}) // if it fails, so does the request for the vote
	}
}

// errNotAccepting is the response to a message while raft is stopping, not yet running, or too busy to take it.
var errNotAccepting = &rpc.RemoteError{Code: rpc.CodeUnavailable, Message: "replica does not take messages now"}
