//go:build !wasip1

package access

import (
	"net/http"

	"chasqui/cmd/chasqui/cli"
)

func newTransport(g *cli.Global) *http.Transport {
	if g.Machine != nil {
		return &http.Transport{DialContext: g.Machine.Dial, DisableKeepAlives: true}
	}
	return &http.Transport{Proxy: http.ProxyFromEnvironment, MaxIdleConnsPerHost: queuesAtOnce}
}
