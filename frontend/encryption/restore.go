package encryption

import (
	"errors"
	"fmt"
	"slices"

	"chasqui/metadata/catalog"
	"chasqui/node/rpc"
)

// The data keys and secrets in a backup are encrypted with the keys of its time. The new cluster may have retired these
// keys, or may have its own keyring. The restore then encrypts them with that cluster's active key before it stores
// them, so no frontend ever uses an old key again.

// errRetired means that only a retired key decrypts a text.
var errRetired = fmt.Errorf("%w, except for a retired key", ErrCannotDecrypt)

// NeedsRetiredKey reports whether an error of RewrapAt says that a frontend has retired the key of a data key.
func NeedsRetiredKey(err error) bool {
	remote, ok := errors.AsType[*rpc.RemoteError](err)
	return ok && remote.Code == rpc.CodeForbidden
}

// allKeys returns the keys in use, followed by the retired ones.
func (k *Keyring) allKeys() [][keyBytes]byte { return slices.Concat(k.keys, k.retired) }

// ForRestores returns a keyring in which the retired keys decrypt too. No frontend may serve clients with it.
func (k *Keyring) ForRestores() *Keyring { return newKeyring(k.allKeys()) }

// RewrapRestored changes the records of a backup so that frontends with this keyring can decrypt them. It uses the
// retired keys, and the keyrings that backups have carried. What none of these decrypts stays as it is.
//
// The result is the same each time, because a resumed restore recognizes its data keys by their ciphertext.
func (k *Keyring) RewrapRestored(dataKeys []*catalog.DataKey, identities []*catalog.Identity,
	carried []*Keyring) (changed bool) {
	oldKeys := slices.Clone(k.retired)
	for _, other := range carried {
		oldKeys = append(oldKeys, other.allKeys()...)
	}
	old, nonceKey := newKeyring(oldKeys), k.Derive("nonces of restored texts")[0]
	rewrap := func(sealed *[]byte, about []byte) {
		if _, err := k.decrypt(*sealed, about); err == nil {
			return
		}
		text, err := old.decrypt(*sealed, about)
		if err != nil {
			return // the restore reports the queues that need it
		}
		head := make([]byte, headBytes, headBytes+len(text)+tagBytes)
		head[0] = version
		copy(head[1:], hmacOf(nonceKey, hmacOf(nonceKey, about), text)) // each text gets its own nonce
		*sealed = k.ciphers[0].encrypt(append(head, text...), about)
		changed = true
	}
	for _, record := range dataKeys {
		if record.KMS == "" {
			rewrap(&record.Wrapped, dataKeyAAD(record))
		}
	}
	for _, i := range identities {
		if i.Key != "" {
			rewrap(&i.Secret, accessKeyAAD(i.IdentityID))
		}
	}
	return changed
}
