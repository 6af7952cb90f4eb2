package replication

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"chasqui/node/health"
)

// This file reports the problems of a replica to operators. A problem (package health) is a warning with a code, a
// subject and a text, which "chasqui status" shows. The leader reports followers that are silent or lagging, and wrong
// clocks. Every replica reports its own rejoin and its failed snapshots.

const (
	// silentAfter is how long a member may fail to respond to its leader before it counts as silent.
	silentAfter = 3 * time.Second
	// lagMax is how many entries a follower may lag behind without being reported, as long as it makes progress.
	lagMax = 10_000
)

// watchFollowers reports the voters that are silent or do not catch up. On a follower it clears these problems. It
// returns the current progress of the voters. The parameter before is the result of the previous call.
func (r *Replica) watchFollowers(before []FollowerStatus) []FollowerStatus {
	current := slices.DeleteFunc(r.Status().Followers, r.isLearner)
	r.logReachability(before, current)
	silent, stuck := findUnhealthyFollowers(before, current)
	r.followersBehind.Store(new(slices.Concat(silent, stuck)))

	problems := r.groups.host.Problems
	report := func(hosts []string, problem health.Problem) {
		if len(hosts) == 0 {
			problems.Clear(problem.Code, problem.Subject)
			return
		}
		problems.SetProblem(problem)
	}
	voters := 1 + len(current) // including the leader
	report(silent, health.SilentReplicas(r.cfg.Name, voters, silent))
	lagText := strings.Join(stuck, " and ") + " lags behind the leader and is not catching up"
	report(stuck, health.Problem{Code: health.FollowerLags, Subject: r.cfg.Name, Text: lagText})
	return current
}

// FollowersBehind returns the host IDs of the voters that are silent or do not catch up. The result is empty on a
// follower. The caller must not modify it.
func (r *Replica) FollowersBehind() []string {
	if hosts := r.followersBehind.Load(); hosts != nil {
		return *hosts
	}
	return nil
}

// isLearner reports whether a follower is a non-voter. A non-voter is expected to lag, and no commit waits for it.
func (r *Replica) isLearner(f FollowerStatus) bool {
	return slices.Contains(r.members.latest().Learners, f.Name())
}

// logReachability logs the followers that have gone silent, or have come back, between two checks.
func (r *Replica) logReachability(before, current []FollowerStatus) {
	for _, f := range current {
		i := slices.IndexFunc(before, func(last FollowerStatus) bool { return last.Name() == f.Name() })
		wasSilent := i >= 0 && isSilent(&before[i])
		switch {
		case isSilent(&f) && !wasSilent:
			r.groups.host.Log.Warn("a replica does not respond to its leader", "group", r.cfg.Name, "replica", f.ID)
		case wasSilent && !isSilent(&f):
			r.groups.host.Log.Info("a replica responds to its leader again", "group", r.cfg.Name, "replica", f.ID)
		}
	}
}

// isSilent reports whether a follower is silent: it has not responded to its leader for silentAfter.
func isSilent(f *FollowerStatus) bool { return f.AgeMs >= silentAfter.Milliseconds() }

// findUnhealthyFollowers compares the progress of the followers at two consecutive checks. It returns the host IDs of
// the followers that do not respond, and of those that respond but do not catch up.
func findUnhealthyFollowers(before, current []FollowerStatus) (silent, stuck []string) {
	for _, f := range current {
		if isSilent(&f) {
			silent = append(silent, f.ID)
			continue
		}
		i := slices.IndexFunc(before, func(last FollowerStatus) bool { return last.Name() == f.Name() })
		if i < 0 {
			continue
		}
		noProgress := f.Lag > 0 && f.Match == before[i].Match
		staysFarBehind := f.Lag > lagMax && f.Lag >= before[i].Lag
		if noProgress || staysFarBehind {
			stuck = append(stuck, f.ID)
		}
	}
	return silent, stuck
}

// watchClocks reports, on the leader, the voters whose clocks differ too much from those of the quorum. It also
// reports a replicated time that is ahead of the quorum's clocks.
func (r *Replica) watchClocks() {
	if !r.IsLeader() {
		return
	}
	if ahead, _ := r.AheadOfClocks(); ahead > 0 {
		now := time.UnixMilli(r.NowMs()).UTC().Format("2006-01-02 15:04 MST")
		text := fmt.Sprintf("the time of the queues is %s, which is %v ahead of the clock", now, ahead.Round(time.Minute))
		r.groups.host.Problems.Note(health.TimeAhead, "", text)
	}
	for _, skewed := range r.clock.compareClocks(r.groups.clocks.now()) {
		direction := "ahead of"
		if skewed.aheadMs < 0 {
			direction = "behind"
		}
		offset := (time.Duration(skewed.aheadMs) * time.Millisecond).Abs().Round(time.Second)
		text := fmt.Sprintf("the clock is %v %s those of other hosts", offset, direction)
		r.groups.host.Problems.Note(health.ClockOffset, skewed.hostID, text)
	}
}

// setRecoveryState sets r.recovery. It reports a problem for as long as the replica rejoins its group after a lost
// disk.
func (r *Replica) setRecoveryState(state int32) {
	r.recovery.Store(state)
	if !isRejoining(state) {
		r.groups.host.Problems.Clear(health.Rejoining, r.cfg.Name)
		return
	}
	r.groups.host.Problems.Set(health.Rejoining, r.cfg.Name,
		"this host lost its data and is copying it from the other hosts; it does not vote yet")
}

// reportSnapshot reports a problem if the latest snapshot failed with err. A nil err clears the problem: the snapshot
// was written, or none was needed.
func (r *Replica) reportSnapshot(err error) {
	if err == nil {
		r.groups.host.Problems.Clear(health.SnapshotFails, r.cfg.Name)
		return
	}
	r.groups.host.Problems.Set(health.SnapshotFails, r.cfg.Name, "the state cannot be written to the disk: "+err.Error())
}

// clearProblems is called when the replica closes. It clears the replica's problems that do not expire by themselves.
func (r *Replica) clearProblems() {
	codes := []health.Code{
		health.ReplicaMissing, health.FollowerLags, health.SnapshotFails, health.Rejoining, health.GroupStopped,
	}
	for _, code := range codes {
		r.groups.host.Problems.Clear(code, r.cfg.Name)
	}
}
