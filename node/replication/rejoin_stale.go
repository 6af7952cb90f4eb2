package replication

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/rpc"
)

// A host may restart with a stale copy of its data directory, or without the tail of its write-ahead log. It has then
// lost entries that it acknowledged and votes that it granted, and cannot detect that by itself.
//
// For example, take three hosts L, H and B. L and H commit entry E while B is down. H restarts without E. L is briefly
// unreachable, and H elects B, which lacks E too. When L reconnects, it truncates E.
//
// To prevent that, a replica with Config.VerifyAtStart queries the other members at every start, before it runs Raft. H
// then follows three rules:
//
//  1. H takes the most up-to-date log that a member has reported, and stores its end in Replica.peerLogEnd. For some
//     seconds, H votes for no candidate, including itself, whose log is behind peerLogEnd. This protects the lost
//     entries, because every entry that H has acknowledged to a leader is in that leader's log. So if that leader has
//     responded, any candidate that reaches peerLogEnd has the committed ones among them.
//  2. H grants no vote in a term that another member has reached, because it may have voted in that term already.
//  3. If some members do not respond, H starts in a much higher term. Otherwise a silent member could have been elected
//     with a vote that H has lost, and H could elect a second leader in the same term. The two would write different
//     entries that Raft considers identical.
//
// The first rule is called the vote restriction below.
//
// rejoin_guard.go has further checks, which detect lost entries while Raft runs.

const (
	// membersTimeout is how long a replica waits for the remaining members once a quorum has responded.
	membersTimeout = 3 * time.Second
	// peerLogEndTimeout is how long the vote restriction lasts. The timeout pauses while the group has a leader whose log
	// reaches peerLogEnd.
	//
	// The restriction must end at some time, because the entries just before peerLogEnd may never have been committed. A
	// healthy quorum may then lack them, and could elect no leader while the member that has them is down. Such a quorum
	// must serve within 10 s, and still needs time for an election, so the timeout is 8 s.
	peerLogEndTimeout = 8 * time.Second
	// unfitPeerTimeout is a shorter replacement for peerLogEndTimeout. It applies if every member whose log reaches
	// peerLogEnd is unfit to lead, because of its links or its disk. Such members keep winning elections while the
	// restriction lasts, and each such election costs some seconds.
	unfitPeerTimeout = 4 * time.Second
	// duplicateTimeout is how long another process must respond at this host's address before it counts as a duplicate
	// of this host.
	duplicateTimeout = time.Second
	// A replica that starts without responses from all members raises its term by a random amount between termJump and
	// 2*termJump. The group is assumed to have held fewer elections since the data directory was copied.
	termJump = 1000
)

// ErrDuplicateProcess means that another process runs as this host.
var ErrDuplicateProcess = errors.New("another process is running as this host")

