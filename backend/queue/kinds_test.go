package queue

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEveryKindHasAnEffectOnTheSlotOrOnAPartition(t *testing.T) {
	for k := KindConfigure; k <= kindMax; k++ {
		row := &kinds[k]
		require.NotEqual(t, row.onSlot != nil, row.onMaintenance != nil || row.onPartition != nil, k)
	}
}
