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

func TestAnUnknownKindReachesTheStateMachine(t *testing.T) {
	for _, k := range []Kind{0, kindMax + 1} {
		require.Equal(t, Clients, k.Senders())
		require.True(t, k.Has(AddsNoMessages))
		require.False(t, k.Has(KeepsReservation))
	}
}
