package hosts

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

// CellCommand are the commands about cells.
type CellCommand struct {
	Ls       cellListCommand     `cmd:"" help:"List cells, with their utilization and contents."`
	Grow     cellGrowCommand     `cmd:"" help:"Add slots to a cell, so that it can use more backend hosts."`
	Add      cellAddCommand      `cmd:"" help:"Print the chasqui serve commands that start a new cell on three machines."`
	Evacuate cellEvacuateCommand `cmd:"" help:"Migrate all partitions to other cells, and wait until that has finished."`
	Open     cellOpenCommand     `cmd:"" help:"Stop the evacuation of a cell, or let a closed cell accept new queues again."`
	Remove   cellRemoveCommand   `cmd:"" help:"Remove an evacuated cell."`
}

// Help is shown by chasqui cell --help.
func (*CellCommand) Help() string {
	return `A cell is a group of backend hosts with its own managers. New queues go to the open cell with the fewest
partitions per slot. A cell closes at 75 % utilization, and gets no new queues until it is back down to 60 %.

Example: take a cell out of service without downtime for its queues.

    chasqui cell evacuate cell-2
    chasqui cell remove cell-2`
}

type cellListCommand struct {
	access.AdminCommand `embed:""`
}

// Help is shown by chasqui cell ls --help.
func (*cellListCommand) Help() string {
	return `USED is the utilization of the busiest resource: the memory, disk space or CPU of one host, or the time that
disks take to write.

Example:

    chasqui cell ls`
}

// cellLine is a cell in a list.
type cellLine struct {
	ID         string `json:"id"`
	State      string `json:"state"`
	Slots      []int  `json:"slots"` // the first and the last, of each run if there are gaps
	Partitions int    `json:"partitions"`
	Hosts      int    `json:"backend_hosts"`
	Alive      int    `json:"backend_hosts_alive"`
	Used       int    `json:"used_percent"`
	MostUsed   string `json:"most_used_resource,omitempty"`
}

// Run lists the cells.
func (c *cellListCommand) Run(g *cli.Global) error {
	return c.Ask(g, func(ctx context.Context, admin *access.Admin) error {
		status, err := admin.Client.Status(ctx)
		if err != nil {
			return err
		}
		lines, rows := []cellLine{}, [][]string{}
		for _, cell := range cellsOf(status) {
			line := cellLine{
				ID: cell.ID, State: cell.State.String(), Slots: runsOf(cell.SlotNumbers()),
				Partitions: cell.Partitions, Hosts: cell.Hosts, Alive: cell.Alive,
				Used: cell.Utilization.Percent, MostUsed: cell.Utilization.Resource,
			}
			lines = append(lines, line)
			rows = append(rows, []string{
				line.ID, line.State, describeRuns(line.Slots), strconv.Itoa(line.Partitions),
				fmt.Sprintf("%d of %d", line.Alive, line.Hosts), fmt.Sprintf("%d%%", line.Used), line.MostUsed,
			})
		}
		return cli.Show(g.Stdout, c.Output, lines, []string{"CELL", "STATE", "SLOTS", "PARTITIONS",
			"HOSTS UP", "USED", "MOST USED"}, rows)
	})
}

// runsOf returns the first and the last number of each run.
func runsOf(numbers []uint16) (ends []int) {
	for i, number := range numbers {
		if i == 0 || number != numbers[i-1]+1 {
			ends = append(ends, int(number), int(number))
		}
		ends[len(ends)-1] = int(number)
	}
	return ends
}

func describeRuns(ends []int) string {
	var runs []string
	for i := 0; i < len(ends); i += 2 {
		run := strconv.Itoa(ends[i])
		if ends[i+1] > ends[i] {
			run += fmt.Sprintf(" to %d", ends[i+1])
		}
		runs = append(runs, run)
	}
	return strings.Join(runs, ", ")
}

// cellsOf returns the cells in a status. If there is only one, the status does not name it.
func cellsOf(status *metadata.Status) []metadata.CellStatus {
	if len(status.Cells) > 0 || len(status.Slots) == 0 {
		return status.Cells
	}
	only := metadata.CellStatus{CellView: metadata.CellView{Cell: catalog.Cell{ID: catalog.FirstCell,
		InitialSlots: uint16(len(status.Slots)), Bootstrapped: true}}}
	for _, slot := range status.Slots {
		only.Partitions += slot.Partitions
	}
	for i := range status.Backends {
		if b := &status.Backends[i]; b.Registration == metadata.RegistrationAccepted {
			only.Hosts++
			if b.Alive {
				only.Alive++
			}
		}
	}
	return []metadata.CellStatus{only}
}

