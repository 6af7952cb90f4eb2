package accounts

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/frontend/encryption"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/exitcause"
)

// KeyringCommands are the commands that change or copy a keyring.
type KeyringCommands struct {
	SetPassphrase keyringPassphraseCommand `cmd:"" help:"Set the passphrase with which backups carry the keyring."`

	Add    keyringAddCommand    `cmd:"" help:"Add a new key to a keyring."`
	Rotate keyringRotateCommand `cmd:"" help:"Switch encryption to the newest key."`
	Forget keyringForgetCommand `cmd:"" help:"Retire the old keys. They then serve only restores."`
	Export keyringExportCommand `cmd:"" help:"Write a copy of a keyring that is encrypted with a passphrase."`
	Save   keyringSaveCommand   `cmd:"" help:"Make running frontends rewrite a lost keyring file from memory."`
	Rewrap keyringRewrapCommand `cmd:"" help:"Re-encrypt data keys with the newest version of a key in a key management service (KMS)."`
	Renew  keyringRenewCommand  `cmd:"" help:"Continue with a new keyring after the old one is lost. All existing messages are lost with it."`
}

// keyringFile is the file of a keyring.
type keyringFile struct {
	File string `arg:"" help:"Keyring file." type:"path"`
}

// ReadKeyring reads the keyring in a file that the user has named. The error is fs.ErrNotExist if there is none.
func ReadKeyring(g *cli.Global, file string) (keyring *encryption.Keyring, err error) {
	text, err := cli.ReadFile(g, file)
	if err == nil {
		keyring, err = encryption.Parse(string(text))
	}
	if err != nil {
		return nil, fmt.Errorf("read keyring %s: %w%s", file, err, exitcause.FileTag(file))
	}
	return keyring, nil
}

// change loads the keyring, has it changed, and writes it back.
func (f *keyringFile) change(g *cli.Global, next func(node.Host, *encryption.Keyring) (*encryption.Keyring,
	error)) error {
	host, err := cli.OpenHost(g, "console", filepath.Dir(f.File))
	if err != nil {
		return err
	}
	defer host.Tasks.Stop()
	keyring, err := encryption.Load(host.Disk, filepath.Base(f.File))
	if err != nil {
		return err
	}
	if keyring, err = next(host, keyring); err != nil {
		return err
	}
	return keyring.Save(host.Disk, filepath.Base(f.File))
}

type keyringAddCommand struct {
	keyringFile `embed:""`
}

// Help is shown by chasqui keyring add --help.
func (*keyringAddCommand) Help() string {
	return `Key rotation has three steps. After each step, copy the file to all frontends and restart them one at a time.
Clients are not affected.

Example:

    chasqui keyring add /etc/chasqui/keyring       # all frontends learn the next key
    chasqui keyring rotate /etc/chasqui/keyring    # the next key becomes the active key
    chasqui keyring forget /etc/chasqui/keyring    # the old key is retired

Earlier backups stay restorable. If backups have no passphrase (chasqui keyring set-passphrase), export the keyring
again after the first step.`
}

// Run adds a key.
func (c *keyringAddCommand) Run(g *cli.Global) error {
	err := c.change(g, func(host node.Host, k *encryption.Keyring) (*encryption.Keyring,
		error) {
		return k.WithNext(host.Random)
	})
	return saidNext(g, err, "the next key is in "+c.File, "rotate "+c.File)
}

// saidNext says what a command has done and what comes next, unless it failed.
func saidNext(g *cli.Global, err error, done, next string) error {
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(g.Stdout, "%s; copy the file to all frontends and restart them, then: chasqui keyring %s\n", done,
		next)
	return err
}

// rewrapping is a change of a keyring after which the catalog must need only some of its keys.
type rewrapping struct {
	keyringFile       `embed:""`
	access.AdminFlags `embed:""`
	Control           []cli.Address `group:"connection" help:"The --control addresses of all frontends. Not needed with --data." placeholder:"HOST:PORT"`
}

