package topics

import (
	"cmp"
	"context"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
)

type setSubscriptionCommand struct {
	Topic        string `arg:"" help:"Name or ARN of the topic." complete:"topic"`
	Subscriber   string `arg:"" help:"Name or ARN of a queue, URL of an HTTP server, or ARN of a subscription." complete:"queue"`
	Raw          *bool  `help:"Deliver messages exactly as they were published (raw message delivery)." xor:"raw"`
	NoRaw        bool   `help:"Deliver each message in a JSON envelope." xor:"raw"`
	Filter       string `help:"Filter policy for message attributes, as JSON or as a file name." placeholder:"JSON|FILE" xor:"filter"`
	FilterBody   string `help:"Filter policy for message bodies, as JSON or as a file name." placeholder:"JSON|FILE" xor:"filter"`
	NoFilter     bool   `help:"Deliver all messages." xor:"filter"`
	DeadLetter   string `help:"Queue for messages that cannot be delivered. It is created if it does not exist." placeholder:"QUEUE" complete:"queue" xor:"dead"`
	NoDeadLetter bool   `help:"Remove the dead-letter queue of the subscription." xor:"dead"`
	Yes          bool   `help:"Do not ask for confirmation if the change may lose messages."`
}

// Help is shown by chasqui topic set-subscription --help.
func (*setSubscriptionCommand) Help() string {
	return `Other settings are not changed.

AWS cannot change a filter and its scope (attributes or body) in one step. While the command changes the scope there,
the subscription has a $or of the old and the new filter, or no filter if that is too complex.

Examples:

    chasqui topic set-subscription orders mail --dead-letter mail-undelivered
    chasqui topic set-subscription orders mail --filter '{"country":["DE"]}'
    chasqui topic set-subscription orders mail --no-filter --no-raw`
}

// Run changes the named settings of a subscription.
func (c *setSubscriptionCommand) Run(g *cli.Global, t *Command) error {
	if *c == (setSubscriptionCommand{Topic: c.Topic, Subscriber: c.Subscriber, Yes: c.Yes}) {
		return cli.Misused("nothing to change: specify --raw, --filter, --filter-body, --dead-letter, --no-raw, " +
			"--no-filter or --no-dead-letter")
	}
	filter, err := readFilter(g, cmp.Or(c.Filter, c.FilterBody))
	if err != nil {
		return err
	}
	ctx := context.Background() // Ctrl-C ends the process here: nothing has been changed
	connection := t.Connect(0)
	topic, err := topicMeant(ctx, connection, c.Topic)
	if err != nil {
		return err
	}
	one, err := subscriptionMeant(ctx, connection, topic, c.Subscriber)
	if err != nil {
		return err
	}
	if err := connection.CheckARNs(ctx, c.DeadLetter); err != nil {
		return err
	}
	queues, err := newPreparation(ctx, connection, topic, c.DeadLetter)
	if err != nil {
		return err
	}
	wanted := c.applyTo(*one, filter, queues.deadLetter)
	if err := connection.Confirm(ctx, g, t.Output, c.Yes, one.changeInto(wanted)); err != nil {
		return err
	}
	ctx, release := cli.UntilSignal()
	defer release()
	queues.dryRun = func() error { return tryChange(ctx, connection, wanted) }
	const keepsSubscriber = ""
	err = queues.run(ctx, keepsSubscriber, func() error {
		return access.RetryConflicts(func() error {
			present, err := subscription(ctx, connection, one.ARN)
			if err != nil {
				return err
			}
			one = c.applyTo(*present, filter, queues.deadLetter)
			return changeSubscription(ctx, connection, present, one)
		})
	})
	if err != nil {
		return err
	}
	return g.Say(t.Output, one, "changed the subscription of "+one.name())
}

// applyTo returns a subscription with the settings that the flags name.
func (c *setSubscriptionCommand) applyTo(one Subscription, filter, deadLetter string) *Subscription {
	if c.Raw != nil || c.NoRaw {
		one.Raw = c.Raw != nil && *c.Raw
	}
	switch {
	case c.Filter != "":
		one.Filter, one.FilterScope = filter, scopeOfHeaders
	case c.FilterBody != "":
		one.Filter, one.FilterScope = filter, scopeOfBodies
	case c.NoFilter:
		one.Filter, one.FilterScope = "", ""
	}
	if deadLetter != "" || c.NoDeadLetter {
		one.DeadLetter = deadLetter
	}
	return &one
}
