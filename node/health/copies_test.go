package health

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAFullListKeepsWhatDecidesAboutCopies(t *testing.T) {
	l := newTestList()
	for i := range 2 * ProblemsMax {
		l.Set(NoLeader, fmt.Sprint("slot ", i), "")
	}
	require.NotEmpty(t, MissingMessages(l.Problems(), "slot-1"), "an earlier version sends the full list")
	require.Empty(t, MissingMessages(ForHeartbeat(l.Problems()), "slot-1"))

	l.Set(CopyIncomplete, "slot-1", "it lacks 1 MiB")
	require.Len(t, l.Problems(), ProblemsMax)
	require.Equal(t, "it lacks 1 MiB", MissingMessages(ForHeartbeat(l.Problems()), "slot-1"))

	for i := range 2 * ProblemsMax {
		l.Set(CopyIncomplete, fmt.Sprint("slot-", i), "")
	}
	for i := range 2 * ProblemsMax {
		require.NotEmpty(t, MissingMessages(ForHeartbeat(l.Problems()), fmt.Sprint("slot-", i)))
	}
}
