//go:build !wasip1

package access

import (
	"context"
	"net"
	"net/http"

	"chasqui/cmd/chasqui/cli"
	"chasqui/node/real"
)

func newTransport(g *cli.Global) *http.Transport {
	if g.Machine != nil {
		return &http.Transport{DialContext: g.Machine.Dial, DisableKeepAlives: true}
	}
	network := real.NewNetwork() // package net would wait for a dead address of a name, and not try the others
	dial := func(ctx context.Context, _, address string) (net.Conn, error) { return network.Dial(ctx, address) }
	return &http.Transport{Proxy: http.ProxyFromEnvironment, DialContext: dial, MaxIdleConnsPerHost: queuesAtOnce}
}
