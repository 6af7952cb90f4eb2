package hosts

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/metadata"
	"chasqui/node"
)

type mayStopCommand struct {
	ID                  string        `arg:"" help:"The --id of the host that you want to stop."`
	Wait                time.Duration `help:"How long to wait until the host may stop. Default: check only once."`
	access.AdminCommand `embed:""`
}

// Help is shown by chasqui host may-stop --help.
func (*mayStopCommand) Help() string {
	return `The exit code is 0 if the cluster stays available without the host, and 4 if queues or the catalog would
become unavailable. The command changes nothing. Use it before each stop in a rolling restart: a host may be ready, but
still be needed because another host is down or catching up.

Examples:

    chasqui host may-stop backend-2
    chasqui host may-stop backend-2 --wait 10m && ssh backend-2 systemctl restart chasqui@backend`
}

// Run says whether a host may stop.
func (c *mayStopCommand) Run(g *cli.Global) error {
	return c.Administrate(g, func(ctx context.Context, admin *access.Admin) error {
		for end := admin.Host.Clock.Now().Add(c.Wait); ; {
			obstacle, err := c.obstacle(ctx, admin)
			switch {
			case err == nil && obstacle == "":
				answer := map[string]any{"host": c.ID, "may_stop": true}
				return g.Say(c.Output, answer, c.ID+" may stop")
			case err != nil && !errors.Is(err, metadata.ErrUnavailable):
				return err
			case admin.Host.Clock.Now().Before(end):
				if err := node.Wait(ctx, admin.Host.Clock, access.LookEvery); err != nil {
					return err
				}
			case err != nil:
				return err
			default:
				return cli.Unavailable("%s must not stop now: %s", c.ID, obstacle)
			}
		}
	})
}

// obstacle returns what would stand still without the host, or "".
func (c *mayStopCommand) obstacle(ctx context.Context, admin *access.Admin) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, access.AdminTimeout)
	defer cancel()
	status, err := admin.Client.Status(ctx)
	if err != nil {
		return "", err
	}
	if obstacle, err := unknownStore(ctx, admin, status, c.ID); err != nil || obstacle != "" {
		return obstacle, err
	}
	if !isKnown(status, c.ID) {
		return "", cli.NotFound("the metadata hosts know of no host %s%s", c.ID, hintAtBackend(status, c.ID))
	}
	if hasOnlyCopy(status, c.ID) {
		return onlyCopy, nil
	}
	return status.StopObstacle(c.ID), nil
}

// isKnown reports whether a host is in a status, in any role.
func isKnown(status *metadata.Status, id string) bool {
	isMember := func(m metadata.MemberStatus) bool { return m.ID == id }
	manages := func(cell metadata.CellStatus) bool { return slices.ContainsFunc(cell.Members, isMember) }
	return slices.ContainsFunc(status.Members, isMember) || slices.ContainsFunc(status.Cells, manages) ||
		isRegistered(status, id) ||
		slices.ContainsFunc(status.Edge, func(e metadata.EdgeView) bool { return e.ID == id })
}

type giveUpCommand struct {
	IDs                 []string `arg:"" name:"id" help:"The --id of each permanently lost backend host."`
	AcceptLoss          string   `help:"Confirm the data loss by listing the hosts again, separated by commas." placeholder:"ID,ID"`
	access.AdminCommand `embed:""`
}

