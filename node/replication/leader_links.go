package replication

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/rpc"
)

// Raft only checks that a leader's calls reach a quorum. But clients must also be able to call the leader. So each host
// probes its network links to the hosts with which it shares a group. The response to a probe is a report (hostReport),
// which says what the other host's own probes have found. leader_fitness.go chooses leaders by these reports.
//
// There are two kinds of probes. A short probe uses the same connection as Raft's messages. A full probe opens a new
// connection and sends large packets, because a firewall may block only new connections, and a wrong MTU affects only
// large packets. A full probe costs a TLS handshake, so it is rare unless there is a sign of trouble.
//
// The host at the other end of a link is called the peer. An outage begins when a probe fails after a successful one. A
// link can have two kinds of faults: it has a failure if its probes fail now, and it is lossy if it has had several
// recent outages. Operators are told that a link with a fault is broken, but only if the peer is running.

const (
	// probeInterval is the length of one round of probes. All ages in this file are counted in rounds and not read from
	// a clock, so that a process that was suspended does not consider all its links broken.
	probeInterval = 500 * time.Millisecond

	shortProbeTimeout = time.Second
	fullProbeTimeout  = 2 * time.Second
	// fullProbeBytes is more than a jumbo frame, and less than TCP's initial congestion window.
	fullProbeBytes = 10 << 10
	// A link gets a full probe every fullProbePeriod rounds, or every suspectProbePeriod rounds if it is suspect or
	// failing.
	fullProbePeriod    = 60
	suspectProbePeriod = 2
	// freshRounds is for how many rounds another host's report or probe counts as current.
	freshRounds = 3
	// A link is lossy after lossyOutages outages, until no probe has failed for lossyRounds rounds.
	lossyOutages = 3
	lossyRounds  = 60
)

// linkMonitor probes the hosts of the other voters, for all groups of this process. Its methods may be called
// concurrently.
type linkMonitor struct {
	groups *Groups

	mu     sync.Mutex       // guards the fields below, and the fields of every link
	self   string           // the id of this host
	round  int              // the number of the current round
	peers  map[string]*link // by host id
	stalls stallCounter     // the stalls of this host's disk, which are sampled in the same rounds
}

// link is the state of the network link to one other host, the peer.
type link struct {
	// failure says why calls to the peer fail, or is "". Any probe can set it, but only a full probe clears it.
	failure       string
	broken        bool // the link has a fault, although the peer is known to be running
	responds      bool // the peer responded to the latest short probe
	suspect       bool // a client may have had trouble with the peer since the latest full probe began
	shortInFlight bool
	fullInFlight  bool
	report        *hostReport // from the latest short probe; nil if that failed

	fullProbeRound int // the round in which the latest full probe began
	reportRound    int // the round in which the latest short probe ended
	peerProbeRound int // the round in which the latest probe from the peer arrived
	failureRound   int // the round in which a probe last failed

	outages   int    // how often probes began to fail, since the peer's process started
	processID uint64 // the peer's process ID, which changes when it restarts
}

// fail records a failed probe. isNewOutage is true if the previous probe of the same kind succeeded.
func (l *link) fail(round int, isNewOutage bool, reason string) {
	l.failure = reason
	l.failureRound = round
	if isNewOutage {
		l.outages++
	}
}

// isLossy reports whether the link has had several recent outages.
func (l *link) isLossy() bool { return l.outages >= lossyOutages }

// fault describes the link's current failure, or else its lossiness. It returns "" for a good link.
func (l *link) fault() string {
	if l.failure == "" && l.isLossy() {
		return "calls fail repeatedly"
	}
	return l.failure
}

// run performs one round every probeInterval, until ctx is done. A round starts the probes that are due, and lets each
// replica compare itself with the other voters.
func (l *linkMonitor) run(ctx context.Context) {
	slowScore := 0 // the state that compareDisks keeps between rounds
	for node.WaitAligned(ctx, l.groups.host.Clock, probeInterval) == nil {
		all := l.groups.allReplicas()
		self, addresses := l.voterAddresses(all)
		for _, probe := range l.beginRound(self, addresses) {
			probe(ctx)
		}

		own := l.ownReport()
		reports := l.peerReports()
		l.mu.Lock()
		l.stalls.sample(own.latency)
		l.mu.Unlock()
		// Warn operators if this host's disk has been much slower than another for several rounds.
		slowScore = l.groups.compareDisks(slowScore, own, reports)

		reports[self] = own
		for _, r := range all {
			r.compareVoters(reports)
		}
	}
}

