package metadata

import (
	"context"
	"fmt"

	"chasqui/metadata/catalog"
	"chasqui/node/msgpack"
)

// BackupDestination is a report about a destination of backups, as a Status has it.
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

// Backups returns the catalog's records of backups. The read is linearizable. Error: ErrUnavailable.
func (c *Client) Backups(ctx context.Context) (*catalog.Backups, error) {
	answer, err := callAndDecode[catalog.Backups](ctx, c, MethodBackups, nil)
	if err != nil {
		return nil, fmt.Errorf("ask for backups: %w", err)
	}
	return answer, nil
}

// NoteBackup records a step of a backup or of a restore. It is idempotent. Errors: ErrConflict, ErrLimitReached,
// ErrInvalidRequest, ErrUnavailable, ErrUnknownOutcome.
func (c *Client) NoteBackup(ctx context.Context, note catalog.BackupNote) error {
	if err := c.propose(ctx, &catalog.Command{Kind: catalog.KindNoteBackup, Note: note}); err != nil {
		return fmt.Errorf("note the backup in the catalog: %w", err)
	}
	return nil
}

// ImportQueue creates a queue from a record in a backup. Clients cannot use the queue before FinishImport. Errors: as
// for CreateQueue.
func (c *Client) ImportQueue(ctx context.Context, saved *catalog.Queue) (*catalog.Queue, error) {
	a := saved.Attributes
	a.SourceLook = ""
	return c.change(ctx, "create", &catalog.Command{
		Kind: catalog.KindImportQueue, Account: saved.Account, Name: saved.Name, Tags: saved.Tags,
		Patch: catalog.Patch{Given: a.Given(), Values: a}, ReceiptKey: saved.ReceiptKey,
		Imported: catalog.ImportedFields{CreatedMs: saved.CreatedMs, ModifiedMs: saved.ModifiedMs,
			DedupPerGroup: saved.DedupPerGroup, SuspendedURLs: saved.SuspendedURLs, Grown: saved.Grown,
			ExtensionMs: saved.ImportDurationMs},
	})
}

// FinishImport makes a queue from ImportQueue available to clients, and applies patch. Errors: as for SetAttributes,
// with ErrConflict if record is outdated.
func (c *Client) FinishImport(ctx context.Context, record *catalog.Queue, patch catalog.Patch) (*catalog.Queue, error) {
	return c.change(ctx, "open", &catalog.Command{
		Kind: catalog.KindFinishImport, Account: record.Account, Name: record.Name, Patch: patch, IfVersion: record.Version,
	})
}
