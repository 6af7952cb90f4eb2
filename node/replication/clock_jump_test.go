package replication

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestOnlyAClockFarAheadOfAllEarlierReadingsIsRejected(t *testing.T) {
	const dayMs = yearMs / 365
	limit := jumpLimit{latest: localTime{wallMs: trueTime}}
	for _, step := range []struct {
		name     string
		aheadMs  int64
		uptime   time.Duration
		accepted bool
	}{
		{"a month of downtime", 31 * dayMs, 0, false},
		{"a clock that was reset", -50 * yearMs, 0, true},
		{"and is corrected", 0, 0, true},
		{"a year of uptime", yearMs, 365 * 24 * time.Hour, true},
		{"a suspension", yearMs + 29*dayMs, 365 * 24 * time.Hour, true},
		{"and another", yearMs + 58*dayMs, 365 * 24 * time.Hour, true},
		{"a step of a year", 2 * yearMs, 365 * 24 * time.Hour, false},
	} {
		err := limit.accept(localTime{wallMs: trueTime + step.aheadMs, uptime: step.uptime})
		require.Equal(t, step.accepted, err == nil, step.name)
	}
	require.NoError(t, new(jumpLimit).accept(localTime{wallMs: trueTime}), "a host has no limit by default")
}

func TestOnlyAGroupWithOneClockJumps(t *testing.T) {
	for members, want := range map[int]int64{1: yearMs, 3: 0} {
		g, now := clockOf(members)
		require.Zero(t, g.jumpMs(now), "a new group has no time")
		g.applied = now
		now.uptime += time.Hour
		now.wallMs += time.Hour.Milliseconds()
		require.Zero(t, g.jumpMs(now), "idle time is no jump")
		now.wallMs += yearMs
		require.Equal(t, want, g.jumpMs(now))
	}
}
