package replication

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Raft keeps a leader as long as a quorum responds to it, even if clients cannot reach it or every commit waits for its
// slow disk. This file moves the leadership to a voter that is fitter to lead.
//
// The hosts probe each other in rounds of half a second, and exchange reports about their disks and network links
// (leader_links.go). In each round, a replica compares the other voters with itself. Another voter is fitter if any of
// these holds:
//
//  1. It would commit much sooner, because this replica's commits wait for a slow disk.
//  2. It has working links, in both directions, to more of the voters.
//  3. It has as many working links and a healthy disk, while this replica's disk stalls or fails to read.
//
// Lossy links, which have failed repeatedly but work at the moment, only break a remaining tie. leader_tiebreaker.go
// has a further rule for a tiebreaker, which is a voter at a remote site: it passes the leadership on even to a voter
// that is only equally fit.
//
// A leader transfers its leadership to a voter that stays fitter for several rounds, and refuses a transfer to a voter
// that is less fit. A fault that affects all voters alike makes none of them fitter: for example a dead host, slow
// disks everywhere, or a partitioned frontend.

const (
	// SlowCommit is the latency from which a disk counts as slow. An election then takes seconds, so the leadership is
	// not moved to a voter whose commits would be this slow.
	SlowCommit = 100 * time.Millisecond
	// A slow disk counts as slower than another disk only if its latency is more than slowFactor times as high.
	slowFactor = 4
	// A voter gets the leadership only after it has been fitter for fitterRounds rounds. The wait is needed because hosts
	// notice the same event up to five rounds apart.
	fitterRounds = 6
	// scoreMax is the highest value of a score (nextScore). A score rises by at most 1 per round.
	scoreMax = fitterRounds
	// tieBreakRounds delays the tie-break by lossy links. A voter that has more working lossy links counts as fitter only
	// after it has had them for this many rounds in a row. A transfer then needs fitterRounds more, about seven seconds in
	// all. So an outage of five seconds moves no leadership, and a longer one is resolved within ten seconds.
	tieBreakRounds = 9
	// A voter that was less fit is barred from leading for unfitRounds rounds, because its fault may be intermittent.
	unfitRounds = 60
)

// fitness describes how well a voter would lead.
type fitness struct {
	reliableLinks int // the number of other voters to which it has a reliable link in both directions
	lossyLinks    int // the number of further voters to which it has a lossy link that works at the moment
	// commitLatency is how long its entries would wait for disks. It is practically infinite if the voter cannot commit.
	commitLatency time.Duration
	disk          diskState

	tiebreaker bool
}

// workingLinks returns the number of the voter's reliable and lossy links together.
func (f fitness) workingLinks() int { return f.reliableLinks + f.lossyLinks }

// canCommit returns false if the voter's own disk is full, or if it cannot reach a quorum with free disk space.
func (f fitness) canCommit() bool { return f.commitLatency < never }

// commitsFast reports whether the voter can commit, and would not wait for a slow disk.
func (f fitness) commitsFast() bool { return f.commitLatency < SlowCommit }

// fitnessOf computes the fitness of the voter on a host. reports has the hosts' reports by host ID, and must include
// that host.
func fitnessOf(host string, voters []MemberName, reports map[string]*hostReport) fitness {
	latency := func(host string) time.Duration {
		switch report := reports[host]; {
		case report == nil:
			return 0 // a disk without a report counts as fast
		case report.diskFull:
			return never
		default:
			return report.latency
		}
	}

	f := fitness{commitLatency: never, disk: reports[host].disk, tiebreaker: reports[host].tiebreaker}
	var followerLatencies []time.Duration
	for _, voter := range voters {
		state := reports[host].links[voter.HostID()]
		switch {
		case state == linkBoth: // calls work in both directions, and no flag says that they are lossy
			f.reliableLinks++
		case state&linkBoth == linkBoth:
			// The link works, but is flagged as lossy. If it counted as a normal link, each of its outages would move
			// the leadership.
			f.lossyLinks++
		default:
			continue // the link is broken, or the voter is the host itself
		}
		followerLatencies = append(followerLatencies, latency(voter.HostID()))
	}

	// A commit waits for the fastest followers that complete a quorum, and always for the leader's disk (gate.go).
	needed := len(voters) / 2 // the followers in a quorum; 0 for a single voter, which has no rival to compare with
	if needed > 0 && len(followerLatencies) >= needed {
		slices.Sort(followerLatencies)
		f.commitLatency = max(latency(host), followerLatencies[needed-1])
	}
	return f
}

