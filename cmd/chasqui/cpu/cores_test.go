package cpu

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAProcessGetsTheCoresThatItUses(t *testing.T) {
	for _, test := range []struct{ cores, used, want int }{ // used is in percent of a core
		{8, 10, 4}, {4, 10, 2}, {2, 10, 1}, {1, 0, 1}, {2, 59, 1}, // half as many each time
		{1, 79, 1}, {2, 61, 2}, {2, 159, 2}, // enough
		{1, 81, 2}, {2, 163, 4}, {4, 330, 8}, {8, 800, 8}, {5, 500, 8}, // too few
	} {
		require.Equal(
			t, test.want, coresFor(test.cores, 8, time.Duration(test.used)*time.Second, 100*time.Second), "%+v", test,
		)
	}
	require.Equal(t, 2, coresFor(2, 8, 0, 0), "two looks at the same time tell nothing")
}
