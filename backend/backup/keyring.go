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
func (t *taking) addKeyring(ctx context.Context) error {
	if t.key == nil { // no frontend has given the backup a key
		return nil
	}
	known, err := t.knownBackups(ctx)
	if err != nil {
		return err
	}
	passphrase := known.Keyring.Passphrase
	if !passphrase.IsSet() {
		return nil
	}

	var exported []byte
	err = t.persist(ctx, stepTimeout, func(ctx context.Context) (err error) {
		exported, err = t.ExportKeyring(ctx, passphrase, t.id, t.key)
		return err
	})
	if err != nil {
		// A backup without the keyring is better than none. But it counts as incomplete, so it displaces no good backup.
		missing := fmt.Errorf("the backup does not carry the keyring, so the passphrase cannot restore it: %w", err)
		t.lacks = errors.Join(t.lacks, missing)
		return nil
	}
	t.manifest.Keyring = string(exported)
	return nil
}

// CarriedKeyring is the encrypted keyring of a backup.
type CarriedKeyring struct {
	Backup   uint64 // the backup's ID
	Exported string // the ciphertext
}

// CarriedKeyrings returns the keyring of the backup in a place, or those of the dated backups below it. The newest
// backup of each cluster comes first. It skips the backups that Search.Find reports as damaged or unreadable.
func CarriedKeyrings(ctx context.Context, place Place) (all []CarriedKeyring, err error) {
	backups, err := backupsIn(ctx, place)
	if err != nil {
		return nil, err
	}
	for _, store := range backups {
		manifest, err := ReadManifest(ctx, store)
		if isUnusable(err) || errors.Is(err, fs.ErrPermission) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if manifest.Keyring != "" {
			all = append(all, CarriedKeyring{Backup: manifest.ID, Exported: manifest.Keyring})
		}
	}
	return all, nil
}

// backupsIn returns the place itself if it has a manifest, even an unreadable one. Otherwise it adds the dated backups
// below the place.
func backupsIn(ctx context.Context, place Place) ([]Store, error) {
	backups := []Store{place}
	if _, err := ReadManifest(ctx, place); !errors.Is(err, errNoManifest) {
		return backups, nil
	}
	names, err := place.List(ctx)
	if err != nil {
		return nil, err
	}
	for _, dated := range datedAmong(place, names) {
		backups = append(backups, dated)
	}
	return backups, nil
}
