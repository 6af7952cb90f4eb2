package encryption

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/msgpack"
	"chasqui/node/rpc"
)

// With a passphrase, each backup carries a copy of the keyring in the format of Keyring.Export:
//
//	passphrase, salt --PBKDF2--> key of the copies --encrypts--> the keyring, in each backup
//	the keyring      --encrypts--> key of the copies, in the catalog
//
// So frontends can export new keys after a rotation, although no host has the passphrase. And they export their keyring
// only with a key that the keyring has encrypted, so an operator who cannot read the keyring cannot choose that key.

// MethodExport is the RPC method by which a frontend exports its keyring for a backup. It carries an exportRequest.
const MethodExport rpc.Method = 123

// WrapPassphrase returns the record with which frontends that have this keyring encrypt it with a passphrase.
func (k *Keyring) WrapPassphrase(random node.Random, passphrase string) (catalog.BackupPassphrase, error) {
	salt := newSalt(random)
	key, err := deriveKey(passphrase, salt)
	if err != nil {
		return catalog.BackupPassphrase{}, err
	}
	return catalog.BackupPassphrase{Salt: salt, Wrapped: k.encrypt(random, key, passphraseAAD(salt))}, nil
}

// IsPassphrase reports whether a record was made for a passphrase. Error: ErrCannotDecrypt.
func (k *Keyring) IsPassphrase(record catalog.BackupPassphrase, passphrase string) (bool, error) {
	stored, err := k.decrypt(record.Wrapped, passphraseAAD(record.Salt))
	if err != nil {
		return false, err
	}
	given, err := deriveKey(passphrase, record.Salt)
	return hmac.Equal(stored, given), err
}

// RewrapPassphrase is like Rewrap, for the record of a passphrase.
func (k *Keyring) RewrapPassphrase(random node.Random,
	record catalog.BackupPassphrase) (next catalog.BackupPassphrase, changed bool, err error) {
	wrapped, changed, err := k.rewrap(random, record.Wrapped, passphraseAAD(record.Salt))
	return catalog.BackupPassphrase{Salt: record.Salt, Wrapped: wrapped}, changed, err
}

func passphraseAAD(salt []byte) []byte { return append([]byte("passphrase of backups\n"), salt...) }

// exportRequest asks for the keyring of a backup. signer is the SHA-256 of the key that signs the backup.
type exportRequest struct {
	passphrase catalog.BackupPassphrase
	backup     uint64
	signer     [sha256.Size]byte
}

// Fields implements msgpack.Record.
func (r *exportRequest) Fields(f *msgpack.Fields) {
	f.Begin(3)
	f.Record(&r.passphrase)
	f.Uint64(&r.backup)
	f.Fixed(r.signer[:])
}

// serveExports makes a frontend's RPC server respond to MethodExport.
func serveExports(server *rpc.Server, random node.Random, keyring *Keyring) {
	server.Handle(MethodExport, func(call *rpc.Call) {
		var r exportRequest
		if err := msgpack.Decode(call.Body(), &r); err != nil {
			call.Fail(&rpc.RemoteError{Code: rpc.CodeBadRequest, Message: err.Error()})
			return
		}
		exported, err := keyring.exportForBackup(random, &r)
		if err != nil {
			call.Fail(&rpc.RemoteError{Code: rpc.CodeUnavailable, Message: err.Error()})
			return
		}
		call.Reply(exported)
	})
}

func (k *Keyring) exportForBackup(random node.Random, r *exportRequest) ([]byte, error) {
	isSigner := func(key []byte) bool { return sha256.Sum256(key) == r.signer }
	if !slices.ContainsFunc(k.BackupKeys(r.backup), isSigner) {
		return nil, errors.New("its keyring has not signed the backup")
	}
	key, err := k.decrypt(r.passphrase.Wrapped, passphraseAAD(r.passphrase.Salt))
	if err != nil || len(key) != keyBytes {
		return nil, errors.New("the passphrase was set with another keyring: run chasqui keyring set-passphrase again")
	}
	return k.exportWith(random, r.passphrase.Salt, key), nil
}

// FetchExport returns the keyring that has signed a backup with backupKey, encrypted with the passphrase.
func FetchExport(ctx context.Context, tasks *node.Tasks, client caller, addresses []string,
	passphrase catalog.BackupPassphrase, backup uint64, backupKey []byte) ([]byte, error) {
	request := msgpack.Encode(&exportRequest{passphrase, backup, sha256.Sum256(backupKey)})
	found, failures := make([][]byte, len(addresses)), make([]error, len(addresses))
	tasks.Each("ask for the keyring of a backup", len(addresses), func(i int) {
		exported, err := callBriefly(ctx, client, addresses[i], MethodExport, request)
		if err != nil {
			failures[i] = fmt.Errorf("frontend %s: %w", addresses[i], err)
			return
		}
		found[i] = exported
	})
	// During a rotation some frontends may lack the next key. The longest copy has the most keys.
	var longest []byte
	for _, exported := range found {
		if len(exported) > len(longest) {
			longest = exported
		}
	}
	if longest == nil {
		return nil, errors.Join(errors.New("no frontend has exported its keyring"), errors.Join(failures...))
	}
	return longest, nil
}
