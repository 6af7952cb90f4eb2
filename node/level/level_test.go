package level

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAProgramSupportsItsLevelAndSomeBefore(t *testing.T) {
	require.Equal(t, Range{oldest, Newest}, Supported())
	require.NoError(t, Supported().Check("slot-3", Newest))
	require.ErrorContains(t, Supported().Check("slot-3", Newest+1), "slot-3 has level")
	require.NoError(t, Supported().Check("slot-3", 1), "data of every earlier level opens")
}

func TestOnlyVersionsWithACommonLevelMeet(t *testing.T) {
	first, second, third, fourth := Range{1, 1}, Range{1, 2}, Range{2, 3}, Range{3, 4}
	require.True(t, first.Overlaps(second))
	require.True(t, second.Overlaps(first))
	require.True(t, second.Overlaps(third))
	require.False(t, first.Overlaps(third))
	require.False(t, fourth.Overlaps(first))
}
