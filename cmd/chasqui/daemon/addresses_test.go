package daemon

import (
	"context"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/nodetest"
)

type changingNetwork struct {
	node.Network
	lost atomic.Bool
}

func (n *changingNetwork) Lacks(netip.Addr) bool { return n.lost.Load() }

func TestAHostSaysThatItsAddressIsGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, network := &process{host: nodetest.RealHost(t)}, new(changingNetwork)
		require.Implements(t, (*node.ChangingNetwork)(nil), p.host.Network)
		p.host.Network = network
		r := p.as(frontendHost)
		r.ready = func(context.Context) (bool, string) { return true, "ok" }
		for _, address := range []string{"192.0.2.1:9324", "127.0.1.1:9324", "unix:frontend.sock"} {
			r.watchEntrance(address)
		}
		for _, lost := range []bool{false, true, false} {
			network.lost.Store(lost)
			time.Sleep(2 * addressInterval)
			serving, _ := r.serving(t.Context())
			require.Equal(t, !lost, serving)
			if problems := p.host.Problems.Problems(); lost {
				require.Len(t, problems, 1)
				require.Equal(t, health.AddressLost, problems[0].Code)
			} else {
				require.Empty(t, problems)
			}
		}
	})
}
