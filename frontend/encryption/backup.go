package encryption

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/msgpack"
	"chasqui/node/rpc"
)

// MethodBackup is the RPC method of a frontend that gives out the keys of one backup. It carries the backup's id, and
// answers with the keys, one after the other. A frontend without a keyring has none. With a byte behind the id, a
// frontend refuses if its keyring decrypts no access key.
const MethodBackup rpc.Method = 129

// BackupKeys returns the keys that may have signed a backup and encrypted its secrets. A new backup uses the first one.
// They decrypt no message, and nothing of another backup. Those of retired keys come last.
func (k *Keyring) BackupKeys(backup uint64) [][]byte {
	return k.ForRestores().Derive(fmt.Sprintf("backup %d", backup))
}

// ServeBackups makes a frontend's RPC server answer MethodBackup. The keyring may be nil. Otherwise wrong reports
// whether there are access keys, and the keyring decrypts none.
func ServeBackups(server *rpc.Server, keyring *Keyring, wrong func() bool) {
	server.Handle(MethodBackup, func(call *rpc.Call) {
		switch {
		case len(call.Body()) != 8 && len(call.Body()) != 9:
			call.Fail(&rpc.RemoteError{Code: rpc.CodeBadRequest, Message: "the id of a backup has 8 bytes"})
		case keyring == nil:
			call.Reply(nil)
		case len(call.Body()) == 9 && wrong():
			call.Fail(&rpc.RemoteError{Code: rpc.CodeUnavailable, Message: "its keyring cannot decrypt any access key"})
		default:
			call.Reply(slices.Concat(keyring.BackupKeys(binary.BigEndian.Uint64(call.Body()))...))
		}
	})
}

const (
	// backupKeysTimeout is how long a frontend may take for one answer.
	backupKeysTimeout = time.Second
	// proofsMax is how many data keys a frontend may try. Some may belong to a keyring that was lost.
	proofsMax = 16
)

// backupKeys is the answer of a frontend.
type backupKeys struct {
	address string
	keys    [][]byte
	// err says why there is no answer, or why the keys must not sign a backup.
	err error
}

func (b *backupKeys) has(key []byte) bool {
	return slices.ContainsFunc(b.keys, func(own []byte) bool { return bytes.Equal(own, key) })
}

// askAll asks frontends concurrently. check, unless it is nil, judges each frontend that has answered.
func askAll(ctx context.Context, tasks *node.Tasks, client caller, addresses []string, backup uint64,
	check func(address string) error) (answers []backupKeys, failures error) {
	addresses = slices.Compact(slices.Sorted(slices.Values(addresses)))
	answers = make([]backupKeys, len(addresses))
	for i, address := range addresses {
		answers[i] = backupKeys{address: address, err: context.Canceled} // if its task does not start
	}
	tasks.Each("ask for the keys of a backup", len(answers), func(i int) {
		a := &answers[i]
		keys, err := callBriefly(ctx, client, a.address, MethodBackup, binary.BigEndian.AppendUint64(nil, backup))
		if a.keys, a.err = slices.Collect(slices.Chunk(keys, sha256.Size)), err; err == nil && check != nil {
			a.err = check(a.address)
		}
	})
	for _, a := range answers {
		if a.err != nil {
			failures = errors.Join(failures, fmt.Errorf("frontend %s: %w", a.address, a.err))
		}
	}
	return answers, failures
}

func callBriefly(ctx context.Context, client caller, address string, method rpc.Method, body []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, backupKeysTimeout)
	defer cancel()
	return client.Call(ctx, address, method, body)
}

// FetchBackupKeys returns the BackupKeys of all frontends that answer, because the keyring of one may be damaged.
func FetchBackupKeys(ctx context.Context, tasks *node.Tasks, client caller, addresses []string,
	backup uint64) (keys [][]byte, err error) {
	answers, failures := askAll(ctx, tasks, client, addresses, backup, nil)
	err = errors.Join(errors.New("no frontend is responding"), failures)
	for _, a := range answers {
		if a.err == nil {
			keys, err = append(keys, a.keys...), nil
		}
	}
	return keys, err
}

// ChooseBackupKey returns the key for a new backup, and the frontends that lack it. It is nil without a keyring.
//
// The file of a keyring has no checksum. So only frontends count that decrypt something of the installation, and most
// of them must have the key. That also holds during a rotation, in which all frontends have every first key.
func ChooseBackupKey(ctx context.Context, tasks *node.Tasks, client caller, addresses []string, backup uint64,
	dataKeys []*catalog.DataKey) (key []byte, others []string, err error) {
	proofs := slices.DeleteFunc(slices.Clone(dataKeys), func(record *catalog.DataKey) bool { return !isFirst(record) })
	answers, failures := askAll(ctx, tasks, client, addresses, backup, func(address string) error {
		return proveKeyring(ctx, client, address, backup, proofs[:min(len(proofs), proofsMax)])
	})
	if !slices.ContainsFunc(answers, func(a backupKeys) bool { return a.err == nil }) {
		return nil, nil, errors.Join(errors.New("no reachable frontend has a keyring that matches this cluster"), failures)
	}
	voters := slices.DeleteFunc(slices.Clone(answers), func(a backupKeys) bool { return a.err != nil || a.keys == nil })
	if len(voters) == 0 {
		return nil, nil, nil
	}
	if key = keyOfMost(voters); key == nil {
		return nil, nil, errors.New("the frontends have different keyrings: compare the files with your copy")
	}
	for _, a := range answers {
		if a.keys != nil && !a.has(key) {
			others = append(others, a.address)
		}
	}
	return key, others, nil
}

// keyOfMost returns a first key that more than half of the frontends have, or nil.
func keyOfMost(voters []backupKeys) []byte {
	for _, candidate := range voters {
		votes := 0
		for _, voter := range voters {
			if voter.has(candidate.keys[0]) {
				votes++
			}
		}
		if 2*votes > len(voters) {
			return candidate.keys[0]
		}
	}
	return nil
}

// proveKeyring returns an error unless a frontend decrypts one of the data keys, or without these an access key.
func proveKeyring(ctx context.Context, client caller, address string, backup uint64,
	dataKeys []*catalog.DataKey) (err error) {
	if len(dataKeys) == 0 {
		_, err = callBriefly(ctx, client, address, MethodBackup, append(binary.BigEndian.AppendUint64(nil, backup), 1))
	}
	for _, record := range dataKeys {
		_, err = callBriefly(ctx, client, address, MethodRewrap, msgpack.Encode(record))
		if _, refused := errors.AsType[*rpc.RemoteError](err); !refused {
			break
		}
		err = fmt.Errorf("%v: %w", record, err)
	}
	return err
}

// CheckDataKey returns ErrCannotDecrypt if a keyring has wrapped a data key, and not even a retired key of
// this one can unwrap it.
func (k *Keyring) CheckDataKey(record *catalog.DataKey) error {
	if record.KMS != "" {
		return nil
	}
	_, err := k.ForRestores().decrypt(record.Wrapped, dataKeyAAD(record))
	return err
}
