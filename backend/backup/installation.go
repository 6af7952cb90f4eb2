package backup

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"chasqui/backend"
	"chasqui/backend/partitions"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/level"
	"chasqui/node/rpc"
)

// Reporter reports progress to the operator. Its functions may be called concurrently.
type Reporter struct {
	// Say prints a sentence.
	Say func(text string)
	// Count reports how many items a step has done, and the total if that is not 0. An example of step is "messages
	// saved".
	Count func(step string, done, of int64)
}

// Installation has the clients of the installation that is backed up or restored into.
type Installation struct {
	Reporter
	Host    node.Host
	Catalog *metadata.Client
	Slots   *backend.Client
	// Partitions moves messages into restored queues.
	Partitions *partitions.Client
	// Keys returns the keys that the frontends have for a backup, none if they have no keyring.
	Keys func(ctx context.Context, backup uint64) ([][]byte, error)
	// SigningKey returns the key for a new backup, from a keyring that fits the data keys. It is nil without a keyring.
	SigningKey func(ctx context.Context, backup uint64, dataKeys []*catalog.DataKey) ([]byte, error)
	// Fingerprints identifies the keys of the keyring that a new backup needs. hasSigned reports whether one of Keys has
	// signed the backup. If Fingerprints is nil, the catalog does not learn these keys.
	Fingerprints func(ctx context.Context, backup uint64, hasSigned func(key []byte) bool) ([]byte, error)
	// ExportKeyring returns the keyring that has given a new backup its key, encrypted with a passphrase.
	ExportKeyring func(ctx context.Context, passphrase catalog.BackupPassphrase, backup uint64, key []byte) ([]byte, error)
	// Opens returns an error if the frontends cannot decrypt a data key.
	Opens func(ctx context.Context, key *catalog.DataKey) error
}

// check returns an error if the installation cannot be backed up or restored, and otherwise its level and the number
// of its shards, which may be 0.
func (in *Installation) check(ctx context.Context) (clusterLevel, shards int, err error) {
	topology, err := in.Catalog.CurrentTopology(ctx)
	oldest := level.Supported().Oldest
	switch {
	case err != nil:
		return 0, 0, err
	case topology.Level < oldest: // the hosts have just opened old data, or created the cluster
		return 0, 0, fmt.Errorf("%w: the cluster's level has not yet risen to %d", metadata.ErrUnavailable, oldest)
	}
	return topology.Level, len(topology.ShardVersions), nil
}

// dataKeys returns the data keys of all accounts.
func (in *Installation) dataKeys(ctx context.Context) (keys []*catalog.DataKey, err error) {
	for last := (&catalog.DataKey{}); ; last = keys[len(keys)-1] {
		following, more, err := in.Catalog.AllDataKeys(ctx, last.Account, last.KMS)
		if keys = append(keys, following...); err != nil || !more {
			return keys, err
		}
	}
}

// each calls do with 0 to n-1 concurrently. The first error cancels the other calls, and is returned.
func (in *Installation) each(ctx context.Context, name string, n int, do func(ctx context.Context, i int) error) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	in.Host.Tasks.Each(name, n, func(i int) {
		if err := do(ctx, i); err != nil {
			fail(err)
		}
	})
	return context.Cause(ctx)
}

// some is like each, but runs at most filesAtOnce calls at a time.
func (in *Installation) some(ctx context.Context, name string, n int, do func(ctx context.Context, i int) error) error {
	var next atomic.Int64
	return in.each(ctx, name, min(n, filesAtOnce), func(ctx context.Context, _ int) error {
		for i := int(next.Add(1) - 1); i < n && ctx.Err() == nil; i = int(next.Add(1) - 1) {
			if err := do(ctx, i); err != nil {
				return err
			}
		}
		return nil
	})
}

const (
	// patience is how long a step is retried while hosts are unreachable.
	patience = 5 * time.Minute
	// tryTimeout limits one attempt, and tryPause is the backoff between attempts.
	tryTimeout = 10 * time.Second
	tryPause   = 500 * time.Millisecond
)

// isRefusal reports whether an error is permanent, so that a retry would fail too.
func isRefusal(err error) bool {
	for _, refusal := range []error{
		errFull, ErrWrongPassphrase,
		errDeleted, partitions.ErrReplaced, partitions.ErrInvalid, metadata.ErrNoSuchQueue, metadata.ErrQueueExists,
		metadata.ErrInvalidAttribute, metadata.ErrInvalidRequest, metadata.ErrLimitReached, metadata.ErrConflict,
	} {
		if errors.Is(err, refusal) {
			return true
		}
	}
	_, needsLevel := errors.AsType[*metadata.LevelError](err)
	return needsLevel || isForbidden(err)
}

// isForbidden reports whether a host has refused a call because the caller's key lacks the right.
func isForbidden(err error) bool {
	remote, ok := errors.AsType[*rpc.RemoteError](err)
	return ok && remote.Code == rpc.CodeForbidden
}

// persist calls try until it succeeds, fails permanently, or the duration most has passed.
func (in *Installation) persist(ctx context.Context, most time.Duration, try func(ctx context.Context) error) error {
	for until := in.Host.Clock.Now().Add(most); ; {
		limited, cancel := context.WithTimeout(ctx, min(most, tryTimeout))
		err := try(limited)
		cancel()
		if err == nil || isRefusal(err) || in.Host.Clock.Now().After(until) ||
			node.Wait(ctx, in.Host.Clock, tryPause) != nil {
			return err
		}
	}
}

// keysOf is Keys, retried as by persist.
func (in *Installation) keysOf(ctx context.Context, most time.Duration, backup uint64) (keys [][]byte, err error) {
	err = in.persist(ctx, most, func(ctx context.Context) (err error) {
		keys, err = in.Keys(ctx, backup)
		return err
	})
	return keys, err
}

// record adds a note to the catalog, retried as by persist.
func (in *Installation) record(ctx context.Context, most time.Duration, note catalog.BackupNote) error {
	return in.persist(ctx, most, func(ctx context.Context) error { return in.Catalog.NoteBackup(ctx, note) })
}

// noteMade records the backup in the catalog, so that status and metrics can show its age.
func (in *Installation) noteMade(ctx context.Context, m *Manifest) error {
	fingerprints, err := in.fingerprints(ctx, m)
	if err != nil { // the backup is good without them
		in.Say("warning: chasqui check cannot verify a copy of the keyring against this backup: " + err.Error())
	}
	return in.persist(ctx, silenceMax, func(ctx context.Context) error {
		note := catalog.BackupNote{Step: catalog.BackupMade, Backup: m.ID, CarriesKeyring: m.Keyring != ""}
		note.AgeMs = max(0, node.Since(in.Host.Clock, m.Began).Milliseconds())
		note.Fingerprints = fingerprints
		return in.Catalog.NoteBackup(ctx, note)
	})
}

// fingerprints identifies the keys that a backup needs. It returns nil if they are unknown, or if there are none.
func (in *Installation) fingerprints(ctx context.Context, m *Manifest) ([]byte, error) {
	if in.Fingerprints == nil || m.Signature == "" {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, tryTimeout)
	defer cancel()
	return in.Fingerprints(ctx, m.ID, func(key []byte) bool {
		_, err := signer([][]byte{key}, m)
		return err == nil
	})
}
