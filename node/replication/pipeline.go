package replication

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"chasqui/node"
	"chasqui/node/wal"
)

// If the followers are far away (across a WAN), an entry spends most of its time on the network. The leader then sends
// further entries before the first is acknowledged: the batcher proposes overlapping entries (batch.go), and Raft
// pipelines its AppendEntries calls. This file implements that pipeline, and measures the round trips that decide
// whether it is used.
//
// The pipeline of the library's own transport can deadlock (hashicorp/raft #612): after a rejected append, Raft stops
// reading responses, while the next append blocks until a response is read. In this pipeline an append never blocks. It
// fails if the pipeline is full. Raft then falls back to one append at a time, starting after the last acknowledged
// entry.

const (
	// wanRoundTrip is the round trip from which a follower counts as far away. The hosts need about this long to
	// process an entry, so with a shorter round trip there is little to gain from overlapping.
	wanRoundTrip = 500 * time.Microsecond
	// roundTripSamples is how many heartbeats the estimate of a round trip covers. By default, they span two seconds or
	// a little more.
	roundTripSamples = 16
	// pipelineDepth is how many appends to one follower can wait for their responses.
	pipelineDepth = 64
	// predecessorWait is how long a follower holds back an append that has overtaken its predecessor.
	predecessorWait = 20 * time.Millisecond
)

// errTooFarBehind ends the pipeline of a lagging follower. In pipeline mode, Raft sends only one append for each new
// entry, so the follower would never catch up.
var errTooFarBehind = errors.New("the follower is too far behind for a pipeline")

// AppendEntriesPipeline implements raft.Transport. Raft calls it after each successful append outside a pipeline. It
// returns a pipeline only if the quorum is far away.
func (t *transport) AppendEntriesPipeline(id raft.ServerID, _ raft.ServerAddress) (raft.AppendPipeline, error) {
	if t.pipelineRoundTrip() == 0 {
		return nil, raft.ErrPipelineReplicationNotSupported
	}
	return &pipeline{transport: t, id: id, appends: make(chan raft.AppendFuture, pipelineDepth)}, nil
}

// pipelineRoundTrip returns the round trip from this leader to a quorum if appends should be pipelined. It returns 0 if
// the quorum is near.
func (t *transport) pipelineRoundTrip() time.Duration {
	roundTrip := time.Duration(t.majorityRoundTrip.Load())
	if roundTrip < wanRoundTrip {
		return 0
	}
	return roundTrip
}

// roundTripFilter estimates the network round trip to a follower. Load on the hosts can only make heartbeats slower, so
// the estimate is the fastest of the recent heartbeats (a windowed minimum). It falls at once. If the route becomes
// longer, by whatever factor, it follows after roundTripSamples heartbeats.
type roundTripFilter struct {
	samples [roundTripSamples]time.Duration // a ring buffer
	count   int                             // of all samples so far
}

func (f *roundTripFilter) add(took time.Duration) {
	f.samples[f.count%roundTripSamples] = took
	f.count++
}

// estimate returns 0 before the first sample.
func (f *roundTripFilter) estimate() time.Duration {
	if f.count == 0 {
		return 0
	}
	return slices.Min(f.samples[:min(f.count, roundTripSamples)])
}

// recordRoundTrip updates the estimated round trips to a follower and to a quorum, after a heartbeat took the given
// time.
func (t *transport) recordRoundTrip(id MemberName, took time.Duration) {
	voters := t.logs.members.latest().Voters
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.peers[id]
	p.heartbeats.add(took)
	p.roundTrip = p.heartbeats.estimate()
	t.peers[id] = p

	// The round trip to a quorum is that of the slowest voter in the fastest quorum.
	now := p.contact // the time of the follower's latest response, which has just arrived
	roundTrips := make([]time.Duration, 0, membersMax)
	for _, voter := range voters {
		responds := voter == t.cfg.member() || now.Sub(t.peers[voter].contact) < t.cfg.HeartbeatTimeout
		if responds {
			roundTrips = append(roundTrips, t.peers[voter].roundTrip) // 0 for the leader itself
		}
	}
	slices.Sort(roundTrips)
	quorum := len(voters)/2 + 1
	if len(roundTrips) >= quorum {
		t.majorityRoundTrip.Store(int64(roundTrips[quorum-1]))
	}
}

// pipeline implements raft.AppendPipeline for one follower.
type pipeline struct {
	transport *transport
	id        raft.ServerID
	appends   chan raft.AppendFuture // in the order in which they were sent
}

