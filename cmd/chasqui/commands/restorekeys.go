package commands

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"chasqui/backend/backup"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/commands/accounts"
	"chasqui/frontend/encryption"
	"chasqui/metadata/catalog"
	"chasqui/node/identity"
)

// A restore gets the keys of a backup from the frontends, or with a passphrase from the backup itself. If the frontends
// do not use these keys, the command re-encrypts the backup's data keys and secrets with the cluster's keyring file.

// carriedKeys are the keyrings that the backups in a destination carry. The zero value has none.
type carriedKeys struct {
	passphrase string
	all        []backup.CarriedKeyring
	// tried has the keyrings by their index in all, and nil for those that the passphrase does not decrypt. A keyring is
	// decrypted only when it is needed, because that is slow on purpose.
	tried map[int]*encryption.Keyring
}

// findCarriedKeys reads a passphrase and the manifests in a place. Without a passphraseFile it reads nothing.
func findCarriedKeys(ctx context.Context, g *cli.Global, place backup.Place,
	passphraseFile string) (*carriedKeys, error) {
	c := &carriedKeys{tried: map[int]*encryption.Keyring{}}
	if passphraseFile == "" {
		return c, nil
	}
	var err error
	c.passphrase, err = (&accounts.PassphraseFlag{Passphrase: passphraseFile}).Text(g)
	if err != nil {
		return nil, err
	}
	c.all, err = backup.CarriedKeyrings(ctx, place)
	return c, err
}

func (c *carriedKeys) isEmpty() bool { return len(c.all) == 0 }

func noCarriedKeyring(place string) string {
	return place + " has no backup that was made with a passphrase (chasqui keyring set-passphrase), " +
		"so its backups need a copy of the keyring"
}

// keyringFor returns the keyring that a backup carries. A backup from before the passphrase was set gets the keyring of
// a later backup, which has the older keys too. Error: backup.ErrWrongPassphrase.
func (c *carriedKeys) keyringFor(id uint64) (*encryption.Keyring, error) {
	hasOwn := slices.ContainsFunc(c.all, func(k backup.CarriedKeyring) bool { return k.Backup == id })
	for i, carried := range c.all {
		if hasOwn && carried.Backup != id {
			continue
		}
		if _, ok := c.tried[i]; !ok {
			// Every failure has one of the two causes that ErrWrongPassphrase names.
			c.tried[i], _ = encryption.Import(backup.ManifestName, carried.Exported, c.passphrase)
		}
		if c.tried[i] != nil {
			return c.tried[i], nil
		}
	}
	return nil, fmt.Errorf("%w. Nothing was changed", backup.ErrWrongPassphrase)
}

// backupKeys is backup.Installation.Keys for the carried keyrings.
func (c *carriedKeys) backupKeys(_ context.Context, id uint64) ([][]byte, error) {
	if c.isEmpty() {
		return nil, nil
	}
	keyring, err := c.keyringFor(id)
	if err != nil {
		return nil, err
	}
	return keyring.BackupKeys(id), nil
}

// decrypted returns the keyrings that the passphrase has decrypted so far.
func (c *carriedKeys) decrypted() (keyrings []*encryption.Keyring) {
	for _, i := range slices.Sorted(maps.Keys(c.tried)) {
		if c.tried[i] != nil {
			keyrings = append(keyrings, c.tried[i])
		}
	}
	return keyrings
}

// restoreKeys provides the keys for one restore.
type restoreKeys struct {
	admin   *access.Admin
	in      *backup.Installation
	control []cli.Address
	carried *carriedKeys
	// own is the keyring of the new cluster. If it is nil, ownErr says why.
	own    *encryption.Keyring
	ownErr error
}

// prepareKeys makes the installation accept the keys that the backups in a place carry.
func (c *restoreCommand) prepareKeys(ctx context.Context, g *cli.Global, admin *access.Admin, in *backup.Installation,
	place backup.Place) (*restoreKeys, error) {
	carried, err := findCarriedKeys(ctx, g, place, c.Passphrase)
	if err != nil {
		return nil, err
	}
	k := &restoreKeys{admin: admin, in: in, control: c.Control, carried: carried}
	k.own, k.ownErr = c.readOwnKeyring(g)
	if k.ownErr != nil && (c.Keyring != "" || !carried.isEmpty()) {
		return nil, k.needsOwnKeyring("the backup's keys must be encrypted for this cluster")
	}
	if carried.isEmpty() {
		if c.Passphrase != "" {
			in.Say("warning: --passphrase is ignored: " + noCarriedKeyring(c.From))
		}
		return k, nil
	}
	ofFrontends := in.Keys
	in.Keys = func(ctx context.Context, id uint64) ([][]byte, error) {
		keys, err := carried.backupKeys(ctx, id)
		if err != nil {
			return nil, err
		}
		more, err := ofFrontends(ctx, id)
		return append(keys, more...), err
	}
	return k, nil
}

