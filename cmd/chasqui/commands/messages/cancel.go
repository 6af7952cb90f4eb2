package messages

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/alecthomas/kong"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/frontend/peek"
)

type cancelCommand struct {
	Queue                 string   `arg:"" help:"Name or URL of the queue." complete:"queue"`
	ID                    []string `arg:"" help:"Message IDs, as returned to the sender."`
	access.InspectorFlags `embed:""`
}

// Help is shown by chasqui msg cancel --help.
func (*cancelCommand) Help() string {
	return `A message can be cancelled until its delay has expired. Exit code 3 means that some IDs are not among the
queue's delayed messages: they are already due, or were never in the queue.

The command searches the whole queue, which takes a while if the queue is long. It needs the permissions
sqs:ReceiveMessage and sqs:DeleteMessage, or an operator's access to a frontend, as for "chasqui msg peek". It does not
work with other SQS services.

Example:

    chasqui msg cancel reminders 0b2f5c1e-6f0c-4f0e-9a53-0d1c7c1f6a11`
}

// Run takes messages back.
func (c *cancelCommand) Run(ctx context.Context, g *cli.Global, selected *kong.Context, m *Command) error {
	if err := m.Follow(g, selected, &c.ClusterFlags); err != nil {
		return err
	}
	connection := m.Connect(access.InspectorWait)
	url, err := connection.QueueMeant(ctx, c.Queue)
	if err != nil {
		return err
	}
	inspector := m.Inspect(g, selected, &c.InspectorFlags, connection, *url)
	defer inspector.Close()
	progress := cli.NewProgress(g, "searched")

	ids, left := distinctIDs(c.ID)
	take := peek.Take{Action: peek.Delete, State: peek.Delayed}
	outcomes, err := takeByID(ctx, inspector, showSearch(progress, 0), ids, take)
	err = errors.Join(err, progress.Clear())
	cancelled := 0
	for _, id := range ids {
		switch outcome := outcomes[id]; outcome.Status {
		case peek.Done:
			cancelled++
		case peek.Refused:
			err = errors.Join(err, fmt.Errorf("%s was not cancelled: %s", id, outcome.Reason))
		default:
			left = append(left, id)
		}
	}
	switch {
	case err != nil && cancelled == 0:
		return err
	case err == nil && len(left) > 0:
		err = cli.NotFound("queue %s has no delayed message %s", c.Queue, strings.Join(left, ", "))
	}
	rows := [][]string{{fmt.Sprintf("cancelled %d", cancelled)}}
	return errors.Join(cli.Show(g.Stdout, m.Output, map[string]any{"cancelled": cancelled}, nil, rows), err)
}

// distinctIDs returns each message ID once, in the form of peek.Message.ID, and the arguments that are not IDs.
func distinctIDs(arguments []string) (ids, others []string) {
	seen := map[string]bool{}
	for _, text := range arguments {
		switch id, isID := peek.ParseID(text); {
		case !isID:
			others = append(others, text)
		case !seen[id.String()]:
			seen[id.String()] = true
			ids = append(ids, id.String())
		}
	}
	return ids, others
}
