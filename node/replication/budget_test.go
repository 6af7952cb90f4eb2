package replication

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"chasqui/node/wal"
)

func TestAnOperationCostsEachHostOneSyncAndOneBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const operations = 100
		c := newTestCluster(t, 3, testConfig())
		leader := c.leader(t)
		propose := func(n int) (stats []wal.Stats) {
			for range n {
				_, err := leader.propose(strings.Repeat("x", 1<<10))
				require.NoError(t, err)
				synctest.Wait()
			}
			for _, h := range c.hosts {
				stats = append(stats, h.journal.Stats())
			}
			return stats
		}
		before := propose(1)
		for i, after := range propose(operations) {
			require.EqualValues(t, operations, after.Syncs-before[i].Syncs)
			require.EqualValues(t, operations*4096, after.BytesWritten-before[i].BytesWritten)
		}
	})
}
