package accounts

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/alecthomas/kong"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/frontend/encryption"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/localcluster"
)

// frontendTimeout is how long a frontend may take to say whether it has a key.
const frontendTimeout = 2 * time.Second

type keyringPassphraseCommand struct {
	keyringFile          `embed:""`
	PassphraseFlag       `embed:""`
	Replace              bool `help:"Replace a different passphrase. Earlier backups still need the old one."`
	access.AdminFlags    `embed:""`
	access.FrontendFlags `embed:""`
}

// Help is shown by chasqui keyring set-passphrase --help.
func (*keyringPassphraseCommand) Help() string {
	return `Every later backup carries the keyring, encrypted with this passphrase. The passphrase and a backup then
suffice for "chasqui restore --passphrase", even after key rotations. Anyone who has both can decrypt all messages, so
choose a long passphrase, and keep it away from the cluster's machines and from the backups.

Run the command once, on any machine that has the keyring. No host needs a restart, and no host stores the passphrase.
The next scheduled backup is due at once. Run the command again to test whether you still have the right passphrase.

Examples:

    chasqui keyring set-passphrase /var/lib/chasqui/keyring --passphrase passphrase.txt
    chasqui keyring set-passphrase /etc/chasqui/keyring --passphrase - --metadata 10.0.0.1:9351 --control 10.0.0.4:9341`
}

// Run sets the passphrase.
func (c *keyringPassphraseCommand) Run(g *cli.Global, selected *kong.Context) error {
	passphrase, err := c.Text(g)
	if err != nil {
		return err
	}
	keyring, err := ReadKeyring(g, c.File)
	if err != nil {
		return err
	}
	preferClusterOfKeyring(g, selected, &c.ClusterFlags, c.File)
	return c.Ask(g, func(ctx context.Context, admin *access.Admin) error {
		if err := CheckKeyringOfCluster(ctx, admin, c.Control, keyring); err != nil {
			return fmt.Errorf("%s: %w", c.File, err)
		}
		done, err := c.set(ctx, admin, keyring, passphrase)
		if err != nil {
			return err
		}
		_, err = fmt.Fprintln(g.Stdout, done)
		return err
	})
}

func (c *keyringPassphraseCommand) set(ctx context.Context, admin *access.Admin, keyring *encryption.Keyring,
	passphrase string) (done string, err error) {
	known, err := admin.Client.Backups(ctx)
	if err != nil {
		return "", err
	}
	done = "the passphrase is set: all later backups can be restored with it. Keep it away from the cluster's machines"
	current := known.Keyring.Passphrase
	if current.IsSet() {
		switch isSame, err := keyring.IsPassphrase(current, passphrase); {
		case isSame:
			return "this passphrase is already set", nil
		case errors.Is(err, encryption.ErrCannotDecrypt): // it was set with a keyring that is lost, and has no effect
		case err != nil:
			return "", err
		case !c.Replace:
			return "", errors.New("nothing was changed, because the backups have a different passphrase. " +
				"To change it, add --replace")
		}
		done += ". Earlier backups still need the old one"
	}
	return done, storePassphrase(ctx, admin, keyring, current, passphrase)
}

func storePassphrase(ctx context.Context, admin *access.Admin, keyring *encryption.Keyring,
	current catalog.BackupPassphrase, passphrase string) error {
	next, err := keyring.WrapPassphrase(admin.Host.Random, passphrase)
	if err != nil {
		return err
	}
	return admin.Client.ChangeBackupPassphrase(ctx, current, next)
}

// SetFirstPassphrase sets the passphrase of the cluster's backups, unless they have one.
func SetFirstPassphrase(ctx context.Context, admin *access.Admin, keyring *encryption.Keyring,
	passphrase string) (isNew bool, err error) {
	known, err := admin.Client.Backups(ctx)
	if err != nil || known.Keyring.Passphrase.IsSet() {
		return false, err
	}
	err = storePassphrase(ctx, admin, keyring, catalog.BackupPassphrase{}, passphrase)
	return err == nil, err
}

// preferClusterOfKeyring points flags at the data directory that has a keyring file, unless the command line names a
// cluster. The context may belong to another cluster. It reports whether it has done so.
func preferClusterOfKeyring(g *cli.Global, selected *kong.Context, flags *cli.ClusterFlags, file string) bool {
	directory := filepath.Dir(file)
	if _, err := cli.ReadFile(g, filepath.Join(directory, localcluster.FileName)); err != nil || namesCluster(selected) {
		return false
	}
	*flags = cli.ClusterFlags{Data: directory}
	return true
}

func namesCluster(selected *kong.Context) bool {
	return cli.OnCommandLine(selected, "data") || cli.OnCommandLine(selected, "metadata") ||
		cli.OnCommandLine(selected, "context")
}

// CheckKeyringOfCluster returns nil if a frontend and a keyring can each decrypt what the other encrypts. given are
// addresses of frontends, besides those that are known.
func CheckKeyringOfCluster(ctx context.Context, admin *access.Admin, given []cli.Address,
	keyring *encryption.Keyring) error {
	frontends, err := admin.AllFrontends(ctx, given)
	if err != nil {
		return err
	}
	var failures []error
	for _, address := range frontends {
		limited, cancel := context.WithTimeout(ctx, frontendTimeout)
		matches, err := keyring.Matches(limited, admin.RPC, address)
		cancel()
		if matches {
			return nil
		}
		if err != nil {
			failures = append(failures, err)
		}
	}
	if len(failures) == len(frontends) {
		return errors.Join(failures...)
	}
	return errors.New("this is not the current keyring of the cluster's frontends")
}

// rewrapPassphrase encrypts the catalog's record of the passphrase with the first key of a keyring, and tells the
// catalog that this key is the active one. It removes a record that is lost with an earlier keyring, so that
// "chasqui status" asks for a new passphrase.
func rewrapPassphrase(ctx context.Context, admin *access.Admin, random node.Random, keyring *encryption.Keyring) error {
	known, err := admin.Client.Backups(ctx)
	if err != nil {
		return err
	}
	if current := known.Keyring.Passphrase; current.IsSet() {
		next, changed, err := keyring.RewrapPassphrase(random, current)
		if errors.Is(err, encryption.ErrCannotDecrypt) {
			next, changed, err = catalog.BackupPassphrase{}, true, nil
		}
		if err == nil && changed {
			err = admin.Client.ChangeBackupPassphrase(ctx, current, next)
		}
		if err != nil {
			return fmt.Errorf("the passphrase of the backups: %w", err)
		}
	}
	return admin.Client.NoteBackup(ctx,
		catalog.BackupNote{Step: catalog.KeyActivated, Fingerprints: keyring.ActiveFingerprint()})
}
