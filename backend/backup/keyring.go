package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
)

// If the operator has set a passphrase, the manifest has the keyring, encrypted with that passphrase
// (frontend/encryption/passphrase.go). This package only stores and finds the ciphertext.

// ErrWrongPassphrase means that a passphrase does not decrypt the keyring of a backup. The backup may be intact, so a
// search stops there instead of using older data.
var ErrWrongPassphrase = errors.New("the passphrase is wrong, or the backup's " + ManifestName + " is damaged")

// addKeyring puts the encrypted keyring into the manifest, if there is a passphrase. It must follow readCatalog, so
// that the keyring has every key that the records need.
//
// A backup without it is better than none. But it counts as incomplete, so it displaces no good backup.
func (t *taking) addKeyring(ctx context.Context) error {
	if t.key == nil {
		return nil
	}
	known, err := t.knownBackups(ctx)
	if err != nil || !known.Keyring.Passphrase.IsSet() {
		return err
	}
	var exported []byte
	err = t.persist(ctx, stepTimeout, func(ctx context.Context) (err error) {
		exported, err = t.ExportKeyring(ctx, known.Keyring.Passphrase, t.id, t.key)
		return err
	})
	if err != nil {
		t.lacks = errors.Join(t.lacks, fmt.Errorf("the backup does not carry the keyring, so the passphrase cannot "+
			"restore it: %w", err))
		return nil
	}
	t.manifest.Keyring = string(exported)
	return nil
}

// CarriedKeyring is the encrypted keyring of a backup.
type CarriedKeyring struct {
	Backup   uint64
	Exported string
}

// CarriedKeyrings returns the keyring of the backup in a place, or those of the dated backups below it. The newest
// backup of each cluster comes first. It skips the backups that Search.Find reports as damaged or unreadable.
func CarriedKeyrings(ctx context.Context, place Place) (all []CarriedKeyring, err error) {
	stores := []Store{place}
	if _, err := ReadManifest(ctx, place); errors.Is(err, errNoManifest) {
		names, err := place.List(ctx)
		if err != nil {
			return nil, err
		}
		for _, d := range datedAmong(place, names) {
			stores = append(stores, d)
		}
	}
	for _, store := range stores {
		switch m, err := ReadManifest(ctx, store); {
		case isUnusable(err) || errors.Is(err, fs.ErrPermission):
		case err != nil:
			return nil, err
		case m.Keyring != "":
			all = append(all, CarriedKeyring{m.ID, m.Keyring})
		}
	}
	return all, nil
}

// rewrap calls RestoreOptions.Rewrap.
func (r *restoring) rewrap(ctx context.Context) error {
	if r.choices.Rewrap == nil {
		return nil
	}
	return r.choices.Rewrap(ctx, r.backup.keys, r.backup.identities)
}
