package replication

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/hashicorp/raft"

	"chasqui/node/replicas"
	"chasqui/node/rpc"
)

// This file has the read-only accessors of a replica: its role, its leader, its time and its progress.

// Name returns the replica's name in its group, which is its Raft server ID.
func (r *Replica) Name() MemberName { return r.name }

// IsLeader reports whether this replica believes that it is the leader. The result may be stale: another replica may
// have been elected meanwhile.
func (r *Replica) IsLeader() bool {
	instance := r.currentRaft()
	return instance != nil && !r.fsm.halted.Load() && instance.raft.State() == raft.Leader
}

// Leader returns the host of the leader that this replica knows. ok is false if it knows no leader.
func (r *Replica) Leader() (hostID string, ok bool) {
	instance := r.currentRaft()
	if instance == nil {
		return "", false
	}
	_, id := instance.raft.LeaderWithID()
	return MemberName(id).HostID(), id != ""
}

// LeaderName returns the member name of the leader that this replica knows, or "" if it knows no leader.
func (r *Replica) LeaderName() MemberName {
	if instance := r.currentRaft(); instance != nil {
		_, id := instance.raft.LeaderWithID()
		return MemberName(id)
	}
	return ""
}

// LeaderHint names the group's leader, to redirect a client that has called this host. It returns the zero value unless
// another host is known to lead, because a host that has just lost the leadership must not name itself.
func (r *Replica) LeaderHint() rpc.Hint {
	id, ok := r.Leader()
	if !ok || id == r.cfg.HostID {
		return rpc.Hint{}
	}
	address, err := r.groups.address(&r.cfg, id)
	if err != nil {
		return rpc.Hint{}
	}
	// The client may have called this host because it cannot connect to the leader, so probe the link to the leader.
	r.groups.links.markSuspect(id)
	return rpc.Hint{HostID: id, Address: address}
}

// NowMs returns the group's replicated time in milliseconds since 1970: the timestamp that this host would put on a log
// entry if it were the leader (clock.go). Compare timestamps in the state with NowMs, and not with the host's own
// clock.
func (r *Replica) NowMs() int64 {
	ms, _ := r.clock.timeAt(r.groups.clocks.now())
	return ms
}

// Applied returns a log index up to which the state machine has certainly applied all entries. Restoring a snapshot
// resets fsm.lastApplied to 0, so the index of the restored snapshot counts too.
func (r *Replica) Applied() uint64 {
	return max(r.fsm.lastApplied.Load(), r.snapshots.appliedIndex.Load())
}

// Status returns the replica's role and progress, for operators and for the placement of replicas.
func (r *Replica) Status() Status {
	s := Status{Group: r.cfg.GroupID, Name: r.cfg.Name, HostID: r.cfg.HostID, Number: r.cfg.Replica}
	instance := r.currentRaft()
	if instance == nil {
		// Raft is not running yet, because the replica first queries the other members about its own data.
		if r.recovery.Load() == stateUnverified { // the routine check at startup
			s.Role = replicas.RoleStarting
		} else {
			s.Role = replicas.RoleRejoining
		}
		s.Configuration = r.Configuration()
		return s
	}

	s.Leader, _ = r.Leader()
	s.Configuration = r.Configuration()
	s.Term = instance.raft.CurrentTerm()
	s.LastIndex = instance.raft.LastIndex()
	s.CommitIndex = instance.raft.CommitIndex()
	s.AppliedIndex = instance.raft.AppliedIndex()
	s.SnapshotIndex = r.snapshots.NewestIndex()
	s.Digest = r.digests.last()
	s.Level = r.fsm.groupLevel()

	state := instance.raft.State()
	switch {
	case r.fsm.halted.Load():
		s.Role = replicas.RoleStopped
	case !r.isIntact():
		s.Role = replicas.RoleRejoining
	case state == raft.Leader:
		s.Role = replicas.RoleLeader
	case state == raft.Candidate:
		s.Role = replicas.RoleCandidate
	default:
		s.Role = replicas.RoleFollower
	}
	if s.Role == replicas.RoleLeader {
		s.Followers = r.followers(instance, s.LastIndex)
	}
	// Without a leader, the last term and index show which replica has the most up-to-date log.
	if s.Leader == "" {
		s.LastTerm = instance.termOfLast(s.LastIndex)
	}
	return s
}

// termOfLast returns the term of the last entry, which the caller expects at index. It returns 0 if the last index has
// changed meanwhile. It uses Raft's statistics, so that it need not read the disk.
func (i *raftInstance) termOfLast(index uint64) uint64 {
	stats := i.raft.Stats()
	// The last entry is either the last one that the snapshot covers, or the last one in the log.
	for _, prefix := range []string{"last_snapshot", "last_log"} {
		term, err := strconv.ParseUint(stats[prefix+"_term"], 10, 64)
		if err == nil && stats[prefix+"_index"] == strconv.FormatUint(index, 10) {
			return term
		}
	}
	return 0
}

// followers returns the progress of the other members, including non-voters, as this leader knows it. lastIndex is the
// end of the leader's log.
func (r *Replica) followers(instance *raftInstance, lastIndex uint64) []FollowerStatus {
	now := r.groups.host.Clock.Now()
	elected := r.leadership.electedAt()
	progress := instance.transport.progress()
	term := instance.raft.CurrentTerm()
	members := r.members.latest()

	var followers []FollowerStatus
	for _, name := range slices.Concat(members.Voters, members.Learners) {
		if name == r.name {
			continue
		}
		p := progress[name]
		if p.term != term {
			p.match = 0 // the follower may have truncated or lost entries since that earlier term
		}
		lastContact := elected // a follower's silence counts from this leader's election at the earliest
		if p.contact.After(elected) {
			lastContact = p.contact
		}
		followers = append(followers, FollowerStatus{
			ID:     name.HostID(),
			Number: name.Number(),
			Match:  p.match,
			Lag:    lastIndex - min(p.match, lastIndex),
			AgeMs:  now.Sub(lastContact).Milliseconds(),
		})
	}
	slices.SortFunc(followers, func(a, b FollowerStatus) int {
		return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.Number, b.Number))
	})
	return followers
}

// sortedStatus returns the status of each replica, sorted by group ID.
func sortedStatus(replicas []*Replica) []Status {
	all := make([]Status, 0, len(replicas))
	for _, r := range replicas {
		all = append(all, r.Status())
	}
	slices.SortFunc(all, func(a, b Status) int { return cmp.Compare(a.Group, b.Group) })
	return all
}
