package commands

import (
	"context"
	"errors"
	"strings"

	"chasqui/backend/backup"
	"chasqui/cmd/chasqui/cli"
	"chasqui/frontend/encryption"
)

// IsBackup reports whether a directory or a URL is meant to hold backups. They may be incomplete.
func IsBackup(ctx context.Context, g *cli.Global, name string) bool {
	if strings.Contains(name, "://") {
		return true
	}
	place, err := openPlace(ctx, g, name, forReading, func(string) {})
	return err == nil && backup.HasBackups(ctx, place)
}

// findBackup returns the backup in a place that a restore would use. keys is as for backup.Open.
func findBackup(ctx context.Context, place backup.Place, report backup.Reporter,
	keys func(context.Context, uint64) ([][]byte, error)) (backup.Store, error) {
	return backup.Search{Reporter: report, Keys: keys, Now: cli.Clock().Now()}.Find(ctx, place)
}

// ErrNoBackupKeys means that a backup is signed, and that neither a passphrase nor a keyring was given.
var ErrNoBackupKeys = errors.New("the backup is encrypted: give its --passphrase, or the cluster's --keyring")

// OpenBackup verifies the backup that a restore would use, and returns it with the keyring that decrypts its messages.
// That is the keyring which the backup carries, if there is a passphraseFile. Otherwise it is given, which may be nil.
func OpenBackup(ctx context.Context, g *cli.Global, from, passphraseFile string,
	given *encryption.Keyring) (opened *backup.Backup, keyring *encryption.Keyring, err error) {
	keyring = given
	err = report(g, func(report backup.Reporter, _ func()) error {
		place, err := openPlace(ctx, g, from, forReading, report.Say)
		if err != nil {
			return err
		}
		carried, err := findCarriedKeys(ctx, g, place, passphraseFile)
		if err != nil {
			return err
		}
		if passphraseFile != "" && carried.isEmpty() {
			if _, err := findBackup(ctx, place, report, nil); err != nil {
				return err
			}
			return errors.New(noCarriedKeyring(from) + ": pass it with --keyring")
		}
		keys := carried.backupKeys
		if passphraseFile == "" {
			keys = func(_ context.Context, id uint64) ([][]byte, error) {
				if given == nil {
					return nil, ErrNoBackupKeys
				}
				return given.BackupKeys(id), nil
			}
		}
		store, err := findBackup(ctx, place, report, keys)
		if err != nil {
			return err
		}
		opened, err = backup.Open(ctx, store, report, keys)
		if err == nil && passphraseFile != "" {
			keyring, err = carried.keyringFor(opened.ID)
		}
		return err
	})
	return opened, keyring, err
}
