package encryption

import (
	"context"
	"fmt"
	"slices"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// Which keys of a keyring does the cluster need? The order of the keys does not tell: "chasqui keyring rotate" wraps
// the catalog with the next key while the frontends still encrypt with the first one. So these functions try the keys
// on what the catalog stores.

// Catalog has the texts that a keyring encrypts: data keys, and the secrets of access keys.
type Catalog interface {
	AllDataKeys(ctx context.Context, account, kms string) (keys []*catalog.DataKey, more bool, err error)
	metadata.IdentityFeed
}

var _ Catalog = (*metadata.Client)(nil)

// ciphertext is a text in the catalog that a keyring has encrypted.
type ciphertext struct {
	sealed, about []byte
	// accessKey is nil for a data key.
	accessKey *catalog.Identity
}

// eachCiphertext calls visit with every text in the catalog that a keyring has encrypted.
func eachCiphertext(ctx context.Context, c Catalog, visit func(ciphertext)) error {
	last := &catalog.DataKey{}
	for more := true; more; {
		var records []*catalog.DataKey
		var err error
		if records, more, err = c.AllDataKeys(ctx, last.Account, last.KMS); err != nil {
			return err
		}
		for _, record := range records {
			last = record
			if isFirst(record) {
				visit(ciphertext{sealed: record.Wrapped, about: dataKeyAAD(record)})
			}
		}
	}
	return metadata.EachIdentityChange(ctx, c, 0, func(i *catalog.Identity) {
		if i.Key != "" && i.DeletedMs == 0 {
			visit(ciphertext{sealed: i.Secret, about: accessKeyAAD(i.IdentityID), accessKey: i})
		}
	})
}

// keyFor returns the index of the key that decrypts a text, or -1.
func (k *Keyring) keyFor(text ciphertext) int {
	return slices.IndexFunc(k.ciphers, func(c *xaes) bool {
		_, err := c.decrypt(nil, text.sealed, text.about)
		return err == nil
	})
}

// keysInUse reports for each key whether it decrypts a text of the catalog. isEmpty is true if there is no such text.
func (k *Keyring) keysInUse(ctx context.Context, c Catalog) (inUse []bool, isEmpty bool, err error) {
	inUse, isEmpty = make([]bool, len(k.keys)), true
	err = eachCiphertext(ctx, c, func(text ciphertext) {
		isEmpty = false
		if i := k.keyFor(text); i >= 0 {
			inUse[i] = true
		}
	})
	if err != nil {
		return nil, false, fmt.Errorf("find the keys that the catalog needs: %w", err)
	}
	return inUse, isEmpty, nil
}

// DecryptsCatalog reports whether the keyring decrypts all data keys, and the secrets of all valid access keys.
// Disabled and expired access keys do not count, because they may remain from a keyring that was lost.
func (k *Keyring) DecryptsCatalog(ctx context.Context, c Catalog, now time.Time) (bool, error) {
	decryptsAll := true
	err := eachCiphertext(ctx, c, func(text ciphertext) {
		if key := text.accessKey; key != nil {
			hasExpired := key.ExpiresMs != 0 && key.ExpiresMs <= now.UnixMilli()
			if key.Disabled || hasExpired {
				return
			}
		}
		if k.keyFor(text) < 0 {
			decryptsAll = false
		}
	})
	return decryptsAll && err == nil, err
}

// HasFirstKeyOf reports whether the keyring has the key with which the frontend at address encrypts and signs.
func (k *Keyring) HasFirstKeyOf(ctx context.Context, client caller, address string) (bool, error) {
	for _, key := range k.keys {
		use, err := fetchKeyUse(ctx, client, address, key)
		if err != nil || use == Seals {
			return err == nil, err
		}
	}
	return false, nil
}
