package replication

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/memdisk"
	"chasqui/node/replicas"
	"chasqui/node/wal"
)

// wipe stops a host and gives it an empty disk; it rejoins when it is started.
func (h *testHost) wipe() {
	h.t.Helper()
	h.stop()
	h.disk, h.rejoin = memdisk.New(), true
}

// campaigns is long enough for several attempts to be elected.
const campaigns = 750 * time.Millisecond

// member reports whether the host is an ordinary member, which votes.
func (h *testHost) member() bool { return h.replica.recovery.Load() == stateIntact }

// others returns the hosts of a cluster of three besides one.
func (c *testCluster) others(one *testHost) (a, b *testHost) {
	for _, h := range c.hosts {
		switch {
		case h == one:
		case a == nil:
			a = h
		default:
			b = h
		}
	}
	return a, b
}

func propose(t *testing.T, h *testHost, operations ...string) {
	t.Helper()
	for _, operation := range operations {
		_, err := h.propose(operation)
		require.NoError(t, err)
	}
}

func TestAHostThatLostItsDiskRejoinsAndVotes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, testConfig())
		leader := c.leader(t)
		wiped, other := c.others(leader)
		propose(t, leader, "a", "b")
		wiped.wipe()
		propose(t, leader, "c")
		term := leader.replica.Status().Term
		wiped.start()
		require.Equal(t, replicas.RoleRejoining, wiped.replica.Status().Role)
		eventually(t, "the wiped host has caught up", wiped.member)
		eventually(t, "it says so", func() bool { return wiped.problem(health.Rejoining) == "" })
		require.Equal(t, term, leader.replica.Status().Term, "nobody had to campaign")
		c.requireEqualStates(t, []string{"a", "b", "c"})
		other.stop()
		propose(t, c.leader(t), "d")
		require.Equal(t, []string{"a", "b", "c", "d"}, c.leader(t).machine.list())

		// After a restart it is an ordinary member.
		wiped.rejoin = false
		wiped.stop()
		wiped.start()
		require.True(t, wiped.member())
		propose(t, c.leader(t), "e")
		c.requireEqualStates(t, []string{"a", "b", "c", "d", "e"})
	})
}

func TestARejoinWaitsNeitherForABackoffNorForHousekeeping(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig()
		cfg.CheckInterval = time.Hour
		c := newTestCluster(t, 3, cfg)
		leader := c.leader(t)
		wiped, _ := c.others(leader)
		wiped.wipe()
		propose(t, leader, "a")
		time.Sleep(5 * time.Second)
		wiped.start()
		time.Sleep(rejoinPause / 2)
		require.NotNil(t, wiped.replica.currentRaft(), "the first round of queries was enough")
		time.Sleep(2 * appendPauseMax)
		require.True(t, wiped.member())
	})
}

func TestAHostRejoinsBySnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, testConfig())
		leader := c.leader(t)
		wiped, _ := c.others(leader)
		var want []string
		leader.replica.cfg.TrailingBytes = 0
		for _, operation := range []string{"a", "b", "c", "d"} {
			propose(t, leader, operation)
			want = append(want, operation)
			require.NoError(t, leader.replica.Snapshot())
		}
		require.NotEqual(t, uint64(1), leader.replica.walGroup.FirstIndex(), "the log alone is not enough")
		wiped.wipe()
		wiped.start()
		eventually(t, "the wiped host has caught up", wiped.member)
		c.requireEqualStates(t, want)
	})
}

