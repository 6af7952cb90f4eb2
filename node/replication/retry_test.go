package replication

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAFollowerThatWasLongAwayCatchesUpAtOnce(t *testing.T) {
	for name, compacts := range map[string]bool{"from the log": false, "from a snapshot": true} {
		runVirtual(t, name, func(t *testing.T) {
			cfg := testConfig()
			cfg.TrailingBytes = 0
			c := newTestCluster(t, 3, cfg)
			leader := c.leader(t)
			follower, _ := c.others(leader)
			follower.stop()
			want := []string{"a", "b", "c"}
			for _, operation := range want {
				propose(t, leader, operation)
				if time.Sleep(8 * time.Second); compacts {
					require.NoError(t, leader.replica.Snapshot())
				}
			}
			follower.start()
			began := time.Now()
			c.requireEqualStates(t, want)
			require.Less(t, time.Since(began), 3*time.Second)
		})
	}
}