// Consumer returns the channel from which Raft reads the appends in flight.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.appends }

// Close has nothing to do, because each call ends with its own response or timeout.
func (p *pipeline) Close() error { return nil }

// AppendEntries sends an append without waiting for the response. It queues the append for Raft's consumer goroutine at
// once, and the consumer then blocks in Response.
func (p *pipeline) AppendEntries(req *raft.AppendEntriesRequest,
	resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	t := p.transport
	requested := len(req.Entries)
	if err := t.trimAppend(p.id, req); err != nil { // removes the entries beyond the limit in bytes
		return nil, err
	}
	// A request that reaches a size limit shows that the follower lacks even more entries.
	reachesLimit := requested >= appendEntriesMax || len(req.Entries) < requested
	if len(p.appends) == pipelineDepth || reachesLimit {
		return nil, errTooFarBehind
	}
	address, err := t.groups.address(t.cfg, MemberName(p.id).HostID())
	if err != nil {
		return nil, err
	}

	a := &pipelinedAppend{
		pipeline:    p,
		req:         req,
		resp:        resp,
		start:       t.groups.host.Clock.Now(),
		localAppend: t.logs.lastPending(),
		responded:   make(chan struct{}),
	}
	onResponse := func(body []byte, err error) {
		a.body = body
		a.err = err
		close(a.responded)
	}
	ctx := t.groups.host.Tasks.Context()
	t.groups.client.GoParts(ctx, t.appendTimeout(req), address, MethodAppend, onResponse, t.encodeAppend(p.id, req)...)
	p.appends <- a // cannot block: the channel was not full above, and only one goroutine sends
	return a, nil
}

// pipelinedAppend implements raft.AppendFuture. Only Raft's consumer goroutine uses it, and calls Response once.
type pipelinedAppend struct {
	*pipeline
	req         *raft.AppendEntriesRequest
	resp        *raft.AppendEntriesResponse
	start       time.Time
	localAppend *wal.Pending // once this write is durable, the leader's disk has all entries of req

	responded chan struct{} // closed when body and err are set
	body      []byte
	err       error
}

func (a *pipelinedAppend) Start() time.Time                    { return a.start }
func (a *pipelinedAppend) Request() *raft.AppendEntriesRequest { return a.req }

// Error waits for the call, and returns its error. Raft never calls it directly, but only through Response.
func (a *pipelinedAppend) Error() error {
	select {
	case <-a.responded:
		return a.err
	case <-a.transport.ctx.Done():
		return ErrClosed
	}
}

// Response waits for the follower's response, and then until the entries are durable on the leader (gate.go). Raft
// ignores the errors of pipelined appends, so Response reports every failure as a rejection, which ends the pipeline.
func (a *pipelinedAppend) Response() *raft.AppendEntriesResponse {
	var body []byte
	err := a.Error()
	if err == nil {
		body, _, err = splitClock(a.body) // strips the follower's clock reading
	}
	t := a.transport
	if err == nil {
		err = t.finishAppend(a.id, a.req, a.resp, body, a.start, a.localAppend)
	}
	rejectedInSameTerm := err == nil && !a.resp.Success && a.resp.Term == a.req.Term
	if rejectedInSameTerm {
		// The append has probably overtaken its predecessor. The predecessor has been acknowledged by now, so resend the
		// append here. If Raft saw the rejection, it would send nothing until the next entry or until its CommitTimeout.
		body, err = t.callWithClock(a.id, MethodAppend, t.appendTimeout(a.req), t.encodeAppend(a.id, a.req)...)
		if err == nil {
			err = t.finishAppend(a.id, a.req, a.resp, body, a.start, a.localAppend)
		}
	}
	if err != nil {
		return new(raft.AppendEntriesResponse)
	}
	return a.resp
}

// awaitPrevious runs on the follower. It waits up to predecessorWait if the log lacks the entry that precedes an
// append. Pipelined appends arrive in order, but their handlers run concurrently. If the entry does not arrive in time,
// Raft rejects the append as usual.
func (r *Replica) awaitPrevious(ctx context.Context, req *raft.AppendEntriesRequest) {
	appended := r.logs.appendSignal(req.PrevLogEntry) // nil if the log has the entry; else closed by the next append
	if appended == nil {
		return
	}
	clock := r.groups.host.Clock
	end := clock.Now().Add(predecessorWait)
	for appended != nil && node.WaitFor(ctx, clock, appended, end.Sub(clock.Now())) {
		appended = r.logs.appendSignal(req.PrevLogEntry)
	}
}
