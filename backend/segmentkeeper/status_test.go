package segmentkeeper

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyAHostThatHadAnIntactCopyConfirmsALoss(t *testing.T) {
	const ofALaterRelease = copyNoResponse + 1
	for _, sent := range []copyState{copyWasIntact, copyDiskHangs, copyNotApplied, copyNoResponse, ofALaterRelease} {
		response := encodeCopy(sent, []byte("r"))
		require.Equal(t, []byte{0x91, byte(sent), 0xc4, 1, 'r'}, response)
		state, records, err := decodeCopy(response)
		require.NoError(t, err)
		require.Equal(t, sent, state)
		require.Equal(t, "r", string(records))

		damaged := DamagedError{possibleHolders: []possibleHolder{{hostID: "h1", state: state}}}
		require.Equal(t, sent == copyWasIntact, damaged.Confirmed(), "state %d", sent)
		require.Len(t, damaged.describeHolders(), 1)
	}
}

func TestALossIsConfirmedIfNoHostMayHaveMore(t *testing.T) {
	var damaged DamagedError
	require.True(t, damaged.Confirmed())
	require.Nil(t, damaged.describeHolders())
}
