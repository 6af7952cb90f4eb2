package leaderless

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// woken returns a member whose wall clock is ahead of its steady clock, which shows now.
func woken(now time.Time, slept time.Duration, members ...string) *Member {
	m := &Member{Config: Config{Self: "a"}, roster: newRoster("a", now)}
	m.wallLead, m.roster.members = func() time.Duration { return slept }, members
	return m
}

// Otherwise the hosts would stamp messages with the time before the sleep, and a restart would end their retention.
func TestSuspendedHostsFollowTheirWallClocks(t *testing.T) {
	now := time.Unix(1000, 0)
	for _, slept := range []time.Duration{10 * time.Second, 5 * 24 * time.Hour} {
		for _, members := range [][]string{{"a"}, {"a", "b"}, {"a", "b", "c"}} {
			t.Run(fmt.Sprint(slept, members), func(t *testing.T) {
				m, other := woken(now, slept, members...), woken(now, slept)
				m.roster.hear(&beat{from: "b", nowMs: now.UnixMilli()}, now) // from before the sleep
				require.True(t, m.timeUnknown(now))

				other.checkClock(now)
				m.roster.hear(&beat{from: "b", nowMs: other.says(now).nowMs}, now)
				m.checkClock(now)
				require.Equal(t, now.Add(slept).UnixMilli(), m.ms(now))
				require.False(t, m.timeUnknown(now))
			})
		}
	}
}

func TestOneWallClockThatLeapsIsNotFollowed(t *testing.T) {
	now := time.Unix(1000, 0)
	for _, leap := range []time.Duration{365 * 24 * time.Hour, -365 * 24 * time.Hour} {
		m := woken(now, leap, "a", "b", "c")
		m.roster.hear(&beat{from: "b", nowMs: now.UnixMilli()}, now)
		m.checkClock(now)
		require.Equal(t, now.UnixMilli(), m.ms(now))
		require.False(t, m.timeUnknown(now.Add(silentAfter)), "the host serves again")
	}
}

// Otherwise new messages would outlive their retention by the leap.
func TestTheOnlyHostFollowsItsWallClockBack(t *testing.T) {
	now := time.Unix(1000, 0)
	m := woken(now, 365*24*time.Hour, "a")
	m.checkClock(now)
	m.wallLead = func() time.Duration { return 0 }
	m.checkClock(now)
	require.Equal(t, now.UnixMilli(), m.ms(now))
}

// Otherwise a host whose clock is behind would accept messages that expire as soon as the third host is back.
func TestRetentionBeginsAtTheLatestTimeUnlessAMajorityAgrees(t *testing.T) {
	const year = 365 * 24 * time.Hour
	now := time.Unix(1e9, 0)
	for name, c := range map[string]struct {
		peers      []time.Duration // how far the clocks of the reachable peers are ahead
		last, want time.Duration   // the same for the queue's latest message, and for the new one
	}{
		"one peer is ahead":               {peers: []time.Duration{year}, want: year},
		"one peer is behind":              {peers: []time.Duration{-year}},
		"one peer agrees":                 {peers: []time.Duration{time.Second}, last: year},
		"a majority agrees":               {peers: []time.Duration{year, 0}, last: year},
		"alone":                           {last: time.Second},
		"alone, and behind its own queue": {last: year, want: year},
	} {
		m := woken(now, 0, "a", "b", "c")
		for i, ahead := range c.peers {
			m.roster.hear(&beat{from: m.roster.members[i+1], nowMs: now.Add(ahead).UnixMilli()}, now)
		}
		m.checkClock(now)
		q := &contents{lastMs: now.Add(c.last).UnixMilli()}
		require.Equal(t, now.Add(c.want).UnixMilli(), m.sentMs(q, now), name)
	}
}
