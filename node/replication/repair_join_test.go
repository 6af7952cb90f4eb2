package replication

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"chasqui/node/wal"
)

// terms is a log that holds nothing but the term of each entry, the first at index 1. 0 is one that is lost.
type terms []uint64

func (l terms) LastIndex() uint64 { return uint64(len(l)) }

func (l terms) Get(index uint64) (wal.Entry, error) {
	if index > l.LastIndex() || l[index-1] == 0 {
		return wal.Entry{}, wal.ErrNotFound
	}
	return wal.Entry{Index: index, Term: l[index-1]}, nil
}

func (terms) MatchesDamaged(wal.Entry) bool { return false }

func TestLogsAreJoinedByIndexAndTerm(t *testing.T) {
	for name, c := range map[string]struct {
		copies []terms
		want   terms
	}{
		"damaged in different places":       {[]terms{{1, 0, 1, 2, 2}, {1, 1, 1, 0, 2}}, terms{1, 1, 1, 2, 2}},
		"damaged in the same place":         {[]terms{{1, 0, 1}, {1, 0, 1}}, terms{1, 0, 1}},
		"damaged before the other's end":    {[]terms{{1, 2, 2}, {1, 2, 0, 2}}, terms{1, 2, 2, 2}},
		"an election in between":            {[]terms{{1, 1}, {1, 0, 2}}, terms{1, 0, 2}},
		"one ends earlier":                  {[]terms{{1, 1}, {0, 1, 1, 2}}, terms{1, 1, 1, 2}},
		"a leader's that was replaced":      {[]terms{{1, 0, 0, 3}, {1, 2, 2, 2, 2, 2}}, terms{1, 0, 0, 3}},
		"a longer log of an earlier leader": {[]terms{{1, 1, 3}, {1, 1, 2, 2, 2}}, terms{1, 1, 3}},
		"the record that cut it is lost":    {[]terms{{1, 1, 1, 2}, {1, 2, 2, 2}}, terms{1, 2, 2, 2}},
		"nothing is left":                   {[]terms{{0, 0}, {}}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			for range c.copies { // their order does not count
				c.copies = append(c.copies[1:], c.copies[0])
				var copies []storedLog
				for _, one := range c.copies {
					copies = append(copies, one)
				}
				joined := joinLogs(copies, logEnd{})
				var got terms
				for index := uint64(1); index <= joined.LastIndex(); index++ {
					entry, err := joined.Get(index)
					if err != nil {
						require.ErrorIs(t, err, wal.ErrNotFound)
					}
					got = append(got, entry.Term)
				}
				require.Equal(t, c.want, got)
			}
		})
	}
}

func TestTheLogOfADeposedLeaderDoesNotContinueASnapshot(t *testing.T) {
	copies := []storedLog{terms{1, 2, 2, 2, 2}}
	require.EqualValues(t, 3, joinLogs(copies, logEnd{term: 3, index: 3}).LastIndex())
	require.EqualValues(t, 5, joinLogs(copies, logEnd{term: 2, index: 3}).LastIndex())
}

func TestAReplicaWithoutALeaderReportsItsLastTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, testConfig())
		leader := c.leader(t)
		propose(t, leader, "operation")
		term := leader.replica.Status().Term
		a, b := c.others(leader)
		a.stop()
		b.stop()
		eventually(t, "it reports the term", func() bool { return leader.replica.Status().LastTerm == term })
	})
}

// What is left of a copy is read in any case, even if another copy has later entries and a gap before them.
func TestACopyIsReadAsFarAsItReaches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stopped := func(first, term uint64) Copy { // with two entries
			host := emptyHost(t)
			journal, err := wal.Open(host, "journal", wal.DefaultConfig())
			require.NoError(t, err)
			for index := first; index < first+2; index++ {
				data := appendOperation(appendEntryHeader(nil, 1, 1), fmt.Append(nil, index))
				require.NoError(t, journal.Group(7).Append([]wal.Entry{{Index: index, Term: term, Data: data}}))
			}
			require.NoError(t, journal.Close())
			s, err := OpenStopped(host, "journal", "snapshots")
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, s.Close()) })
			return Copy{s, 7}
		}
		var machine logMachine
		reached, err := stopped(1, 1).Read(7, &machine, stopped(4, 2))
		require.NoError(t, err)
		require.Equal(t, []string{"1", "2"}, machine.list())
		require.Equal(t, ReplicaProgress{Index: 2, Term: 1, NowMs: 1, Last: 5}, reached)
	})
}

// Two journals are damaged, each in another place. Together they have every entry.
func TestDamagedCopiesAreReadTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, testConfig())
		leader := c.leader(t)
		var want []string
		for i := range 100 {
			want = append(want, fmt.Sprintf("operation %03d", i))
			propose(t, leader, want[i])
		}
		c.requireEqualStates(t, want)
		var copies []Copy
		for i, h := range c.hosts {
			h.stop()
			if i == 2 {
				continue // its disk is lost
			}
			lost := 40 + 20*i
			h.damageEntry(want[lost], 1)
			stopped, err := OpenStopped(hostOn(t, h.disk), "journal", "snapshots")
			require.NoError(t, err)
			require.Error(t, stopped.Damage)
			var alone logMachine
			_, err = stopped.Read(c.cfg.GroupID, &alone)
			require.NoError(t, err)
			require.Equal(t, want[:lost], alone.list())
			copies = append(copies, Copy{stopped, c.cfg.GroupID})
		}
		for i, one := range copies {
			var together logMachine
			reached, err := one.Read(one.Number, &together, copies[1-i])
			require.NoError(t, err)
			require.Equal(t, want, together.list())
			require.Equal(t, reached.Last, reached.Index)
		}
		for _, one := range copies {
			require.NoError(t, one.Close())
		}
	})
}
