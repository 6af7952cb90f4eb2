package encryption

import (
	"context"
	"crypto/pbkdf2"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"

	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/rpc"
)

// A key of the keyring is replaced in three steps. After each of them the file is copied to all frontends, one after
// the other, and at any time every frontend decrypts what the others encrypt:
//
//	keys of the file        what the frontends do
//	old                     encrypt and decrypt with old
//	old, next               also open with next         WithNext
//	new, old                encrypt with new               Promoted, after the catalog's texts were wrapped anew
//	new, retired old        no longer open with old     FirstOnly

// errNoNext and errNoOthers say that the steps were not taken in their order.
var (
	errNoNext   = errors.New("the keyring has no next key; create one with chasqui keyring add")
	errNoOthers = errors.New("the keyring has only the key that it needs")
)

// WithNext returns the keyring with one more key. This key decrypts, and encrypts nothing before it is promoted.
func (k *Keyring) WithNext(random node.Random) (*Keyring, error) {
	if k.hasNext {
		return nil, errors.New("the keyring has a next key already")
	}
	if len(k.keys) == keysMax {
		return nil, fmt.Errorf("the keyring has %d keys, the maximum is %d", len(k.keys), keysMax)
	}
	added, err := NewKeyring(random)
	if err != nil {
		return nil, err
	}
	next := newKeyring(append(slices.Clone(k.keys), added.keys...))
	next.hasNext = true
	next.retired = k.retired
	return next, nil
}

// Promoted returns the keyring with its next key as the first one.
func (k *Keyring) Promoted() (*Keyring, error) {
	if !k.hasNext {
		return nil, errNoNext
	}
	last := len(k.keys) - 1
	promoted := newKeyring(append([][keyBytes]byte{k.keys[last]}, k.keys[:last]...))
	promoted.retired = k.retired
	return promoted, nil
}

// FirstOnly returns the keyring with only its first key in use. The others are retired.
func (k *Keyring) FirstOnly() (*Keyring, error) {
	if k.hasNext || len(k.keys) == 1 {
		return nil, errNoOthers
	}
	alone := newKeyring(k.keys[:1])
	alone.retired = slices.Concat(k.keys[1:], k.retired)
	if len(alone.retired) > retiredMax {
		return nil, fmt.Errorf("a keyring can have %d retired keys: delete the last lines of the file, "+
			"which only the oldest backups need", retiredMax)
	}
	return alone, nil
}

// Rewrap returns a data key wrapped with the first key of the keyring. changed is false if it is already. Error:
// ErrCannotDecrypt.
func (k *Keyring) Rewrap(random node.Random, record *catalog.DataKey) (wrapped []byte, changed bool, err error) {
	return k.rewrap(random, record.Wrapped, dataKeyAAD(record))
}

// Replace returns a new data key in place of one that no key of the keyring decrypts. What was encrypted with that one
// is lost.
func (k *Keyring) Replace(random node.Random, record *catalog.DataKey) (wrapped []byte) {
	var key [keyBytes]byte
	// A Host's Random never fails.
	_, _ = random.Read(key[:])
	return k.encrypt(random, key[:], dataKeyAAD(record))
}

// ReencryptSecret is like Rewrap, for the secret of an access key.
func (k *Keyring) ReencryptSecret(random node.Random, key *catalog.Identity) (sealed []byte, changed bool, err error) {
	return k.rewrap(random, key.Secret, accessKeyAAD(key.IdentityID))
}

func (k *Keyring) rewrap(random node.Random, sealed, about []byte) ([]byte, bool, error) {
	if _, err := k.ciphers[0].decrypt(nil, sealed, about); err == nil {
		return sealed, false, nil
	}
	text, err := k.decrypt(sealed, about)
	if err != nil {
		return nil, false, err
	}
	return k.encrypt(random, text, about), true, nil
}

// MethodHolds is the RPC method of a frontend that says what it does with a key. It carries the key's fingerprint and
// answers with a KeyUse.
const MethodHolds rpc.Method = 125

// KeyUse is what a frontend does with a key.
type KeyUse byte

// The uses. Each one includes those before it.
const (
	NotKnown KeyUse = iota
	Opens
	Seals
)

// fingerprint identifies a key and tells nothing about it.
func fingerprint(key [keyBytes]byte) []byte { return hmacOf(key[:], []byte("fingerprint")) }

// ActiveFingerprint identifies the first key.
func (k *Keyring) ActiveFingerprint() []byte { return fingerprint(k.keys[0]) }

