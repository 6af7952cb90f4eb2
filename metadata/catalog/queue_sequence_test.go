package catalog

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestARestoredQueueNumbersAboveTheLostOneWhateverTheClockSays(t *testing.T) {
	const (
		nowMs       = 1_800_000_000_000
		highestOld  = 1<<52 - 1 // with a long delay, after all splits
		secondSplit = 5<<40 + 7 // the seventh message of the child of the second split
	)
	require.EqualValues(t, secondSplit, new(Queue).SequenceNumber(secondSplit))

	for _, clockMs := range []int64{0, nowMs} {
		q := &Queue{SequenceBases: importedSequenceBases(&ImportedFields{Grown: []uint16{0}}, clockMs)}
		require.Greater(t, q.SequenceNumber(1), uint64(highestOld))
		require.True(t, q.HasSequenceBase(3<<40+1))
		require.False(t, q.HasSequenceBase(secondSplit))

		beforeSplit := q.SequenceNumber(3<<40 + 1_000_000)
		q.SequenceBases = q.sequenceBasesAfterSplit(clockMs)
		require.Greater(t, q.SequenceNumber(secondSplit), beforeSplit)
		require.Less(t, q.SequenceNumber(secondSplit), uint64(math.MaxInt64))

		sameBackupLater := &Queue{SequenceBases: importedSequenceBases(&ImportedFields{}, nowMs+1000)}
		require.Greater(t, sameBackupLater.SequenceNumber(1), q.SequenceNumber(secondSplit))
		saved := &ImportedFields{LastSequenceBase: q.LastSequenceBase()}
		clockBehind := &Queue{SequenceBases: importedSequenceBases(saved, 0)}
		require.Greater(t, clockBehind.SequenceNumber(1), q.SequenceNumber(secondSplit+1e9))
	}
}