// decideOn changes the state of a cell, whatever it is at present.
func decideOn(ctx context.Context, a *access.Admin, id string, to catalog.CellState, force bool) error {
	ctx, cancel := context.WithTimeout(ctx, access.AdminTimeout)
	defer cancel()
	cell, err := findCell(ctx, a, id)
	if err != nil {
		return err
	}
	return a.Client.ChangeCell(ctx, catalog.CellChange{ID: id, From: cell.State, To: to, Force: force})
}

func findCell(ctx context.Context, a *access.Admin, id string) (*metadata.CellStatus, error) {
	status, err := a.Client.Status(ctx)
	if err != nil {
		return nil, err
	}
	return cellIn(status, id)
}

func cellIn(status *metadata.Status, id string) (*metadata.CellStatus, error) {
	cells := cellsOf(status)
	at := slices.IndexFunc(cells, func(c metadata.CellStatus) bool { return c.ID == id })
	if at < 0 {
		return nil, cli.NotFound("there is no cell %s: chasqui cell ls lists all cells", id)
	}
	return &cells[at], nil
}

// SlotsOf returns the numbers of a cell's slots.
func SlotsOf(ctx context.Context, a *access.Admin, id string) (numbers []uint16, err error) {
	cell, err := findCell(ctx, a, id)
	if err != nil {
		return nil, err
	}
	return cell.UsableSlots(), nil
}

type cellEvacuateCommand struct {
	ID                  string        `arg:"" help:"Name of the cell."`
	Wait                time.Duration `help:"How long to wait. After that, the evacuation continues in the background. Run the command again to keep waiting." default:"24h"`
	access.AdminCommand `embed:""`
}

// Help is shown by chasqui cell evacuate --help.
func (*cellEvacuateCommand) Help() string {
	return `Clients can use the queues during the evacuation. Each partition is briefly unavailable, usually for less than
100 ms. If the metadata hosts fail at that moment, the partition stays unavailable until they are back.

Examples:

    chasqui cell evacuate cell-2
    chasqui cell open cell-2          # keep the cell after all. Migrated partitions do not return`
}

// Run evacuates a cell.
func (c *cellEvacuateCommand) Run(g *cli.Global) error {
	return c.Administrate(g, func(ctx context.Context, admin *access.Admin) error {
		if err := decideOn(ctx, admin, c.ID, catalog.CellEvacuating, false); err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, c.Wait)
		defer cancel()
		for left := -1; ; {
			status, err := admin.Client.Status(ctx)
			if err == nil {
				at := slices.IndexFunc(status.Cells, func(cell metadata.CellStatus) bool { return cell.ID == c.ID })
				switch {
				case at < 0 || status.Cells[at].State != catalog.CellEvacuating:
					return fmt.Errorf("%s is no longer being evacuated: another operator has opened or removed it", c.ID)
				case status.Cells[at].Partitions == 0:
					return c.done(g, status.Cells[at].Deleted)
				case status.Cells[at].Partitions != left && c.Output == "table":
					left = status.Cells[at].Partitions
					if _, err := fmt.Fprintf(g.Stderr, "%s still has %s\n", c.ID, cli.Count(left, "partition")); err != nil {
						return err
					}
				}
			}
			if node.Wait(ctx, admin.Host.Clock, access.LookEvery) != nil {
				return cli.Unavailable("%s still has partitions; chasqui status shows what they are waiting for", c.ID)
			}
		}
	})
}

func (c *cellEvacuateCommand) done(g *cli.Global, deleted int) error {
	text := fmt.Sprintf("%s is evacuated. Next: chasqui cell remove %s", c.ID, c.ID)
	if deleted > 0 {
		text += fmt.Sprintf("\n%d deleted queues can still be restored while the cell is running", deleted)
	}
	return g.Say(c.Output, map[string]any{"cell": c.ID, "evacuated": true, "deleted_queues": deleted}, text)
}

type cellOpenCommand struct {
	ID                  string `arg:"" help:"Name of the cell."`
	access.AdminCommand `embed:""`
}

// Help is shown by chasqui cell open --help.
func (*cellOpenCommand) Help() string {
	return `If the cell's utilization is still 75 % or more, it closes again after a minute, provided that another cell is
open.

Example:

    chasqui cell open cell-2`
}

