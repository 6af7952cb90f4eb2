package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"chasqui/node/rpc"
)

// This file implements leadership transfer, here called a handover. It takes a few milliseconds, whereas the death of a
// leader makes the group unavailable for about half a second.
//
// The leader stops proposing, waits until the chosen follower has its entire log, and tells that follower to campaign
// at once. The other voters grant their votes although they still have a leader. If the handover fails, nothing is
// lost: no operation is in flight, and the leader resumes after one election timeout.
//
// The leadership transfer of hashicorp/raft is not used, because it can leave a later leader rejecting all writes
// (hashicorp/raft #696).

// handOverLag is how many entries a follower may lag behind to be chosen as the next leader.
const handOverLag = 16

// bestVoter, as the target of a handover, lets the leader choose its successor.
const bestVoter MemberName = ""

// HandOver transfers the leadership to the voter target, or to the best voter if target is "". If it returns nil, this
// replica is no longer the leader. Operations that were waiting meanwhile fail with ErrNotLeader, and can be sent to
// the next leader.
//
// HandOver returns ErrNotLeader on a follower, and ErrChanged if no suitable voter has caught up. In both cases the
// leadership stays where it is. After any other error, the group may still get another leader soon.
func (r *Replica) HandOver(ctx context.Context, target MemberName) error {
	instance := r.currentRaft()
	if instance == nil || instance.raft.State() != raft.Leader {
		return ErrNotLeader
	}
	r.handOvers.Add(1)
	defer r.handOvers.Add(-1)
	// This comes first, because a host that stops must end its leases even if it has no successor.
	if err := r.endLeases(ctx); err != nil {
		return err
	}
	target, err := r.successor(instance, target)
	if err != nil {
		return err
	}

	if err := r.stopProposing(ctx); err != nil {
		return err
	}
	defer r.applyMu.Unlock()
	term, ended, leads := r.leadership.current()
	if !leads {
		return ErrNotLeader
	}

	ctx, cancel := context.WithTimeout(ctx, r.cfg.HeartbeatTimeout)
	defer cancel()
	// Wait until the follower has the entire log.
	last := instance.raft.LastIndex()
	for instance.transport.matchIndex(target, term) < last {
		select {
		case <-instance.transport.progressed: // some follower has responded
		case <-ctx.Done():
			return fmt.Errorf("hand over %s: %s did not receive the latest entries in time: %w", r.cfg.Name, target,
				ctx.Err())
		}
	}
	return r.askToCampaign(ctx, instance, target, term, ended)
}

// forceHandOver is HandOver for a leader whose entries may be stuck. If the entries in flight are not replicated in
// time, the follower is told to campaign anyway. As in any other election, the outcome of these entries is then
// unknown.
func (r *Replica) forceHandOver(ctx context.Context, instance *raftInstance, target MemberName) error {
	term, ended, _ := r.leadership.current()
	orderlyCtx, cancel := context.WithTimeout(ctx, r.cfg.HeartbeatTimeout)
	defer cancel()
	if err := r.HandOver(orderlyCtx, target); !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	ctx, cancel = context.WithTimeout(ctx, 2*r.cfg.HeartbeatTimeout)
	defer cancel()
	return r.askToCampaign(ctx, instance, target, term, ended)
}

// askToCampaign tells the follower target to campaign. It then waits until this replica's leadership in the given term
// is over. ended is the channel that is closed at that moment.
func (r *Replica) askToCampaign(ctx context.Context, instance *raftInstance, target MemberName, term uint64,
	ended <-chan struct{}) error {
	r.askedToCampaignIn.Store(term)
	e := encoder{}
	e.u32(target.NumberIn(r.cfg.GroupID))
	e.header(headerFrom(r.name))
	e.u64(term)
	if _, err := instance.transport.call(raft.ServerID(target), MethodCampaign, r.cfg.HeartbeatTimeout, e.b); err != nil {
		return fmt.Errorf("hand over %s to %s: %w", r.cfg.Name, target, err)
	}

	select {
	case <-ended:
		r.groups.host.Log.Info("handed over the leadership", "group", r.cfg.Name, "to", target)
		return nil
	case <-ctx.Done():
		return fmt.Errorf("hand over %s: %s was not elected in time: %w", r.cfg.Name, target, ctx.Err())
	}
}

// shutdownHandOverTimeout is how long a host that shuts down waits for its handovers.
const shutdownHandOverTimeout = time.Second