// The counterexample of rejoin.go: a stale leader and a host that has forgotten must not commit over an acknowledged
// entry.
func TestAHostThatForgotDoesNotHelpAStaleLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, testConfig())
		stale := c.leader(t)
		propose(t, stale, "before")
		c.requireEqualStates(t, []string{"before"})
		stale.network.Partition()
		a, b := c.others(stale)
		var leader, wiped *testHost
		eventually(t, "another leader", func() bool {
			switch {
			case a.replica.IsLeader():
				leader, wiped = a, b
			case b.replica.IsLeader():
				leader, wiped = b, a
			}
			return leader != nil
		})
		propose(t, leader, "acknowledged")
		wiped.wipe()
		leader.stop()
		stale.network.Heal()
		wiped.start()

		// The two are a majority, but nothing they do may be committed.
		committed := stale.replica.Status().CommitIndex
		deadline := time.Now().Add(campaigns)
		for time.Now().Before(deadline) {
			ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
			_, err := stale.replica.Propose(ctx, []byte("over it"))
			cancel()
			require.Error(t, err)
			require.Equal(t, committed, stale.replica.Status().CommitIndex)
			require.Equal(t, replicas.RoleRejoining, wiped.replica.Status().Role, "one of two answers is not enough")
			require.Zero(t, wiped.replica.walGroup.LastIndex())
			time.Sleep(time.Millisecond) // a refusal takes no time
		}

		leader.start()
		eventually(t, "the wiped host has caught up", wiped.member)
		propose(t, c.leader(t), "after")
		for _, h := range c.hosts {
			eventually(t, "all operations", func() bool { return len(h.machine.list()) >= 3 })
			require.Equal(t, []string{"before", "acknowledged"}, h.machine.list()[:2], h.id)
		}
	})
}

func TestARejoinWaitsForRoomOnTheDisk(t *testing.T) {
	runVirtual(t, "mark", func(t *testing.T) {
		c := newTestCluster(t, 3, testConfig())
		leader := c.leader(t)
		wiped, _ := c.others(leader)
		propose(t, leader, "a")
		wiped.stop()
		wiped.wipe()
		until := time.Now().Add(time.Second)
		wiped.disk.(*memdisk.Disk).SetFault(func(op memdisk.Op) error {
			if op.Kind == memdisk.OpWrite && path.Base(op.Name) == rejoinFile+".tmp" && time.Now().Before(until) {
				return node.ErrDiskFull
			}
			return nil
		})
		wiped.start()
		eventually(t, "the wiped host has caught up", wiped.member)
		require.False(t, time.Now().Before(until))
		c.requireEqualStates(t, []string{"a"})
	})
}

func TestARejoinMayUseTheReserve(t *testing.T) {
	runVirtual(t, "mark", func(t *testing.T) {
		c := newTestCluster(t, 3, withLargeBatches(testConfig()))
		leader := c.leader(t)
		wiped, third := c.others(leader)
		propose(t, leader, "a")
		wiped.stop()
		wiped.wipe()
		third.stop() // so the wiped host has its reserve before it needs the mark
		wiped.start()
		eventually(t, "the wiped host has a reserve", func() bool { return wiped.replica.groups.reserve.size() > 0 })
		disk := wiped.disk.(*memdisk.Disk)
		const capacity = 1 << 30
		disk.SetCapacity(capacity)
		free, err := disk.Free()
		require.NoError(t, err)
		disk.SetCapacity(capacity - free)
		third.start()
		eventually(t, "the wiped host has caught up", wiped.member)
	})
}

// After a crash at any moment the replica goes on rejoining because of the mark, even if its configuration does not ask
// for it.
func TestARejoinGoesOnAfterACrash(t *testing.T) {
	for _, test := range []struct {
		name  string
		stage func(r *Replica, mark rejoinMark) error
	}{
		{"mark stored", func(r *Replica, mark rejoinMark) error { return r.storeMark(mark) }},
		{"mark and term stored", func(r *Replica, mark rejoinMark) error {
			return errors.Join(r.storeMark(mark), r.resumeRejoin(mark))
		}},
	} {
		runVirtual(t, test.name, func(t *testing.T) {
			c := newTestCluster(t, 3, testConfig())
			leader := c.leader(t)
			wiped, other := c.others(leader)
			propose(t, leader, "a", "b")
			c.requireEqualStates(t, []string{"a", "b"})
			mark := rejoinMark{highestTerm: leader.replica.Status().Term, catchUpIndex: leader.replica.Status().LastIndex}
			wiped.wipe()
			other.network.Partition() // so that the wiped host goes no further than to ask
			wiped.start()
			require.NoError(t, test.stage(wiped.replica, mark))
			wiped.stop()
			wiped.rejoin = false // the mark tells
			leader.stop()        // so that no leader lets it catch up
			wiped.start()
			require.Equal(t, replicas.RoleRejoining, wiped.replica.Status().Role)
			state := wiped.replica.walGroup.HardState()
			require.Equal(t, mark.highestTerm, state.Term)
			require.Equal(t, mark.highestTerm, state.VoteTerm)
			other.network.Heal()
			deadline := time.Now().Add(campaigns)
			for time.Now().Before(deadline) {
				require.False(t, other.replica.IsLeader(), "it gives no vote")
				require.False(t, wiped.member())
				time.Sleep(time.Millisecond)
			}
			require.NotEmpty(t, wiped.problem(health.Rejoining))
			leader.start()
			eventually(t, "the wiped host has caught up", wiped.member)
			_, found, err := wiped.replica.loadMark()
			require.NoError(t, err)
			require.False(t, found)
			propose(t, c.leader(t), "c")
			c.requireEqualStates(t, []string{"a", "b", "c"})
		})
	}
}

