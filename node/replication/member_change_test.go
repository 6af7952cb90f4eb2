package replication

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"chasqui/node/health"
	"chasqui/node/memdisk"
	"chasqui/node/replicas"
	"chasqui/node/wal"
)

// firstAdded is the number of the first replica that a test adds to its group.
const firstAdded = 1 << 16

func changingConfig() Config {
	cfg := testConfig()
	cfg.IsMember = func(MemberName) bool { return true }
	return cfg
}

// newChangingCluster is newTestCluster for tests whose members change. Its hosts know from elsewhere who belongs to the
// group.
func newChangingCluster(t *testing.T, size int) *testCluster {
	return newTestCluster(t, size, changingConfig())
}

// add starts an empty replica on a host of its own. It is not in the group yet.
func (c *testCluster) add(t *testing.T) *testHost {
	t.Helper()
	h := &testHost{t: t, id: fmt.Sprintf("host-%d", c.made), disk: memdisk.New(), cluster: c,
		number: firstAdded + uint32(c.made)}
	h.address.Store("")
	c.mu.Lock()
	c.made++
	c.hosts = append(c.hosts, h)
	c.mu.Unlock()
	h.start()
	return h
}

func (h *testHost) name() MemberName { return replicas.NameOf(h.id, h.number) }

// change asks the group's leader for a change of the members until it is made.
func (c *testCluster) change(t *testing.T, what string, change func(leader *Replica, ctx context.Context) error) {
	t.Helper()
	eventually(t, what, func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := change(c.leader(t).replica, ctx)
		if err != nil {
			t.Logf("%s: %v", what, err)
		}
		return err == nil
	})
}

// join makes a replica a voter of the group, by way of a learner.
func (c *testCluster) join(t *testing.T, h *testHost) {
	t.Helper()
	c.change(t, "add a learner", func(leader *Replica, ctx context.Context) error {
		return leader.AddLearner(ctx, h.name(), 0)
	})
	eventually(t, "the learner has everything", func() bool {
		return len(h.machine.list()) == len(c.leader(t).machine.list())
	})
	c.change(t, "promote it", func(leader *Replica, ctx context.Context) error { return leader.Promote(ctx, h.name(), 0) })
}

// leave removes a member, after it has handed over if it leads.
func (c *testCluster) leave(t *testing.T, h *testHost) {
	t.Helper()
	c.change(t, "remove a member", func(leader *Replica, ctx context.Context) error {
		if leader.Name() == h.name() {
			return errors.Join(leader.HandOver(ctx, ""), ErrNotLeader) // and then once more
		}
		return leader.Remove(ctx, h.name(), 0)
	})
}

// All members of a group are replaced one after the other, and the new ones go on alone, also after a restart.
func TestAllMembersAreReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newChangingCluster(t, 3)
		propose(t, c.leader(t), "a")
		founders := slices.Clone(c.hosts)
		for _, old := range founders {
			c.join(t, c.add(t))
			c.leave(t, old)
			old.stop()
		}
		leader := c.leader(t)
		propose(t, leader, "b")
		c.requireEqualStates(t, []string{"a", "b"})
		status := leader.replica.Status()
		require.True(t, status.Configuration.Committed)
		require.ElementsMatch(t, []MemberName{"host-3#65539", "host-4#65540", "host-5#65541"}, status.Configuration.Voters)
		require.Empty(t, status.Configuration.Learners)
		require.Len(t, status.Followers, 2)
		for _, h := range c.hosts[3:] {
			h.stop()
		}
		for _, h := range c.hosts[3:] {
			h.start()
		}
		propose(t, c.leader(t), "c")
		c.requireEqualStates(t, []string{"a", "b", "c"})
	})
}

// The manager decides by old reports. So it may ask to remove the only voter with which the leader can go on.
func TestARemovalNeedsTheVotersThatStay(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := newChangingCluster(t, 3)
			leader := c.leader(t)
			propose(t, leader, "a")
			others := slices.DeleteFunc(slices.Clone(c.hosts), func(h *testHost) bool { return h == leader })
			lost, needed := others[0], others[1]
			lost.stop()
			if restarts {
				needed.stop()
			}
			require.Error(t, leader.replica.Remove(t.Context(), needed.name(), 0))
			if restarts {
				needed.start()
			}
			propose(t, c.leader(t), "b")
			require.Len(t, leader.replica.Configuration().Voters, 3)
		})
	}
}

