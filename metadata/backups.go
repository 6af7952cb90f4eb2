package metadata

import (
	"context"
	"fmt"

	"chasqui/metadata/catalog"
	"chasqui/node/msgpack"
)

// This file has the requests with which package backend/backup records the progress of backups and restores in the
// catalog, and recreates queues from a backup.

// BackupDestination is the part of a Status that describes one destination of backups: the latest report from a machine
// that has inspected the destination.
type BackupDestination struct {
	catalog.BackupReport
	// Watched is true if a running host keeps the report up to date.
	Watched bool
}

// Fields implements msgpack.Record.
func (d *BackupDestination) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.Record(&d.BackupReport)
	f.Bool(&d.Watched)
}

// Backups returns the catalog's state about backups and restores. The read is linearizable. Error: ErrUnavailable.
func (c *Client) Backups(ctx context.Context) (*catalog.Backups, error) {
	response, err := callAndDecode[catalog.Backups](ctx, c, MethodBackups, nil)
	if err != nil {
		return nil, fmt.Errorf("ask for backups: %w", err)
	}
	return response, nil
}

// NoteBackup records a step of a backup or of a restore. It is idempotent. Errors: ErrConflict, ErrLimitReached,
// ErrInvalidRequest, ErrUnavailable, ErrUnknownOutcome.
func (c *Client) NoteBackup(ctx context.Context, note catalog.BackupNote) error {
	if err := c.propose(ctx, &catalog.Command{Kind: catalog.KindNoteBackup, Note: note}); err != nil {
		return fmt.Errorf("record the backup in the catalog: %w", err)
	}
	return nil
}

// ChangeBackupPassphrase replaces the record of the passphrase. The zero value stands for none. The error is
// ErrConflict if from is no longer the current record. Other errors: as for NoteBackup.
func (c *Client) ChangeBackupPassphrase(ctx context.Context, from, to catalog.BackupPassphrase) error {
	change := catalog.PassphraseChange{From: from, To: to}
	return c.NoteBackup(ctx, catalog.BackupNote{Step: catalog.PassphraseChanged, Passphrase: change})
}

// ImportQueue recreates a queue from a backup, and returns the new record. The parameter saved is the queue's record in
// the backup. Clients cannot use the queue before FinishImport. Errors: as for CreateQueue.
func (c *Client) ImportQueue(ctx context.Context, saved *catalog.Queue) (*catalog.Queue, error) {
	a := saved.Attributes
	a.SourceLook = "" // not a setting, but the time of an operator's last check of the queue's external source
	return c.changeQueue(ctx, "create", &catalog.Command{
		Kind: catalog.KindImportQueue, Account: saved.Account, Name: saved.Name, Tags: saved.Tags,
		Patch: catalog.Patch{Given: a.NamesForCreation(), Values: a}, ReceiptKey: saved.ReceiptKey,
		Imported: catalog.ImportedFields{CreatedMs: saved.CreatedMs, ModifiedMs: saved.ModifiedMs,
			DedupPerGroup: saved.DedupPerGroup, SuspendedURLs: saved.SuspendedURLs, Grown: saved.Grown,
			ImportDurationMs: saved.ImportDurationMs, LastSequenceBase: saved.LastSequenceBase()},
	})
}

// FinishImport opens an imported queue to clients, applies patch to its attributes, and returns the new record. The
// parameter record must be the queue's current record, or the error is ErrConflict. Other errors: as for SetAttributes.
func (c *Client) FinishImport(ctx context.Context, record *catalog.Queue, patch catalog.Patch) (*catalog.Queue, error) {
	return c.changeQueue(ctx, "open", &catalog.Command{
		Kind: catalog.KindFinishImport, Account: record.Account, Name: record.Name, Patch: patch, IfVersion: record.Version,
	})
}
