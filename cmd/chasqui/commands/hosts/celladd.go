package hosts

import (
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/replicas"
	"chasqui/node/rpc"
	"chasqui/node/secure"
)

type cellAddCommand struct {
	ID                  string        `arg:"" help:"Name of the new cell. It cannot be changed later."`
	Hosts               []string      `arg:"" help:"Network names of the cell's first three machines."`
	Valid               time.Duration `help:"How long the tokens are valid, up to 24h." default:"1h"`
	access.AdminCommand `embed:""`
}

// Help is shown by chasqui cell add --help.
func (*cellAddCommand) Help() string {
	return `The machines run all roles, like the first three machines of the cluster. They manage the cell, which starts
to get queues once all three are running. Add the flags that your other machines use, such as --certificate. To add
more machines to the cell, start them with the same --cell, and with a token from "chasqui host invite NAME --role
all".

If a token is lost or has expired, run the command again. Machines that have already joined need no token, and earlier
tokens stay valid.

Example:

    chasqui cell add cell-2 d.example e.example f.example`
}

const (
	// Founders is how many hosts "chasqui serve" names in --hosts and in --cell.
	Founders = 3
	// usualPort is the default port in --cluster of "chasqui serve".
	usualPort = "9350"
)

// plainName matches the names that --cell can have, and that a shell takes as they are.
var plainName = regexp.MustCompile(`^[A-Za-z0-9_+.@-]+$`)

// IsPlainName reports whether a cell or a machine can have a name.
func IsPlainName(name string) bool {
	return len(name) <= catalog.HostIDBytesMax && plainName.MatchString(name)
}

// cellHost is how one machine of a new cell starts.
type cellHost struct {
	Host    string `json:"host"`
	Command string `json:"command"`
	// Joined is true if the machine has a key already. Its command then has no token.
	Joined bool `json:"joined,omitempty"`
}

// Run invites the machines and prints their commands.
func (c *cellAddCommand) Run(g *cli.Global) error {
	if len(c.Hosts) != Founders || len(slices.Compact(slices.Sorted(slices.Values(c.Hosts)))) != Founders {
		return cli.Misused("specify the first three machines of the cell")
	}
	for _, name := range append([]string{c.ID}, c.Hosts...) {
		if !IsPlainName(name) {
			return cli.Misused("%q: a name must consist of 1 to %d letters, digits and _+.@-", name, catalog.HostIDBytesMax)
		}
	}
	return c.Administrate(g, func(ctx context.Context, admin *access.Admin) error {
		lines, err := c.add(ctx, admin)
		if err != nil {
			return err
		}
		text := ""
		for _, line := range lines {
			text += "On " + line.Host
			if line.Joined {
				text += ", which has already joined"
			}
			text += ":\n\n    " + line.Command + "\n\n"
		}
		return g.Say(c.Output, lines, strings.TrimSpace(text))
	})
}

// add invites the machines that have no key yet.
func (c *cellAddCommand) add(ctx context.Context, admin *access.Admin) ([]cellHost, error) {
	port, err := portOf(admin)
	if err != nil {
		return nil, err
	}
	status, err := admin.Client.Status(ctx)
	if err != nil {
		return nil, err
	}
	keys, err := admin.Client.HostKeys(ctx)
	if err != nil {
		return nil, err
	}
	if err := c.check(ctx, admin, status, keys, port); err != nil {
		return nil, err
	}
	var lines []cellHost
	for _, name := range c.Hosts {
		line := cellHost{Host: name, Command: c.command(admin, port)}
		var keeps [][]byte
		switch at := slices.IndexFunc(keys.Keys, func(k *catalog.HostKey) bool { return k.ID == name }); {
		case at < 0:
		case keys.Keys[at].Fingerprint != "":
			line.Joined = true
		default: // the token of an earlier attempt may be on its way, or lost
			keeps = append(keeps, keys.Keys[at].Secret)
		}
		if !line.Joined {
			peer := rpc.Peer{Role: secure.ManagerRoles, ID: name}
			token, err := invite(ctx, admin, peer, net.JoinHostPort(name, port), c.Valid, keeps...)
			if err != nil {
				return nil, err
			}
			line.Command += " --join " + token
		}
		lines = append(lines, line)
	}
	return lines, nil
}

