package catalog

import (
	"bytes"
	"slices"

	"chasqui/node/msgpack"
)

// A backup is useless without the keyring (the file of master keys), which is on the same machines as the data. So the
// operator either sets a passphrase, with which each backup then carries an encrypted copy of the keyring, or exports
// the keyring after each rotation. This file records both, and says if neither was done.

// BackupPassphrase is what frontends need to encrypt their keyring with the operator's passphrase. The zero value
// stands for no passphrase.
type BackupPassphrase struct {
	// Salt changes only with the passphrase. Wrapped is the key that was derived from both, encrypted with the keyring.
	Salt, Wrapped []byte
}

const (
	// passphraseBytesMax bounds each field of a BackupPassphrase.
	passphraseBytesMax = 256
	fingerprintBytes   = 32
	// exportedKeysMax bounds KeyringCopies.Exported. The keys of the oldest exports are forgotten first.
	exportedKeysMax = 64
)

// IsSet reports whether there is a passphrase.
func (p *BackupPassphrase) IsSet() bool { return len(p.Wrapped) > 0 }

// Fields implements msgpack.Record.
func (p *BackupPassphrase) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.Bytes(&p.Salt, passphraseBytesMax)
	f.Bytes(&p.Wrapped, passphraseBytesMax)
}

// PassphraseChange replaces the passphrase From by To.
type PassphraseChange struct{ From, To BackupPassphrase }

// Fields implements msgpack.Record.
func (c *PassphraseChange) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.Record(&c.From)
	f.Record(&c.To)
}

func (c *PassphraseChange) fits() bool {
	return max(len(c.From.Salt), len(c.From.Wrapped), len(c.To.Salt), len(c.To.Wrapped)) <= passphraseBytesMax
}

// KeyringCopies is what the catalog knows about copies of the keyring outside of the cluster.
type KeyringCopies struct {
	Passphrase BackupPassphrase
	// InLatestBackup is true if the latest complete backup carries the keyring.
	InLatestBackup bool
	// Exported has the concatenated fingerprints of the keys that were exported, the latest first.
	Exported []byte
	// Active is the fingerprint of the key that the latest rotation has activated, or empty before the first rotation.
	Active []byte
}

// Fields implements msgpack.Record.
func (k *KeyringCopies) Fields(f *msgpack.Fields) {
	f.Begin(4)
	f.Record(&k.Passphrase)
	f.Bool(&k.InLatestBackup)
	f.Bytes(&k.Exported, exportedKeysMax*fingerprintBytes)
	f.Bytes(&k.Active, fingerprintsBytesMax)
}

func (k *KeyringCopies) isEmpty() bool {
	return !k.Passphrase.IsSet() && !k.InLatestBackup && len(k.Exported) == 0 && len(k.Active) == 0
}

// changePassphrase executes PassphraseChanged. It returns a rejection or nil.
func (b *Backups) changePassphrase(change *PassphraseChange) *Result {
	current := &b.Keyring.Passphrase
	if bytes.Equal(current.Wrapped, change.To.Wrapped) { // a retry
		return nil
	}
	if !bytes.Equal(current.Wrapped, change.From.Wrapped) {
		return rejected(Conflict, "the passphrase of the backups has been changed meanwhile")
	}
	if !bytes.Equal(current.Salt, change.To.Salt) { // not only wrapped with another key
		b.Keyring.InLatestBackup = false
		b.Turns.Destinations = nil // the new passphrase opens no backup so far, so the next one is due at once
	}
	*current = change.To
	return nil
}

// noteExport executes KeyringExported.
func (k *KeyringCopies) noteExport(fingerprints []byte) {
	var all []byte // a new slice, because snapshots share the old one
	for one := range slices.Chunk(slices.Concat(fingerprints, k.Exported), fingerprintBytes) {
		if len(all) < exportedKeysMax*fingerprintBytes && !hasFingerprints(all, one) {
			all = append(all, one...)
		}
	}
	k.Exported = all
}

// hasFingerprints reports whether all has each of the wanted fingerprints.
func hasFingerprints(all, wanted []byte) bool {
	known := slices.Collect(slices.Chunk(all, fingerprintBytes))
	for one := range slices.Chunk(wanted, fingerprintBytes) {
		if !slices.ContainsFunc(known, func(other []byte) bool { return bytes.Equal(one, other) }) {
			return false
		}
	}
	return true
}

// KeyringRisk says why the backups would be unreadable after the loss of the cluster's machines.
type KeyringRisk int

const (
	// NoKeyringRisk also applies to a cluster that makes no backups, or has no keyring.
	NoKeyringRisk KeyringRisk = iota
	// KeyNotExported means that there is no passphrase, and no export has a key that the latest or the next backup needs.
	KeyNotExported
	// BackupPredatesPassphrase means that the passphrase does not open the latest backup, and no export does either.
	BackupPredatesPassphrase
)

// KeyringRisk returns the risk for the latest backup, and for the next one.
func (b *Backups) KeyringRisk() KeyringRisk {
	// A backup that is incomplete or not finished yet has no fingerprints.
	at := slices.IndexFunc(b.Written, func(w WrittenBackup) bool { return len(w.Fingerprints) > 0 })
	if at < 0 {
		return NoKeyringRisk
	}
	k := &b.Keyring
	latestIsExported := hasFingerprints(k.Exported, b.Written[at].Fingerprints)
	switch {
	case k.Passphrase.IsSet() && (k.InLatestBackup || latestIsExported):
		return NoKeyringRisk
	case k.Passphrase.IsSet():
		return BackupPredatesPassphrase
	case latestIsExported && hasFingerprints(k.Exported, k.Active):
		return NoKeyringRisk
	}
	return KeyNotExported
}
