//go:build !wasip1

package queues

import (
	"context"

	"github.com/aws/aws-sdk-go-v2/service/sqs"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/frontend/consequence"
	"chasqui/frontend/peek"
	"chasqui/frontend/protocol"
)

type purgeCommand struct {
	Name    string `arg:"" help:"Name or URL of the queue." complete:"queue"`
	Deleted bool   `help:"Erase the deleted messages that the queue keeps, instead of purging the others."`
	Yes     bool   `help:"Do not ask for confirmation."`
}

// Help is shown by chasqui queue purge --help.
func (*purgeCommand) Help() string {
	return `On a terminal, the command shows the number of messages and asks for confirmation. Otherwise it requires
--yes. In-flight and delayed messages are deleted too. Purged messages cannot be restored, unless the queue keeps
deleted messages (ChasquiKeepDeleted). To erase those, run the command again with --deleted. That needs
sqs:ReceiveMessage, sqs:DeleteMessage and sqs:SetQueueAttributes.

A log queue (ChasquiRetention=log) keeps its messages for its consumer groups. To erase them, lower its
ChasquiRetentionPeriod.

A queue with deletion protection (ChasquiDeletionProtection=true) cannot be purged. Turn off the protection first.

Examples:

    chasqui queue purge orders --yes
    chasqui queue purge orders --deleted
    chasqui queue set orders -a ChasquiDeletionProtection=false`
}

// Run purges a queue.
func (c *purgeCommand) Run(g *cli.Global, q *Command) error {
	ctx := context.Background() // Ctrl-C ends the process here: nothing has been deleted
	connection := q.Connect(0)
	url, err := connection.QueueMeant(ctx, c.Name)
	if err != nil {
		return err
	}
	line := queueLine{Name: access.QueueName(*url), URL: *url}
	if c.Deleted {
		return c.eraseDeleted(g, q, connection, line)
	}
	change := consequence.Change{Action: "PurgeQueue", Target: *url}
	if err := connection.Confirm(ctx, g, q.Output, c.Yes, change); err != nil {
		return err
	}
	ctx, release := cli.UntilSignal()
	defer release()
	if _, err := connection.PurgeQueue(ctx, &sqs.PurgeQueueInput{QueueUrl: url}); err != nil {
		return connection.Explain("purge queue "+c.Name, err)
	}
	return g.Say(q.Output, line, "purged "+line.Name)
}

// eraseDeleted erases the messages that a queue keeps after their delete.
func (c *purgeCommand) eraseDeleted(g *cli.Global, q *Command, connection *access.Connection, line queueLine) error {
	take := &peek.Take{Action: peek.EraseAll, State: peek.Deleted}
	change := consequence.Change{Action: protocol.TakeAction, Target: line.URL, Take: take}
	if err := connection.Confirm(context.Background(), g, q.Output, c.Yes, change); err != nil {
		return err
	}
	ctx, release := cli.UntilSignal()
	defer release()
	if _, err := connection.Inspect(line.URL).Take(ctx, take); err != nil {
		return err
	}
	return g.Say(q.Output, line, "erased the deleted messages of "+line.Name)
}
