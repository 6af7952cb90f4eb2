package encryption

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"chasqui/node"
	"chasqui/node/exitcause"
	"chasqui/node/identity"
	"chasqui/node/textfile"
)

const (
	// fileHead is the first line of a keyring's file. Each further line is a key in base64. nextMark is before the last
	// key if that is the next one (rotate.go). Lines with retiredMark follow these keys, the latest first.
	fileHead     = "chasqui keyring 1"
	nextMark     = "next "
	retiredMark  = "retired "
	fileBytesMax = 64 << 10
	// keysMax is the largest number of keys in use. Two are enough to replace one key by another.
	keysMax = 16
	// retiredMax is the largest number of retired keys.
	retiredMax = 1000
)

// ErrCannotDecrypt means that no key of the keyring decrypts a text. The text is damaged, or was encrypted with another
// keyring or for another access key.
var ErrCannotDecrypt = errors.New("no key in the keyring can decrypt it")

// Keyring has one or more keys. The first one encrypts, and all of them open. It may be used concurrently.
type Keyring struct {
	keys    [][keyBytes]byte
	ciphers []*xaes
	// hasNext says that the last key is to become the first one.
	hasNext bool
	// retired are earlier keys. They decrypt nothing in a running cluster, and serve only restores (restore.go).
	retired [][keyBytes]byte
}

// NewKeyring returns a keyring with one random key.
func NewKeyring(random node.Random) (*Keyring, error) {
	var key [keyBytes]byte
	if _, err := random.Read(key[:]); err != nil {
		return nil, fmt.Errorf("generate a key: %w", err)
	}
	return newKeyring([][keyBytes]byte{key}), nil
}

func newKeyring(keys [][keyBytes]byte) *Keyring {
	k := &Keyring{keys: keys}
	for _, key := range keys {
		k.ciphers = append(k.ciphers, newXAES(key))
	}
	return k
}

// Save writes the keyring to a file, atomically and durably. Only the user that the process runs as can read it.
func (k *Keyring) Save(disk node.Disk, name string) error {
	if err := identity.WriteFile(disk, name, []byte(k.text())); err != nil {
		return fmt.Errorf("write keyring %s: %w", name, err)
	}
	return nil
}

// SaveNew is like Save, but refuses to replace a keyring: something may be encrypted with it.
func (k *Keyring) SaveNew(disk node.Disk, name string) error {
	if _, err := Load(disk, name); !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("keyring %s exists already, and data may be encrypted with it", name)
	}
	return k.Save(disk, name)
}

// Equal reports whether two keyrings have the same file.
func (k *Keyring) Equal(other *Keyring) bool { return k.text() == other.text() }

// text returns the content of the keyring's file.
func (k *Keyring) text() string {
	text := fileHead + "\n"
	for i, key := range k.keys {
		if k.hasNext && i == len(k.keys)-1 {
			text += nextMark
		}
		text += base64.StdEncoding.EncodeToString(key[:]) + "\n"
	}
	for _, key := range k.retired {
		text += retiredMark + base64.StdEncoding.EncodeToString(key[:]) + "\n"
	}
	return text
}

// Load reads the file of a keyring. The error is fs.ErrNotExist if there is none.
func Load(disk node.Disk, name string) (*Keyring, error) {
	content, err := identity.ReadFile(disk, name, fileBytesMax)
	if err == nil {
		content, err = textfile.DecodeASCII(content)
	}
	var keyring *Keyring
	if err == nil {
		keyring, err = Parse(string(content))
	}
	if err != nil {
		return nil, fmt.Errorf("read keyring %s: %w%s", name, err, exitcause.FileTag(name))
	}
	return keyring, nil
}

// Parse reads the text of a file. Its errors never contain a key.
func Parse(text string) (*Keyring, error) {
	lines := slices.Collect(strings.Lines(strings.TrimSpace(text)))
	if len(lines) < 2 || strings.TrimSpace(lines[0]) != fileHead {
		return nil, fmt.Errorf("this is not a keyring file: it does not begin with the line %q, followed by a key", fileHead)
	}
	var retired [][keyBytes]byte
	for len(lines) > 2 && strings.HasPrefix(lines[len(lines)-1], retiredMark) {
		key, err := parseKey(strings.TrimPrefix(lines[len(lines)-1], retiredMark), len(lines))
		if err != nil {
			return nil, err
		}
		retired = slices.Insert(retired, 0, key)
		lines = lines[:len(lines)-1]
	}
	if len(lines)-1 > keysMax {
		return nil, fmt.Errorf("it has %d keys, the maximum is %d", len(lines)-1, keysMax)
	}
	var keys [][keyBytes]byte
	hasNext := false
	for i, line := range lines[1:] {
		if i > 0 && i == len(lines)-2 {
			line, hasNext = strings.CutPrefix(line, nextMark)
		}
		key, err := parseKey(line, i+2)
		if err != nil {
			return nil, err
		}
		keys = append(keys, key)
	}
	k := newKeyring(keys)
	k.hasNext = hasNext
	k.retired = retired
	return k, nil
}

func parseKey(text string, lineNumber int) ([keyBytes]byte, error) {
	key, err := base64.StdEncoding.DecodeString(strings.TrimSpace(text))
	if err != nil || len(key) != keyBytes {
		return [keyBytes]byte{}, fmt.Errorf("line %d is not a key of %d bytes in base64", lineNumber, keyBytes)
	}
	return [keyBytes]byte(key), nil
}

// SharesKeyWith reports whether two keyrings have a key in common.
func (k *Keyring) SharesKeyWith(other *Keyring) bool {
	for _, own := range k.keys {
		for _, theirs := range other.keys {
			if hmac.Equal(own[:], theirs[:]) {
				return true
			}
		}
	}
	return false
}

// Derive returns secrets for another purpose, one for each key. The first key's comes first. They tell nothing about
// the keyring.
func (k *Keyring) Derive(purpose string) [][]byte {
	var secrets [][]byte
	for _, key := range k.keys {
		mac := hmac.New(sha256.New, key[:])
		mac.Write([]byte("chasqui derived key: " + purpose))
		secrets = append(secrets, mac.Sum(nil))
	}
	return secrets
}

// encrypt encrypts a text with the first key. It also authenticates about, which says what the text belongs to.
func (k *Keyring) encrypt(random node.Random, text, about []byte) []byte {
	return k.ciphers[0].encrypt(append(begin(random, len(text)), text...), about)
}

// decrypt decrypts a text that encrypt encrypted with the same about. Error: ErrCannotDecrypt.
func (k *Keyring) decrypt(sealed, about []byte) ([]byte, error) {
	for _, c := range k.ciphers {
		if text, err := c.decrypt(nil, sealed, about); err == nil {
			return text, nil
		}
	}
	return nil, ErrCannotDecrypt
}
