//go:build !wasip1

package queues

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/alecthomas/kong"
	"github.com/aws/aws-sdk-go-v2/service/sqs"

	"chasqui/backend/partitions"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/frontend/consequence"
	"chasqui/metadata"
)

// listDeleted shows the queues that can be restored.
func (c *listCommand) listDeleted(g *cli.Global, form string) error {
	return c.Ask(g, func(ctx context.Context, admin *access.Admin) error {
		deleted, err := admin.Client.RestorableQueues(ctx, c.Account, c.Prefix)
		if err != nil {
			return err
		}
		lines, rows := []deletedLine{}, [][]string(nil)
		for _, q := range deleted {
			at, until := q.Deleted.UTC(), q.Until.UTC()
			lines = append(lines, deletedLine{Name: q.Name, ID: q.ID, Deleted: &at, RestorableUntil: &until})
			rows = append(rows, []string{q.Name, strconv.FormatUint(q.ID, 10), cli.TimeFor(g.Stdout, at),
				cli.TimeFor(g.Stdout, until)})
		}
		header := []string{"QUEUE", "ID", "DELETED", "RESTORABLE UNTIL"}
		return cli.Show(g.Stdout, form, map[string]any{"deleted": lines}, header, rows)
	})
}

type deleteCommand struct {
	Name              string `arg:"" help:"Name of the queue. Without --admin, its URL also works." complete:"queue"`
	Admin             bool   `help:"Delete the queue through the metadata hosts, even if --no-delete-queue is set."`
	Force             bool   `help:"With --admin: delete the queue even if it is protected against deletion."`
	Final             bool   `help:"With --admin: discard the messages immediately. The queue cannot be restored."`
	Yes               bool   `help:"Do not ask for confirmation if messages may be lost."`
	access.AdminFlags `embed:""`
}

// Help is shown by chasqui queue delete --help.
func (*deleteCommand) Help() string {
	return `Without --admin, the command calls DeleteQueue in the SQS API. With --admin, it connects to the metadata
hosts, so their addresses must be reachable.

Unless you pass --final, the queue can be restored for one day, or for the --restore-window of the metadata hosts. Its
messages use storage for another hour after that.

The command asks for confirmation on a terminal, and otherwise requires --yes, if the queue is the dead-letter queue of
another queue or of a subscription. If the queue cannot be restored, as with --final or on AWS, it also asks if the
queue has messages or is subscribed to a topic.

Examples:

    chasqui queue delete orders
    chasqui queue delete orders --admin --metadata 10.0.0.1:9351,10.0.0.2:9351,10.0.0.3:9351
    chasqui queue delete orders --admin --force
    chasqui queue delete orders --admin --final`
}

// Run deletes a queue.
func (c *deleteCommand) Run(g *cli.Global, selected *kong.Context, q *Command) error {
	if c.Admin {
		return c.administrate(g, q.Output)
	}
	if c.Force || c.Final {
		return cli.Misused("--force and --final are for administrators: add --admin, and --metadata or --data")
	}
	if cli.OnCommandLine(selected, "metadata") && !cli.OnCommandLine(selected, "endpoint") {
		return cli.Misused("--metadata is for administrators: add --admin, or specify the service with --endpoint")
	}
	if err := q.Follow(g, selected, &c.ClusterFlags); err != nil {
		return err
	}
	ctx := context.Background() // Ctrl-C ends the process here: nothing has been deleted
	connection := q.Connect(0)
	url, err := connection.QueueURL(ctx, c.Name)
	if err != nil {
		return err
	}
	change := consequence.Change{Action: "DeleteQueue", Target: *url}
	if err := connection.Confirm(ctx, g, q.Output, c.Yes, change); err != nil {
		return err
	}
	ctx, release := cli.UntilSignal()
	defer release()
	if _, err := connection.DeleteQueue(ctx, &sqs.DeleteQueueInput{QueueUrl: url}); err != nil {
		return connection.Explain("delete queue "+c.Name, err)
	}
	line := deletedLine{Name: access.QueueName(*url)}
	return g.Say(q.Output, line, "deleted "+line.Name)
}

// confirmAsAdministrator has connections of its own, because Ctrl-C must end the process at the question.
func (c *deleteCommand) confirmAsAdministrator(g *cli.Global, form string) error {
	admin, err := access.Open(g, &c.ClusterFlags)
	if err != nil {
		return err
	}
	defer admin.Close()
	change := consequence.Change{Action: "DeleteQueue", Target: c.Account + "/" + c.Name, IsFinal: c.Final}
	facts := access.AdminFacts{Admin: admin, Account: c.Account}
	return access.Confirm(context.Background(), g, facts, form, c.Yes, change)
}

func (c *deleteCommand) administrate(g *cli.Global, form string) error {
	if err := c.confirmAsAdministrator(g, form); err != nil {
		return err
	}
	return c.Ask(g, func(ctx context.Context, admin *access.Admin) error {
		record, err := admin.Client.Delete(ctx, metadata.DeleteRequest{Account: c.Account, Name: c.Name, Force: c.Force,
			Final: c.Final})
		switch {
		case errors.Is(err, metadata.ErrNoSuchQueue):
			return cli.NotFound("account %s has no queue %s: chasqui queue ls lists its queues", c.Account, c.Name)
		case errors.Is(err, metadata.ErrProtected):
			return fmt.Errorf("queue %s is protected against deletion (ChasquiDeletionProtection): "+
				"add --force to delete it anyway", c.Name)
		case err != nil:
			return err
		}
		if err := admin.Tell(func(c *partitions.Client) error { return c.Drop(ctx, record) }); err != nil {
			return fmt.Errorf("queue %s is deleted, but some of its partitions could not be notified: its current producers "+
				"and consumers may continue for a few seconds, and its messages stay until their retention period ends: %w",
				c.Name, err)
		}
		line := deletedLine{Name: c.Name, ID: record.ID}
		text := fmt.Sprintf("permanently deleted %s, id %d", c.Name, record.ID)
		if record.RestoreMs > 0 {
			until := admin.Host.Clock.Now().Add(time.Duration(record.RestoreMs) * time.Millisecond).UTC().Truncate(time.Second)
			line.RestorableUntil = &until
			text = fmt.Sprintf("deleted %s, id %d; it can be restored until %s: chasqui queue restore %s",
				c.Name, record.ID, cli.TimeFor(g.Stdout, until), c.Name)
		}
		return g.Say(form, line, text)
	})
}
