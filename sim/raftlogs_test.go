package sim

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
)

func TestRaftLogsAreReadWithoutChangingTheRun(t *testing.T) {
	program := product(t)
	run := func(options Options) *outcome.Result {
		s, err := scenario.Named("playground")
		require.NoError(t, err)
		result, err := Run(s, program, options)
		require.NoError(t, err)
		return result
	}
	plain, read := run(Options{}), run(Options{RaftLogs: true})
	require.Empty(t, plain.RaftLogs)
	require.Equal(t, plain.Hash, read.Hash)

	// The disks agree with what the hosts have logged.
	last := read.RaftLogs[len(read.RaftLogs)-1]
	require.Contains(t, read.Hosts, last.Vote)
	elected := fmt.Sprintf("%s leads %s in term %d", last.Vote, last.Group, last.Term)
	require.True(t, slices.ContainsFunc(read.Story, func(m outcome.Moment) bool { return m.Text == elected }), elected)
	newest := last.Entries[len(last.Entries)-1]
	require.Equal(t, last.Term, newest.Term)
	require.Positive(t, last.Applied)
	require.GreaterOrEqual(t, newest.Last, last.Applied)
}
