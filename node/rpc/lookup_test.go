package rpc

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node"
	"chasqui/node/health"
)

type deadDNS struct{ node.Network }

func (deadDNS) Dial(ctx context.Context, _ string) (net.Conn, error) {
	<-ctx.Done()
	return nil, &net.DNSError{Err: "no DNS server has answered yet", IsTimeout: true}
}

func TestASilentNameServiceIsNotTakenForASilentHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host, _ := testHost(t, deadDNS{})
		host.Problems = health.NewList(time.Now)
		client := NewClient(host, DefaultConfig())
		defer client.Close()
		_, err := client.Call(t.Context(), "q1:9350", MethodEcho, nil)
		require.Equal(t, "no DNS server has answered yet", Reason(err))
		require.True(t, host.Problems.Has(health.Shortage, "q1:9350"))
	})
}
