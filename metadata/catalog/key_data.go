package catalog

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/google/btree"

	"chasqui/node/msgpack"
)

// This file stores the keys for envelope encryption. Frontends encrypt the messages of an account with a data key. The
// catalog holds each data key only in wrapped form: encrypted by a KMS key, or by the keyring (the frontends' file of
// master keys). It cannot unwrap them.

// Limits of data keys.
const (
	// DataKeysMax is the largest number of data keys, and AccountDataKeysMax that of one account.
	DataKeysMax        = 100_000
	AccountDataKeysMax = 32
	// KMSNameBytesMax bounds the name of a KMS key.
	KMSNameBytesMax = 256
	// WrappedBytesMax bounds a wrapped data key.
	WrappedBytesMax = 1 << 10
)

// DataKey is the record of a data key. There is one for each pair of account and KMS key. Records are immutable.
//
// A data key is never deleted, because its messages can outlive their queue: a deleted queue can be restored, and
// messages move to dead-letter queues.
type DataKey struct {
	// ID is stored with each message that is encrypted with the key. It is at least 1, and is never reused.
	ID      uint64
	Account string
	// KMS names the KMS key that wraps the data key. "" means the keyring.
	KMS string
	// Wrapped is the key, wrapped by package frontend/encryption.
	Wrapped []byte
	// Version grows when the key is rewrapped, and never repeats in the whole catalog.
	Version uint64
	// CreatedMs is the time of the creation in milliseconds since 1970.
	CreatedMs int64
	// CreatedAfterQueues matters for an account's first key. It is true if the account had queues before the key was
	// created, so that unencrypted messages may exist. The catalog sets it; see hadQueuesBefore.
	CreatedAfterQueues bool
}

// String describes the data key in an error or a log.
func (k *DataKey) String() string {
	return fmt.Sprintf("data key %d of account %s", k.ID, k.Account)
}

func (k *DataKey) validate() error {
	if err := (IdentityID{Account: k.Account}).validate(); err != nil {
		return fmt.Errorf("data key: %w", err)
	}
	switch {
	case len(k.KMS) > KMSNameBytesMax:
		return fmt.Errorf("data key of a KMS key whose name has %d bytes, at most %d", len(k.KMS), KMSNameBytesMax)
	case len(k.Wrapped) == 0 || len(k.Wrapped) > WrappedBytesMax:
		return fmt.Errorf("wrapped data key of %d bytes, must have 1 to %d", len(k.Wrapped), WrappedBytesMax)
	}
	return nil
}

func newDataKeys() *btree.BTreeG[*DataKey] {
	return btree.NewG(treeDegree, func(a, b *DataKey) bool {
		return cmp.Or(strings.Compare(a.Account, b.Account), strings.Compare(a.KMS, b.KMS)) < 0
	})
}

// DataKeys returns the data keys of an account.
func (c *Catalog) DataKeys(account string) (keys []*DataKey) {
	for k := range ascendingFrom(c.dataKeys, &DataKey{Account: account}) {
		if k.Account != account {
			break
		}
		keys = append(keys, k)
	}
	return keys
}

// AllDataKeys returns up to limit data keys of all accounts, sorted by account and KMS key. It starts after the key
// that account and kms identify. more reports whether there is another page.
func (c *Catalog) AllDataKeys(account, kms string, limit int) (keys []*DataKey, more bool) {
	for k := range ascendingFrom(c.dataKeys, &DataKey{Account: account, KMS: kms}) {
		if k.Account == account && k.KMS == kms {
			continue
		}
		if len(keys) == limit {
			return keys, true
		}
		keys = append(keys, k)
	}
	return keys, false
}

// setDataKey creates or replaces a data key.
//
// If command.IfVersion is not set (replacesRecord is false), it creates the key, unless the account already has one for
// this KMS key. So if two frontends create a key at the same time, the first one wins. A new key that already has an ID
// comes from a backup. It keeps the ID, because the restored messages refer to it.
//
// Otherwise it replaces the record that has the version IfVersion. If the command has the same ID as that record, the
// key was only rewrapped. If not, it is a different key, and gets a new ID.
func (c *Catalog) setDataKey(command *Command) *Result {
	next := command.DataKey
	known, exists := c.dataKeys.Get(&next)
	switch {
	case exists && !command.replacesRecord(): // the existing key stays
		return &Result{}
	case command.replacesRecord() && (!exists || known.Version != command.IfVersion):
		return &Result{Code: Conflict, Detail: fmt.Sprintf("version %d of the data key of account %s is outdated",
			command.IfVersion, next.Account)}
	case !exists && (c.dataKeys.Len() >= DataKeysMax || len(c.DataKeys(next.Account)) >= AccountDataKeysMax):
		return rejected(LimitReached, "the catalog holds up to %d data keys, and %d of each account", DataKeysMax,
			AccountDataKeysMax)
	}

	fromBackup := !exists && next.ID != 0 && !c.old.renumbersDataKeys
	rewrapped := exists && next.ID == known.ID
	if fromBackup {
		// A new key normally gets the catalog's next version as its ID. Advance the version to at least the restored ID,
		// so that no later key gets the same ID.
		c.lastVersion = max(c.lastVersion, next.ID)
	}
	next.Version = c.nextVersion()
	if !fromBackup && !rewrapped {
		next.ID = next.Version // versions never repeat, so the ID is unique
	}
	if exists {
		next.CreatedMs = known.CreatedMs
		next.CreatedAfterQueues = known.CreatedAfterQueues
	} else {
		next.CreatedMs = c.nowMs
		next.CreatedAfterQueues = c.hadQueuesBefore(&next, fromBackup)
	}
	c.dataKeys.ReplaceOrInsert(&next)
	return &Result{}
}

// hadQueuesBefore returns the value of CreatedAfterQueues for a new key. It looks for queues of the account, including
// deleted ones that can be restored.
func (c *Catalog) hadQueuesBefore(key *DataKey, fromBackup bool) bool {
	// This catalog cannot see the queues that matter if they are stored in shards, or if the key comes from a backup. It
	// then trusts a command that has already set CreatedAfterQueues. So a restore can create the keys before the queues.
	trustsCommand := c.hasShards() || (fromBackup && !c.old.dataKeysAfterQueues)
	if trustsCommand && key.CreatedAfterQueues {
		return true
	}
	queues, _ := c.List(key.Account, "", "", 1) // one queue with any name is enough
	return len(queues) > 0 || len(c.Restorable(key.Account, "", 1)) > 0
}

// Fields implements msgpack.Record.
func (k *DataKey) Fields(f *msgpack.Fields) {
	optional := f.Begin(6, true) // CreatedAfterQueues is always written, but records of earlier releases lack it
	f.Uint64(&k.ID)
	f.String(&k.Account, accountDigits)
	f.String(&k.KMS, KMSNameBytesMax)
	f.Bytes(&k.Wrapped, WrappedBytesMax)
	f.Uint64(&k.Version)
	f.Int64(&k.CreatedMs)
	if optional > 0 {
		f.Bool(&k.CreatedAfterQueues)
	} else if f.Reads() {
		k.CreatedAfterQueues = true // the record is from an earlier release, so unencrypted messages may exist
	}
}
