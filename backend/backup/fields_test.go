package backup

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/node/nodetest/filled"
)

func TestNoFieldOfAMessageIsLostInARestore(t *testing.T) {
	for name, attributes := range map[string][]string{
		"standard":   nil,
		"log":        {"ChasquiRetention", "log"},
		"leaderless": {"ChasquiReplication", "leaderless"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				want := filled.Value[queue.Content](1)
				lost := newCluster(t, 1, 1).withRoot()
				lost.create("q", attributes...)
				_, err := lost.installation().Partitions.Send(t.Context(), lost.record("q"), []queue.Send{{Content: want}})
				require.NoError(t, err)
				store := lost.take(lost.installation())
				lost.stop()

				c := lost.another(1, 1).withRoot()
				require.Empty(t, c.restore(store, RestoreOptions{}))
				receive := &queue.Receive{Max: 1, Keys: []uint64{want.DataKey}}
				var waited time.Duration
				_, got, err := c.installation().Partitions.Receive(t.Context(), c.record("q"), receive, time.Second, &waited)
				require.NoError(t, err)
				require.Len(t, got, 1)
				want.SizeBytes = 0 // it does not travel
				require.Equal(t, want, got[0].Content)
			})
		})
	}
}
