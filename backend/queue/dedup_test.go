package queue

import (
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// The IDs from before a change of the scope have no group in their keys, but must survive a snapshot and a split.
func TestARetryIsRecognizedAfterTheScopeHasChanged(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		g := growing{T: t, state: NewState(), nowMs: 1_000_000}
		g.state.SetLevel(anyLevel)
		g.settings = Settings{Version: 1, Name: "q", Partitions: 1, RetentionMs: RetentionMsMax, FIFO: true}
		isDuplicate := func(group string) bool {
			home := g.settings.layout(len(g.settings.SplitFrom)).Of(group)
			send := Command{Kind: KindSend, Sends: []Send{{Body: []byte("m"), Group: group, DedupID: "id"}}}
			return g.do(home, send).Sent[0].Duplicate
		}
		groups := rapid.SliceOfNDistinct(rapid.StringMatching(`[a-z]{1,4}`), 2, 2, rapid.ID).Draw(t, "groups")
		first, other := groups[0], groups[1]
		require.False(t, isDuplicate(first))

		g.settings.Version++
		g.settings.DedupPerGroup = true
		g.settings.DedupScopeFromMs = g.nowMs + 1
		require.True(t, isDuplicate(other))
		g.nowMs++
		if rapid.Bool().Draw(t, "splits") {
			g.settings.Version++
			g.settings.Partitions++
			g.settings.SplitFrom = []uint16{0}
			g.do(1, Command{Kind: KindMoveTask, MoveTask: &MoveTask{Operation: TaskList}}) // tells it the settings
		}
		g.state = restore(t, snapshotOf(t, g.state))
		g.state.SetLevel(anyLevel)

		require.True(t, isDuplicate(first))
		require.False(t, isDuplicate(other))
		require.True(t, isDuplicate(other))
	})
}