// A voter acknowledges an entry and dies. Its response reaches the leader after a removal has begun, but it does not
// show that the voter is still up.
func TestARemovalDoesNotCountAResponseThatWasInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newChangingCluster(t, 3)
		leader := c.leader(t)
		lost, needed := c.others(leader)
		propose(t, leader, "a")
		c.requireEqualStates(t, []string{"a"})
		c.far.Store(true)
		last := lost.replica.Status().LastIndex
		proposed := make(chan error, 1)
		go func() {
			_, err := leader.propose("b")
			proposed <- err
		}()
		eventually(t, "the voter has the entry", func() bool { return lost.replica.Status().LastIndex > last })
		lost.stop()
		began := time.Now()

		err := leader.replica.Remove(t.Context(), needed.name(), anyConfiguration)

		contact := leader.replica.currentRaft().transport.progress()[lost.name()].contact
		require.True(t, contact.After(began), "the response must arrive during the removal")
		require.ErrorIs(t, err, ErrChanged)
		require.NoError(t, <-proposed)
		require.Len(t, leader.replica.Configuration().Voters, 3)
		propose(t, leader, "c")
	})
}

// Two of three members are replaced, and then all start again. The third one asks the members before it takes part, so
// it must not look for the two that are gone.
func TestAStartAsksTheLatestMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := changingConfig()
		cfg.VerifyAtStart = true
		c := newTestCluster(t, 3, cfg)
		propose(t, c.leader(t), "a")
		for _, old := range slices.Clone(c.hosts[1:]) {
			c.join(t, c.add(t))
			c.leave(t, old)
			old.stop()
		}
		members := []*testHost{c.hosts[0], c.hosts[3], c.hosts[4]}
		for _, h := range members {
			h.stop()
		}
		for _, h := range members {
			h.start()
		}
		propose(t, c.leader(t), "b")
		c.requireEqualStates(t, []string{"a", "b"})
	})
}

// A follower is cut off while another member is replaced. Then the leader dies, and the follower is back. It does not
// know the new member, which has the longer log. Two of three members live, so they must elect one (hashicorp/raft
// refuses that vote).
func TestAVoterThatKnowsOldMembersStillVotes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newChangingCluster(t, 3)
		leader := c.leader(t)
		away, leaves := c.others(leader)
		propose(t, leader, "a")
		c.requireEqualStates(t, []string{"a"})
		away.network.Partition()
		joins := c.add(t)
		c.join(t, joins)
		c.leave(t, leaves)
		propose(t, c.leader(t), "b")
		eventually(t, "the new member has everything", func() bool { return len(joins.machine.list()) == 2 })
		leader.stop()
		leaves.stop()
		away.network.Heal()
		require.Equal(t, joins, c.leader(t))
		propose(t, joins, "c")
		c.requireEqualStates(t, []string{"a", "b", "c"})
	})
}

// Of three hosts, two commit an entry while the third is cut off. One of the two loses its disk, and the other is away
// for a moment. The empty replica that takes the place of the lost one must not help the third, which lacks the entry,
// to lead.
func TestABlankDiskDoesNotVoteForTheDead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newChangingCluster(t, 3)
		leader := c.leader(t)
		lost, lacks := c.others(leader)
		propose(t, leader, "a")
		c.requireEqualStates(t, []string{"a"})
		lacks.network.Partition()
		propose(t, leader, "b")
		lost.stop()
		leader.stop()
		lacks.network.Heal()
		dead := lost.name()
		lost.disk, lost.number = memdisk.New(), firstAdded
		lost.start()
		for deadline := time.Now().Add(campaigns); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
			require.False(t, lacks.replica.IsLeader(), "an empty replica has voted")
		}
		require.Zero(t, lost.replica.Status().Term, "it takes no part")
		leader.start()
		c.change(t, "remove the lost replica", func(leader *Replica, ctx context.Context) error {
			return leader.Remove(ctx, dead, 0)
		})
		c.join(t, lost)
		c.requireEqualStates(t, []string{"a", "b"})
	})
}

// A leader whose only follower is a learner commits alone. So its own disk must have an entry before the entry counts,
// although the learner has stored it.
func TestALearnerDoesNotCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := layTestCluster(t, 1, changingConfig())
		voter, disk := c.hosts[0], newHeldDisk()
		voter.disk = disk
		voter.start()
		learner := c.add(t)
		c.change(t, "add a learner", func(leader *Replica, ctx context.Context) error {
			return leader.AddLearner(ctx, learner.name(), 0)
		})
		propose(t, voter, "a")
		c.requireEqualStates(t, []string{"a"})
		disk.hold(true)
		defer disk.hold(false)
		done := make(chan error, 1)
		voter.replica.Submit(Operation{Data: []byte("b"), Done: func(_ any, err error) { done <- err }})
		select {
		case err := <-done:
			t.Fatalf("acknowledged, with error %v, before it is on the voter's disk", err)
		case <-time.After(campaigns):
		}
		disk.hold(false)
		require.NoError(t, <-done)
		learner.stop()
		propose(t, voter, "c")
		require.Equal(t, []string{"a", "b", "c"}, voter.machine.list())
		require.Empty(t, voter.problem(health.ReplicaMissing), "nobody waits for a learner")
	})
}

