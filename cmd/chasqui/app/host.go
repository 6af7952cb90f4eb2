package app

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/hosts"
	"chasqui/node/rpc"
	"chasqui/node/secure"
)

// hostCommand are the commands about the hosts of a cluster and their keys.
type hostCommand struct {
	Key hostKeyCommand `cmd:"" help:"Create the key of a metadata host or of the first operator, and print its line for --pins."`

	hosts.Commands `embed:""`
}

// Help is shown by chasqui host --help.
func (*hostCommand) Help() string {
	return `The hosts of a cluster communicate over TLS, and authenticate each other by their keys, as in SSH. Each host
and each operator has a key, which does not expire.

The keys of the metadata hosts and of the first operator are listed in a file (--pins). All other hosts and operators
join with a token.

Example: to add a frontend, create a token for its name, role and address, and start the frontend with that token.

    chasqui host invite frontend-3 frontend 10.0.0.3:9341
    chasqui frontend --id frontend-3 --control 10.0.0.3:9341 --host-key /var/lib/chasqui/host-key --join TOKEN ...

"chasqui host revoke frontend-3" revokes its access.

"chasqui up" does all this automatically, and other commands find its keys through --data.`
}

type hostKeyCommand struct {
	File    string `arg:"" help:"Key file. If it does not exist, it is created, readable only by the current user." type:"path"`
	ID      string `arg:"" help:"The --id of the host, or the name of the operator."`
	Role    string `arg:"" help:"metadata, backend, frontend, tls, balancer or operator."`
	Address string `arg:"" optional:"" help:"RPC address of the host, exactly as it appears in the flags of the other hosts." default:"-"`
}

// Help is shown by chasqui host key --help.
func (*hostKeyCommand) Help() string {
	return `For a metadata host, use its address from --members. Operators have no address.

List all metadata hosts in --pins, because a joining host trusts a newer leader only if a majority of them name it.
Create new pins or tokens once half of the hosts in them are gone, or one of their addresses has a new key.

Examples:

    chasqui host key /var/lib/chasqui/host-key metadata-1 metadata 10.0.0.1:9351
    chasqui host key ~/.chasqui-key alice operator`
}

// Run shows the line of a key.
func (c *hostKeyCommand) Run(g *cli.Global) error {
	host, err := cli.OpenHost(g, "console", filepath.Dir(c.File))
	if err != nil {
		return err
	}
	defer host.Tasks.Stop()
	name := filepath.Base(c.File)
	key, err := secure.LoadKey(host, name)
	if errors.Is(err, fs.ErrNotExist) {
		key, err = secure.MakeKey(host, name)
	}
	if err != nil {
		return err
	}
	pin := secure.Pin{Peer: rpc.Peer{Role: c.Role, ID: c.ID}, Address: c.Address, Fingerprint: key.Fingerprint}
	if _, err := secure.ParsePins([]byte(pin.String())); err != nil {
		return err
	}
	_, err = fmt.Fprintln(g.Stdout, pin)
	return err
}
