package topics

import (
	"context"
	"fmt"
	"time"

	"github.com/alecthomas/kong"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

// The messages that wait for a subscriber are deleted with its subscription, and cannot be restored. So the commands
// that delete subscriptions treat this as a purge.

// deliveryWaitMax is how long a command waits for messages that are being delivered, before it asks about them.
const deliveryWaitMax = 5 * time.Second

// undeliveredHelp is a paragraph in the help of these commands.
const undeliveredHelp = `If messages are waiting for delivery, the command asks for confirmation on a terminal.
Otherwise it requires --yes. It can count them only if the context, --data or --metadata identifies the cluster.`

// undeliveredFlags are the flags of a command that deletes subscriptions.
type undeliveredFlags struct {
	Yes              bool `help:"Do not ask for confirmation if undelivered messages would be deleted."`
	cli.ClusterFlags `embed:""`
}

// confirm returns nil if the command may delete the subscription of a topic with an ID, or with "" all of them.
func (f *undeliveredFlags) confirm(ctx context.Context, g *cli.Global, selected *kong.Context, t *Command,
	topic, id string) error {
	if f.Yes || !t.ServedBy(g, selected, &f.ClusterFlags) {
		return nil
	}
	waiting, err := f.awaitDeliveries(ctx, g, topic, id)
	if err != nil { // the API has no such count, and the caller need not be an operator
		fmt.Fprintln(g.Stderr, "warning: cannot count the undelivered messages:", err)
		return nil
	}
	if waiting == 0 {
		return nil
	}
	return g.ConfirmDeletion(t.Output, fmt.Sprintf("this would permanently delete about %s of topic %s",
		cli.Count(waiting, "undelivered message"), access.QueueName(topic)))
}

// awaitDeliveries returns how many messages are still waiting after deliveryWaitMax.
func (f *undeliveredFlags) awaitDeliveries(ctx context.Context, g *cli.Global, topic, id string) (int, error) {
	admin, err := access.Open(g, &f.ClusterFlags)
	if err != nil {
		return 0, err
	}
	defer admin.Close()
	ctx, cancel := context.WithTimeout(ctx, access.AdminTimeout)
	defer cancel()
	deadline := admin.Host.Clock.Now().Add(deliveryWaitMax)
	for {
		found, err := admin.Queues(ctx, access.AccountInARN(topic), catalog.SubscriptionRecord(access.QueueName(topic), id))
		if err != nil {
			return 0, err
		}
		waiting := 0
		for _, q := range found {
			waiting += q.Visible + q.InFlight + q.Delayed
		}
		if waiting == 0 || admin.Host.Clock.Now().After(deadline) {
			return waiting, nil
		}
		if err := node.Wait(ctx, admin.Host.Clock, access.LookEvery); err != nil {
			return 0, err
		}
	}
}