// isMuchSlower reports whether the latency a is slow, and much higher than b.
func isMuchSlower(a, b time.Duration) bool { return a >= SlowCommit && a/slowFactor > b }

// beats reports whether f is fitter than other, by the three rules at the top of this file.
func (f fitness) beats(other fitness) bool {
	// Rules 1 and 2 apply only if the commits of f are not slow themselves.
	commitsMuchSooner := isMuchSlower(other.commitLatency, f.commitLatency)
	hasMoreLinks := f.reliableLinks > other.reliableLinks
	if f.commitsFast() && (commitsMuchSooner || hasMoreLinks) {
		return true
	}
	// Rule 3 applies unless f would commit much later than other.
	commitsMuchLater := isMuchSlower(f.commitLatency, other.commitLatency)
	return f.reliableLinks == other.reliableLinks && f.hasBetterDisk(other) && !commitsMuchLater
}

// hasBetterDisk reports whether f has a healthy disk and can commit, while the disk of other is faulty.
func (f fitness) hasBetterDisk(other fitness) bool {
	return f.disk == diskHealthy && other.disk == diskFaulty && f.canCommit()
}

// winsTieBreak reports whether f and other have equally many reliable links, and f has more lossy links that work. As
// in beats, f does not win if its commits are slow or if it has the worse disk.
func (f fitness) winsTieBreak(other fitness) bool {
	winsByLossyLinks := f.reliableLinks == other.reliableLinks && f.lossyLinks > other.lossyLinks
	return winsByLossyLinks && f.commitsFast() && !other.hasBetterDisk(f)
}

// ranking remembers how the other voters compare with this replica. Followers maintain it too, so that a new leader can
// act at once. Its methods may be called concurrently.
type ranking struct {
	handingOver atomic.Bool // a leadership transfer is in progress

	mu     sync.Mutex // guards voters
	voters map[MemberName]rank
}

// rank is the recent history of the comparison between one voter and this replica.
type rank struct {
	fitness // the voter's fitness in the latest round

	fitterScore   int // rises in rounds in which the voter is fitter than this replica; see nextScore
	weakerScore   int // rises in rounds in which the voter is less fit
	tieBreaksWon  int // consecutive rounds in which the voter has won the tie-break by lossy links
	tieBreaksLost int // consecutive rounds in which the voter has lost that tie-break
	barredRounds  int // the remaining rounds for which the voter is barred from leading

	// These two fields matter only if this replica is a tiebreaker (leader_tiebreaker.go).
	equalRounds   int // consecutive rounds in which the voter was equally fit
	handBackDelay int // the remaining rounds before equalRounds begins to count
}

// nextStreak counts the consecutive rounds in which a condition holds, up to limit. streak is the previous count.
func nextStreak(streak int, holds bool, limit int) int {
	if holds {
		return min(streak+1, limit)
	}
	return 0
}

// nextScore adds 1 to a score if a condition holds in this round, and otherwise subtracts 2. The score stays between 0
// and scoreMax. So a condition that holds most of the time reaches the maximum, and noise does not.
func nextScore(score int, holds bool) int {
	if holds {
		return min(score+1, scoreMax)
	}
	return max(score-2, 0)
}

// isFitter reports whether the voter has been fitter for long enough to get the leadership.
func (r rank) isFitter() bool { return r.fitterScore == scoreMax }

// isUnfit reports whether the voter must not get the leadership.
//
// The threshold for weakerScore is two rounds below the maximum. The voter may be the previous leader, which has just
// handed over because it found itself less fit. It may have noticed its fault earlier than this replica did, so this
// replica's score for it may not have reached the maximum yet.
func (r rank) isUnfit() bool { return r.barredRounds > 0 || r.weakerScore >= scoreMax-2 }

// advance updates the rank for a new round, after r.fitness was set. own is the fitness of this replica, and hasReport
// is false if the voter's host has sent no report.
func (r *rank) advance(own fitness, hasReport bool) {
	voter := r.fitness
	r.tieBreaksWon = nextStreak(r.tieBreaksWon, voter.winsTieBreak(own), tieBreakRounds)
	r.tieBreaksLost = nextStreak(r.tieBreaksLost, own.winsTieBreak(voter), tieBreakRounds)
	fitterNow := voter.beats(own) || r.tieBreaksWon == tieBreakRounds
	weakerNow := own.beats(voter) || r.tieBreaksLost == tieBreakRounds
	r.fitterScore = nextScore(r.fitterScore, fitterNow)
	r.weakerScore = nextScore(r.weakerScore, weakerNow)

	// While a voter is barred, any new sign of a fault restarts the period. A missing report is such a sign.
	showsFault := r.weakerScore > 0 || !hasReport
	isBarred := r.barredRounds > 0
	if r.weakerScore == scoreMax || (isBarred && showsFault) {
		r.barredRounds = unfitRounds
	} else if isBarred {
		r.barredRounds--
	}

	r.countEqualRounds(own)
}

