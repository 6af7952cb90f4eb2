package replication

import (
	"bytes"
	"fmt"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"chasqui/node/health"
	"chasqui/node/identity"
	"chasqui/node/memdisk"
)

// clusterWithHistory returns three hosts that have applied "kept", and that keep no log behind a snapshot.
func clusterWithHistory(t *testing.T) *testCluster {
	cfg := testConfig()
	cfg.TrailingBytes = 1
	cfg.Level = func() int { return historiesLevel }
	c := newTestCluster(t, 3, cfg)
	leader := c.leader(t)
	eventually(t, "the level rises", func() bool { return leader.replica.Status().Level == historiesLevel })
	propose(t, leader, "kept")
	c.requireEqualStates(t, []string{"kept"})
	return c
}

// compact lets the leader append and compact so much that a returning host needs its snapshot.
func compact(t *testing.T, leader *testHost) (operations []string) {
	for i := range 30 {
		operations = append(operations, fmt.Sprint("later-", i))
		propose(t, leader, operations[i])
		if i%10 == 9 {
			require.NoError(t, leader.replica.Snapshot())
		}
	}
	require.Greater(t, leader.replica.walGroup.FirstIndex(), uint64(15))
	return operations
}

func TestASnapshotDoesNotReplaceTheOnlyCopy(t *testing.T) {
	for _, c := range []struct {
		name                 string
		newTerm, ownSnapshot bool
	}{
		{"in the log", false, false},
		{"in a snapshot", false, true},
		{"in a term that the others hold again", true, false},
		{"in a snapshot of a term that the others hold again", true, true},
	} {
		runVirtual(t, c.name, func(t *testing.T) {
			cluster := clusterWithHistory(t)
			away := cluster.leader(t)
			newest, old := cluster.others(away)
			if !c.newTerm {
				newest, away = away, newest
			}
			before := old.disk.(*memdisk.Disk).CrashKeepingEverything()
			away.stop()
			propose(t, cluster.leader(t), "acknowledged")
			time.Sleep(2 * commitPersistInterval)
			if c.ownSnapshot {
				require.NoError(t, newest.replica.Snapshot())
			}
			newest.stop()
			old.stop()

			old.disk = before
			old.start()
			away.start()
			compact(t, cluster.leader(t))
			ended := make(chan error, 100)
			newest.fail = func(err error) { ended <- err }
			newest.start()
			select {
			case err := <-ended:
				require.ErrorContains(t, err, "chasqui export")
			case <-time.After(patience):
				t.Fatal("the host continues")
			}
			require.NotContains(t, newest.machine.list(), "later-0")
			onlyCopy, err := identity.IsOnlyCopy(newest.disk)
			require.NoError(t, err)
			require.True(t, onlyCopy)
			for _, h := range []*testHost{old, away} {
				require.True(t, h.replica.groups.host.Problems.Has(health.WritesLost, "test"), h.id)
			}
		})
	}
}

func TestAHostThatOnlyLagsInstallsTheSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clusterWithHistory(t)
		want := []string{"kept"}
		for range 3 { // the second and the third return have a snapshot, and a history of several terms
			time.Sleep(2 * commitPersistInterval)
			away := c.leader(t)
			away.stop()
			want = append(want, compact(t, c.leader(t))...)
			away.start()
			c.requireEqualStates(t, want)
		}
	})
}

func TestAHistoryIsBoundedAndSurvivesASnapshot(t *testing.T) {
	var history termHistory
	for index := range uint64(4 * historyTermsMax) {
		history = history.add(&raft.Log{Term: 1 + index/2, Index: 1 + index})
	}
	require.Len(t, history, historyTermsMax)
	require.False(t, history.reachesBackTo(logEnd{term: 1, index: 1}))

	snapshot := bytes.NewBuffer(fsmSnapshot{level: historiesLevel}.head())
	require.NoError(t, history.write(snapshot, historiesLevel))
	snapshot.WriteString("state")
	want := snapshot.String()
	got, complete := peekHistory(snapshot)
	require.Equal(t, history, got)
	content, err := io.ReadAll(complete)
	require.NoError(t, err)
	require.Equal(t, want, string(content))

	require.NoError(t, history.write(snapshot, historiesLevel-1))
	require.Zero(t, snapshot.Len(), "an earlier program could not read it")
}