// Run opens a cell.
func (c *cellOpenCommand) Run(g *cli.Global) error {
	return c.Administrate(g, func(ctx context.Context, admin *access.Admin) error {
		if err := decideOn(ctx, admin, c.ID, catalog.CellOpen, false); err != nil {
			return err
		}
		return g.Say(c.Output, map[string]any{"cell": c.ID, "state": "open"}, c.ID+" is open")
	})
}

type cellRemoveCommand struct {
	ID                  string `arg:"" help:"Name of the cell."`
	LoseDeleted         bool   `help:"Remove the cell even if it has deleted queues that could still be restored. Those queues are lost."`
	AcceptLoss          string `help:"Remove a cell whose machines are all permanently lost, and lose its messages. Pass the name of the cell to confirm." placeholder:"CELL"`
	access.AdminCommand `embed:""`
}

// Help is shown by chasqui cell remove --help.
func (*cellRemoveCommand) Help() string {
	return `Evacuate the cell first. If all its machines are permanently lost, use --accept-loss instead. You then lose
all messages in the cell, its deleted queues and its usage records. Its queues continue in other cells with the same
settings, but empty.

With --accept-loss, the command first lists the queues that also have partitions in other cells. Drain and delete
those. Such a deletion takes effect, but returns 503, because the lost partitions cannot confirm it.

The cell's name and slots are never reused. Later usage reports do not include the cell, so first save each month that
you have not billed yet:

    chasqui usage --month 2026-11 --cell cell-2 > 2026-11-cell-2.json
    chasqui usage --now --cell cell-2 > 2026-12-cell-2.json

Examples:

    chasqui cell remove cell-2
    chasqui cell remove cell-2 --accept-loss cell-2      # its machines are lost`
}

// Run removes a cell.
func (c *cellRemoveCommand) Run(g *cli.Global) error {
	if c.AcceptLoss != "" && c.AcceptLoss != c.ID {
		return cli.Misused("--accept-loss %s: must match the name of the cell: %s", c.AcceptLoss, c.ID)
	}
	return c.Administrate(g, func(ctx context.Context, admin *access.Admin) error {
		if c.AcceptLoss != "" {
			return c.lose(ctx, g, admin)
		}
		if err := decideOn(ctx, admin, c.ID, catalog.CellRemoved, c.LoseDeleted); err != nil {
			return err
		}
		stop := "stop its backend hosts and managers"
		if c.ID == catalog.FirstCell {
			stop = "stop its backend hosts, but keep the metadata hosts running"
		}
		return g.Say(c.Output, map[string]any{"cell": c.ID, "state": "removed"},
			c.ID+" is removed; "+stop+". Then revoke each stopped host's access: chasqui host remove NAME")
	})
}

// lostAfter is how long the managers of a cell must have been silent before it is given up.
const lostAfter = 30 * time.Second

// lose removes a cell whose machines are lost.
func (c *cellRemoveCommand) lose(ctx context.Context, g *cli.Global, admin *access.Admin) error {
	status, err := admin.Client.Status(ctx)
	if err != nil {
		return err
	}
	cell, err := cellIn(status, c.ID)
	from := catalog.CellEvacuating
	switch {
	case err != nil:
		return err
	case cell.State == catalog.CellRemoved: // by an earlier attempt, which got no answer
	case cell.ID == catalog.FirstCell || silence(status, cell, admin.Host.Clock.Now()) < lostAfter:
		return fmt.Errorf("%s is not considered lost until its managers have been unreachable for %v", c.ID, lostAfter)
	default:
		from = cell.State
	}
	change := catalog.CellChange{ID: c.ID, From: from, To: catalog.CellRemoved, Lost: true}
	if err := admin.Client.ChangeCell(ctx, change); err != nil {
		return err
	}
	return g.Say(c.Output, map[string]any{"cell": c.ID, "state": "removed", "lost": true},
		c.ID+" is removed. Its queues are available again in other cells, but empty. "+
			"Revoke the access of each of its machines: chasqui host remove NAME")
}

// silence returns for how long the metadata host that has described a cell has waited for word of its managers.
func silence(status *metadata.Status, cell *metadata.CellStatus, now time.Time) time.Duration {
	if cell.AgeMs >= 0 {
		return time.Duration(cell.AgeMs) * time.Millisecond
	}
	for i := range status.Members { // there was none since its start
		if m := &status.Members[i]; m.ID == status.AnsweredBy {
			return now.Sub(time.UnixMilli(m.StartedMs))
		}
	}
	return 0
}
