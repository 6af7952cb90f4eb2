package backup

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
)

// key is the key of one backup, derived from the keyring (frontend/encryption, backup.go). It signs the manifest, which
// has the hashes of all files, and encrypts records with secrets. It is nil if there is no keyring.
type key []byte

// ErrNotAuthentic means that no key of the keyring has signed the manifest.
var ErrNotAuthentic = errors.New("this backup's signature does not match the keyring. " +
	"Either the backup was modified, or it needs its --passphrase, or the keyring that was in use when it was made " +
	"(chasqui keyring import)")

func (k key) derive(purpose string, text []byte) []byte {
	mac := hmac.New(sha256.New, k)
	mac.Write([]byte(purpose + "\n"))
	mac.Write(text)
	return mac.Sum(nil)
}

// sign returns the signature of a manifest.
func (k key) sign(m Manifest) (string, error) {
	if k == nil {
		return "", nil
	}
	m.Signature = ""
	text, err := json.Marshal(m)
	return hex.EncodeToString(k.derive("manifest", text)), err
}

// signer returns the key that has signed a manifest.
func signer(keys [][]byte, m *Manifest) (key, error) {
	for _, k := range keys {
		signature, err := key(k).sign(*m)
		if err != nil || hmac.Equal([]byte(signature), []byte(m.Signature)) {
			return k, err
		}
	}
	return nil, ErrNotAuthentic
}

// cipher returns AES-GCM. The nonce of a record is the id of its queue, which is unique within a backup.
func (k key) cipher() (cipher.AEAD, error) {
	block, err := aes.NewCipher(k.derive("records", nil))
	if err != nil {
		return nil, err
	}
	return cipher.NewGCM(block)
}
