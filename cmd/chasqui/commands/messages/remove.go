package messages

import (
	"errors"
	"fmt"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/frontend/peek"
)

type removeCommand struct {
	Queue      string `arg:"" help:"Name of the queue." complete:"queue"`
	ID         string `arg:"" help:"Message ID, as chasqui status and msg peek show it."`
	DeadLetter bool   `help:"Move the message to the dead-letter queue instead of deleting it. A consumer must have received it." xor:"deleted"`
	Deleted    bool   `help:"Erase a deleted message that the queue keeps." xor:"deleted"`

	access.AdminFlags    `embed:""`
	access.FrontendFlags `embed:""`
}

// Help is shown by chasqui msg remove --help.
func (*removeCommand) Help() string {
	return `The message is removed even if it is in flight. Its consumer is not notified, and on a FIFO queue the next
message of the group is delivered immediately. "chasqui audit" shows who removed the message. If the queue keeps
deleted messages (ChasquiKeepDeleted), it keeps this one too, until you run the command again with --deleted.

The command searches the whole queue, which takes a while if the queue is long. Exit code 3 means that the message is not
in the queue. Consumer groups that share a dead-letter queue can each put a message with the same ID there. Each run then
removes one of them.

Examples:

    chasqui msg remove orders 0b2f5c1e-6f0c-4f0e-9a53-0d1c7c1f6a11
    chasqui msg remove orders 0b2f5c1e-6f0c-4f0e-9a53-0d1c7c1f6a11 --dead-letter`
}

// Run removes a message.
func (c *removeCommand) Run(g *cli.Global, m *Command) error {
	if err := c.remove(g); err != nil {
		return err
	}
	text := "deleted " + c.ID
	if c.DeadLetter {
		text = c.ID + " is being moved to the dead-letter queue"
	} else if c.Deleted {
		text = "erased " + c.ID
	}
	return g.Say(m.Output, map[string]any{"removed": c.ID, "dead_letter": c.DeadLetter}, text)
}

// remove acts as an operator, because only the removals of operators are in the audit trail.
func (c *removeCommand) remove(g *cli.Global) error {
	missing := cli.NotFound("no such message: queue %s has no message %s", c.Queue, c.ID)
	id, isID := peek.ParseID(c.ID)
	if !isID {
		return missing
	}
	ctx, release := cli.UntilSignal()
	defer release()
	inspector := access.InspectAsOperator(g, &c.ClusterFlags, &c.FrontendFlags, c.Account, c.Queue)
	defer inspector.Close()
	progress := cli.NewProgress(g, "searched")

	take := peek.Take{Action: peek.Delete}
	if c.DeadLetter {
		take.Action = peek.DeadLetter
	} else if c.Deleted {
		take.State = peek.Deleted
	}
	outcomes, err := takeByID(ctx, inspector, showSearch(progress, 0), []string{id.String()}, take)
	err = errors.Join(err, progress.Clear())
	outcome, found := outcomes[id.String()]
	switch {
	case cli.ExitCode(err, 0) == cli.ExitUnknown, outcome.Status == peek.Done:
		return err
	case err != nil:
		return fmt.Errorf("the message was not removed: %w", err)
	case !found:
		return missing
	case outcome.Status == peek.Skipped:
		return errors.New("the message was not removed: it is already moving to another queue")
	default:
		return fmt.Errorf("the message was not removed: %s", outcome.Reason)
	}
}