// verifyWithMembers queries the other members until enough of them have responded, and then starts Raft. It terminates
// the host if another process keeps responding at this host's address. It returns early when ctx is done.
func (r *Replica) verifyWithMembers(ctx context.Context) {
	clock := r.groups.host.Clock
	log := r.groups.host.Log.With("group", r.cfg.Name)
	began := clock.Now()
	var duplicateSince time.Time           // since when a member reports a duplicate of this host, or zero
	var quorumSince time.Time              // when the round began in which a quorum had responded, or zero
	states := make(map[string]memberState) // the latest response of each member, from any round
	// A quorum may have been up since upSince, when the latest round began in which no quorum responded. That round can
	// fail although the members are up, because of connections and dials that are left from the time when they were down.
	upSince := began
	var loggedWait, loggedLoss bool
	for {
		queriedAt := clock.Now()
		query := r.queryMembersAtStart(ctx, queriedAt, quorumSince)
		maps.Copy(states, query.responses)
		now := clock.Now()
		if ctx.Err() != nil {
			return
		}

		switch {
		case query.duplicateSeenBy == "":
			duplicateSince = time.Time{}
		case duplicateSince.IsZero():
			duplicateSince = now
		case now.Sub(duplicateSince) >= duplicateTimeout:
			address, _ := r.groups.address(&r.cfg, r.cfg.HostID)
			r.groups.host.Fail(fmt.Errorf("%w: %s reaches it at %s: stop that process first, "+
				"and never start a host on a copy of a data directory", ErrDuplicateProcess, query.duplicateSeenBy, address))
			return
		}

		allResponded := len(states) == len(r.otherVoters())
		hasQuorum := 1+len(states) > len(r.members.latest().Voters)/2
		if !hasQuorum {
			upSince = queriedAt
		} else if quorumSince.IsZero() {
			quorumSince = queriedAt
		}
		allLost := allResponded && r.allHaveLostDisks(states)
		quorumSuffices := hasQuorum && now.Sub(quorumSince) >= membersTimeout
		if quorumSuffices && r.cfg.BootstrapNeedsAll && r.wouldBootstrap(states) {
			quorumSuffices = false // the silent member may have data that a bootstrap would contradict
		}
		if !allLost && (allResponded || quorumSuffices) {
			if err := r.startAfterVerification(states, allResponded, upSince); err != nil && ctx.Err() == nil {
				r.failToStart(err)
			}
			return
		}

		if allLost {
			r.reportDataLost(states, allLost)
			if !loggedLoss {
				loggedLoss = true
				log.Error(allLostMessage)
			}
		}
		if !loggedLoss && !loggedWait && now.Sub(began) >= membersTimeout {
			loggedWait = true
			missing := strings.Join(query.missing, "; ")
			log.Warn("this replica is waiting for other members before it participates", "no_answer", missing)
		}
		if node.Wait(ctx, clock, rejoinPause) != nil {
			return
		}
	}
}

