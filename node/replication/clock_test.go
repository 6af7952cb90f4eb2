package replication

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	trueTime = int64(1_800_000_000_000)
	yearMs   = int64(365 * 24 * 3600 * 1000)
)

// clockOf returns host 0's clock of a group of so many hosts. It has heard what the clocks of the others show at the
// moment trueTime, when it has been running for an hour.
func clockOf(members int, heard ...int64) (*groupClock, localTime) {
	g := &groupClock{clocks: &memberClocks{readings: map[string]clockReading{}}, self: "0"}
	var voters []Member
	for i := range members {
		voters = append(voters, Member{ID: fmt.Sprint(i)})
	}
	g.members = newMembers(voters)
	now := localTime{wallMs: trueTime, uptime: time.Hour}
	for i, ms := range heard {
		g.clocks.recordReading(fmt.Sprint(i+1), ms, now, now)
	}
	return g, now
}

// A minority of wrong clocks moves a group's time by no more than the tolerance, even if the leader's own clock is one
// of them.
func TestAMinorityOfWrongClocksDoesNotMoveTheTime(t *testing.T) {
	tolerance := clockTolerance.Milliseconds()
	for _, c := range []struct {
		name    string
		members int
		own     int64   // off true time
		others  []int64 // off true time; hosts that were never heard are left out
		want    int64   // off true time
	}{
		{"all are right", 3, 0, []int64{0, 0}, 0},
		{"its own clock counts to the millisecond", 3, 700, []int64{0, -5}, 700},
		{"the leader is ahead", 3, yearMs, []int64{0, 3}, 3 + tolerance},
		{"the leader is behind", 3, -yearMs, []int64{0, 3}, -tolerance},
		{"a follower is ahead", 3, 0, []int64{yearMs, 0}, 0},
		{"a follower is behind", 3, 0, []int64{0, -yearMs}, 0},
		{"the leader is ahead, and a follower was never heard", 3, yearMs, []int64{0}, tolerance},
		{"a follower is ahead, and the other was never heard", 3, 0, []int64{yearMs}, 0},
		{"a follower is behind, and the other was never heard", 3, 0, []int64{-yearMs}, 0},
		{"the leader is behind, and a follower was never heard", 3, -yearMs, []int64{0}, -tolerance},
		{"one is behind, one ahead, and one was never heard", 3, -yearMs, []int64{yearMs}, -3 * yearMs / 365},
		{"one of five is behind, and two were never heard", 5, 0, []int64{-yearMs, 0}, 0},
		{"two of five are ahead", 5, yearMs, []int64{yearMs, 0, 0, 0}, tolerance},
		{"two of five are behind", 5, -yearMs, []int64{0, 0, -yearMs, 0}, -tolerance},
		{"a group of two takes the earlier clock", 2, yearMs, []int64{0}, tolerance},
		{"a group of one believes its own clock", 1, yearMs, nil, yearMs},
	} {
		t.Run(c.name, func(t *testing.T) {
			for i := range c.others {
				c.others[i] += trueTime
			}
			g, now := clockOf(c.members, c.others...)
			g.advanceTo(trueTime-3*yearMs/365, now) // three days ago, before all hosts were stopped
			now.wallMs += c.own
			// Its clock was wrong when it heard the others, too.
			for id, reading := range g.clocks.readings {
				reading.at.wallMs += c.own
				g.clocks.readings[id] = reading
			}
			ms, ok := g.timeAt(now)
			require.True(t, ok)
			require.Equal(t, c.want, ms-trueTime)
		})
	}
}

// A new group knows no time by which it could tell which of two clocks is wrong. Messages with a stamp from last year
// would expire as soon as the third clock is heard.
func TestANewGroupWaitsForTheClockThatDecides(t *testing.T) {
	for _, wrong := range []int64{-yearMs, yearMs} {
		g, now := clockOf(3, trueTime+wrong)
		_, ok := g.timeAt(now)
		require.False(t, ok)
		require.ElementsMatch(t, []clockOffset{{"0", -wrong}, {"1", wrong}}, g.compareClocks(now), "operators learn why")
		g.clocks.recordReading("2", trueTime, now, now)
		ms, ok := g.timeAt(now)
		require.True(t, ok)
		require.Equal(t, trueTime, ms)
	}
}