func (c *restoreCommand) readOwnKeyring(g *cli.Global) (*encryption.Keyring, error) {
	switch {
	case c.Keyring != "":
		return accounts.ReadKeyring(g, c.Keyring)
	case len(c.Metadata) > 0:
		return nil, errors.New("the cluster's data directory is not known")
	}
	return accounts.ReadKeyring(g, filepath.Join(c.Data, identity.KeyringName))
}

func (k *restoreKeys) needsOwnKeyring(reason string) error {
	return fmt.Errorf("nothing was changed, because %s, and %w. Run the command as a user who can read the keyring of "+
		"the new cluster's frontends, and name that file with --keyring", reason, k.ownErr)
}

// rewrap is backup.RestoreOptions.Rewrap.
func (k *restoreKeys) rewrap(ctx context.Context, dataKeys []*catalog.DataKey, identities []*catalog.Identity) error {
	if k.own == nil {
		return k.checkNotRetired(ctx, dataKeys)
	}
	changed := k.own.RewrapRestored(dataKeys, identities, k.carried.decrypted())
	if !changed && k.carried.isEmpty() {
		return nil
	}
	k.in.Fingerprints = nil // the frontends may not use the keys of this backup
	if err := accounts.CheckKeyringOfCluster(ctx, k.admin, k.control, k.own); err != nil {
		return fmt.Errorf("nothing was changed, because the keyring file could not be confirmed: %w", err)
	}
	return nil
}

// checkNotRetired returns an error if the frontends could not decrypt a data key because they have retired its key.
func (k *restoreKeys) checkNotRetired(ctx context.Context, dataKeys []*catalog.DataKey) error {
	for _, key := range dataKeys {
		if key.KMS == "" && encryption.NeedsRetiredKey(k.in.Opens(ctx, key)) { // the restore reports other errors
			return k.needsOwnKeyring("the backup needs a retired key")
		}
	}
	return nil
}

// keepPassphrase gives the new cluster's backups the passphrase of the restored one, unless they have a passphrase. The
// restore has succeeded in either case.
func (k *restoreKeys) keepPassphrase(ctx context.Context) {
	if len(k.carried.decrypted()) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, access.AdminTimeout)
	defer cancel()
	switch isNew, err := accounts.SetFirstPassphrase(ctx, k.admin, k.own, k.carried.passphrase); {
	case err != nil:
		k.in.Say("warning: this cluster's backups have no passphrase yet; run chasqui keyring set-passphrase: " + err.Error())
	case isNew:
		k.in.Say("the backups of this cluster use the same passphrase")
	}
}

// verifier has the keys of "restore --check".
type verifier struct {
	carried *carriedKeys
	// given has the keyring of --signed-with, or nothing.
	given []*encryption.Keyring
}

func (c *restoreCommand) newVerifier(ctx context.Context, g *cli.Global, place backup.Place) (*verifier, error) {
	carried, err := findCarriedKeys(ctx, g, place, c.Passphrase)
	if err != nil {
		return nil, err
	}
	if c.SignedWith != "" {
		keyring, err := accounts.ReadKeyring(g, c.SignedWith)
		return &verifier{carried, []*encryption.Keyring{keyring}}, err
	}
	if c.Passphrase != "" && carried.isEmpty() {
		return nil, errors.New(noCarriedKeyring(c.From) + ": pass it with --signed-with")
	}
	return &verifier{carried: carried}, nil
}

func (v *verifier) hasKeys() bool { return len(v.given) > 0 || !v.carried.isEmpty() }

func (v *verifier) backupKeys(ctx context.Context, id uint64) ([][]byte, error) {
	keys, err := v.carried.backupKeys(ctx, id)
	for _, keyring := range v.given {
		keys = append(keys, keyring.BackupKeys(id)...)
	}
	return keys, err
}

// checkDataKey returns an error if there are keyrings, and none of them decrypts a data key.
func (v *verifier) checkDataKey(key *catalog.DataKey) (err error) {
	for _, keyring := range slices.Concat(v.given, v.carried.decrypted()) {
		if err = keyring.CheckDataKey(key); err == nil {
			break
		}
	}
	return err
}
