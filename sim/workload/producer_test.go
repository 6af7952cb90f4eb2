package workload

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyAQueueWithoutALeaderMayWaitForAFullHost(t *testing.T) {
	const share = "the messages in this host's memory have reached its limit for this queue, so sends are refused"
	const host = "the messages in the memory of backend-3 have reached its limit, so sends are refused"
	for _, leaderless := range []bool{false, true} {
		producer := &thread{queue: &Queue{Leaderless: leaderless}}
		require.True(t, producer.isFull([]byte(share)))
		require.Equal(t, leaderless, producer.isFull([]byte(host)))
		require.False(t, producer.isFull([]byte("backend unavailable")))
	}
}
