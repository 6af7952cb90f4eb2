package replication

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"chasqui/node/health"
	"chasqui/node/metrics"
	"chasqui/node/replicas"
)

const (
	// silentAfter is how long a member may leave its leader without an answer before it counts as missing.
	silentAfter = 3 * time.Second
	// lagMax is how many entries a follower may stay behind without being reported, as long as it makes progress.
	lagMax = 10_000
)

// watchFollowers reports, while this host leads, which members do not take part as they should. before is what the last
// call returned.
func (r *Replica) watchFollowers(before []FollowerStatus) []FollowerStatus {
	now := slices.DeleteFunc(r.Status().Followers, r.isLearner)
	r.logReachability(before, now)
	silent, stuck := findUnhealthyFollowers(before, now)
	r.behind.Store(new(slices.Concat(silent, stuck)))
	problems := r.groups.host.Problems
	report := func(code health.Code, hosts []string, text string) {
		if len(hosts) == 0 {
			problems.Clear(code, r.cfg.Name)
			return
		}
		problems.Set(code, r.cfg.Name, text)
	}
	report(health.ReplicaMissing, silent, health.SilentReplicasText(1+len(now), silent))
	report(health.FollowerLags, stuck, strings.Join(stuck, " and ")+" is behind the leader and does not catch up")
	return now
}

// FollowersBehind returns, on a leader, the hosts of the voters that are silent or do not catch up. The caller must not
// modify the result.
func (r *Replica) FollowersBehind() []string {
	if hosts := r.behind.Load(); hosts != nil {
		return *hosts
	}
	return nil
}

// isLearner reports whether a follower is a learner. It is expected to be behind, and no entry waits for it.
func (r *Replica) isLearner(f FollowerStatus) bool {
	return slices.Contains(r.members.latest().Learners, f.Name())
}

// logReachability logs which members have fallen silent since before, and which answer their leader again.
func (r *Replica) logReachability(before, now []FollowerStatus) {
	for _, f := range now {
		i := slices.IndexFunc(before, func(last FollowerStatus) bool { return last.Name() == f.Name() })
		wasSilent := i >= 0 && isUnreachable(&before[i])
		switch {
		case isUnreachable(&f) && !wasSilent:
			r.groups.host.Log.Warn("a replica does not answer its leader", "group", r.cfg.Name, "replica", f.ID)
		case wasSilent && !isUnreachable(&f):
			r.groups.host.Log.Info("a replica answers its leader again", "group", r.cfg.Name, "replica", f.ID)
		}
	}
}

// isUnreachable reports whether a member has not answered its leader for silentAfter.
func isUnreachable(f *FollowerStatus) bool { return f.AgeMs >= silentAfter.Milliseconds() }

// watchClocks reports the members whose clocks are wrong, as the leader hears them.
func (r *Replica) watchClocks() {
	if !r.IsLeader() {
		return
	}
	for _, host := range r.clock.compareClocks(r.groups.clocks.now()) {
		direction := "ahead of"
		if host.ms < 0 {
			direction = "behind"
		}
		off := (time.Duration(host.ms) * time.Millisecond).Abs().Round(time.Second)
		r.groups.host.Problems.Note(health.ClockOffset, host.hostID, fmt.Sprintf("the clock is %v %s those of other hosts",
			off, direction))
	}
}

// findUnhealthyFollowers compares what the leader knew of its followers some time ago with what it knows now. It
// returns the ids of those that do not answer, and of those that answer but do not catch up.
func findUnhealthyFollowers(before, now []FollowerStatus) (silent, stuck []string) {
	for _, f := range now {
		if isUnreachable(&f) {
			silent = append(silent, f.ID)
			continue
		}
		i := slices.IndexFunc(before, func(last FollowerStatus) bool { return last.Name() == f.Name() })
		if i >= 0 && (f.Lag > 0 && f.Match == before[i].Match || f.Lag > lagMax && f.Lag >= before[i].Lag) {
			stuck = append(stuck, f.ID)
		}
	}
	return silent, stuck
}