// voterAddresses returns the ID of this host, and the addresses of the other hosts that have a voter in the group of
// one of the replicas, by host ID.
func (l *linkMonitor) voterAddresses(all []*Replica) (self string, addresses map[string]string) {
	addresses = map[string]string{}
	for _, r := range all {
		self = r.cfg.HostID
		for _, voter := range r.otherVoters() {
			if address, err := l.groups.address(&r.cfg, voter.HostID()); err == nil && voter.HostID() != self {
				addresses[voter.HostID()] = address
			}
		}
	}
	return self, addresses
}

// beginRound makes the hosts in addresses the set of peers, and reports broken links to operators. It returns functions
// that start the probes that are due. The caller runs them without the lock.
func (l *linkMonitor) beginRound(self string, addresses map[string]string) (probes []func(context.Context)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	problems := l.groups.host.Problems
	for id := range l.peers {
		if addresses[id] == "" {
			delete(l.peers, id)
			problems.Clear(health.LinkBroken, health.Link{From: l.self, To: id}.Subject())
		}
	}
	l.self = self
	l.round++

	for _, id := range slices.Sorted(maps.Keys(addresses)) {
		address := addresses[id]
		peer := l.peers[id]
		if peer == nil {
			// The negative peerProbeRound is too old to count, because the peer has not probed this host yet.
			peer = &link{fullProbeRound: l.round, peerProbeRound: -freshRounds}
			l.peers[id] = peer
		}
		if l.round-peer.failureRound > lossyRounds {
			peer.outages = 0
		}

		// Failing probes mean a broken link only if the peer is running. Otherwise the peer is simply down.
		othersSucceed, othersFail := l.reachabilityFromOthers(id)
		isRunning := othersSucceed || l.round-peer.peerProbeRound <= freshRounds
		peer.broken = peer.fault() != "" && isRunning
		ends := health.Link{From: self, To: id}
		if peer.broken {
			problems.SetProblem(ends.Problem(address, peer.fault()))
		} else {
			problems.Clear(health.LinkBroken, ends.Subject())
		}

		if !peer.shortInFlight {
			peer.shortInFlight = true
			probes = append(probes, func(ctx context.Context) { l.probeShort(ctx, peer, self, address) })
		}
		interval := fullProbePeriod
		if peer.suspect || othersFail || peer.failure != "" {
			interval = suspectProbePeriod
		}
		fullProbeIsDue := !peer.fullInFlight && l.round-peer.fullProbeRound >= interval
		if fullProbeIsDue && peer.responds { // a full probe would add nothing while even short probes fail
			peer.fullInFlight = true
			peer.suspect = false
			peer.fullProbeRound = l.round
			probes = append(probes, func(context.Context) { l.probeFull(peer, self, address) })
		}
	}
	return probes
}

// reachabilityFromOthers reports whether some peer can call the host id, and whether some peer cannot. l.mu must be
// held.
func (l *linkMonitor) reachabilityFromOthers(id string) (someSucceed, someFail bool) {
	for _, peer := range l.peers {
		report := l.freshReport(peer)
		if report == nil {
			continue
		}
		state, known := report.links[id]
		if state&linkOut != 0 { // the reporting peer's calls to id work
			someSucceed = true
		} else if known {
			someFail = true
		}
	}
	return someSucceed, someFail
}

// freshReport returns the report of a peer, or nil if it has none or the report is too old. l.mu must be held.
func (l *linkMonitor) freshReport(peer *link) *hostReport {
	if l.round-peer.reportRound > freshRounds {
		return nil
	}
	return peer.report
}