// Help is shown by chasqui host give-up --help.
func (*giveUpCommand) Help() string {
	return `Use this command only if a majority of the replicas of some slots are permanently lost. These slots continue
with their remaining replicas. Acknowledged messages that those replicas do not have are lost, and messages whose
deletion they have missed are delivered again.

Without --accept-loss, the command only shows what would be lost. It refuses to run if the cluster can continue without
data loss.

The slots never use the data of these hosts again, but it stays on their disks. If you recover one of the hosts later,
"chasqui export" can read its messages.

If a remaining host has missed an election, even entries below LAST ENTRY may be lost. Entries that were never
committed then take their place.

The command fails while the clock of the last remaining host is more than 30 seconds ahead of most others, because
that clock alone will decide when messages expire.

If several replicas are left, such as two of five, the slot keeps them all, and continues from the most recent.

If the lost entries include the migration of a partition into the slot, that partition is empty afterwards. The slot
that it came from still has the messages if it has also lost its own record of the migration. That slot keeps them for
a day after this command, but does not deliver them. To get them, stop one of its hosts, and run "chasqui export".

A follower on a full disk falls behind if its queues outgrow its reserved space. Each election then uses up some of
the remaining space, and the host pauses when none is left. To catch up, the follower deletes messages that its leader
has already removed. If both other replicas are lost before it has caught up, this command recovers less than the
follower once had.

Examples:

    chasqui host give-up backend-1 backend-2
    chasqui host give-up backend-1 backend-2 --accept-loss backend-1,backend-2`
}

// Run gives hosts up, or says what that would mean.
func (c *giveUpCommand) Run(g *cli.Global) error {
	names := strings.Join(c.IDs, ",")
	if c.AcceptLoss != "" && c.AcceptLoss != names {
		return cli.Misused("--accept-loss %s: must match the list of hosts: %s", c.AcceptLoss, names)
	}
	return c.Ask(g, func(ctx context.Context, admin *access.Admin) error {
		answer, err := c.ask(ctx, admin)
		if err != nil {
			return err
		}
		if answer.Refusal != "" {
			return errors.New(answer.Refusal)
		}
		header := []string{"SLOT", "PARTITIONS", "SURVIVORS", "LAST ENTRY", "CERTAINLY LOST", "OTHERS LAST HEARD"}
		if err := cli.Show(g.Stdout, c.Output, map[string]any{"given_up": c.AcceptLoss != "", "slots": answer.Slots}, header,
			remnantRows(answer.Slots)); err != nil {
			return err
		}
		if c.AcceptLoss == "" {
			return cli.Misused("nothing has changed. Anything that %s acknowledged and that the surviving replicas do not "+
				"have would be lost permanently. To accept this, add --accept-loss %s", names, names)
		}
		_, err = fmt.Fprintf(g.Stderr, "%s: given up. The slots will be available in a few seconds; see chasqui status\n"+
			"Add new hosts now. Then remove the lost hosts, to revoke their keys and reassign their other work:\n"+
			"  chasqui host remove %s\n", names, strings.Join(c.IDs, "\n  chasqui host remove "))
		return err
	})
}

// ask asks the managers of the hosts' cell. If an earlier attempt has removed all hosts, no status says which cell that
// is, and the other cells refuse.
func (c *giveUpCommand) ask(ctx context.Context, admin *access.Admin) (answer metadata.GiveUpResponse, err error) {
	var roles hostRoles
	for _, id := range c.IDs {
		if roles, err = rolesOf(ctx, admin, id); err != nil {
			return answer, err
		}
		if roles.registered {
			roles.managers = []*metadata.Client{roles.manager}
			break
		}
	}
	for _, manager := range roles.managers {
		if answer, err = manager.GiveUp(ctx, c.IDs, c.AcceptLoss != ""); err != nil || answer.Refusal == "" {
			break
		}
	}
	return answer, err
}

func remnantRows(lost []metadata.SurvivingSlot) (rows [][]string) {
	for _, r := range lost {
		ahead, heard := "unknown", "unknown"
		if !r.LastHeard.IsZero() {
			ahead, heard = fmt.Sprintf("%d entries", r.LostEntries), r.LastHeard.Format(time.RFC3339)
		}
		keeps := strings.Join(append([]string{r.Survivor}, r.OtherSurvivors...), ",")
		if r.Gap != "" {
			ahead += "; " + r.Gap
		}
		rows = append(rows, []string{strconv.Itoa(int(r.Slot)), strconv.Itoa(r.Partitions), keeps,
			strconv.FormatUint(r.LastIndex, 10), ahead, heard})
	}
	return rows
}