// Without a leader's answer the replica begins in a term above all that it heard of.
func TestAHostRejoinsAGroupOfFiveWithOneMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 5, testConfig())
		leader := c.leader(t)
		propose(t, leader, "a")
		c.requireEqualStates(t, []string{"a"})
		var down, wiped *testHost
		for _, h := range c.hosts {
			if h != leader {
				down, wiped = wiped, h
			}
		}
		term := leader.replica.Status().Term
		down.stop()
		wiped.wipe()
		wiped.start()
		eventually(t, "the wiped host has caught up", wiped.member)
		require.Greater(t, wiped.replica.Status().Term, term)
		propose(t, c.leader(t), "b")
		down.start()
		c.requireEqualStates(t, []string{"a", "b"})
	})
}

func TestAGroupIsFormedIfNoMemberKnowsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := wipedCluster(t, testConfig())
		propose(t, c.leader(t), "first")
		c.requireEqualStates(t, []string{"first"})
	})
}

// It had data once, and others remember what that was.
func TestAGroupIsNotFormedAnew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig()
		cfg.NeverRebootstrap = true
		c := wipedCluster(t, cfg)
		require.Never(t, func() bool {
			return slices.ContainsFunc(c.hosts, func(h *testHost) bool { return h.replica.IsLeader() })
		}, 2*time.Second, 10*time.Millisecond)
	})
}

// The problem names who has lost data, if it lasts.
func TestAGroupThatStandsStillSaysWhatIsLost(t *testing.T) {
	now := time.Unix(0, 0)
	r := &Replica{groups: &Groups{host: node.Host{Problems: health.NewList(func() time.Time { return now })}}, name: "a"}
	said := func(answers map[string]memberState, all bool) string {
		r.reportDataLost(answers, all)
		require.Empty(t, r.groups.host.Problems.Problems(), "others may be about to learn it")
		now = now.Add(10 * time.Second)
		r.reportDataLost(answers, all)
		problems := r.groups.host.Problems.Problems()
		require.Len(t, problems, 1)
		require.Equal(t, health.DataLost, problems[0].Code)
		r.groups.host.Problems.Clear(health.DataLost, "")
		return problems[0].Text
	}
	require.Equal(t, "a and b have lost their data, and c may lack writes that they acknowledged",
		said(map[string]memberState{"b": {rejoining: true}, "c": {term: 5}}, false))
	require.Equal(t, "all of its replicas have lost their data: a, b, c",
		said(map[string]memberState{"b": {rejoining: true}, "c": {rejoining: true}}, true))
}

// wipedCluster starts three hosts that have lost their disks.
func wipedCluster(t *testing.T, cfg Config) *testCluster {
	c := &testCluster{cfg: cfg}
	for _, id := range []string{"host-0", "host-1", "host-2"} {
		h := &testHost{t: t, id: id, disk: memdisk.New(), cluster: c, rejoin: true}
		h.address.Store("")
		c.hosts = append(c.hosts, h)
		c.cfg.Members = append(c.cfg.Members, Member{ID: id})
	}
	for _, h := range c.hosts {
		h.start()
	}
	return c
}

func TestOnlyAHostWithoutDataMayRejoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := func(disk node.Disk, members []Member, rejoin bool) (holds bool, err error) {
			host := hostOn(t, disk)
			journalConfig := wal.DefaultConfig()
			journalConfig.SegmentBytes, journalConfig.WriteDeadline = 1<<20, patience
			journal, err := wal.Open(host, "journal", journalConfig)
			require.NoError(t, err)
			defer func() { require.NoError(t, journal.Close()) }()
			n := newNodeWithoutNetwork(host, journal)
			defer n.Close()
			cfg := testConfig()
			cfg.HostID, cfg.Members, cfg.Rejoin = "host-0", members, rejoin
			_, err = n.Start(cfg, &logMachine{})
			holds, holdsErr := n.HasState(cfg.GroupID)
			require.NoError(t, holdsErr)
			return holds, err
		}
		three := []Member{{ID: "host-0"}, {ID: "host-1"}, {ID: "host-2"}}
		disk := memdisk.New()
		holds, err := start(disk, three, true)
		require.NoError(t, err)
		require.False(t, holds, "it only asks")
		holds, err = start(disk, three, false)
		require.NoError(t, err)
		require.True(t, holds)
		_, err = start(disk, three, true)
		require.ErrorIs(t, err, ErrMayNotRejoin)
		_, err = start(memdisk.New(), three[:1], true)
		require.ErrorIs(t, err, ErrMayNotRejoin)
	})
}

func TestJudgeAnswers(t *testing.T) {
	empty, formed := memberState{rejoining: true}, memberState{term: 1, last: logEnd{index: 1}}
	follows, leads := memberState{term: 5, last: logEnd{index: 20}}, memberState{term: 5, last: logEnd{index: 30},
		leads: true}
	for _, test := range []struct {
		name    string
		members int
		answers []memberState
		mark    rejoinMark
		want    rejoinDecision
	}{
		{"nobody", 3, nil, rejoinMark{}, rejoinWait},
		{"one of two", 3, []memberState{leads}, rejoinMark{}, rejoinWait},
		{"both, with a leader", 3, []memberState{follows, leads}, rejoinMark{5, 30}, rejoinCatchUp},
		{"both, without a leader", 3, []memberState{follows, follows}, rejoinMark{5, 0}, rejoinCatchUp},
		{"a stale leader", 3, []memberState{{term: 4, last: logEnd{index: 99}, leads: true}, follows},
			rejoinMark{5, 0}, rejoinCatchUp},
		{"the other forgot too", 3, []memberState{leads, {term: 6, last: logEnd{index: 9}, rejoining: true}}, rejoinMark{},
			rejoinWait},
		{"two of four", 5, []memberState{leads, follows}, rejoinMark{}, rejoinWait},
		{"three of four", 5, []memberState{leads, follows, follows}, rejoinMark{5, 0}, rejoinCatchUp},
		{"three of four remember", 5, []memberState{leads, follows, follows, {term: 7, rejoining: true}},
			rejoinMark{7, 0}, rejoinCatchUp},
		{"two of four remember", 5, []memberState{leads, follows, empty, empty}, rejoinMark{}, rejoinWait},
		{"two members", 2, []memberState{leads}, rejoinMark{5, 30}, rejoinCatchUp},
		{"all know nothing", 3, []memberState{empty, formed}, rejoinMark{}, rejoinBootstrap},
		{"one knows nothing", 3, []memberState{empty}, rejoinMark{}, rejoinWait},
		{"one has voted", 3, []memberState{formed, {term: 2, last: logEnd{index: 1}}}, rejoinMark{2, 0}, rejoinCatchUp},
	} {
		t.Run(test.name, func(t *testing.T) {
			decision, mark := decideRejoin(test.members, test.answers)
			require.Equal(t, test.want, decision)
			require.Equal(t, test.mark, mark)
		})
	}
}