// queryMembersAtStart is queryMembers with a shorter timeout. Once a quorum has responded, at the time quorumSince, an
// unreachable member must not delay the start beyond membersTimeout. Before that period, and if the replica still waits
// after it, the query has its normal timeout.
func (r *Replica) queryMembersAtStart(ctx context.Context, now, quorumSince time.Time) memberQuery {
	remaining := membersTimeout - now.Sub(quorumSince)
	if quorumSince.IsZero() || remaining <= 0 {
		return r.queryMembers(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, remaining)
	defer cancel()
	return r.queryMembers(ctx)
}

// failToStart terminates the host. For damaged files it uses Groups.OnDamage, because a restart does not help then, and
// the operator needs instructions.
func (r *Replica) failToStart(err error) {
	fail := r.groups.host.Fail
	if errors.Is(err, node.ErrDamaged) && r.groups.OnDamage != nil {
		fail = r.groups.OnDamage
	}
	fail(fmt.Errorf("start %s: %w", r.cfg.Name, err))
}

// wouldBootstrap reports whether this replica would bootstrap the group, because neither it nor any member in states
// has state of the group.
func (r *Replica) wouldBootstrap(states map[string]memberState) bool {
	for _, m := range states {
		if !m.hasNoHistory() {
			return false
		}
	}
	own, err := r.localState()
	return err == nil && own.hasNoHistory()
}

// allHaveLostDisks reports whether this replica and all members in states have no state of the group, and have probably
// all lost their disks.
func (r *Replica) allHaveLostDisks(states map[string]memberState) bool {
	own, err := r.localState()
	hasLostDisk := func(m memberState) bool { return m.hasNoHistory() && m.rejoining }
	if err != nil || !hasLostDisk(own) {
		return false
	}
	for _, m := range states {
		if !hasLostDisk(m) {
			return false
		}
	}
	return true
}

// startAfterVerification applies the three rules to the responses in states, and starts Raft. allResponded is true if
// states has every other voter. upSince is the time since which a quorum may have been up.
func (r *Replica) startAfterVerification(states map[string]memberState, allResponded bool, upSince time.Time) error {
	if err := r.reportMissingState(states); err != nil {
		return err
	}
	if err := r.bootstrap(); err != nil { // does nothing if the replica has state
		return err
	}

	// Find the highest term and the most up-to-date log.
	term := r.walGroup.HardState().Term
	for _, m := range states {
		term = max(term, m.term)
		if r.peerLogEnd.before(m.last) {
			r.peerLogEnd = m.last
		}
	}

	// Rule 1. The timeout of the vote restriction has begun some time ago.
	now := r.groups.host.Clock.Now()
	timeoutStart := now.Add(-r.restrictionElapsed(states, now, upSince))

	// Rules 2 and 3. enterTerm also stores a vote for this replica, so no other candidate gets one in that term.
	if !allResponded {
		term += termJump + r.groups.host.Random.Uint64()%termJump
	}
	if err := r.stable.enterTerm(term, string(r.name)); err != nil {
		return fmt.Errorf("store the term of the others: %w", err)
	}
	r.setPeerLogEndDeadline(timeoutStart.Add(peerLogEndTimeout))
	r.setRecoveryState(stateIntact)

	if err := r.run(); err != nil {
		return err
	}
	if !allResponded {
		// Drop the longer timeouts that let the preferred leader campaign first. The replica has waited long enough.
		r.endLongTimeouts()
	}
	r.tasks.Go(r.cfg.Name+" track peer log end", func(ctx context.Context) {
		r.trackPeerLogEnd(ctx, states, timeoutStart)
	})
	return nil
}

// reportMissingState handles a replica without entries, which may have lost them unnoticed. It warns operators, and
// calls Config.OnLateJoin if other members in states have state of the group.
func (r *Replica) reportMissingState(states map[string]memberState) error {
	own, err := r.localState()
	if err != nil {
		return err
	}
	if own.hasNoEntries() && !r.cfg.Empty { // a replica with Config.Empty is expected to have no entries
		r.reportRewind(states)
	}
	if own.hasNoHistory() && r.cfg.OnLateJoin != nil && !r.wouldBootstrap(states) {
		// This call must precede the first entry. After that, the host looks as if it had taken part in the bootstrap.
		return r.cfg.OnLateJoin()
	}
	return nil
}

// restrictionElapsed returns how much of peerLogEndTimeout has already elapsed when the replica starts Raft.
func (r *Replica) restrictionElapsed(states map[string]memberState, now, upSince time.Time) time.Duration {
	// The timeout counts from the latest response of a member whose log ends at peerLogEnd. If there is no such member,
	// all of it has elapsed.
	sinceResponse := peerLogEndTimeout
	for _, m := range states {
		if m.last == r.peerLogEnd {
			sinceResponse = min(sinceResponse, now.Sub(m.receivedAt))
		}
	}
	// The group could have been serving since upSince, but this replica has waited for the responses of members. That
	// wait counts against the timeout too.
	waited := min(now.Sub(upSince), membersTimeout)
	return max(sinceResponse, waited)
}

// reportRewind is called for a replica without entries that is about to vote without a rejoin. It warns operators of a
// possible "rewind": the group may continue from an earlier state. That can happen if some members have data, but those
// that are empty or down are a quorum. No host can then tell whether acknowledged entries are missing.
func (r *Replica) reportRewind(states map[string]memberState) {
	latest := "" // the member with the most up-to-date log
	withData := 0
	for _, id := range slices.Sorted(maps.Keys(states)) {
		m := states[id]
		if m.leads { // a quorum has elected it without this replica
			return
		}
		if m.hasNoEntries() {
			continue
		}
		withData++
		if states[latest].last.before(m.last) {
			latest = id
		}
	}
	voters := len(r.members.latest().Voters)
	hasNeverRun := withData == 0
	othersAreQuorum := voters-withData > voters/2 // the voters that are empty or down
	if hasNeverRun || !othersAreQuorum {
		return
	}

	host := r.groups.host
	last := states[latest].last.index
	host.Log.Warn("a group continues from the data of a minority, so its latest changes may be lost",
		"group", r.cfg.Name, "from", latest, "last_entry", last)
	text := fmt.Sprintf("at %s most of its hosts were empty or down, and it continued from entry %d of %s. "+
		"If that host was behind, later changes are lost", host.Clock.Now().UTC().Format(time.RFC3339), last, latest)
	host.Problems.Note(health.CatalogRewound, r.cfg.Name, text)
}

// trackPeerLogEnd adjusts the deadline of the vote restriction, until the replica has caught up with peerLogEnd or the
// deadline has passed. since is the time from which the timeout counts.
//
// The timeout pauses while the group has a leader whose log reaches peerLogEnd. It never starts over, or else a member
// that leads and crashes again and again would block a healthy quorum forever.
func (r *Replica) trackPeerLogEnd(ctx context.Context, states map[string]memberState, since time.Time) {
	var previous map[string]memberState // the responses of the previous round
	for node.Wait(ctx, r.groups.host.Clock, probeInterval) == nil {
		last, err := r.lastEntry()
		if err != nil || !r.voteRestrictionBars(last) {
			return
		}
		r.endLongTimeouts() // so that an election follows soon after the deadline

		responses := r.queryMembers(ctx).responses
		maps.Copy(states, responses)
		// The longer timeout applies if some member has the log up to peerLogEnd, and is fit to lead.
		timeout := unfitPeerTimeout
		for _, id := range slices.Sorted(maps.Keys(states)) {
			m := states[id]
			if m.last.before(r.peerLogEnd) || r.isUpButUnfit(ctx, MemberName(id)) {
				continue
			}
			timeout = peerLogEndTimeout
			// A member that leads in this round and in the previous one is taken to have led in between.
			if responses[id].leads && previous[id].leads {
				ledFor := m.receivedAt.Sub(previous[id].receivedAt)
				since = since.Add(ledFor) // pauses the timeout
			}
		}
		previous = responses
		r.setPeerLogEndDeadline(since.Add(timeout))
	}
}

// isUpButUnfit reports whether a member accepts connections, but could not replicate its log as a leader, because of
// its links or its disk. It sends its own probe, because the regular probes (leader_links.go) would notice that some
// seconds too late.
func (r *Replica) isUpButUnfit(ctx context.Context, member MemberName) bool {
	address, err := r.groups.address(&r.cfg, member.HostID())
	if err != nil {
		return false
	}
	body, err := r.groups.sendFullProbe(ctx, r.cfg.HostID, address)
	report := decodeProbeResponse(body)
	if report == nil {
		// ErrUnknown means that the probe was sent and got no response, so large packets are lost. In the other cases
		// the member is down.
		return errors.Is(err, rpc.ErrUnknown)
	}

	voters := r.members.latest().Voters
	reachable := 0 // the voters that the member can call; it and this replica always count
	for _, voter := range voters {
		if voter == member || voter == r.name || report.links[voter.HostID()]&linkOut != 0 {
			reachable++
		}
	}
	reachesQuorum := reachable > len(voters)/2
	return !reachesQuorum || report.diskFull || isMuchSlower(report.latency, r.groups.journal.Latency())
}

func (r *Replica) setPeerLogEndDeadline(end time.Time) { r.peerLogEndUntil.Store(&end) }

// voteRestrictionBars reports whether the vote restriction forbids a vote for a candidate whose log ends at last. Such
// a log may lack entries that this replica has acknowledged. The result is false once the restriction has timed out.
func (r *Replica) voteRestrictionBars(last logEnd) bool {
	return last.before(r.peerLogEnd) && r.groups.host.Clock.Now().Before(*r.peerLogEndUntil.Load())
}

// mayCampaign reports whether this replica may request votes.
func (r *Replica) mayCampaign() bool {
	if !r.isIntact() || r.votingSuspended() { // suspended after a suspected loss of entries
		return false
	}
	last, err := r.lastEntry()
	return err == nil && !r.voteRestrictionBars(last)
}

// checkCandidate decides whether Raft may handle the request of a candidate whose log ends at candidate. If so, both
// results are nil. Otherwise the candidate gets either the error, or denial: an encoded response that grants no vote.
func (r *Replica) checkCandidate(candidate logEnd) (denial []byte, err error) {
	instance := r.currentRaft()
	state := r.recovery.Load()
	isStarting := instance == nil || state == stateLost || state == stateUnverified
	if isStarting || r.votingSuspended() {
		return nil, errNotAccepting
	}
	if state == stateCatchingUp || r.voteRestrictionBars(candidate) {
		// The denial has this replica's term. A candidate with an older term then gives up, instead of winning an election
		// whose result this replica would not accept.
		const granted = false
		return encodeVoteResponse(headerFrom(r.name), instance.raft.CurrentTerm(), granted), nil
	}
	return nil, nil
}
