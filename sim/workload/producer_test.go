package workload

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyAQueueAboveItsShareIsFull(t *testing.T) {
	const share = "the messages in this host's memory have reached its limit for this queue, so sends are refused"
	require.True(t, isFull([]byte(share)))
	require.False(t, isFull([]byte("backend unavailable")))
}
