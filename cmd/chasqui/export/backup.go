package export

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"chasqui/backend/backup"
	"chasqui/backend/queue"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands"
	"chasqui/frontend/encryption"
	"chasqui/metadata/catalog"
	"chasqui/node/identity"
)

// The messages of a backup are written in batches, because each write to a file ends with an fsync.
const (
	batchMessagesMax = 4096
	batchBytesMax    = 1 << 20
)

// exportBackup writes the messages of a backup.
func exportBackup(ctx context.Context, c *Command, g *cli.Global, e *exporter) error {
	if len(c.Also)+len(c.Catalog) > 0 {
		return cli.Misused("%s is a backup, and --also and --catalog are only for the data directories of hosts", c.Source)
	}
	var given *encryption.Keyring
	var err error
	if c.Passphrase == "" {
		given, err = loadKeyring(c, g, filepath.Join(c.Data, identity.KeyringName))
		if err != nil {
			return err
		}
	}
	b, keyring, err := commands.OpenBackup(ctx, g, c.Source, c.Passphrase, given)
	if err != nil {
		return err
	}
	e.isBackup = true
	e.queues = b.QueueRecords()
	e.closeKeys = e.useKeys(keyring, func(_ context.Context, account string) ([]*catalog.DataKey, error) {
		return b.DataKeys(account), nil
	})

	selects := func(q *catalog.Queue) bool { return e.selects(q.Account, q.Name) }
	for _, missing := range b.Missing(selects) {
		e.damaged = append(e.damaged, missing.Name+": "+strings.ReplaceAll(missing.Cause, "\n", "; "))
	}
	if c.Queue != "" && slices.ContainsFunc(e.queues, selects) {
		e.file(&queue.Settings{Account: c.Account, Name: c.Queue}, b.Began, 0) // also if it has no messages
	}
	for _, q := range e.queues {
		if kept := b.KeptBy(q); kept > 0 && selects(q) {
			e.file(&queue.Settings{Account: q.Account, Name: q.Name}, b.Began, 0).Kept = kept
		}
	}
	return e.readBackup(ctx, b, selects)
}

// readBackup writes the messages of the selected queues.
func (e *exporter) readBackup(ctx context.Context, b *backup.Backup, selects backup.Selection) error {
	var batch []*backup.Message // of one queue
	size := 0
	flush := func() error {
		if len(batch) == 0 {
			return nil
		}
		its := &queue.Settings{Account: batch[0].Queue.Account, Name: batch[0].Queue.Name}
		found := make([]queue.Peeked, len(batch))
		for i, m := range batch {
			found[i] = m.Peeked
		}
		readBy := func(i int) []string { return batch[i].ReadBy }
		if err := e.add(ctx, e.file(its, b.Began, 0), its, found, readBy); err != nil {
			return fmt.Errorf("queue %s: %w", catalog.DisplayName(its.Name), err)
		}
		batch, size = nil, 0
		return nil
	}
	if err := b.EachMessage(ctx, selects, func(m *backup.Message) error {
		isFull := len(batch) == batchMessagesMax || size >= batchBytesMax
		if isFull || (len(batch) > 0 && batch[0].Queue != m.Queue) {
			if err := flush(); err != nil {
				return err
			}
		}
		batch = append(batch, m)
		size += max(int(m.SizeBytes), len(m.Body)+len(m.Attributes)) // the body may be compressed
		return nil
	}); err != nil {
		return err
	}
	return flush()
}