// A group may get no operation from its start until its first leader has died and another host's clock has jumped.
// The hosts restart in between, so nothing that they kept in memory helps.
func TestAnIdleGroupKeepsTheTimeOnWhichItsClocksAgreed(t *testing.T) {
	for _, wrong := range []int64{-yearMs, yearMs} {
		for _, nextLeader := range []int{1, 2} {
			runVirtual(t, fmt.Sprintf("error %d ms, leader %d", wrong, nextLeader), func(t *testing.T) {
				c := newTestCluster(t, 3, testConfig())
				time.Sleep(5 * time.Second)
				for _, h := range c.hosts {
					h.stop()
				}
				c.hosts[1].clockAhead = time.Duration(wrong) * time.Millisecond
				c.hosts[nextLeader].preferred = true
				c.hosts[1].start()
				c.hosts[2].start()

				leader := c.leader(t)
				_, err := leader.propose("first")
				require.NoError(t, err)
				require.InDelta(t, time.Now().UnixMilli(), leader.replica.NowMs(), 2000)
			})
		}
	}
}

// A slot that a cell gets later must not wait for the third clock, whose host may have died.
func TestANewGroupBeginsWithTheTimeOfOthers(t *testing.T) {
	for _, wrong := range []int64{-yearMs, yearMs} {
		g, now := clockOf(3, trueTime+wrong)
		older, _ := clockOf(3)
		older.advanceTo(trueTime-1000, now)
		fresh, _ := clockOf(3)
		g.initFrom([]*Replica{{clock: older}, {clock: fresh}, {clock: g}}, now)
		ms, ok := g.timeAt(now)
		require.True(t, ok)
		require.Equal(t, trueTime, ms)
	}
}

func TestTimeIsUncertainWithoutAMajority(t *testing.T) {
	g, now := clockOf(5, trueTime)
	_, ok := g.timeAt(now)
	require.False(t, ok)
	later := now
	later.uptime += clockTolerance + 1
	g.clocks.recordReading("2", trueTime, now, later)
	_, ok = g.timeAt(now)
	require.False(t, ok, "the answer to a long call does not tell what a clock shows")
	g.clocks.recordReading("2", trueTime, now, now)
	_, ok = g.timeAt(now)
	require.True(t, ok)
}

// While all hosts were suspended, their monotonic clocks stood still. So readings from before are too old.
func TestReadingsFromBeforeTheClockWasSetDoNotCount(t *testing.T) {
	g, now := clockOf(3, trueTime, trueTime)
	now.uptime, now.wallMs = now.uptime+time.Minute, now.wallMs+60_000
	ms, ok := g.timeAt(now)
	require.True(t, ok)
	require.Equal(t, trueTime+60_000, ms)
	now.wallMs += 3600_000
	_, ok = g.timeAt(now)
	require.False(t, ok)
	g.clocks.recordReading("2", now.wallMs, now, now)
	ms, ok = g.timeAt(now)
	require.True(t, ok)
	require.Equal(t, now.wallMs, ms)
}

// If a group's time is ahead of all clocks, it runs slower by a hundredth until they have caught up.
func TestTimeNeverStandsStill(t *testing.T) {
	g, now := clockOf(3, trueTime, trueTime)
	g.advanceTo(trueTime+10_000, now)
	for _, c := range []struct{ after, want int64 }{{0, 10_000}, {100, 109_000}, {999, 999_010}, {1000, 1000_000},
		{2000, 2000_000}} {
		later := localTime{now.wallMs + c.after*1000, now.uptime + time.Duration(c.after)*time.Second}
		ms, ok := g.timeAt(later)
		require.True(t, ok)
		require.Equal(t, c.want, ms-trueTime, "after %d s", c.after)
		g.advanceTo(ms, later) // entries on the way change nothing
	}
}

func TestWrongClocksAreFound(t *testing.T) {
	g, now := clockOf(3, trueTime+yearMs, trueTime)
	require.Equal(t, []clockOffset{{"1", yearMs}}, g.compareClocks(now))
	g, now = clockOf(3, trueTime+1500, trueTime)
	require.Empty(t, g.compareClocks(now))
	g, now = clockOf(3, trueTime+yearMs, trueTime+yearMs)
	require.Equal(t, []clockOffset{{"0", -yearMs}}, g.compareClocks(now), "a majority is believed")
}