// setRecoveryState sets r.recovery. It reports a problem as long as the replica rejoins.
func (r *Replica) setRecoveryState(memory int32) {
	r.recovery.Store(memory)
	if memory == stateIntact || memory == stateUnverified {
		r.groups.host.Problems.Clear(health.Rejoining, r.cfg.Name)
		return
	}
	r.groups.host.Problems.Set(health.Rejoining, r.cfg.Name,
		"this host lost its data and copies it from the others; it does not vote yet")
}

// reportSnapshot reports a problem if the latest snapshot failed. err is nil if none was needed, or if it was written.
func (r *Replica) reportSnapshot(err error) {
	if err == nil {
		r.groups.host.Problems.Clear(health.SnapshotFails, r.cfg.Name)
		return
	}
	r.groups.host.Problems.Set(health.SnapshotFails, r.cfg.Name, "the state cannot be written to the disk: "+err.Error())
}

// clearProblems ends all problems that last until they are cleared. A replica that has stopped has none.
func (r *Replica) clearProblems() {
	for _, code := range []health.Code{
		health.ReplicaMissing, health.FollowerLags, health.SnapshotFails, health.Rejoining, health.GroupStopped,
	} {
		r.groups.host.Problems.Clear(code, r.cfg.Name)
	}
}

// replicaMetrics holds a replica's histograms. Its other metrics come from its Status.
type replicaMetrics struct {
	commits, batches, snapshots metrics.Histogram
	snapshotAtMs                atomic.Int64 // when the latest snapshot was complete; 0 if none was taken since the start
}

// groupsShown is the number of groups on a host up to which each has histograms of its own. With more there is one for
// all of them together, or a host would show thousands of lines.
const groupsShown = 16

// Metrics adds the numbers of all replicas of this host to a page.
func (n *Groups) Metrics(page *metrics.Page) {
	all := n.allReplicas()
	slices.SortFunc(all, func(a, b *Replica) int { return int(a.cfg.GroupID) - int(b.cfg.GroupID) })
	var together replicaMetrics
	for _, r := range all {
		r.addStatus(page)
		if len(all) <= groupsShown {
			r.metrics.add(page, r.cfg.Name)
			continue
		}
		together.commits.Merge(&r.metrics.commits)
		together.batches.Merge(&r.metrics.batches)
		together.snapshots.Merge(&r.metrics.snapshots)
	}
	together.add(page, "all")
	space := n.Space()
	page.Add("chasqui_disk_free_bytes", float64(space.Free))
	page.Add("chasqui_disk_needed_bytes", float64(space.Needed))
	n.clocks.addOffsets(page)
	n.links.addMetrics(page)
}

func (c *replicaMetrics) add(page *metrics.Page, group string) {
	page.AddHistogram("chasqui_commit_duration_seconds", &c.commits, group)
	page.AddHistogram("chasqui_batch_commands", &c.batches, group)
	page.AddHistogram("chasqui_snapshot_duration_seconds", &c.snapshots, group)
}

func (r *Replica) addStatus(page *metrics.Page) {
	s, group := r.Status(), r.cfg.Name
	page.AddBool("chasqui_raft_is_leader", s.Role == replicas.RoleLeader, group)
	page.AddBool("chasqui_raft_has_leader", s.Leader != "", group)
	page.Add("chasqui_raft_term", float64(s.Term), group)
	page.Add("chasqui_raft_last_index", float64(s.LastIndex), group)
	page.Add("chasqui_raft_commit_index", float64(s.CommitIndex), group)
	page.Add("chasqui_raft_applied_index", float64(s.AppliedIndex), group)
	for _, f := range s.Followers {
		page.Add("chasqui_raft_follower_lag_entries", float64(f.Lag), group, f.ID)
	}
	page.Add("chasqui_raft_leader_changes_total", float64(r.leadership.changes.Load()), group)
	if at := r.metrics.snapshotAtMs.Load(); at != 0 {
		page.Add("chasqui_snapshot_last_success_timestamp_seconds", float64(at)/1000, group)
	}
}

// addOffsets adds how far the clocks of other hosts are ahead of this one, as of their latest answers.
func (c *memberClocks) addOffsets(page *metrics.Page) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(c.readings)) {
		page.Add("chasqui_clock_offset_seconds", float64(c.readings[id].aheadMs)/1000, id)
	}
}
