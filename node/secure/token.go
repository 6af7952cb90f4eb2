package secure

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"strings"

	"chasqui/node/msgpack"
	"chasqui/node/rpc"
)

const (
	tokenPrefix   = "chasqui-join."
	tokenBytesMax = 16 << 10
	tokenSumBytes = 4
)

// Token lets a host or an operator join a cluster, once. The first peer that presents it is accepted as that host.
type Token struct {
	// Peer and Address are the identity and address for which the host's key will be pinned.
	rpc.Peer
	Address string
	// Secret proves the invitation. The catalog has only its hash.
	Secret []byte
	// Metadata holds the pins of the metadata hosts, so that the host can authenticate them before it sends the secret.
	Metadata []Pin
	// Certificate takes the place of a secret if an authority vouches for the host (see Authority). It is not part of the
	// text.
	Certificate *tls.Certificate
}

// NewToken returns a token with a new secret.
func NewToken(random io.Reader, peer rpc.Peer, address string, metadata []Pin) (*Token, error) {
	t := &Token{Peer: peer, Address: address, Secret: make([]byte, secretBytesMax), Metadata: metadata}
	if _, err := io.ReadFull(random, t.Secret); err != nil {
		return nil, fmt.Errorf("generate a secret: %w", err)
	}
	return t, nil
}

// HashSecret returns what the catalog keeps of a token's secret.
func HashSecret(secret []byte) []byte {
	sum := sha256.Sum256(secret)
	return sum[:]
}

// Fingerprint identifies the token without revealing its secret.
func (t *Token) Fingerprint() []byte {
	if t.Certificate != nil {
		return HashSecret([]byte(fingerprint(t.Certificate.Leaf)))
	}
	return HashSecret(append([]byte("joined with "), t.Secret...))
}

// String returns the token as text: a prefix, and in base64 the record and its CRC-32C.
func (t *Token) String() string {
	record := msgpack.Encode(t)
	return tokenPrefix + base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint32(record,
		crc32.Checksum(record, castagnoli)))
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ParseToken reads the text of a token.
func ParseToken(text string) (*Token, error) {
	text = strings.TrimSpace(text)
	encoded, ok := strings.CutPrefix(text, tokenPrefix)
	if !ok || len(text) > tokenBytesMax {
		return nil, fmt.Errorf("this is not a token: tokens begin with %s, and come from chasqui host invite", tokenPrefix)
	}
	b, err := base64.RawURLEncoding.DecodeString(encoded)
	if err != nil || len(b) < tokenSumBytes || !bytes.Equal(b[len(b)-tokenSumBytes:], binary.BigEndian.AppendUint32(nil,
		crc32.Checksum(b[:len(b)-tokenSumBytes], castagnoli))) {
		return nil, errors.New("the token is damaged or incomplete: copy all of it")
	}
	t := new(Token)
	if err := msgpack.Decode(b[:len(b)-tokenSumBytes], t); err != nil {
		return nil, fmt.Errorf("read the token: %w", err)
	}
	return t, nil
}

// Fields implements msgpack.Record.
func (t *Token) Fields(f *msgpack.Fields) {
	f.Begin(5)
	f.String(&t.ID, textBytesMax)
	f.String(&t.Role, textBytesMax)
	f.String(&t.Address, textBytesMax)
	f.Bytes(&t.Secret, secretBytesMax)
	f.List(&t.Metadata, KnownMax, pin)
}
