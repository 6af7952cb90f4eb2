package main

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/accounts"
	"chasqui/frontend/seal"
	"chasqui/node"
	"chasqui/node/identity"
	"chasqui/node/localcluster"
)

// keyringFile is the keyring's name in the data folder of dev and up.
const keyringFile = identity.KeyringName

// loadKeyring reads the keyring of a frontend.
func loadKeyring(g *cli.Global, file string) (*seal.Keyring, error) {
	keyring, err := accounts.ReadKeyring(g, file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, cli.Misconfigured("--keyring %s: there is no such file; copy it from another frontend, or make the "+
			"first one with \"chasqui keyring create\": %w", file, err)
	}
	if errors.Is(err, fs.ErrPermission) {
		return nil, cli.Misconfigured("--keyring: %w", err)
	}
	return keyring, err
}

// provideKeyring returns the keyring in the data folder of dev or up, and makes it at the first start. previous
// describes the system as it was; nil if there was none.
func provideKeyring(host node.Host, previous *localcluster.File, data string) (*seal.Keyring, error) {
	keyring, err := seal.Load(host.Disk, keyringFile)
	if !errors.Is(err, fs.ErrNotExist) {
		return keyring, err
	}
	if previous != nil && previous.Keyring {
		return nil, fmt.Errorf("%s: %w", missingKeyring(data), err)
	}
	return makeKeyring(host, keyringFile)
}

// missingKeyring says what to do if a data folder has lost its keyring.
func missingKeyring(data string) string {
	return fmt.Sprintf("the keyring %s is missing, without which no access key works and no message can be "+
		"read: put it back. If it is lost, make another with \"chasqui keyring create %[1]s\"; \"chasqui "+
		"keyring renew --help\" says what comes then",
		filepath.Join(data, keyringFile))
}

func makeKeyring(host node.Host, name string) (*seal.Keyring, error) {
	keyring, err := seal.NewKeyring(host.Random)
	if err != nil {
		return nil, err
	}
	return keyring, keyring.Save(host.Disk, name)
}

// keyringCommand are the commands about keyrings.
type keyringCommand struct {
	Create keyringCreateCommand `cmd:"" help:"Make a keyring with a new key."`

	accounts.KeyringCommands `embed:""`
}

// Help is shown by chasqui keyring --help.
func (*keyringCommand) Help() string {
	return `Frontends encrypt messages and the secrets of access keys with a keyring before other hosts store them. All frontends of a
cluster have the same one, and no other host needs it. Keep a copy in a safe place: without it all messages are lost, and
all access keys must be created again. "chasqui dev" and "chasqui up" make their own.

Example:

    chasqui keyring create /etc/chasqui/keyring
    chasqui frontend --id frontend-1 --keyring /etc/chasqui/keyring --metadata 10.0.0.1:9351`
}

type keyringCreateCommand struct {
	File string `arg:"" help:"File to make. Only this user can read it." type:"path"`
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
	keyring, err := seal.NewKeyring(host.Random)
	if err == nil {
		err = keyring.SaveNew(host.Disk, filepath.Base(c.File))
	}
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(g.Stdout, "made %s; copy it to every frontend, and to a safe place\n", c.File)
	return err
}