// rewrap changes the keyring by next, and the catalog by wrap. Before that all frontends must use the first key of the
// new keyring as least says.
func (r *rewrapping) rewrap(g *cli.Global, least encryption.KeyUse,
	next func(*encryption.Keyring) (*encryption.Keyring, error),
	wrap func(ctx context.Context, admin *access.Admin, random node.Random, known, next *encryption.Keyring) error) error {
	ctx, release := cli.UntilSignal()
	defer release()
	admin, err := access.Open(g, &r.ClusterFlags)
	if err != nil {
		return err
	}
	defer admin.Close()
	frontends := append(cli.Texts(r.Control), admin.Frontends()...)
	if len(frontends) == 0 {
		return cli.Misused("pass the addresses of all frontends with --control: a frontend without the new key could not " +
			"decrypt new messages")
	}
	return r.change(g, func(host node.Host, known *encryption.Keyring) (*encryption.Keyring, error) {
		keyring, err := next(known)
		if err != nil {
			return nil, err
		}
		for _, address := range frontends {
			use, err := keyring.FetchKeyUse(ctx, admin.RPC, address)
			if err != nil {
				return nil, fmt.Errorf("%w; if that host is permanently lost, run chasqui host remove NAME", err)
			}
			if use < least {
				return nil, fmt.Errorf("frontend %s has an older keyring: copy %s to it and restart it first", address, r.File)
			}
		}
		return keyring, wrap(ctx, admin, host.Random, known, keyring)
	})
}