// Fingerprints identifies the keys in use and the latest retired keys, at most keysMax, one after the other.
func (k *Keyring) Fingerprints() (all []byte) {
	keys := k.allKeys()
	for _, key := range keys[:min(len(keys), keysMax)] {
		all = append(all, fingerprint(key)...)
	}
	return all
}

func (k *Keyring) use(print []byte) KeyUse {
	switch slices.IndexFunc(k.keys, func(key [keyBytes]byte) bool { return slices.Equal(fingerprint(key), print) }) {
	case -1:
		return NotKnown
	case 0:
		return Seals
	default:
		return Opens
	}
}

// FetchKeyUse returns what the frontend at address does with the first key of the keyring.
func (k *Keyring) FetchKeyUse(ctx context.Context, client caller, address string) (KeyUse, error) {
	return fetchKeyUse(ctx, client, address, k.keys[0])
}

// Matches reports whether the keyring and the frontend at address each have the key with which the other encrypts.
func (k *Keyring) Matches(ctx context.Context, client caller, address string) (bool, error) {
	use, err := k.FetchKeyUse(ctx, client, address)
	if err != nil || use == NotKnown {
		return false, err
	}
	return k.HasFirstKeyOf(ctx, client, address)
}

func fetchKeyUse(ctx context.Context, client caller, address string, key [keyBytes]byte) (KeyUse, error) {
	answer, err := client.Call(ctx, address, MethodHolds, fingerprint(key))
	if err == nil && len(answer) != 1 {
		err = fmt.Errorf("a response of %d bytes", len(answer))
	}
	if err != nil {
		return NotKnown, fmt.Errorf("ask frontend %s for its keys: %w", address, err)
	}
	return KeyUse(answer[0]), nil
}

const (
	// copyHead is the first line of a copy that a passphrase decrypts. The second line is in base64: salt 16 | encrypted
	// text.
	copyHead   = "chasqui keyring copy 1"
	saltBytes  = 16
	iterations = 600_000 // of PBKDF2 with SHA-256, as OWASP advises
)

// Export returns the content of a file that only a passphrase decrypts.
func (k *Keyring) Export(random node.Random, passphrase string) ([]byte, error) {
	salt := newSalt(random)
	key, err := deriveKey(passphrase, salt)
	if err != nil {
		return nil, err
	}
	return k.exportWith(random, salt, key), nil
}

func newSalt(random node.Random) []byte {
	salt := make([]byte, saltBytes)
	// A Host's Random never fails.
	_, _ = random.Read(salt)
	return salt
}

// exportWith is Export with the key that was derived from the passphrase and a salt.
func (k *Keyring) exportWith(random node.Random, salt, key []byte) []byte {
	text := k.text()
	sealed := newXAES([keyBytes]byte(key)).encrypt(append(begin(random, len(text)), text...), []byte(copyHead))
	return []byte(copyHead + "\n" + base64.StdEncoding.EncodeToString(slices.Concat(salt, sealed)) + "\n")
}

// IsExport reports whether a file begins like one of Export.
func IsExport(content string) bool { return strings.HasPrefix(strings.TrimSpace(content), copyHead) }

// HasKeysOf reports whether the keyring has every key of another one, in use or retired.
func (k *Keyring) HasKeysOf(other *Keyring) bool {
	own := k.allKeys()
	return !slices.ContainsFunc(other.allKeys(), func(key [keyBytes]byte) bool { return !slices.Contains(own, key) })
}

// Import reads what Export returned. name is the file's name.
func Import(name, content, passphrase string) (*Keyring, error) {
	head, rest, _ := strings.Cut(strings.TrimSpace(content), "\n")
	data, err := base64.StdEncoding.DecodeString(strings.TrimSpace(rest))
	if strings.TrimSpace(head) != copyHead || err != nil || len(data) < saltBytes {
		return nil, fmt.Errorf("%s was not created by chasqui keyring export", name)
	}
	key, err := deriveKey(passphrase, data[:saltBytes])
	if err != nil {
		return nil, err
	}
	text, err := newXAES([keyBytes]byte(key)).decrypt(nil, data[saltBytes:], []byte(copyHead))
	if err != nil {
		return nil, fmt.Errorf("cannot decrypt %s: the passphrase is wrong, or the file is damaged", name)
	}
	return Parse(string(text))
}

func deriveKey(passphrase string, salt []byte) ([]byte, error) {
	key, err := pbkdf2.Key(sha256.New, passphrase, salt, iterations, keyBytes)
	if err != nil {
		return nil, fmt.Errorf("derive a key from the passphrase: %w", err)
	}
	return key, nil
}
