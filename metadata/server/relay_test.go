package server

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/metadata"
	"chasqui/node/rpc"
)

func TestAHostThatReachesOnlyAFollowerIsAcceptedByTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.ready()
		beat := func() metadata.RegistrationState {
			time.Sleep(relayAfter)
			return c.servers[2].mustBeat(t, backendHost(7)).Registration
		}
		c.set(func() { c.down[metaAddress(0)] = true })
		for range 3 {
			require.Equal(t, metadata.RegistrationPending, beat(), "a follower does not decide")
		}
		c.set(func() { clear(c.down) })
		require.Equal(t, metadata.RegistrationPending, beat())
		require.Equal(t, metadata.RegistrationAccepted, beat())
	})
}

func TestOnlyVotersRelayHeartbeats(t *testing.T) {
	c, host := newCluster(t, 3, nil), backendHost(0)
	for peer, may := range map[rpc.Peer]bool{
		{Role: "metadata", ID: "meta-1"}: true,
		{Role: "metadata", ID: "meta-9"}: false,
		{Role: "manager", ID: "meta-1"}:  false,
		{Role: "backend", ID: "meta-1"}:  false,
		{Role: "manager", ID: host.ID}:   false,
	} {
		ctx := context.WithValue(t.Context(), peerKey{}, peer)
		_, err := c.servers[0].heartbeat(ctx, &metadata.HeartbeatInfo{Host: host})
		require.Equal(t, may, err == nil, "%v: %v", peer, err)
	}
}