// The replacement of a dead member restarts while it is a learner. One member does not respond, so its term jumps.
func TestALearnerWithAMuchHigherTermCostsOneElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := changingConfig()
		cfg.VerifyAtStart = true
		c := newTestCluster(t, 3, cfg)
		propose(t, c.leader(t), "a")
		for _, h := range c.hosts {
			eventually(t, "each member has started", func() bool { return len(h.machine.list()) == 1 })
		}
		c.hosts[2].stop()
		learner := c.add(t)
		c.change(t, "add a learner", func(leader *Replica, ctx context.Context) error {
			return leader.AddLearner(ctx, learner.name(), 0)
		})
		eventually(t, "the learner has everything", func() bool { return len(learner.machine.list()) == 1 })
		learner.stop()
		learner.start()
		time.Sleep(2*membersTimeout + campaigns)
		require.Greater(t, learner.replica.Status().Term, uint64(termJump))
		require.Equal(t, learner.replica.Status().Term, c.leader(t).replica.Status().Term)
		propose(t, c.leader(t), "b")
		eventually(t, "the learner follows", func() bool { return len(learner.machine.list()) == 2 })
	})
}

// A response with a higher term arrives after raft's main loop has ended. raft waits for the goroutine that has it.
func TestAHigherTermDoesNotBlockAShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig()
		tr := newTransport(nil, &cfg, nil)
		time.AfterFunc(time.Second, tr.stop)
		tr.adoptTerm("b", termJump) // synctest fails the test if this blocks forever
	})
}

// A configuration counts as soon as a replica has it, but may be replaced until it is committed.
func TestAnUncommittedChangeIsTakenBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newChangingCluster(t, 3)
		old := c.leader(t)
		propose(t, old, "a")
		before := old.replica.Status().Configuration
		require.True(t, before.Committed)
		old.network.Partition()
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		require.ErrorIs(t, old.replica.AddLearner(ctx, "host-9#70000", before.Index), ErrUnknownOutcome)
		after := old.replica.Status().Configuration
		require.Equal(t, []MemberName{"host-9#70000"}, after.Learners)
		require.False(t, after.Committed)
		a, b := c.others(old)
		eventually(t, "another leader", func() bool { return a.replica.IsLeader() || b.replica.IsLeader() })
		old.network.Heal()
		propose(t, c.leader(t), "b")
		c.requireEqualStates(t, []string{"a", "b"})
		eventually(t, "the change is taken back", func() bool {
			now := old.replica.Status().Configuration
			return now.Committed && now.Index == before.Index && len(now.Learners) == 0
		})
	})
}

// A leader dies when only the member that it removes could have heard of the removal. Three of four voters are left.
func TestAMemberThatIsRemovedBlocksNoElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newChangingCluster(t, 4)
		leader := c.leader(t)
		propose(t, leader, "a")
		c.requireEqualStates(t, []string{"a"})
		followers := slices.DeleteFunc(slices.Clone(c.hosts), func(h *testHost) bool { return h == leader })
		for _, h := range followers[1:] {
			h.network.Partition()
		}
		require.Error(t, leader.replica.removeNow(t.Context(), followers[0].name(), 0))
		leader.stop()
		for _, h := range followers[1:] {
			h.network.Heal()
		}
		propose(t, c.leader(t), "b")
		c.requireEqualStates(t, []string{"a", "b"})
	})
}

// raft keeps a configuration that its log could not take. So the host ends, and starts again from its log.
func TestAChangeThatFindsNoRoomEndsTheHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := layTestCluster(t, 1, withLargeBatches(changingConfig()))
		h, disk, ended := c.hosts[0], memdisk.New(), make(chan error, 1)
		disk.SetCapacity(32 << 20)
		h.disk, h.fail = disk, func(err error) {
			select {
			case ended <- err:
			default: // only the first one counts
			}
		}
		h.start()
		c.leader(t)
		const other = 99 // a group of the same journal
		index := uint64(1)
		for _, size := range []int{bulk, 1} {
			for h.journal.Group(other).Append([]wal.Entry{{Index: index, Data: make([]byte, size)}}) == nil {
				index++
			}
		}
		require.ErrorIs(t, h.replica.AddLearner(t.Context(), "host-9#70000", 0), ErrUnknownOutcome)
		disk.SetCapacity(1 << 30)
		require.NotEmpty(t, ended)
		require.ErrorContains(t, <-ended, "a membership change of test cannot be stored")
		h.stop()
		h.start()
		require.Empty(t, c.leader(t).replica.Configuration().Learners)
	})
}

