//go:build wasip1

package access

import (
	"context"
	"net"
	"net/http"

	"github.com/aws/aws-sdk-go-v2/aws"

	"chasqui/cmd/chasqui/cli"
)

// topicsClient is nothing: a simulated machine has no commands about topics.
type topicsClient struct{}

func (*Service) connectTopics(aws.CredentialsProvider, *http.Client) *topicsClient { return nil }

// newTransport returns a transport that uses the network of the simulated machine.
func newTransport(g *cli.Global) *http.Transport {
	dial := func(ctx context.Context, _, address string) (net.Conn, error) {
		host, err := cli.OpenHost(g, "console", "")
		if err != nil {
			return nil, err
		}
		return host.Network.Dial(ctx, address)
	}
	return &http.Transport{DialContext: dial, MaxIdleConnsPerHost: queuesAtOnce}
}