// probeShort starts a short probe, and stores the peer's report when the response arrives.
func (l *linkMonitor) probeShort(ctx context.Context, peer *link, self, address string) {
	const padding = 0
	request := rpc.Part{Data: encodeProbe(self, padding)}
	onResponse := func(body []byte, err error) {
		l.mu.Lock()
		defer l.mu.Unlock()
		if !gotResponse(err) {
			isNewOutage := peer.responds // still describes the previous short probe
			peer.fail(l.round, isNewOutage, rpc.Reason(err))
		}
		peer.shortInFlight = false
		peer.responds = gotResponse(err)
		peer.report = decodeProbeResponse(body)
		peer.reportRound = l.round

		d := decoder{b: body}
		process := d.u64() // every response begins with the peer's process ID
		if err == nil && process != peer.processID {
			// The peer has restarted, so its outages were not the link's fault.
			peer.processID = process
			peer.outages = 0
		}
	}
	l.groups.client.GoWithin(ctx, shortProbeTimeout, address, MethodProcessID, request, onResponse)
}

// probeFull starts a full probe, and sets or clears the link's failure when the probe ends.
func (l *linkMonitor) probeFull(peer *link, self, address string) {
	l.groups.tasks.Go("probe a new connection", func(ctx context.Context) {
		_, err := l.groups.sendFullProbe(ctx, self, address)
		l.mu.Lock()
		defer l.mu.Unlock()
		peer.fullInFlight = false
		isNewOutage := peer.failure == ""
		switch {
		case !peer.responds: // a short probe has failed meanwhile, and has recorded the failure
		case gotResponse(err):
			peer.failure = ""
		case errors.Is(err, rpc.ErrNotSent):
			peer.fail(l.round, isNewOutage, "new connections fail ("+rpc.Reason(err)+")")
		default:
			peer.fail(l.round, isNewOutage, "large packets are lost")
		}
	})
}

// sendFullProbe sends a large probe on a new connection, and returns the response.
func (g *Groups) sendFullProbe(ctx context.Context, self, address string) ([]byte, error) {
	client := g.client.Separate()
	defer client.Close()
	return client.CallWithin(ctx, fullProbeTimeout, address, MethodProcessID, encodeProbe(self, fullProbeBytes))
}

// gotResponse reports whether a call that ended with err got a response from the other host, even an error response.
func gotResponse(err error) bool {
	_, isRemote := errors.AsType[*rpc.RemoteError](err)
	return err == nil || isRemote
}

// markSuspect schedules an early full probe of the link to the host id.
func (l *linkMonitor) markSuspect(id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if peer := l.peers[id]; peer != nil {
		peer.suspect = true
	}
}

// recordCall records that a probe from the host id has arrived.
func (l *linkMonitor) recordCall(id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if peer := l.peers[id]; peer != nil {
		peer.peerProbeRound = l.round
	}
}

// peerReports returns the fresh reports of other hosts, by host id. The caller must not modify a report.
func (l *linkMonitor) peerReports() map[string]*hostReport {
	l.mu.Lock()
	defer l.mu.Unlock()
	reports := make(map[string]*hostReport, len(l.peers)+1)
	for id, peer := range l.peers {
		if report := l.freshReport(peer); report != nil {
			reports[id] = report
		}
	}
	return reports
}

// ownReport returns this host's report about its disk and its links.
func (l *linkMonitor) ownReport() *hostReport {
	own := &hostReport{
		latency:    l.groups.journal.Latency(),
		diskFull:   l.groups.Space().State == SpaceFull,
		tiebreaker: l.groups.tiebreaker.Load(),
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	own.disk = l.stalls.state()
	if l.groups.host.Problems.Has(health.ReadsFail, "") {
		own.disk = diskFaulty
	}

	own.links = make(map[string]linkState, len(l.peers))
	for id, peer := range l.peers {
		// A linkState has "out" flags for calls to the peer, and "in" flags for calls from the peer.
		var state linkState
		if peer.failure == "" && peer.responds {
			state |= linkOut
		}
		if peer.isLossy() {
			state |= linkLossyOut
		}
		// Only the peer knows whether its calls to this host work. Without a report, they are assumed to work.
		fromPeer := linkOut
		if peer.report != nil {
			fromPeer = peer.report.links[l.self]
		}
		own.links[id] = state | fromPeer.outAsIn()
	}
	return own
}

// PeerProcesses returns the process IDs of the other voters' hosts, by host ID. A process ID is a random number that
// changes whenever the host restarts.
func (g *Groups) PeerProcesses() map[string]uint64 {
	g.links.mu.Lock()
	defer g.links.mu.Unlock()
	processes := map[string]uint64{}
	for id, peer := range g.links.peers {
		if peer.processID != 0 {
			processes[id] = peer.processID
		}
	}
	return processes
}
