package secure

import (
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"math/big"
	"time"

	"chasqui/node"
	"chasqui/node/identity"
	"chasqui/node/textfile"
)

const (
	keyBlock = "PRIVATE KEY"
	// keyBytesMax bounds what is read of a key's file.
	keyBytesMax = 4096
	// fingerprintPrefix names the hash in a fingerprint, as SSH writes it.
	fingerprintPrefix = "SHA256:"
)

// Key is the private key of a host. Its file is in PEM (PKCS #8), and holds an Ed25519 key.
type Key struct {
	// Fingerprint names the public key: "SHA256:" and the hash of its DER form in base64.
	Fingerprint string

	certificate tls.Certificate
}

// MakeKey generates a key and writes it to the named file, replacing any previous content. It is durable on return.
func MakeKey(host node.Host, name string) (*Key, error) {
	seed := make([]byte, ed25519.SeedSize)
	if _, err := host.Random.Read(seed); err != nil {
		return nil, fmt.Errorf("generate a key: %w", err)
	}
	private := ed25519.NewKeyFromSeed(seed)
	der, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		return nil, fmt.Errorf("encode a key: %w", err)
	}
	if err := identity.WriteFile(host.Disk, name, pem.EncodeToMemory(&pem.Block{Type: keyBlock, Bytes: der})); err != nil {
		return nil, fmt.Errorf("write the key %s: %w", name, err)
	}
	return newKey(host, private)
}

// LoadKey reads a key from a file; fs.ErrNotExist if there is none.
func LoadKey(host node.Host, name string) (*Key, error) {
	content, err := identity.ReadFile(host.Disk, name, keyBytesMax)
	if err != nil {
		return nil, err
	}
	text, err := textfile.DecodeASCII(content)
	if err != nil {
		return nil, fmt.Errorf("%s contains no key: %w", name, err)
	}
	block, _ := pem.Decode(text)
	if block == nil || block.Type != keyBlock {
		return nil, fmt.Errorf("%s contains no key: a PEM block %q is expected", name, keyBlock)
	}
	parsed, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("the key in %s cannot be read: %w", name, err)
	}
	private, ok := parsed.(ed25519.PrivateKey)
	if !ok {
		return nil, fmt.Errorf("%s contains a key of the wrong type: Ed25519 is expected", name)
	}
	return newKey(host, private)
}

// noExpiry is the date that means "never" in a certificate (RFC 5280, section 4.1.2.5).
var noExpiry = time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)

// newKey wraps the private key in a self-signed certificate.
func newKey(host node.Host, private ed25519.PrivateKey) (*Key, error) {
	template := x509.Certificate{SerialNumber: big.NewInt(1), NotBefore: time.Unix(0, 0), NotAfter: noExpiry}
	der, err := x509.CreateCertificate(host.Random, &template, &template, private.Public(), private)
	if err != nil {
		return nil, fmt.Errorf("create a certificate: %w", err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("read the certificate: %w", err)
	}
	return &Key{
		Fingerprint: fingerprint(leaf), certificate: tls.Certificate{Certificate: [][]byte{der},
			PrivateKey: private, Leaf: leaf},
	}, nil
}

// fingerprint names the public key of a certificate.
func fingerprint(certificate *x509.Certificate) string {
	sum := sha256.Sum256(certificate.RawSubjectPublicKeyInfo)
	return fingerprintPrefix + base64.RawStdEncoding.EncodeToString(sum[:])
}