// check returns why the cell could not begin, or why a machine could not be invited. The catalog would refuse a cell
// only when its machines run.
func (c *cellAddCommand) check(ctx context.Context, admin *access.Admin, status *metadata.Status,
	keys *metadata.HostKeys, port string) error {
	cells, err := admin.Client.Cells(ctx)
	if err != nil {
		return err
	}
	manages := func(cell *catalog.Cell, name string) bool {
		return cell.State != catalog.CellRemoved && hasManager(cell, name)
	}
	at := slices.IndexFunc(cells, func(cell catalog.Cell) bool { return cell.ID == c.ID })
	switch {
	case c.ID == catalog.FirstCell ||
		at >= 0 && slices.ContainsFunc(c.Hosts, func(name string) bool { return !manages(&cells[at], name) }):
		return fmt.Errorf("the cell name %s is or was in use: choose another name", c.ID)
	case at < 0 && len(cells) >= catalog.CellsMax:
		return fmt.Errorf("the limit of %d cells is reached, including removed cells", catalog.CellsMax)
	case slices.ContainsFunc(status.Members, func(m metadata.MemberStatus) bool { return len(m.Shards) > 0 }):
		return errors.New("a cluster with --shards can have only one cell")
	case singleMachine(status, keys) != nil:
		return errors.New("the cluster has only one machine: first grow it to three (chasqui host invite --help)")
	case len(admin.Metadata) < Founders:
		return cli.Unavailable("only %d metadata hosts are known, but new machines need %d: first replace a lost metadata "+
			"host (chasqui host invite --help)", len(admin.Metadata), Founders)
	}
	for _, name := range c.Hosts {
		if at < 0 && (isRegistered(status, name) || status.IsMetadataHost(name) ||
			slices.ContainsFunc(cells, func(cell catalog.Cell) bool { return manages(&cell, name) })) {
			return fmt.Errorf("%s belongs to another cell: choose another machine, or first run chasqui host remove %[1]s", name)
		}
		// A manager of a removed cell keeps its key until it is revoked, and its data folder is of no use in another cell.
		leftOver := at < 0 && lastRole(keys.Former, name) == "" &&
			slices.ContainsFunc(cells, func(cell catalog.Cell) bool { return hasManager(&cell, name) })
		for _, k := range keys.Keys {
			switch {
			case k.ID != name && k.Address == net.JoinHostPort(name, port):
				return fmt.Errorf("%s has the address %s", k.ID, k.Address)
			case k.ID == name && k.Fingerprint != "" && (k.Role != secure.ManagerRoles || leftOver):
				return fmt.Errorf("%s is already in the cluster, but not as a manager of %s: first run chasqui host revoke %[1]s",
					name, c.ID)
			}
		}
	}
	return nil
}

func hasManager(cell *catalog.Cell, id string) bool {
	return slices.ContainsFunc(cell.Managers, func(m replicas.Member) bool { return m.ID == id })
}

// command returns how a machine of the cell starts, without its token.
func (c *cellAddCommand) command(admin *access.Admin, port string) string {
	var founders []string
	for _, address := range admin.Metadata[:Founders] {
		name, _, _ := net.SplitHostPort(address) // which has a port, as the first one does
		founders = append(founders, name)
	}
	hosts := strings.Join(founders, ",")
	if port != usualPort {
		hosts += " --cluster :" + port
	}
	return fmt.Sprintf("chasqui serve --data /var/lib/chasqui --hosts %s --cell %s=%s", hosts, c.ID,
		strings.Join(c.Hosts, ","))
}
