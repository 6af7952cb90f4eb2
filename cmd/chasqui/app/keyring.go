package app

import (
	"fmt"
	"path/filepath"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands"
	"chasqui/cmd/chasqui/commands/accounts"
	"chasqui/frontend/encryption"
	"chasqui/node/identity"
)

// keyringFile is the keyring's name in the data folder of dev and up.
const keyringFile = identity.KeyringName

// keyringCommand are the commands about keyrings.
type keyringCommand struct {
	Create keyringCreateCommand `cmd:"" help:"Create a keyring with a new key."`

	accounts.KeyringCommands `embed:""`

	Import commands.KeyringImportCommand `cmd:"" help:"Restore a keyring from an exported copy or a backup."`
}

// Help is shown by chasqui keyring --help.
func (*keyringCommand) Help() string {
	return `Frontends use the keyring to encrypt messages and the secrets of access keys before other hosts store them.
All frontends of a cluster share the same keyring, and no other host needs it. Without the keyring, all messages are
lost and all access keys must be recreated, so let backups carry it (set-passphrase), or export it. "chasqui serve",
"chasqui dev" and "chasqui up" create their own keyring.

Example:

    chasqui keyring create /etc/chasqui/keyring
    chasqui frontend --id frontend-1 --keyring /etc/chasqui/keyring --metadata 10.0.0.1:9351`
}

type keyringCreateCommand struct {
	File string `arg:"" help:"File to create, readable only by the current user." type:"path"`
}

// Help is shown by chasqui keyring create --help.
func (*keyringCreateCommand) Help() string {
	return `Example:

    chasqui keyring create /etc/chasqui/keyring`
}

// Run makes a keyring.
func (c *keyringCreateCommand) Run(g *cli.Global) error {
	host, err := cli.OpenHost(g, "console", filepath.Dir(c.File))
	if err != nil {
		return err
	}
	defer host.Tasks.Stop()
	keyring, err := encryption.NewKeyring(host.Random)
	if err == nil {
		err = keyring.SaveNew(host.Disk, filepath.Base(c.File))
	}
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(g.Stdout, "created %s; copy it to every frontend, and to a safe place\n", c.File)
	return err
}