// A change that comes late or twice finds another configuration than it was meant for.
func TestALateChangeDoesNoHarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newChangingCluster(t, 3)
		leader := c.leader(t)
		follower, _ := c.others(leader)
		propose(t, leader, "a")
		before := leader.replica.Status().Configuration
		require.ErrorIs(t, follower.replica.Remove(t.Context(), leader.name(), 0), ErrNotLeader)
		require.ErrorIs(t, leader.replica.Promote(t.Context(), "host-9#70000", 0), ErrChanged, "it is not a learner")
		require.ErrorIs(t, leader.replica.Remove(t.Context(), leader.name(), 0), ErrChanged, "a leader must hand over first")
		require.NoError(t, leader.replica.AddLearner(t.Context(), "host-9#70000", before.Index))
		require.NoError(t, leader.replica.Remove(t.Context(), "host-9#70000", 0))
		require.ErrorIs(t, leader.replica.AddLearner(t.Context(), "host-9#70000", before.Index), ErrChanged)
		require.Equal(t, before.Voters, leader.replica.Status().Configuration.Voters)
		require.Empty(t, leader.replica.Status().Configuration.Learners)
	})
}

// A replica that was removed leaves nothing on its host but its number, which can never be used again.
func TestARemovedReplicaIsDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newChangingCluster(t, 3)
		leader := c.leader(t)
		removed, _ := c.others(leader)
		propose(t, leader, "a")
		c.requireEqualStates(t, []string{"a"})
		require.NoError(t, removed.replica.Snapshot())
		c.leave(t, removed)
		number, groups := c.cfg.GroupID, removed.node
		require.Equal(t, []uint32{number}, groups.StoredReplicas())
		require.Error(t, groups.Delete(number), "it still runs")
		removed.replica.Close()
		require.NoError(t, removed.journal.Group(number).SetHardState(wal.HardState{Term: removedTerm}),
			"a crash ends the deletion here")
		groups.finishDeletions(t.Context())
		require.NoError(t, groups.Delete(number), "once more")
		require.Empty(t, groups.StoredReplicas())
		require.Zero(t, removed.journal.Group(number).LastIndex())
		names, err := removed.disk.List("snapshots")
		require.NoError(t, err)
		require.NotContains(t, names, "group-7")
		cfg := c.cfg
		cfg.HostID = removed.id
		_, err = groups.Start(cfg, &logMachine{})
		require.ErrorIs(t, err, ErrRemoved)
	})
}

// A leader that has lost its role may still read an entry that is cut off at that moment.
func TestAnEntryThatIsReadChangesNoMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &logStore{walGroup: openGroup(t, emptyHost(t)), members: newMembers([]Member{{ID: "a"}})}
		configuration := raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{{ID: "b", Address: "b"}}})
		require.NoError(t, s.StoreLog(&raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: configuration}))
		s.members.truncateAll()
		s.initialScanDone.Store(true)
		require.NoError(t, s.GetLog(1, &raft.Log{}))
		require.Equal(t, []MemberName{"a"}, s.members.latest().Voters)
	})
}

// A leader with outdated members could report a removal that is not done, and the data of a voter would be deleted.
func TestMembersAreThoseOfTheLogAndTheSnapshot(t *testing.T) {
	at := func(index uint64, voters ...MemberName) Configuration {
		return Configuration{Index: index, Voters: voters}
	}
	m := newMembers([]Member{{ID: "a"}})
	require.Equal(t, at(0, "a"), *m.latest())
	m.record(at(5, "a", "b"))
	m.record(at(1, "a"))
	require.Equal(t, at(5, "a", "b"), *m.latest(), "an older entry was read again")
	m.record(at(7, "a", "b", "c"))
	m.truncateFrom(7)
	require.Equal(t, at(5, "a", "b"), *m.latest())
	m.record(at(9, "x"))
	m.recordSnapshot(at(8, "b"))
	m.truncateAll()
	require.Equal(t, at(8, "b"), *m.latest(), "a snapshot has replaced the log")
	m.recordSnapshot(at(6, "a"))
	m.truncateAll()
	require.Equal(t, at(8, "b"), *m.latest(), "an older snapshot was complete only now")
	m.record(at(9, "x"))
	m.record(at(9, "y"))
	require.Equal(t, at(9, "y"), *m.latest(), "another entry has taken its place")
}