// A term without the mark would look like a replica that remembers everything.
func TestTheMarkIsStoredBeforeTheTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := memdisk.New()
		host := hostOn(t, disk)
		journalConfig := wal.DefaultConfig()
		journalConfig.SegmentBytes, journalConfig.WriteDeadline = 1<<20, patience
		journal, err := wal.Open(host, "journal", journalConfig)
		require.NoError(t, err)
		defer func() { require.NoError(t, journal.Close()) }()
		n := newNodeWithoutNetwork(host, journal)
		defer n.Close()
		cfg := testConfig()
		cfg.HostID, cfg.Members, cfg.Rejoin = "host-0", []Member{{ID: "host-0"}, {ID: "host-1"}, {ID: "host-2"}}, true
		r, err := n.Start(cfg, &logMachine{})
		require.NoError(t, err)
		broken := errors.New("injected")
		disk.SetFault(func(op memdisk.Op) error {
			if strings.Contains(op.Name, "group-7") {
				return broken
			}
			return nil
		})
		require.ErrorIs(t,
			r.startAfterRejoin(t.Context(), rejoinCatchUp, rejoinMark{highestTerm: 5, catchUpIndex: 9}), broken)
		require.Zero(t, r.walGroup.HardState().Term)
		disk.SetFault(nil)
		require.NoError(t, r.startAfterRejoin(t.Context(), rejoinCatchUp, rejoinMark{highestTerm: 5, catchUpIndex: 9}))
		require.Equal(t, wal.HardState{Term: 5, VoteTerm: 5, VotedFor: []byte("host-0")}, r.walGroup.HardState())
	})
}

func TestTheMarkIsDurableAndDamageToItIsFound(t *testing.T) {
	disk := memdisk.New()
	host := hostOn(t, disk)
	snapshots, err := openSnapshotStore(host, "snapshots/group-7", &rateLimiter{clock: host.Clock})
	require.NoError(t, err)
	r := &Replica{groups: &Groups{host: host}, snapshots: snapshots}
	_, found, err := r.loadMark()
	require.NoError(t, err)
	require.False(t, found)
	require.NoError(t, r.storeMark(rejoinMark{highestTerm: 3, catchUpIndex: 9}))

	content, err := disk.CrashLosingEverythingUnsynced().Contents(r.markName())
	require.NoError(t, err, "durable, and the folders' names too")
	require.Equal(t, "chqrjoin\x01\x03\x00\x00\x00\x00\x00\x00\x00\x09\x00\x00\x00\x00\x00\x00\x00",
		string(content[:rejoinBytes-4]))
	mark, found, err := r.loadMark()
	require.NoError(t, err)
	require.True(t, found)
	require.Equal(t, rejoinMark{highestTerm: 3, catchUpIndex: 9}, mark)
	for i := range content {
		file, err := disk.Open(r.markName())
		require.NoError(t, err)
		_, err = file.WriteAt([]byte{content[i] ^ 1}, int64(i))
		require.NoError(t, err)
		_, _, err = r.loadMark()
		require.ErrorIs(t, err, errMarkDamaged, "byte %d", i)
		_, err = file.WriteAt(content[i:i+1], int64(i))
		require.NoError(t, errors.Join(err, file.Close()))
	}
	require.NoError(t, r.removeMark())
	_, err = disk.CrashLosingEverythingUnsynced().Contents(r.markName())
	require.Error(t, err, "removed for good")
}

func TestAGroupDoesNotGoBackInTimeSilently(t *testing.T) {
	for lost := range 3 {
		runVirtual(t, fmt.Sprint(lost, " disks are lost"), func(t *testing.T) {
			cfg := testConfig()
			cfg.VerifyAtStart, cfg.BootstrapNeedsAll = true, true
			c := newTestCluster(t, 3, cfg)
			propose(t, c.leader(t), "a")
			c.requireEqualStates(t, []string{"a"})
			c.hosts[2].stop()
			propose(t, c.leader(t), "b")
			for i, h := range c.hosts[:2] {
				if h.stop(); i < lost {
					h.disk = memdisk.New()
				}
			}
			for _, h := range c.hosts {
				h.start()
			}
			leader, warnings := c.leader(t), 0
			propose(t, leader, "c")
			for _, h := range c.hosts {
				warnings += len(named(t, &h.lines,
					"a group continues from the data of a minority, so its latest changes may be lost"))
			}
			require.Equal(t, lost == 2, len(leader.machine.list()) < 3)
			require.Equal(t, lost == 2, warnings > 0)
		})
	}
}
