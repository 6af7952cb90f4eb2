package replication

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"chasqui/node"
)

// This file adds, promotes and removes the members of a group. A learner is a non-voter.
//
// The membership changes by one server at a time, so that the quorums before and after a change have a voter in common
// (section 4.1 of Ongaro's dissertation). Raft begins a change only after the previous change is committed, and after
// the leader has committed an entry of its own term.
//
// Each change names the configuration that it expects, by the log index of that configuration. The change is rejected
// if the group has another configuration by then. So a change that arrives late or twice does no harm.

// ErrChanged means that the group's configuration is not the expected one, or that the requested change is not possible
// with the current members. Nothing was changed.
var ErrChanged = errors.New("the group's members are not as expected")

// anyConfiguration, as the index of the expected configuration, matches every configuration.
const anyConfiguration = 0

// changeTimeout is how long Raft may take to begin a change, which includes the wait for the previous change to commit.
// It also bounds the checks of the other members before a change.
const changeTimeout = 3 * time.Second

// progressPollInterval is how often these checks look at the progress of the other members.
const progressPollInterval = 10 * time.Millisecond

// AddLearner adds the named replica as a non-voter, and waits until the change is committed. The replica's host must
// run it with Config.Empty. index is the log index of the expected configuration; 0 matches any configuration.
//
// AddLearner returns ErrNotLeader on a follower, and ErrChanged if the configuration does not match or the replica is
// already a member. After ErrUnknownOutcome, Status shows whether the change has taken effect.
func (r *Replica) AddLearner(ctx context.Context, name MemberName, index uint64) error {
	validate := func(c *Configuration) error {
		if c.Has(name) {
			return fmt.Errorf("%w: %s is already a member", ErrChanged, name)
		}
		return nil
	}
	begin := func(running *raft.Raft, index uint64) raft.IndexFuture {
		return running.AddNonvoter(raft.ServerID(name), raft.ServerAddress(name), index, changeTimeout)
	}
	return r.change(ctx, index, validate, begin)
}

// Promote makes the named learner a voter. The learner should have caught up, because the group may need it for a
// quorum at once. index and the errors are as for AddLearner.
func (r *Replica) Promote(ctx context.Context, name MemberName, index uint64) error {
	validate := func(c *Configuration) error {
		if !slices.Contains(c.Learners, name) {
			return fmt.Errorf("%w: %s is not a learner", ErrChanged, name)
		}
		return nil
	}
	begin := func(running *raft.Raft, index uint64) raft.IndexFuture {
		return running.AddVoter(raft.ServerID(name), raft.ServerAddress(name), index, changeTimeout)
	}
	return r.change(ctx, index, validate, begin)
}

// PromoteAll makes all learners voters, provided that they all store the leader's current log within changeTimeout. The
// promotions follow each other at once, because a group that grows from one voter to three cannot tolerate a failure
// while it has two. After an error, some of the learners may have been promoted. index and the errors are as for
// AddLearner.
func (r *Replica) PromoteAll(ctx context.Context, index uint64) error {
	latest := r.members.latest()
	if err := r.awaitLearners(ctx, latest); err != nil {
		return err
	}
	for _, name := range latest.Learners {
		if err := r.Promote(ctx, name, index); err != nil {
			return err
		}
		index = anyConfiguration // the promotion has changed the configuration
	}
	return nil
}

// awaitLearners appends a log entry, and waits until all learners of the configuration c have stored it. A response to
// a heartbeat would not show that their disks work.
func (r *Replica) awaitLearners(ctx context.Context, c *Configuration) error {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	before := r.logs.lastIndex()
	if err := r.ReadBarrier(ctx); err != nil { // a read barrier appends an entry
		return err
	}
	for r.IsLeader() {
		progress := r.currentRaft().transport.progress()
		lacksEntry := func(name MemberName) bool { return progress[name].match <= before }
		if !slices.ContainsFunc(c.Learners, lacksEntry) {
			return nil
		}
		if node.Wait(ctx, r.groups.host.Clock, progressPollInterval) != nil {
			return fmt.Errorf("%w: a learner does not store new entries", ErrChanged)
		}
	}
	return ErrNotLeader
}