// compare orders possible leaders from worst to best.
func (r rank) compare(other rank) int {
	byScore := cmp.Compare(r.fitterScore-r.weakerScore, other.fitterScore-other.weakerScore)
	byLinks := cmp.Compare(r.reliableLinks, other.reliableLinks)
	byPreference := cmp.Compare(r.preference(), other.preference()) // a tiebreaker is the last choice
	return cmp.Or(byScore, byLinks, byPreference)
}

// rankOf returns the rank of a voter, or the zero value if it has none.
func (g *ranking) rankOf(voter MemberName) rank {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.voters[voter]
}

// forget resets the rank of a voter.
func (g *ranking) forget(voter MemberName) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.voters, voter)
}

// update advances the ranks of all voters by one round, and reports whether another voter should lead. own is the
// fitness of this replica.
func (g *ranking) update(own fitness, voters []MemberName, reports map[string]*hostReport) (beaten bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	before := g.voters
	g.voters = make(map[MemberName]rank, len(voters))
	for _, voter := range voters {
		r := before[voter]
		hasReport := reports[voter.HostID()] != nil
		if hasReport {
			r.fitness = fitnessOf(voter.HostID(), voters, reports)
		} else {
			r.fitness = own // the host is down, so it counts as neither fitter nor less fit
		}
		r.advance(own, hasReport)
		g.voters[voter] = r
		if r.isFitter() || r.shouldReplaceTiebreaker() {
			beaten = true
		}
	}
	return beaten
}

// compareVoters is called once per round. It updates the ranking, and starts a leadership transfer if this replica
// leads and another voter should.
func (r *Replica) compareVoters(reports map[string]*hostReport) {
	voters := r.members.latest().Voters
	own := fitnessOf(r.cfg.HostID, voters, reports)
	ownLatency := reports[r.cfg.HostID].latency
	// Extend the election timeout if disks are slow. The commit latency also reflects the disks of a quorum. If this
	// replica could not commit at all, use the latency of its own disk instead.
	if own.canCommit() {
		r.adaptElections(own.commitLatency)
	} else {
		r.adaptElections(ownLatency)
	}

	// The voters do not rank a non-voter, so a non-voter does not rank them either. Both sides then begin at its
	// promotion. With histories of different lengths they would disagree, and the leadership would go back and forth.
	if !slices.Contains(voters, r.name) {
		return
	}
	beaten := r.ranking.update(own, voters, reports)
	if !beaten || !r.IsLeader() {
		return
	}
	if r.ranking.handingOver.Swap(true) {
		return // a transfer is already in progress
	}
	r.tasks.Go(r.cfg.Name+" yield", func(ctx context.Context) {
		defer r.ranking.handingOver.Store(false)
		r.handOverToFitter(ctx, own, ownLatency)
	})
}

// handOverToFitter transfers the leadership to the best voter that has caught up, if that voter should lead. own and
// ownLatency describe this replica, for the log message.
func (r *Replica) handOverToFitter(ctx context.Context, own fitness, ownLatency time.Duration) {
	instance := r.currentRaft()
	to, err := r.successor(instance, bestVoter)
	if err != nil {
		return // no voter has caught up yet
	}
	best := r.ranking.rankOf(to)
	if !best.isFitter() {
		if best.shouldReplaceTiebreaker() {
			r.handOverToEqual(ctx, to)
		}
		return // otherwise the fitter voter has not caught up yet
	}

	log := r.groups.host.Log.With("group", r.cfg.Name, "to", to)
	log.Warn("gives up the leadership, because another host has better links or a better disk",
		"links", own.reliableLinks, "its_links", best.reliableLinks,
		"lossy_links", own.lossyLinks, "its_lossy_links", best.lossyLinks, "sync", ownLatency)
	if err := r.forceHandOver(ctx, instance, to); err != nil && ctx.Err() == nil {
		log.Warn("no other member has become leader yet; retrying", "error", err)
		r.ranking.forget(to) // so that the next attempt comes later, or goes to another voter
	}
}
