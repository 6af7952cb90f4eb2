package replication

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"chasqui/node"
	"chasqui/node/rpc"
)

// This file speeds up failover. A leader whose process has exited, or whose host has lost power, is replaced about half
// a second sooner than a leader that is merely slow.
//
// A Raft follower checks at random times whether it has heard from its leader within the heartbeat timeout. Until it
// has checked, it still believes in its leader and grants no pre-vote. So an election normally waits until a quorum has
// checked. But when the connection from a leader closes, the followers check at the earliest moment at which they may
// campaign:
//
//	leader     x                  the process exits, which closes all its connections
//	follower 1 |--timeout--|check pre-vote -> election
//	follower 2 |--timeout--|check              votes
//
// The rules of the election do not change. A leader stays leader if it reconnects in time, or if the other followers
// still hear from it.
//
// A host that loses power closes no connection. So when a leader is silent, its followers send its host a probe that
// needs no disk access. They treat a missing response like a closed connection. A shorter heartbeat timeout would
// detect the power loss as quickly, but would cause an election whenever the leader's disk is busy for a few hundred
// milliseconds.

// onLeaderDisconnect is called when a connection closes on which a leader has sent entries or heartbeats.
func (g *Groups) onLeaderDisconnect() {
	g.tasks.Go("check leader timeouts", g.checkLeadersWhenDue)
}

// silenceCheckInterval is how often a host checks for silent leaders.
const silenceCheckInterval = 125 * time.Millisecond

// probeSilentLeaders runs until ctx is done. It probes the host of each leader that has sent nothing for half of the
// heartbeat timeout.
func (g *Groups) probeSilentLeaders(ctx context.Context) {
	for node.WaitAligned(ctx, g.host.Clock, silenceCheckInterval) == nil {
		probed := make(map[string]bool) // by address; one probe serves all groups that a host leads
		for _, r := range g.allReplicas() {
			instance := r.currentRaft()
			if instance == nil || instance.raft.State() != raft.Follower {
				continue
			}
			timeout := r.cfg.HeartbeatTimeout / 2
			_, leader := instance.raft.LeaderWithID()
			if leader == "" || node.Since(g.host.Clock, instance.raft.LastContact()) < timeout {
				continue
			}

			address, err := g.address(&r.cfg, MemberName(leader).HostID())
			if err != nil || probed[address] {
				continue // without an address, the normal heartbeat timeout applies
			}
			probed[address] = true
			// The probe asks for the host's process ID, which the host returns from memory.
			g.client.GoWithin(ctx, timeout, address, MethodProcessID, rpc.Part{}, func(_ []byte, err error) {
				if !gotResponse(err) { // any response, even an error, shows that the host is up
					g.onLeaderDisconnect()
				}
			})
		}
	}
}

// checkLeadersWhenDue makes each follower on this host check its leader as soon as the heartbeat timeout has passed
// since their last contact.
func (g *Groups) checkLeadersWhenDue(ctx context.Context) {
	type check struct {
		at      time.Time
		replica *Replica
	}
	var checks []check
	for _, r := range g.allReplicas() {
		if instance := r.currentRaft(); instance != nil && instance.raft.State() == raft.Follower {
			timeout := instance.raft.ReloadableConfig().HeartbeatTimeout
			checks = append(checks, check{at: instance.raft.LastContact().Add(timeout), replica: r})
		}
	}

	slices.SortFunc(checks, func(a, b check) int { return a.at.Compare(b.at) })
	for _, c := range checks {
		if wait := c.at.Sub(g.host.Clock.Now()); wait > 0 && node.Wait(ctx, g.host.Clock, wait) != nil {
			return
		}
		c.replica.checkLeaderTimeout()
	}
}

// checkLeaderTimeout makes Raft check now whether it has heard from its leader within the heartbeat timeout.
// hashicorp/raft has no method for that, but it does check whenever the timeout is shortened. So the timeout is raised
// by one nanosecond, and lowered again.
func (r *Replica) checkLeaderTimeout() {
	instance := r.currentRaft()
	if instance == nil {
		return
	}
	for _, change := range []time.Duration{time.Nanosecond, -time.Nanosecond} {
		err := r.configure(instance.raft, func(conf *raft.ReloadableConfig) {
			conf.HeartbeatTimeout += change
			conf.ElectionTimeout += change
		})
		if err != nil {
			r.groups.host.Log.Error("cannot look for the leader", "group", r.cfg.Name, "error", err)
		}
	}
}

// electionSyncs is how many fsyncs in a row an election may take. An election needs four writes: the candidate stores
// the term and its vote, and then a voter does the same. Each write can take two fsyncs: one that is already running,
// and then its own.
const electionSyncs = 8

// adaptElections extends the election timeout while disks are slow. Otherwise every candidate would give up before the
// votes arrive. syncLatency is how long an fsync takes on this host and on a quorum.
func (r *Replica) adaptElections(syncLatency time.Duration) {
	instance := r.currentRaft()
	if instance == nil {
		return
	}
	// The latency is rounded down to a multiple of SlowCommit (100 ms), so that fast disks and small variations change
	// nothing. It is capped at AppendTimeout, after which a vote request times out anyway.
	needed := electionSyncs * min(syncLatency, r.cfg.AppendTimeout).Truncate(SlowCommit)
	if conf := instance.raft.ReloadableConfig(); conf.ElectionTimeout == max(conf.HeartbeatTimeout, needed) {
		return
	}

	err := r.configure(instance.raft, func(conf *raft.ReloadableConfig) {
		conf.ElectionTimeout = max(conf.HeartbeatTimeout, needed)
	})
	if err != nil {
		r.groups.host.Log.Error("cannot set the election timeout", "group", r.cfg.Name, "error", err)
	}
	if syncLatency < SlowCommit {
		r.checkLeaderTimeout() // the disks have recovered, so a candidate must not wait for its long timer
	}
}

// Voters campaign one after another, in steps of HeartbeatTimeout/campaignDelayDivisor.
const campaignDelayDivisor = 16

// campaignDelay returns how long a voter waits before it requests pre-votes. turn is its position in the order of
// campaigns, starting at 0. Even the first voter waits for half a step, because the other followers may notice the
// leader's absence a moment later.
func campaignDelay(turn int, heartbeatTimeout time.Duration) time.Duration {
	return time.Duration(2*turn+1) * heartbeatTimeout / (2 * campaignDelayDivisor) // turn + 1/2 steps
}

// staggerCampaign waits before this replica requests pre-votes. Without the wait, followers that miss their leader at
// the same moment would each vote for themselves, and split the vote.
func (t *transport) staggerCampaign(voters []MemberName) {
	position := slices.Index(voters, t.cfg.member())
	if position < 0 {
		return
	}
	// Rotate the order from group to group, so that no single host inherits all leaderships of a dead host. With n voters,
	// a host is the preferred leader of every n-th group, for example of the groups 3, 6 and 9 if n is 3. GroupID%n is the
	// same for all these groups, so the rotation uses GroupID/n, which differs.
	turn := (position + int(t.cfg.GroupID)/len(voters)) % len(voters)
	if t.groups.tiebreaker.Load() {
		turn = len(voters) // a tiebreaker should lead only if it must, so it campaigns last
	}

	node.WaitFor(context.Background(), t.groups.host.Clock, t.closed, campaignDelay(turn, t.cfg.HeartbeatTimeout))
}