// HandOver transfers the leadership of all groups that this host leads, as far as that is possible within one second.
// Call it before the host shuts down. Failures are only logged.
func (g *Groups) HandOver() {
	ctx, cancel := context.WithTimeout(context.Background(), shutdownHandOverTimeout)
	defer cancel()
	for _, r := range g.allReplicas() {
		err := r.HandOver(ctx, bestVoter)
		if err != nil && !errors.Is(err, ErrNotLeader) && !errors.Is(err, ErrChanged) {
			g.host.Log.Info("this host is stopping before another host has become leader", "group", r.cfg.Name, "error", err)
		}
	}
}

// stopProposing locks r.applyMu for writing, which waits for the entries in flight and blocks new ones. If it returns
// nil, the caller must unlock r.applyMu.
//
// Waiting for the lock cannot be cancelled, so a separate task does it. If ctx is done first, stopProposing returns an
// error, and the task releases the lock as soon as it gets it.
func (r *Replica) stopProposing(ctx context.Context) error {
	locked := make(chan struct{})
	started := r.tasks.Go(r.cfg.Name+" hand over", func(context.Context) {
		r.applyMu.Lock()
		select {
		case locked <- struct{}{}:
		case <-ctx.Done():
			r.applyMu.Unlock()
		}
	})
	if !started {
		return ErrClosed
	}
	select {
	case <-locked:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("hand over %s: an entry was not committed in time: %w", r.cfg.Name, ctx.Err())
	}
}

// successor chooses the next leader: the voter target, or the fittest voter (leader_fitness.go) for bestVoter. Only a
// voter that responds and has caught up is eligible. successor returns ErrChanged if there is none, or if target was
// recently less fit than this replica.
func (r *Replica) successor(instance *raftInstance, target MemberName) (MemberName, error) {
	// Reject an unfit target. A voter counts as unfit for a while after a fault. It is accepted nevertheless if it has
	// since become fitter than this replica. bestVoter has no rank, and is never unfit.
	if rank := r.ranking.rankOf(target); rank.isUnfit() && !rank.isFitter() {
		return "", fmt.Errorf("%w: %s has a broken link or a slow disk, or had one a moment ago", ErrChanged, target)
	}

	followers := r.followers(instance, instance.raft.LastIndex())
	eligible := slices.DeleteFunc(followers, func(f FollowerStatus) bool {
		isCaughtUpVoter := !r.isLearner(f) && !isSilent(&f) && f.Lag <= handOverLag
		isWanted := target == bestVoter || f.Name() == target
		return !isCaughtUpVoter || !isWanted
	})
	if len(eligible) == 0 {
		who := cmp.Or(string(target), "none of the others")
		return "", fmt.Errorf("%w: %s is not a voter that has caught up", ErrChanged, who)
	}

	best := slices.MaxFunc(eligible, func(a, b FollowerStatus) int {
		byRank := r.ranking.rankOf(a.Name()).compare(r.ranking.rankOf(b.Name()))
		return cmp.Or(byRank, cmp.Compare(a.Match, b.Match))
	})
	return best.Name(), nil
}

// handleCampaign is the follower's side of a handover. It makes the replica campaign at once, if the request is for the
// replica's current term.
func (g *Groups) handleCampaign(call *rpc.Call) {
	d := &decoder{b: call.Body()}
	number := d.u32()
	header := d.header()
	term := d.u64()
	if err := d.end(); err != nil {
		call.Fail(&rpc.RemoteError{Code: rpc.CodeBadRequest, Message: err.Error()})
		return
	}
	r, instance, err := g.targetReplica(call, number, header)
	if err == nil {
		err = r.checkCampaign(term)
	}
	if err == nil {
		// A tiebreaker (leader_tiebreaker.go) gives its leadership away again. If this replica is one, it must not return the
		// leadership to the sender at once.
		r.ranking.delayHandBack(MemberName(header.ID))
		_, err = instance.transport.deliver(call.Context(), raft.RPC{Command: &raft.TimeoutNowRequest{RPCHeader: header}})
	}
	if err != nil {
		call.Fail(err)
		return
	}
	call.Reply(nil)
}

// checkCampaign returns an error if this replica must not campaign at the request of the leader of term. hashicorp/raft
// does not check such a request: a non-voter could win the election, and a leader would give up its own term.
func (r *Replica) checkCampaign(term uint64) error {
	running := r.currentRaft().raft
	followsInTerm := running.CurrentTerm() == term && running.State() == raft.Follower
	// mayCampaign is false while the replica may lack entries that it has acknowledged.
	if !followsInTerm || !r.members.latest().Votes(r.name) || !r.mayCampaign() {
		return &rpc.RemoteError{Code: rpc.CodeConflict, Message: "this replica cannot lead after term " + fmt.Sprint(term)}
	}
	return nil
}
