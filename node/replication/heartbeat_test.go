package replication

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"chasqui/node/nodetest"
)

func TestHeartbeatsLeaveTogether(t *testing.T) {
	clock := nodetest.RealHost(t).Clock
	synctest.Test(t, func(*testing.T) {
		var h heartbeatBatcher
		began := time.Now()
		left := make(chan time.Duration)
		for i := range 4 {
			go func() {
				time.Sleep(time.Duration(i) * 30 * time.Millisecond)
				h.wait(clock, 100*time.Millisecond, nil)
				left <- time.Since(began)
			}()
		}
		for range 4 {
			require.Equal(t, 100*time.Millisecond, <-left)
		}
		done := make(chan struct{})
		close(done)
		h.wait(clock, time.Hour, done)
		require.Equal(t, 100*time.Millisecond, time.Since(began), "a transport that closes does not wait")
	})
}

func TestOnlyHeartbeatsWaitForOthers(t *testing.T) {
	require.True(t, isHeartbeat(&raft.AppendEntriesRequest{Term: 3}))
	require.False(t, isHeartbeat(&raft.AppendEntriesRequest{Term: 3, LeaderCommitIndex: 7}), "entries may follow it")
	require.False(t, isHeartbeat(&raft.AppendEntriesRequest{Entries: []*raft.Log{{Index: 1}}}))
}
