package pki

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/ecdh"
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/mlkem"
	"crypto/mlkem/mlkemtest"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"io"
	"slices"
)

// Frontends ask issuers only by HTTPS. Package crypto/tls takes its keys from the operating system, so a run with it
// would not repeat itself. This file has as much of a server for TLS 1.3 (RFC 8446) as a Go client needs:
// X25519MLKEM768, AES-128-GCM and Ed25519, with a fixed key. It keeps no secrets.
//
//	record:    | type 1 | 3 3 | length 2 | content |      encrypted: type 23, and the true type ends the content
//	handshake: | type 1 | length 3 | content |

// Types of records, and of handshake messages.
const (
	recordCipherSpec, recordHandshake, recordData = 20, 22, 23

	serverHello, encryptedExtensions, certificateMessage, certificateVerify, finishedMessage = 2, 8, 11, 15, 20
)

// ServeTLS shows a certificate, and answers the first record of data. A client that refuses the certificate causes an
// error.
func ServeTLS(conn io.ReadWriter, own Certified, answer func(request []byte) []byte) error {
	transcript, err := readRecord(conn)
	if err != nil {
		return err
	}
	ourShare, shared, err := exchangeKeys(transcript, own.Key.Seed())
	if err != nil {
		return err
	}
	say := func(kind byte, parts ...[]byte) []byte {
		message := append([]byte{kind}, withLength(3, parts...)...)
		transcript = append(transcript, message...)
		return message
	}
	digest := func() []byte {
		sum := sha256.Sum256(transcript)
		return sum[:]
	}
	zeros, empty := make([]byte, 32), sha256.Sum256(nil)
	next := func(secret, input []byte) []byte {
		return Must(hkdf.Extract(sha256.New, input, expand(secret, "derived", empty[:], 32)))
	}
	extensions := withLength(2, []byte{0, 43, 0, 2, 3, 4}, []byte{0, 51}, withLength(2, group, withLength(2, ourShare)))
	// In the client's hello, the length of the session ID follows 38 bytes.
	hello := say(serverHello, []byte{3, 3}, zeros, transcript[38:39+transcript[38]], []byte{0x13, 1, 0}, extensions)

	secret := next(Must(hkdf.Extract(sha256.New, zeros, nil)), shared)
	ours, theirs := expand(secret, "s hs traffic", digest(), 32), expand(secret, "c hs traffic", digest(), 32)
	flight := say(encryptedExtensions, withLength(2))
	chain := withLength(3, withLength(3, own.Raw), withLength(2))
	flight = append(flight, say(certificateMessage, withLength(1), chain)...)
	signed := slices.Concat(bytes.Repeat([]byte{' '}, 64), []byte("TLS 1.3, server CertificateVerify\x00"), digest())
	flight = append(flight, say(certificateVerify, []byte{8, 7}, withLength(2, ed25519.Sign(own.Key, signed)))...)
	mac := hmac.New(sha256.New, expand(ours, "finished", nil, 32))
	mac.Write(digest())
	flight = append(flight, say(finishedMessage, mac.Sum(nil))...)
	if _, err := conn.Write(slices.Concat([]byte{recordHandshake, 3, 3}, withLength(2, hello),
		sealRecord(ours, recordHandshake, flight))); err != nil {
		return err
	}
	if _, err := openRecord(conn, theirs, recordHandshake); err != nil {
		return err
	}

	secret = next(secret, zeros)
	request, err := openRecord(conn, expand(secret, "c ap traffic", digest(), 32), recordData)
	if err != nil {
		return err
	}
	_, err = conn.Write(sealRecord(expand(secret, "s ap traffic", digest(), 32), recordData, answer(request)))
	return err
}

// group is the number of X25519MLKEM768.
var group = []byte{0x11, 0xec}

// exchangeKeys returns the server's key share and the shared secret. seed takes the place of all random numbers.
func exchangeKeys(clientHello, seed []byte) (ourShare, shared []byte, err error) {
	const x25519Bytes = 32
	const shareBytes = mlkem.EncapsulationKeySize768 + x25519Bytes
	// The client's share follows its group and its length.
	_, share, found := bytes.Cut(clientHello, binary.BigEndian.AppendUint16(slices.Clone(group), shareBytes))
	if !found || len(share) < shareBytes {
		return nil, nil, errors.New("the client offers no key for X25519MLKEM768")
	}
	encapsulationKey := Must(mlkem.NewEncapsulationKey768(share[:mlkem.EncapsulationKeySize768]))
	shared, ciphertext, err := mlkemtest.Encapsulate768(encapsulationKey, seed)
	if err != nil {
		return nil, nil, err
	}
	key := Must(ecdh.X25519().NewPrivateKey(seed))
	theirKey := Must(ecdh.X25519().NewPublicKey(share[mlkem.EncapsulationKeySize768:shareBytes]))
	return slices.Concat(ciphertext, key.PublicKey().Bytes()), slices.Concat(shared, Must(key.ECDH(theirKey))), nil
}

// withLength joins parts, and writes their length before them in so many bytes.
func withLength(size int, parts ...[]byte) []byte {
	content := slices.Concat(parts...)
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(content)))[4-size:], content...)
}

// expand is HKDF-Expand-Label.
func expand(secret []byte, label string, context []byte, length int) []byte {
	info := slices.Concat([]byte{0, byte(length)}, withLength(1, []byte("tls13 "+label)), withLength(1, context))
	return Must(hkdf.Expand(sha256.New, secret, string(info), length))
}

// recordCipher returns the cipher of the first record that a secret protects. No secret here protects a second one.
func recordCipher(secret []byte, length int) (aead cipher.AEAD, nonce, header []byte) {
	return Must(cipher.NewGCM(Must(aes.NewCipher(expand(secret, "key", nil, 16))))), expand(secret, "iv", nil, 12),
		[]byte{recordData, 3, 3, byte(length >> 8), byte(length)}
}

func sealRecord(secret []byte, kind byte, content []byte) []byte {
	const tagBytes = 16
	aead, nonce, header := recordCipher(secret, len(content)+1+tagBytes)
	return aead.Seal(slices.Clone(header), nonce, append(slices.Clip(content), kind), header)
}

func openRecord(conn io.Reader, secret []byte, kind byte) ([]byte, error) {
	sealed, err := readRecord(conn)
	if err != nil {
		return nil, err
	}
	aead, nonce, header := recordCipher(secret, len(sealed))
	content, err := aead.Open(nil, nonce, sealed, header)
	content, fits := bytes.CutSuffix(content, []byte{kind})
	if err != nil || !fits {
		return nil, errors.New("the client has ended the connection with an alert")
	}
	return content, nil
}

// readRecord returns the content of the next record that has a meaning in TLS 1.3.
func readRecord(conn io.Reader) ([]byte, error) {
	for {
		var header [5]byte
		if _, err := io.ReadFull(conn, header[:]); err != nil {
			return nil, err
		}
		content := make([]byte, binary.BigEndian.Uint16(header[3:]))
		if _, err := io.ReadFull(conn, content); err != nil || header[0] != recordCipherSpec {
			return content, err
		}
	}
}

// Must returns the result of a function that fails only for arguments of the wrong size or kind.
func Must[T any](result T, err error) T {
	if err != nil {
		panic("sim: " + err.Error())
	}
	return result
}
