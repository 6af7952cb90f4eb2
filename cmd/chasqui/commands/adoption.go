package commands

import (
	"context"
	"fmt"
	"log/slog"

	"chasqui/backend/backup"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/metadata/catalog"
)

// Adoption has the backup and the restore by which "chasqui serve --adopt-dev" brings the data of dev over. No client
// may use either system meanwhile. Each step fails unless it has brought everything.
type Adoption struct {
	Global *cli.Global
	Log    *slog.Logger
	// Backup is the path of the backup.
	Backup string

	// passphrase is that of the old system's backups. The new system has the same keyring, so it can use the record.
	passphrase catalog.BackupPassphrase
}

// BackUp makes the backup of the running system in a data directory.
func (a *Adoption) BackUp(ctx context.Context, data string) error {
	return a.with(ctx, data, forOneBackup, func(in *backup.Installation, store backup.Store) error {
		known, err := in.Catalog.Backups(ctx)
		if err != nil {
			return err
		}
		a.passphrase = known.Keyring.Passphrase
		made, err := in.Take(ctx, store)
		if err != nil {
			return err
		}
		return made.Lacks
	})
}

// Restore restores the backup into the running system in a data directory, and says how much that was.
func (a *Adoption) Restore(ctx context.Context, data string) (summary string, err error) {
	err = a.with(ctx, data, forReading, func(in *backup.Installation, store backup.Store) error {
		// Nothing was delivered after the backup, so at-most-once queues keep their messages.
		options := backup.RestoreOptions{TakeOver: true, Early: true, AtMostOnce: true, Temporary: true}
		done, err := in.Restore(ctx, store, options)
		if err != nil {
			return err
		}
		if len(done.Failures) > 0 {
			sayFailures(a.Global, done.Failures)
			first := done.Failures[0]
			return fmt.Errorf("%s: %s", first.Name, first.Cause)
		}
		summary = cli.Count(done.Messages, "message") + " in " + cli.Count(done.Queues, "queue")
		if !a.passphrase.IsSet() {
			return nil
		}
		return in.Catalog.ChangeBackupPassphrase(ctx, catalog.BackupPassphrase{}, a.passphrase)
	})
	return summary, err
}

func (a *Adoption) with(ctx context.Context, data string, use purpose,
	do func(*backup.Installation, backup.Store) error) error {
	admin, err := access.Open(a.Global, &cli.ClusterFlags{Data: data, ForAdoption: true})
	if err != nil {
		return err
	}
	defer admin.Close()
	return reach(admin, nil, func(in *backup.Installation) error {
		in.Say = func(text string) { a.Log.Debug("adoption", "note", text) } // they are about lost clusters
		in.Count = func(string, int64, int64) {}
		store, err := openPlace(ctx, a.Global, a.Backup, use, in.Say)
		if err != nil {
			return err
		}
		return do(in, store)
	})
}
