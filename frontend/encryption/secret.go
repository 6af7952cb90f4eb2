package encryption

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"

	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/msgpack"
	"chasqui/node/rpc"
)

// SecretBytesMax bounds the secret of an access key. Secrets that chasqui creates have 40 bytes.
const SecretBytesMax = 1 << 10

// Method is the RPC method of a frontend that encrypts the secret of an access key. It carries a request and answers
// with the encrypted secret.
const Method rpc.Method = 110

// EncryptSecret encrypts the secret of an access key.
func (k *Keyring) EncryptSecret(random node.Random, key catalog.IdentityID, secret string) []byte {
	return k.encrypt(random, []byte(secret), accessKeyAAD(key))
}

// DecryptSecret returns the secret of an access key. Error: ErrCannotDecrypt.
func (k *Keyring) DecryptSecret(key *catalog.Identity) (string, error) {
	secret, err := k.decrypt(key.Secret, accessKeyAAD(key.IdentityID))
	if err != nil {
		return "", fmt.Errorf("secret of %s: %w", key, err)
	}
	return string(secret), nil
}

// accessKeyAAD returns the text that is authenticated with the secret of an access key. It is unambiguous, because the
// names have no line feeds.
func accessKeyAAD(key catalog.IdentityID) []byte {
	return []byte("access key\n" + key.Key + "\n" + key.Account + "\n" + key.User)
}

// request asks a frontend to encrypt a secret.
type request struct {
	key    catalog.IdentityID
	secret string
}

// Fields implements msgpack.Record.
func (r *request) Fields(f *msgpack.Fields) {
	f.Begin(4)
	f.String(&r.key.Account, catalog.AccountBytesMax)
	f.String(&r.key.User, catalog.UserBytesMax)
	f.String(&r.key.Key, catalog.KeyBytesMax)
	f.String(&r.secret, SecretBytesMax)
}

// Serve makes a frontend's RPC server encrypt secrets for others, say which keys it has, and export them for backups.
// There is no method that decrypts secrets.
func Serve(server *rpc.Server, random node.Random, keyring *Keyring) {
	serveExports(server, random, keyring)
	server.Handle(MethodHolds, func(call *rpc.Call) { call.Reply([]byte{byte(keyring.use(call.Body()))}) })
	server.Handle(Method, func(call *rpc.Call) {
		var r request
		if err := msgpack.Decode(call.Body(), &r); err != nil {
			call.Fail(&rpc.RemoteError{Code: rpc.CodeBadRequest, Message: err.Error()})
			return
		}
		call.Reply(keyring.EncryptSecret(random, r.key, r.secret))
	})
}

// MethodShare is the RPC method of a host that runs all roles, by which later hosts of this kind get the keyring.
const MethodShare rpc.Method = 128

// Share gives the keyring to every host that may call MethodShare.
func (k *Keyring) Share(server *rpc.Server) {
	server.Handle(MethodShare, func(call *rpc.Call) { call.Reply([]byte(k.text())) })
}

// Fetch returns the keyring of the host at address.
func Fetch(ctx context.Context, client caller, address string) (*Keyring, error) {
	text, err := client.Call(ctx, address, MethodShare, nil)
	if err != nil {
		return nil, fmt.Errorf("fetch the keyring from %s: %w", address, err)
	}
	return Parse(string(text))
}

// caller is the part of an RPC client that this package uses.
type caller interface {
	Call(ctx context.Context, address string, m rpc.Method, body []byte) ([]byte, error)
}

// EncryptSecretAt has the frontend at address encrypt the secret of an access key, and returns the encrypted secret.
func EncryptSecretAt(ctx context.Context, client caller, address string, key catalog.IdentityID, secret string) ([]byte,
	error) {
	sealed, err := client.Call(ctx, address, Method, msgpack.Encode(&request{key, secret}))
	if err != nil {
		return nil, fmt.Errorf("ask frontend %s to encrypt the secret of %s: %w", address, key, err)
	}
	return sealed, nil
}

// queueSecretPrefix begins the secret of a queue if it is encrypted. That of an account without data keys is stored as
// it is.
const queueSecretPrefix = "sealed:"

// EncryptQueueSecret encrypts a secret that a customer has given to a queue, with the first data key of the account.
// The same secret gives the same text: when a client creates a queue again, the catalog must see whether the attributes
// are the same. Error: ErrUnavailable.
func (d *DataKeys) EncryptQueueSecret(ctx context.Context, account, queue, secret string) (string, error) {
	_, key, err := d.firstKey(ctx, account)
	if err != nil || key == nil {
		return secret, err
	}
	about := queueSecretAAD(account, queue)
	sealed := make([]byte, headBytes, headBytes+len(secret)+tagBytes)
	sealed[0] = version
	// The nonce is different for each secret, as it must be, and tells nothing about it.
	copy(sealed[1:], hmacOf(key.nonces, about, []byte(secret)))
	return queueSecretPrefix + base64.StdEncoding.EncodeToString(key.cipher.encrypt(append(sealed, secret...), about)), nil
}

// DecryptQueueSecret returns the secret of a queue that EncryptQueueSecret has encrypted. Errors: ErrUnavailable, and
// ErrCannotDecrypt if the secret is lost: the account's data key has been replaced since.
func (d *DataKeys) DecryptQueueSecret(ctx context.Context, account, queue, text string) (string, error) {
	encoded, isSealed := strings.CutPrefix(text, queueSecretPrefix)
	if !isSealed {
		return text, nil
	}
	_, key, err := d.firstKey(ctx, account)
	if err != nil {
		return "", err
	}
	if key == nil {
		return "", fmt.Errorf("%w: this frontend has no keyring", ErrUnavailable)
	}
	sealed, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil {
		return "", ErrCannotDecrypt
	}
	secret, err := key.cipher.decrypt(nil, sealed, queueSecretAAD(account, queue))
	if err != nil {
		return "", ErrCannotDecrypt
	}
	return string(secret), nil
}

// DecryptSetting is DecryptQueueSecret for the attribute of a name, such as "PushSecret". If the secret is lost, the
// error and a problem of the host say how to set it again.
func (d *DataKeys) DecryptSetting(ctx context.Context, record *catalog.Queue, name string) (string, error) {
	if err := d.refuseIfRestoring(ctx, record); err != nil {
		return "", err
	}
	settings := catalog.Settings()
	f := settings[slices.IndexFunc(settings, func(f *catalog.Attribute) bool { return f.Name == name })]
	secret, err := d.DecryptQueueSecret(ctx, record.Account, record.Name, *f.Secret(&record.Attributes))
	if !errors.Is(err, ErrCannotDecrypt) {
		return secret, err
	}
	sort, of := "queue", record.Name
	if topic, _ := catalog.ParseTopicRecord(record.Name); topic != "" {
		sort, of = "topic", topic
	}
	step := fmt.Sprintf("chasqui %s set %s -a %s=SECRET", sort, of, f.API())
	if name == "WebhookSecret" {
		step = fmt.Sprintf("chasqui %s webhook %s --secret SECRET", sort, of)
	}
	lost := lostError(fmt.Sprintf("the %s of %s %s of account %s is lost: %s", f.API(), sort, of, record.Account, step))
	d.host.Problems.Note(health.SecretLost, record.Account+"/"+of, lost.Error())
	return "", lost
}

// lostError is an ErrCannotDecrypt that says what to do.
type lostError string

func (e lostError) Error() string { return string(e) }
func (lostError) Unwrap() error   { return ErrCannotDecrypt }

func queueSecretAAD(account, queue string) []byte {
	return []byte("secret of a queue\n" + account + "\n" + queue)
}
