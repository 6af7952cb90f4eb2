package replication

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestALeaseEndsLongBeforeAnElectionCanBegin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig()
		cfg.HeartbeatTimeout = time.Second
		c := newTestCluster(t, 3, cfg)
		leader := c.leader(t)
		follower, _ := c.others(leader)
		proposedAt := time.Now()
		_, err := leader.propose("a")
		require.NoError(t, err)
		require.True(t, leader.replica.HasLease(proposedAt))
		require.False(t, follower.replica.HasLease(proposedAt))
		time.Sleep(cfg.HeartbeatTimeout / 4)
		require.False(t, leader.replica.HasLease(proposedAt))
	})
}

// The follower may get the request late, although the handover has failed.
func TestALeaderThatHasAskedAFollowerToCampaignHasNoLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, testConfig())
		leader := c.leader(t).replica
		require.True(t, leader.MayLease())
		term, ended, _ := leader.leadership.current()
		require.Error(t, leader.askToCampaign(t.Context(), leader.currentRaft(), "unreachable", term, ended))
		require.True(t, leader.IsLeader())
		require.False(t, leader.MayLease())
	})
}
