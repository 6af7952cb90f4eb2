package backend

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node/nodetest"
	"chasqui/node/rpc"
)

func TestOneLeaderIsFoundAmongSilentHostsAndThenCostsOneCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hosts, host := &twoHosts{members: []string{"a", "b", "c"}}, nodetest.RealHost(t)
		host.Network = hosts
		var led, calls atomic.Int32
		hosts.serve(t, host, "c", map[rpc.Method]func(*rpc.Call){MethodWait: func(call *rpc.Call) {
			calls.Add(1)
			if request, err := DecodeWait(call.Body()); err != nil || int32(request.Slot) != led.Load() {
				call.Fail(&rpc.RemoteError{Code: rpc.CodeNotLeader})
				return
			}
			call.Reply([]byte{1})
		}})
		connections := rpc.NewClient(host, rpc.DefaultConfig())
		t.Cleanup(connections.Close)
		client := NewClient(host, connections, hosts)
		reaches := func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			return client.ReachesLeader(ctx, []uint16{0, 1, 2, 3})
		}
		require.True(t, reaches())
		calls.Store(0)
		require.True(t, reaches())
		require.EqualValues(t, 1, calls.Load())
		led.Store(3)
		require.Equal(t, []bool{false, true}, []bool{reaches(), reaches()})
		led.Store(-1)
		require.Equal(t, []bool{false, false}, []bool{reaches(), reaches()})
	})
}
