package commands

import (
	"errors"
	"path/filepath"
	"strings"
	"syscall"

	"chasqui/backend/backup"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/accounts"
	"chasqui/frontend/encryption"
)

// KeyringImportCommand is "chasqui keyring import".
type KeyringImportCommand struct {
	Copy string `arg:"" help:"File written by chasqui keyring export. Or a backup that carries the keyring: a directory, or s3://BUCKET/PREFIX."`
	File string `arg:"" help:"Keyring file to create. It must not exist yet." type:"path"`

	accounts.PassphraseFlag `embed:""`
}

// Help is shown by chasqui keyring import --help.
func (*KeyringImportCommand) Help() string {
	return `In a destination of dated backups, the command uses the backup that a restore would use. You do not need this
command for "chasqui restore --passphrase".

Examples:

    chasqui keyring import keyring-copy /etc/chasqui/keyring --passphrase passphrase.txt
    chasqui keyring import /mnt/backups /etc/chasqui/keyring --passphrase passphrase.txt`
}

// Run makes a keyring from a copy.
func (c *KeyringImportCommand) Run(g *cli.Global) error {
	keyring, err := c.read(g)
	if err != nil {
		return err
	}
	host, err := cli.OpenHost(g, "console", filepath.Dir(c.File))
	if err != nil {
		return err
	}
	defer host.Tasks.Stop()
	return keyring.SaveNew(host.Disk, filepath.Base(c.File))
}

func (c *KeyringImportCommand) read(g *cli.Global) (*encryption.Keyring, error) {
	if strings.HasPrefix(c.Copy, bucketPrefix) {
		return c.readBackup(g)
	}
	keyring, err := accounts.ReadExportedKeyring(g, c.Copy, c.Passphrase)
	if errors.Is(err, syscall.EISDIR) {
		return c.readBackup(g)
	}
	return keyring, err
}

func (c *KeyringImportCommand) readBackup(g *cli.Global) (keyring *encryption.Keyring, err error) {
	ctx, release := cli.UntilSignal()
	defer release()
	err = report(g, func(report backup.Reporter, _ func()) error {
		place, err := openPlace(ctx, g, c.Copy, forReading, report.Say)
		if err != nil {
			return err
		}
		carried, err := findCarriedKeys(ctx, g, place, c.Passphrase)
		if err != nil {
			return err
		}
		if carried.isEmpty() {
			return errors.New(noCarriedKeyring(c.Copy))
		}
		store, err := findBackup(ctx, place, report, carried.backupKeys)
		if err != nil {
			return err
		}
		manifest, err := backup.ReadManifest(ctx, store)
		if err == nil {
			keyring, err = carried.keyringFor(manifest.ID)
		}
		return err
	})
	return keyring, err
}
