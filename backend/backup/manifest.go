package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"time"

	"chasqui/node/level/feature"
)

const (
	// ManifestName is the file that makes a folder a backup.
	ManifestName = "manifest.json"
	// format is the newest version of the files. Format 2 added logs and leaderless queues, 3 identities and the
	// signature, 4 gaps, 5 the keyring, Reader.Removed, compressed messages and trails, and 6 the settings of level 14.
	format = 6
	// manifestBytesMax bounds the manifest.
	manifestBytesMax = 1 << 30
)

// formatAt returns the format of the backups of a cluster, which the earlier release can restore after a rollback.
func formatAt(clusterLevel int) int {
	if clusterLevel < feature.TaggedFields {
		return format - 1
	}
	return format
}

// Manifest lists the contents of a backup. It is written last, so every file that it lists is complete.
type Manifest struct {
	Format int `json:"format"`
	// ID is a random number. It is part of the origin of a restore's moves.
	ID uint64 `json:"id,string"`
	// Every message that was acknowledged before Began and not deleted before Captured is in the backup.
	Began    time.Time `json:"began"`
	Captured time.Time `json:"captured"`
	// Ready is when short delays and deduplication intervals have ended. A restore does not need it, but the signatures
	// of existing backups cover it.
	Ready    time.Time `json:"ready"`
	Queues   int       `json:"queues"`
	Messages int64     `json:"messages"`
	// LeftOut are the queues that could not be backed up, as account/name: by an earlier version, or because they
	// were being restored.
	LeftOut []string `json:"left_out,omitempty"`
	// Gaps are the queues with messages that no host could read.
	Gaps []Gap `json:"gaps,omitempty"`
	// Catalog has the records. Slots have the messages, and Logs those that stay in logs.
	Catalog File   `json:"catalog"`
	Slots   []File `json:"slots"`
	Logs    []Log  `json:"logs,omitempty"`
	// Arrived has, for each partition with moves in flight, the latest move that has reached its target.
	Arrived []Arrived `json:"arrived,omitempty"`
	// Kept counts the deleted messages that queues keep, which Messages leaves out. Compressed and Trails have no effect,
	// but the signatures of format 5 cover them.
	Compressed bool  `json:"compressed,omitempty"`
	Kept       int64 `json:"kept,omitempty"`
	Trails     bool  `json:"trails,omitempty"`
	// Keyring is the keyring, encrypted with the operator's passphrase; see keyring.go. It is "" without a passphrase.
	Keyring string `json:"keyring,omitempty"`
	// Signature authenticates all other fields, and so all files; see keys.go. It is "" without a keyring.
	Signature string `json:"signature,omitempty"`
}

// File is a file of the backup.
type File struct {
	Name   string `json:"name"`
	Bytes  int64  `json:"bytes"`
	SHA256 string `json:"sha256"`
}

// Log is a file with the messages of one partition of a log.
type Log struct {
	File
	Queue     uint64 `json:"queue"`
	Partition uint16 `json:"partition"`
	// Readers are the consumer groups, and the log's own queue.
	Readers []Reader `json:"readers"`
}

// messageFiles returns all files except Catalog.
func (m *Manifest) messageFiles() []File {
	files := slices.Clone(m.Slots)
	for i := range m.Logs {
		files = append(files, m.Logs[i].File)
	}
	return files
}

// slot returns the number of the slot whose messages a file has. ok is false if it is another file.
func (f *File) slot() (slot uint16, ok bool) {
	var id uint64
	_, err := fmt.Sscanf(f.Name, "%x-slot-%d", &id, &slot)
	return slot, err == nil
}

// Reader is a queue's offset in a log file: the number of messages that it has passed.
type Reader struct {
	Queue  uint64 `json:"queue"`
	Passed uint64 `json:"passed"`
	// Removed are the later messages that an operator has deleted from the queue. They are counted from 1, in order.
	Removed []uint64 `json:"removed,omitempty"`
}

// Arrived is the number of the latest move from a partition that has arrived.
type Arrived struct {
	Queue     uint64 `json:"queue"`
	Partition uint16 `json:"partition"`
	Number    uint64 `json:"number"`
}

func (m *Manifest) write(ctx context.Context, store Store) error {
	text, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		return err
	}
	to, err := store.Create(ctx, ManifestName)
	if err != nil {
		return fmt.Errorf("create %s: %w", ManifestName, err)
	}
	_, err = to.Write(append(text, '\n'))
	if err = errors.Join(err, to.Close()); err != nil {
		return fmt.Errorf("write %s: %w", ManifestName, err)
	}
	return nil
}

var errNoManifest = errors.New("there is no " + ManifestName + ": the directory does not exist, this is not a " +
	"backup, or the backup was interrupted")

// ReadManifest returns the manifest of a backup.
func ReadManifest(ctx context.Context, store Store) (*Manifest, error) {
	from, err := store.Open(ctx, ManifestName)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, errNoManifest
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", ManifestName, err)
	}
	defer from.Close()
	text, err := io.ReadAll(io.LimitReader(from, manifestBytesMax))
	m := &Manifest{}
	if err == nil {
		if err = json.Unmarshal(bytes.TrimPrefix(text, []byte("\ufeff")), m); err != nil {
			err = fmt.Errorf("%w: %w", errDamaged, err)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", ManifestName, err)
	}
	if m.Format < 1 || m.Format > format {
		return nil, fmt.Errorf("the backup has format %d, and this binary reads formats 1 to %d: "+
			"use the version of chasqui that made it, or a later one", m.Format, format)
	}
	return m, nil
}
