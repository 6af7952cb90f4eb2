package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node"
	"chasqui/node/nodetest"
)

func TestPeriodicWorkIsDueTogether(t *testing.T) {
	clock := nodetest.RealHost(t).Clock
	synctest.Test(t, func(*testing.T) {
		time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Second + 300*time.Millisecond)))
		require.Equal(t, 700*time.Millisecond, node.UntilAligned(clock, time.Second))
		require.Equal(t, 200*time.Millisecond, node.UntilAligned(clock, 250*time.Millisecond))
		time.Sleep(300 * time.Millisecond)
		require.Equal(t, 1400*time.Millisecond, node.UntilAligned(clock, time.Second),
			"less than half an interval would be too soon")
		time.Sleep(1400 * time.Millisecond)
		require.Equal(t, time.Second, node.UntilAligned(clock, time.Second))
	})
}
