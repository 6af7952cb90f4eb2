package hosts

import (
	"context"
	"fmt"
	"strings"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

type cellGrowCommand struct {
	ID                  string        `arg:"" help:"Name of the cell. In a cluster with a single cell, it is cell-1."`
	Slots               uint16        `help:"New total number of slots, up to 64. Slots cannot be removed." required:"" placeholder:"24"`
	Wait                time.Duration `help:"How long to wait until queues can use the new slots. After that, the cell creates them in the background. Run the command again to keep waiting." default:"5m"`
	access.AdminCommand `embed:""`
}

// Help is shown by chasqui cell grow --help.
func (*cellGrowCommand) Help() string {
	return `Clients can use the queues while the cell grows. New queues go to the new slots, because those have the fewest
partitions. Partitions also migrate there from busy or crowded slots. Leaderless queues stay where they are.

The new slots wait until three backend hosts are reachable, or all of them if there are fewer. They also wait if, with
some hosts down, most of their replicas would be in one data center.

Example: use 12 backend hosts, each of which leads two slots.

    chasqui cell grow cell-1 --slots 24`
}

// Run gives a cell more slots.
func (c *cellGrowCommand) Run(g *cli.Global) error {
	return c.Administrate(g, func(ctx context.Context, admin *access.Admin) error {
		asked, cancel := context.WithTimeout(ctx, access.AdminTimeout)
		defer cancel()
		if _, err := findCell(asked, admin, c.ID); err != nil {
			return err
		}
		if err := admin.Client.ChangeCell(asked, catalog.CellChange{ID: c.ID, TotalSlots: c.Slots}); err != nil {
			return err
		}
		return c.await(ctx, g, admin)
	})
}

// await waits until queues can use all slots.
func (c *cellGrowCommand) await(ctx context.Context, g *cli.Global, admin *access.Admin) error {
	ctx, cancel := context.WithTimeout(ctx, c.Wait)
	defer cancel()
	waits := "no metadata host has responded"
	for used := -1; ; {
		cell, err := findCell(ctx, admin, c.ID)
		if err == nil {
			has := len(cell.UsableSlots())
			if has >= int(c.Slots) {
				return g.Say(c.Output, map[string]any{"cell": c.ID, "slots": has},
					fmt.Sprintf("%s has %s", c.ID, cli.Count(has, "slot")))
			}
			if has != used && c.Output == "table" {
				if _, err := fmt.Fprintf(g.Stderr, "%s has %d of %d slots\n", c.ID, has, c.Slots); err != nil {
					return err
				}
			}
			used = has
			if status, err := admin.Client.Managers(&cell.Cell).Status(ctx); err == nil {
				waits = strings.Join(status.Placement, "; ")
			}
		}
		if node.Wait(ctx, admin.Host.Clock, access.LookEvery) != nil {
			return cli.Unavailable("%s does not have all %d slots yet: %s", c.ID, c.Slots, waits)
		}
	}
}
