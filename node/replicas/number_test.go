package replicas

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// The numbers of replicas in one journal say what they belong to.
func TestNumbers(t *testing.T) {
	for _, folder := range []uint64{0, 1, 1<<30 - 1, 1 << 30, 1<<64 - 1} {
		number := AddedToCatalog(folder)
		require.True(t, IsOfCatalog(number), number)
		_, ofSlot := CellSlotOfAdded(number)
		require.False(t, ofSlot, number)
	}
	for _, number := range []uint32{1, GroupOfShard(1), FirstAdded(0), FirstAdded(1023) + 1<<addedBits - 1,
		FirstNonRaftLog} {
		require.False(t, IsOfCatalog(number), number)
	}
}
