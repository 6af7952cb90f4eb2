package queue

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// The leader schedules its work by expiryMs, and commands remove messages by horizonMs.
func TestTheExpiryTimeIsTheFirstAtWhichTheHorizonHasPassed(t *testing.T) {
	for _, gap := range []timeGap{{}, {endMs: 50, lengthMs: 3}, {endMs: 50, lengthMs: 30}} {
		for _, retentionMs := range []int64{1, 10, 100} {
			for startMs := range int64(100) {
				atMs := gap.expiryMs(retentionMs, startMs)
				require.LessOrEqual(t, startMs, gap.horizonMs(retentionMs, atMs), gap, retentionMs)
				require.Greater(t, startMs, gap.horizonMs(retentionMs, atMs-1), gap, retentionMs)
			}
		}
	}
}
