package queues

import (
	"context"
	"fmt"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

const (
	// startsMax is how often the command starts a migration.
	startsMax = 3
	// newLeaderWait is how long the metadata hosts may take to learn of a slot's new leader.
	newLeaderWait = 3 * time.Second
)

type migrateCommand struct {
	Name      string        `arg:"" help:"Name of the queue. The consumer groups of a log queue migrate with it."`
	Partition uint16        `help:"Partition number, starting at 0." default:"0"`
	To        uint16        `help:"Destination slot. chasqui status lists all slots." required:"" placeholder:"SLOT"`
	Wait      time.Duration `help:"How long to wait. After that, the migration continues in the background." default:"10m"`

	access.AdminFlags `embed:""`
}

// Help is shown by chasqui queue migrate --help.
func (*migrateCommand) Help() string {
	return `Clients can use the queue during the migration. The partition is unavailable only at the end, usually for less
than 100 ms. The cluster also migrates partitions automatically if one slot is much busier than the others.

If the slot gets a new leader, the copy starts again. An election while the partition is unavailable aborts the
migration, and this command then retries it at most twice.

Example:

    chasqui queue migrate orders --partition 3 --to 5`
}

// migrator is the part of metadata.Client that the command uses.
type migrator interface {
	GetQueue(ctx context.Context, account, name string) (*catalog.Queue, error)
	LocateQueue(ctx context.Context, account, name string, id uint64) (*metadata.QueueLocation, error)
	Migrate(ctx context.Context, account, name string, partition, to uint16, reason string) error
	CurrentTopology(ctx context.Context) (*metadata.Topology, error)
}

// Run lets a partition go to another slot, and waits until it is there.
func (c *migrateCommand) Run(g *cli.Global, q *Command) error {
	return c.Administrate(g, func(ctx context.Context, admin *access.Admin) error {
		if err := c.migrate(ctx, admin.Host.Clock, admin.Client); err != nil {
			return err
		}
		return g.Say(q.Output, map[string]any{"queue": c.Name, "partition": c.Partition, "slot": c.To},
			fmt.Sprintf("partition %d of %s is in slot %d", c.Partition, c.Name, c.To))
	})
}

// migrate starts a migration and waits for its end. It starts again if the slot has had an election: an election
// aborts a migration while the partition is frozen.
func (c *migrateCommand) migrate(ctx context.Context, clock node.Clock, client migrator) error {
	before, err := c.start(ctx, client)
	if err != nil {
		return err
	}
	waiting, cancel := context.WithTimeout(ctx, c.Wait)
	defer cancel()
	for started := 1; ; started++ {
		slot, err := c.awaitEnd(waiting, clock, client)
		if err != nil || slot == c.To {
			return err
		}
		if started == startsMax || !getsNewLeader(waiting, clock, client, before.Slot(slot)) {
			return fmt.Errorf("partition %d of %s stays in slot %d; see the logs of the metadata hosts for the reason",
				c.Partition, c.Name, slot)
		}
		if before, err = c.start(ctx, client); err != nil {
			return err
		}
	}
}

// start starts a migration, and returns the topology before it.
func (c *migrateCommand) start(ctx context.Context, client migrator) (*metadata.Topology, error) {
	ctx, cancel := context.WithTimeout(ctx, access.AdminTimeout)
	defer cancel()
	before, err := client.CurrentTopology(ctx)
	if err != nil {
		return nil, err
	}
	return before, client.Migrate(ctx, c.Account, c.Name, c.Partition, c.To, "an operator asked for it")
}

// awaitEnd returns the slot of the partition when the migration has ended.
func (c *migrateCommand) awaitEnd(ctx context.Context, clock node.Clock, client migrator) (slot uint16, err error) {
	record, err := client.GetQueue(ctx, c.Account, c.Name)
	if err != nil {
		return 0, err
	}
	for {
		where, err := client.LocateQueue(ctx, c.Account, c.Name, record.ID)
		switch {
		case err != nil:
			return 0, err
		case where.Queue == nil:
			return 0, fmt.Errorf("queue %s was deleted", c.Name)
		case where.Queue.Slots[c.Partition] == c.To || !where.Migrating:
			return where.Queue.Slots[c.Partition], nil
		}
		if node.Wait(ctx, clock, access.LookEvery) != nil {
			return 0, cli.Unavailable("partition %d of %s is still migrating; chasqui status shows the progress",
				c.Partition, c.Name)
		}
	}
}

// getsNewLeader reports whether a slot is seen in a later term within newLeaderWait. before is nil for a new slot.
func getsNewLeader(ctx context.Context, clock node.Clock, client migrator, before *metadata.SlotAssignment) bool {
	ctx, cancel := context.WithTimeout(ctx, newLeaderWait)
	defer cancel()
	for before != nil && node.Wait(ctx, clock, access.LookEvery) == nil {
		now, err := client.CurrentTopology(ctx)
		if err == nil && now.Slot(before.Slot) != nil && now.Slot(before.Slot).Term > before.Term {
			return true
		}
	}
	return false
}
