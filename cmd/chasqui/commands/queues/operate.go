package queues

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chasqui/backend/partitions"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/metadata"
)

type growCommand struct {
	Name              string `arg:"" help:"Name of the queue."`
	Partition         uint16 `help:"Number of the partition to split, starting at 0. A standard queue is not split, unless it delivers exactly once." default:"0"`
	Slot              uint16 `help:"Slot for the new partition of a standard queue." default:"0"`
	access.AdminFlags `embed:""`
}

// Help is shown by chasqui queue grow --help.
func (*growCommand) Help() string {
	return `One partition of a queue handles several thousand requests per second. The cluster adds partitions to busy
queues automatically, so use this command to prepare for an expected load. Partitions cannot be removed.

In a FIFO queue, the message groups are divided between the partitions, and each group keeps its order. This requires
DeduplicationScope=messageGroup.

Before the split, the partition reads its backlog from disk once, while it continues to serve. The command shows the
progress. If you interrupt it, the queue is not changed.

Examples:

    chasqui queue grow orders --slot 3
    chasqui queue grow payments.fifo --partition 0`
}

// Run gives a queue another partition.
func (c *growCommand) Run(g *cli.Global, q *Command) error {
	return c.Administrate(g, func(ctx context.Context, admin *access.Admin) error {
		if err := c.grow(ctx, g, admin); err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, access.AdminTimeout)
		defer cancel()
		record, err := admin.Client.GetQueue(ctx, c.Account, c.Name)
		if err != nil {
			return err
		}
		text := fmt.Sprintf("%s has %d partitions, in slots %v", c.Name, len(record.Slots), record.Slots)
		return g.Say(q.Output, map[string]any{
			"queue": c.Name, "partitions": len(record.Slots), "slots": record.Slots,
		}, text)
	})
}

// grow adds the partition. It waits for as long as a split is being prepared, and shows the progress.
func (c *growCommand) grow(ctx context.Context, g *cli.Global, admin *access.Admin) error {
	shown := ""
	for {
		attempt, cancel := context.WithTimeout(ctx, access.AdminTimeout)
		err := admin.Client.Grow(attempt, c.Account, c.Name, c.Partition, c.Slot)
		cancel()
		if !errors.Is(err, metadata.ErrPreparing) {
			return err
		}
		if progress := err.Error(); progress != shown {
			fmt.Fprintln(g.Stderr, cli.Plain(progress))
			shown = progress
		}
	}
}

// deletedLine is a deleted queue. RestorableUntil is nil if it cannot be restored.
type deletedLine struct {
	Name            string     `json:"name"`
	ID              uint64     `json:"id,omitempty"`
	Deleted         *time.Time `json:"deleted,omitempty"`
	RestorableUntil *time.Time `json:"restorable_until,omitempty"`
}

type restoreCommand struct {
	Name              string `arg:"" help:"Name of the queue."`
	ID                uint64 `help:"ID of the queue, if several queues with this name were deleted. chasqui queue ls --deleted lists them. Default: the most recently deleted." placeholder:"ID"`
	access.AdminFlags `embed:""`
}

// Help is shown by chasqui queue restore --help.
func (*restoreCommand) Help() string {
	return `The queue is restored with its attributes, tags and messages, except for messages whose retention period has
ended. If a queue with the same name was created in the meantime, delete it first, and then restore with --id.

The queue also lacks the messages of a slot whose clock was over an hour ahead of the metadata hosts at the end of the
restore window.

If a frontend dies during a restore, a purge or a delete, some partitions may be left unchanged. After such a restore,
change any attribute of the queue, or its unused partitions are dropped later. After such a purge, repeat the purge a
minute later. After such a delete, clients can use these partitions for a few more seconds, and their messages stay
until they expire.

Examples:

    chasqui queue restore orders
    chasqui queue restore orders --id 17 --metadata 10.0.0.1:9351,10.0.0.2:9351,10.0.0.3:9351`
}

// Run restores a queue.
func (c *restoreCommand) Run(g *cli.Global, q *Command) error {
	return c.Ask(g, func(ctx context.Context, admin *access.Admin) error {
		record, err := admin.Client.RestoreQueue(ctx, c.Account, c.Name, c.ID)
		switch {
		case errors.Is(err, metadata.ErrNameTaken):
			return c.explainNameTaken(ctx, admin, err)
		case errors.Is(err, metadata.ErrNotRestorable):
			return fmt.Errorf("%w; chasqui queue ls --deleted shows what can be restored", err)
		case err != nil:
			return err
		}
		if err := admin.Tell(func(c *partitions.Client) error { return c.Configure(ctx, record) }); err != nil {
			return fmt.Errorf("queue %s is restored, but not all its partitions could be told: unless they are notified, they "+
				"drop their messages when the restore window ends. To notify them, change any attribute (chasqui queue set %s): %w",
				c.Name, c.Name, err)
		}
		line := deletedLine{Name: record.Name, ID: record.ID}
		return g.Say(q.Output, line, fmt.Sprintf("restored %s, id %d", record.Name, record.ID))
	})
}

// explainNameTaken advises deleting the existing queue only if that would make room for a deleted one.
func (c *restoreCommand) explainNameTaken(ctx context.Context, admin *access.Admin, taken error) error {
	deleted, err := admin.Client.RestorableQueues(ctx, c.Account, c.Name)
	if err != nil {
		return errors.Join(taken, err)
	}
	for _, q := range slices.Backward(deleted) { // the most recently deleted first
		if q.Name == c.Name && (c.ID == 0 || q.ID == c.ID) {
			// Without --id, the next restore would bring back the other queue, which is then the most recently deleted.
			return fmt.Errorf("queue %s cannot be restored while another queue has its name: move the messages of the "+
				"other queue (chasqui msg move), delete it, and run chasqui queue restore %[1]s --id %d: %w", c.Name, q.ID, taken)
		}
	}
	withID := ""
	if c.ID != 0 {
		withID = fmt.Sprintf("with id %d ", c.ID)
	}
	return fmt.Errorf("nothing to restore for %s: a queue of this name exists, and no deleted one %scan be restored. "+
		"Purged messages come back only from a backup; chasqui queue ls --deleted shows what can be restored", c.Name, withID)
}
