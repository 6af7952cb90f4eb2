package spills

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func reportAndRead(partition string, count Count) (Cause, Count, error) {
	var log strings.Builder
	report(&log, partition, count)
	return Read(strings.TrimSuffix(log.String(), "\n"))
}

func TestASpillHasTheLatestCauseOfItsPartition(t *testing.T) {
	Because("orders", OpenMessages)
	Because("orders", WaitingBytes)
	Because("events", Shortage)
	cause, count, err := reportAndRead("orders", Count{Spilled: 12, Evicted: 3})
	require.NoError(t, err)
	require.Equal(t, WaitingBytes, cause)
	require.Equal(t, Count{Spilled: 12, Evicted: 3}, count)
}

func TestASpillWithoutACauseIsAnError(t *testing.T) {
	_, _, err := reportAndRead("unknown", Count{Spilled: 1})
	require.ErrorContains(t, err, "without a known cause")

	cause, _, err := Read(`level=INFO msg="moved to disk: nothing"`)
	require.NoError(t, err)
	require.Empty(t, cause)
}