// Remove removes the named voter or learner. It returns ErrChanged if too few of the remaining voters respond, or if
// name is the leader, which must first transfer its leadership (HandOver). index and the other errors are as for
// AddLearner.
func (r *Replica) Remove(ctx context.Context, name MemberName, index uint64) error {
	latest := r.members.latest()
	if name != r.name && latest.Votes(name) {
		if err := r.awaitMajorityWithout(ctx, latest, name); err != nil {
			return err
		}
	}
	if index == anyConfiguration {
		index = latest.Index // the check above holds only for this configuration
	}
	return r.removeNow(ctx, name, index)
}

// removeNow is Remove without the check of the remaining voters.
func (r *Replica) removeNow(ctx context.Context, name MemberName, index uint64) error {
	validate := func(c *Configuration) error {
		switch {
		case !c.Has(name):
			return fmt.Errorf("%w: %s is not a member", ErrChanged, name)
		case name == r.name:
			return fmt.Errorf("%w: %s leads the group and must first hand over", ErrChanged, name)
		}
		return nil
	}
	begin := func(running *raft.Raft, index uint64) raft.IndexFuture {
		return running.RemoveServer(raft.ServerID(name), index, changeTimeout)
	}
	return r.change(ctx, index, validate, begin)
}

// awaitMajorityWithout waits for fresh responses from a quorum of the voters that will remain in the configuration c
// after the removal. leaving is the voter that is to be removed. A response is fresh if its request was sent after the
// wait began. A response that was already in flight may come from a voter that has died since.
//
// The check is needed because a removal takes effect as soon as it is appended. Suppose that only this replica and the
// leaving voter are up, and that the removal cannot be committed. This replica cannot win an election, because it no
// longer counts the vote of the leaving voter. The leaving voter cannot win either: its log is shorter, so this replica
// does not vote for it. So the two could never elect a leader, although they were a quorum before.
func (r *Replica) awaitMajorityWithout(ctx context.Context, c *Configuration, leaving MemberName) error {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	clock := r.groups.host.Clock
	began := clock.Now()
	for r.IsLeader() {
		progress := r.currentRaft().transport.progress()
		responding := 0
		for _, name := range c.Voters {
			if name == r.name || (name != leaving && progress[name].aliveAt.After(began)) {
				responding++
			}
		}
		remainingVoters := len(c.Voters) - 1
		if responding > remainingVoters/2 {
			return nil
		}
		if node.Wait(ctx, clock, progressPollInterval) != nil {
			return fmt.Errorf("%w: too few voters respond to continue without %s", ErrChanged, leaving)
		}
	}
	return ErrNotLeader
}

// change makes one membership change, and waits until it is committed. index identifies the expected configuration.
// validate checks the change against the latest configuration, and begin passes the change to Raft.
func (r *Replica) change(ctx context.Context, index uint64, validate func(*Configuration) error,
	begin func(*raft.Raft, uint64) raft.IndexFuture) error {
	if !r.IsLeader() {
		return ErrNotLeader
	}
	latest := r.members.latest()
	if index != anyConfiguration && index != latest.Index {
		return fmt.Errorf("%w: the latest configuration is that of entry %d, not %d", ErrChanged, latest.Index, index)
	}
	if err := validate(latest); err != nil {
		return err
	}

	// Raft's future cannot be cancelled, so a separate task waits for it.
	done := make(chan error, 1)
	started := r.tasks.Go(r.cfg.Name+" change of members", func(context.Context) {
		r.applyMu.RLock() // so that Raft is not shut down while the entry is in flight; see Replica.stop
		defer r.applyMu.RUnlock()
		err := begin(r.currentRaft().raft, latest.Index).Error()
		if errors.Is(err, node.ErrDiskFull) {
			// Raft uses the new configuration although its entry was not stored. It would consider the configuration
			// committed as soon as another entry with the same index is committed. So the host must terminate.
			r.groups.host.Fail(fmt.Errorf("a membership change of %s cannot be stored: free up disk space: %w",
				r.cfg.Name, err))
		}
		done <- err
	})
	if !started {
		return ErrClosed
	}
	select {
	case err := <-done:
		if err != nil {
			return proposeError(err)
		}
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", ErrUnknownOutcome, ctx.Err())
	}
}
