//go:build wasip1

package daemon

import (
	"context"

	"chasqui/cmd/chasqui/cli"
	"chasqui/frontend/proxyheader"
	"chasqui/node"
)

// queueFlags are none: the simulator's clients create the queues.
type queueFlags struct{}

// RejectEmulatorConfig accepts every file, because a simulated machine knows no emulator.
func RejectEmulatorConfig(*cli.Global, string) error { return nil }

func (*queueFlags) readQueues(*cli.Global) error { return nil }

func (*queueFlags) applyQueues(context.Context, node.Host, *cli.Global, string, bool, proxyheader.Trusted,
	cli.Context) {
}
