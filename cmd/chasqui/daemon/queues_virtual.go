//go:build wasip1

package daemon

import (
	"context"

	"github.com/alecthomas/kong"

	"chasqui/cmd/chasqui/cli"
	"chasqui/frontend/proxyheader"
	"chasqui/node"
)

// queueFlags are none: the simulator's clients create the queues.
type queueFlags struct{}

// compatFlags are none, because a simulated machine replaces no ElasticMQ.
type compatFlags struct{}

func (*compatFlags) validateCompat(bool) error { return nil }

// RejectEmulatorConfig accepts every file, because a simulated machine knows no emulator.
func RejectEmulatorConfig(*cli.Global, string) error { return nil }

// CheckQueueFiles accepts every flag.
func CheckQueueFiles(*cli.Global, *kong.Flag) error { return nil }

func (*queueFlags) readQueues(*cli.Global, *apiFlags) error { return nil }

func (*allRoles) readDeclaration(*kong.Context) error { return nil }

func (*allRoles) planDeclaration() {}

func (*allRoles) declareQueues(context.Context) {}

func (*queueFlags) applyQueues(context.Context, node.Host, *cli.Global, string, bool, proxyheader.Trusted,
	cli.Context) {
}
