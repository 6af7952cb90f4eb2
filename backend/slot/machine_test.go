package slot

import (
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
)

// The first release wrote no entry that sets a level, and its slots rejected the commands of later levels.
func TestAReplayBeginsWithTheRulesOfTheFirstRelease(t *testing.T) {
	state := queue.NewReplicaState()
	require.Equal(t, queue.FirstLevel, state.Level())
	require.Equal(t, queue.BadCommand, state.ApplyCommand(1, &queue.Command{Kind: queue.KindSkip}).Code)
}