// eachDataKey calls change with copies of all data keys that keyrings have wrapped, or else those that key management
// services have, and stores those that have changed.
func eachDataKey(ctx context.Context, a *access.Admin, keyrings bool,
	change func(record *catalog.DataKey) (changed bool, err error)) error {
	last := &catalog.DataKey{}
	for more := true; more; {
		var records []*catalog.DataKey
		var err error
		if records, more, err = a.Client.AllDataKeys(ctx, last.Account, last.KMS); err != nil {
			return err
		}
		for _, record := range records {
			last = record
			if keyrings != (record.KMS == "") {
				continue
			}
			next := *record
			changed, err := change(&next)
			if err != nil {
				return fmt.Errorf("%v: %w", record, err)
			}
			if changed {
				if err := a.Client.SetDataKey(ctx, &next, record.Version); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// rewrapAll wraps all data keys, all secrets of access keys and the passphrase of backups with the first key of a
// keyring. It may be repeated.
func rewrapAll(ctx context.Context, a *access.Admin, random node.Random, keyring *encryption.Keyring) error {
	err := eachDataKey(ctx, a, true, func(record *catalog.DataKey) (changed bool, err error) {
		record.Wrapped, changed, err = keyring.Rewrap(random, record)
		return changed, err
	})
	if err != nil {
		return err
	}
	identities, err := allIdentities(ctx, a)
	if err != nil {
		return err
	}
	for _, i := range identities {
		if i.Key == "" {
			continue
		}
		next := *i
		var changed bool
		next.Secret, changed, err = keyring.ReencryptSecret(random, i)
		if err != nil && !i.Disabled && !hasExpired(a, i) { // others may remain of a lost keyring
			return fmt.Errorf("secret of %s: %w. If its keyring is lost: chasqui key delete %s", i, err, i.Key)
		}
		if changed {
			if err := a.Client.SetIdentity(ctx, &next, i.Version); err != nil {
				return err
			}
		}
	}
	return rewrapPassphrase(ctx, a, random, keyring)
}

type keyringRotateCommand struct {
	rewrapping `embed:""`
}

// Help is shown by chasqui keyring rotate --help.
func (*keyringRotateCommand) Help() string {
	return `Re-encrypts all data keys and secrets in the catalog with the newest key. Messages are not rewritten. See
"chasqui keyring add --help" for the complete procedure. If the command fails, run it again.

Examples:

    chasqui keyring rotate ./data/keyring --data ./data
    chasqui keyring rotate /etc/chasqui/keyring --metadata 10.0.0.1:9351 --control 10.0.0.4:9341,10.0.0.5:9341`
}

// Run lets the next key take over.
func (c *keyringRotateCommand) Run(g *cli.Global) error {
	err := c.rewrap(g, encryption.Opens, (*encryption.Keyring).Promoted, func(ctx context.Context, admin *access.Admin,
		random node.Random, _, next *encryption.Keyring) error {
		return rewrapAll(ctx, admin, random, next)
	})
	return saidNext(g, err, "all data keys and secrets are encrypted with the new key", "forget "+c.File)
}

type keyringForgetCommand struct {
	rewrapping `embed:""`
}

// Help is shown by chasqui keyring forget --help.
func (*keyringForgetCommand) Help() string {
	return `Retires all keys except the active one, which is the first in the file. See "chasqui keyring add --help" for
the complete procedure. A retired key stays in the file, but frontends accept nothing that it has encrypted. Only
"chasqui restore" and "chasqui export" use it, for earlier backups and old disks. To destroy it, delete its line.

This also ends the role sessions that started before the rotation, so wait 12 hours after the rotation: no session
lasts longer. Web console links from before the rotation stop working too.

Example:

    chasqui keyring forget ./data/keyring --data ./data`
}

// Run retires the old keys.
func (c *keyringForgetCommand) Run(g *cli.Global) error {
	err := c.rewrap(g, encryption.Seals, (*encryption.Keyring).FirstOnly, func(ctx context.Context, admin *access.Admin,
		random node.Random, known, _ *encryption.Keyring) error {
		return rewrapAll(ctx, admin, random, known) // the keys that are about to be forgotten still open
	})
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(g.Stdout, "%s now has one key in use, and keeps the retired keys only for restores; "+
		"copy the file to all frontends and restart them\n", c.File)
	return err
}

type keyringRewrapCommand struct {
	access.AdminFlags `embed:""`
	Control           []cli.Address `group:"connection" help:"The --control addresses of frontends that run with --kms. Not needed with --data." placeholder:"HOST:PORT"`
}

// Help is shown by chasqui keyring rewrap --help.
func (*keyringRewrapCommand) Help() string {
	return `A Vault or OpenBao key can get new versions, and an AWS KMS alias can be pointed at another key. Data keys
that were encrypted with the old version or key still depend on it. Run this command before you retire the old version
or key, or the messages in the affected queues are lost. The command does not change any message. If it fails, run it
again.

Earlier backups still need the old version or key. Make a new backup, and keep the old version for as long as you keep
earlier backups.

The automatic yearly rotation of AWS KMS needs no action.

Examples:

    chasqui keyring rewrap --data ./data
    chasqui keyring rewrap --metadata 10.0.0.1:9351 --control 10.0.0.4:9341`
}

// Run has key management services wrap their data keys anew.
func (c *keyringRewrapCommand) Run(g *cli.Global) error {
	return c.Administrate(g, func(ctx context.Context, admin *access.Admin) error {
		frontends := append(cli.Texts(c.Control), admin.Frontends()...)
		if len(frontends) == 0 {
			return cli.Misused("pass the address of a frontend with --control: only frontends can use the key " +
				"management services")
		}
		wrapped := 0
		var failures []error // one key that is disabled does not keep the others from being wrapped
		err := eachDataKey(ctx, admin, false, func(record *catalog.DataKey) (bool, error) {
			ctx, cancel := context.WithTimeout(ctx, access.AdminTimeout)
			defer cancel()
			next, err := encryption.RewrapAt(ctx, admin.RPC, frontends, record)
			if err != nil {
				failures = append(failures, fmt.Errorf("%v under %s: %w", record, record.KMS, err))
				return false, nil
			}
			record.Wrapped = next
			wrapped++
			return true, nil
		})
		if err := errors.Join(append(failures, err)...); err != nil {
			return fmt.Errorf("keep the old versions of the keys, because not all data keys are wrapped again: %w", err)
		}
		if wrapped > 0 {
			fmt.Fprintln(g.Stderr, "earlier backups still need the old versions of the keys: make a new backup, "+
				"and retire a version only when no remaining backup needs it")
		}
		_, err = fmt.Fprintf(g.Stdout, "data keys re-encrypted: %d\n", wrapped)
		return err
	})
}

// LoadKeyring reads the keyring of a frontend.
func LoadKeyring(g *cli.Global, file string) (*encryption.Keyring, error) {
	keyring, err := ReadKeyring(g, file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, cli.Misconfigured("--keyring %s: there is no such file; copy it from another frontend, "+
			"or create the first keyring with \"chasqui keyring create\": %w", file, err)
	}
	if errors.Is(err, fs.ErrPermission) {
		return nil, cli.Misconfigured("--keyring: %w", err)
	}
	return keyring, err
}
