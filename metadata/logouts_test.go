package metadata

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAFloodOfLogoutsRevivesNoLogin(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	var logouts Logouts
	stolen := NewLogin(now.Add(time.Hour), 1)
	logouts.Add(stolen)
	var flood Logins
	for i := range uint32(logoutsKeptMax) {
		flood = append(flood, NewLogin(now.Add(2*time.Hour), i))
	}
	logouts.Add(flood...)
	require.Len(t, logouts.All(), logoutsKeptMax)
	require.True(t, logouts.Ended(stolen, now))
	require.False(t, logouts.Ended(NewLogin(now.Add(3*time.Hour), 1), now))
}
