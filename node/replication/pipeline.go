package replication

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"chasqui/node/wal"
)

// If followers are far away, an entry spends most of its time on the wire. The leader then sends the next entries
// before the first is acknowledged: the batcher overlaps entries (batch.go), and raft pipelines its appends.
//
// The pipeline of raft's own transport can stop for good (hashicorp/raft #612): after a rejected append raft reads no
// more responses, and the next append waits for that. An append of this pipeline never waits. It fails if the pipeline
// is full, and raft then goes back to one append at a time, from the last acknowledged entry.

const (
	// farRoundTrip is the shortest round trip of a far follower. It is about as long as the hosts work on an entry, so a
	// nearer follower leaves little to overlap.
	farRoundTrip = 500 * time.Microsecond
	// roundTripInertia lets the estimate of a round trip grow by a sixteenth with each slower heartbeat.
	roundTripInertia = 16
	// pipelineDepth is how many appends to one follower can wait for their responses.
	pipelineDepth = 64
	// overtakenWait is how long a follower waits for the append before one that has overtaken it.
	overtakenWait = 20 * time.Millisecond
)

// errBehind ends a pipeline. raft sends only one append for each new entry, so a pipelined follower would not catch up.
var errBehind = errors.New("the follower is too far behind for a pipeline")

// AppendEntriesPipeline implements raft.Transport. raft calls it after each successful append outside a pipeline.
func (t *transport) AppendEntriesPipeline(id raft.ServerID, _ raft.ServerAddress) (raft.AppendPipeline, error) {
	if t.farMajority() == 0 {
		return nil, raft.ErrPipelineReplicationNotSupported
	}
	return &pipeline{transport: t, id: id, appends: make(chan raft.AppendFuture, pipelineDepth)}, nil
}

// farMajority returns the round trip in which this leader reaches a majority, if that is far. Otherwise it returns 0.
func (t *transport) farMajority() time.Duration {
	roundTrip := time.Duration(t.majorityRoundTrip.Load())
	if roundTrip < farRoundTrip || !t.mayPipeline() {
		return 0
	}
	return roundTrip
}

// recordRoundTrip records how long a heartbeat took. A busy host only makes heartbeats slower, so the fastest recent
// one shows the time of the network.
func (t *transport) recordRoundTrip(id MemberName, took time.Duration) {
	voters := t.logs.members.latest().Voters
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.peers[id]
	if p.roundTrip > 0 {
		took = min(took, p.roundTrip+p.roundTrip/roundTripInertia+time.Microsecond)
	}
	p.roundTrip = took
	t.peers[id] = p
	roundTrips := make([]time.Duration, 0, membersMax)
	for _, voter := range voters {
		if voter == t.cfg.member() || p.contact.Sub(t.peers[voter].contact) < t.cfg.HeartbeatTimeout { // it answers
			roundTrips = append(roundTrips, t.peers[voter].roundTrip) // 0 for the leader
		}
	}
	if slices.Sort(roundTrips); len(roundTrips) > len(voters)/2 {
		t.majorityRoundTrip.Store(int64(roundTrips[len(voters)/2]))
	}
}

// pipeline implements raft.AppendPipeline for one follower.
type pipeline struct {
	transport *transport
	id        raft.ServerID
	appends   chan raft.AppendFuture // in the order in which they were sent
}

func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.appends }

// Close has nothing to do, because each call ends by itself.
func (p *pipeline) Close() error { return nil }

// AppendEntries sends an append, and passes it to raft's consumer at once. The consumer waits in Response.
func (p *pipeline) AppendEntries(req *raft.AppendEntriesRequest,
	resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	t, entries := p.transport, len(req.Entries)
	if err := t.trimAppend(p.id, req); err != nil {
		return nil, err
	}
	if len(p.appends) == pipelineDepth || entries >= appendEntriesMax || len(req.Entries) < entries {
		return nil, errBehind
	}
	address, err := t.groups.address(t.cfg, MemberName(p.id).HostID())
	if err != nil {
		return nil, err
	}
	a := &pipelinedAppend{pipeline: p, req: req, resp: resp, start: t.groups.host.Clock.Now(),
		localAppend: t.logs.lastPending(), answered: make(chan struct{})}
	t.groups.client.GoParts(t.groups.host.Tasks.Context(), t.appendTimeout(req), address, MethodAppend,
		func(body []byte, err error) {
			a.body, a.err = body, err
			close(a.answered)
		}, t.encodeAppend(p.id, req)...)
	p.appends <- a // there is room, because only one goroutine of raft sends
	return a, nil
}

// pipelinedAppend implements raft.AppendFuture. Only raft's consumer uses it, and calls Response once.
type pipelinedAppend struct {
	*pipeline
	req         *raft.AppendEntriesRequest
	resp        *raft.AppendEntriesResponse
	start       time.Time
	localAppend *wal.Pending // covers all entries of req

	answered chan struct{} // closed when body and err are set
	body     []byte
	err      error
}

func (a *pipelinedAppend) Start() time.Time                    { return a.start }
func (a *pipelinedAppend) Request() *raft.AppendEntriesRequest { return a.req }

// Error waits for the call, and returns its error. raft calls only Response.
func (a *pipelinedAppend) Error() error {
	select {
	case <-a.answered:
		return a.err
	case <-a.transport.running.Done():
		return ErrClosed
	}
}

// Response waits for the follower, and for the leader's disk (gate.go). It reports each failure as a rejection, which
// ends the pipeline.
func (a *pipelinedAppend) Response() *raft.AppendEntriesResponse {
	body, err := []byte(nil), a.Error()
	if err == nil {
		body, _, err = splitClock(a.body)
	}
	t := a.transport
	if err == nil {
		err = t.finishAppend(a.id, a.req, a.resp, body, a.localAppend)
	}
	if err == nil && !a.resp.Success && a.resp.Term == a.req.Term {
		// This append has overtaken the previous one, which the follower has acknowledged by now. After a rejection raft
		// would send nothing until the next entry or CommitTimeout.
		body, err = t.callWithClock(a.id, MethodAppend, t.appendTimeout(a.req), t.encodeAppend(a.id, a.req)...)
		if err == nil {
			err = t.finishAppend(a.id, a.req, a.resp, body, a.localAppend)
		}
	}
	if err != nil {
		return new(raft.AppendEntriesResponse)
	}
	return a.resp
}

// awaitPrevious waits a moment if the log lacks the entry before an append. The appends of a pipeline arrive in order,
// but their handlers run concurrently. If the entry does not come, raft rejects the append as usual.
func (r *Replica) awaitPrevious(ctx context.Context, req *raft.AppendEntriesRequest) {
	grown := r.logs.growth(req.PrevLogEntry)
	if grown == nil {
		return
	}
	timer := r.groups.host.Clock.NewTimer(overtakenWait)
	defer timer.Stop()
	for ; grown != nil; grown = r.logs.growth(req.PrevLogEntry) {
		select {
		case <-grown:
		case <-timer.C():
			return
		case <-ctx.Done():
			return
		}
	}
}
