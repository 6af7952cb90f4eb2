package encryption

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"chasqui/metadata/catalog"
	"chasqui/node/rpc"
)

// MethodBackup is the RPC method of a frontend that gives out the keys of one backup. It carries the backup's id, and
// answers with the keys, one after the other. A frontend without a keyring has none.
const MethodBackup rpc.Method = 129

// BackupKeys returns the keys that may have signed a backup and encrypted its secrets. A new backup uses the first one.
// They decrypt no message, and nothing of another backup.
func (k *Keyring) BackupKeys(backup uint64) [][]byte {
	return k.Derive(fmt.Sprintf("backup %d", backup))
}

// ServeBackups makes a frontend's RPC server answer MethodBackup. The keyring may be nil.
func ServeBackups(server *rpc.Server, keyring *Keyring) {
	server.Handle(MethodBackup, func(call *rpc.Call) {
		switch {
		case len(call.Body()) != 8:
			call.Fail(&rpc.RemoteError{Code: rpc.CodeBadRequest, Message: "the id of a backup has 8 bytes"})
		case keyring == nil:
			call.Reply(nil)
		default:
			call.Reply(slices.Concat(keyring.BackupKeys(binary.BigEndian.Uint64(call.Body()))...))
		}
	})
}

// backupKeysTimeout is how long a frontend may be silent before the next one is asked.
const backupKeysTimeout = time.Second

// FetchBackupKeys returns the BackupKeys of one of the frontends at some addresses.
func FetchBackupKeys(ctx context.Context, client caller, addresses []string, backup uint64) ([][]byte, error) {
	failures := []error{errors.New("no frontend answers")}
	for _, address := range addresses {
		asked, cancel := context.WithTimeout(ctx, backupKeysTimeout)
		keys, err := client.Call(asked, address, MethodBackup, binary.BigEndian.AppendUint64(nil, backup))
		cancel()
		if err == nil {
			return slices.Collect(slices.Chunk(keys, sha256.Size)), nil
		}
		failures = append(failures, fmt.Errorf("frontend %s: %w", address, err))
	}
	return nil, errors.Join(failures...)
}

// CheckDataKey returns ErrCannotDecrypt if a keyring has wrapped a data key, and this one cannot unwrap it.
func (k *Keyring) CheckDataKey(record *catalog.DataKey) error {
	if record.KMS != "" {
		return nil
	}
	_, err := k.decrypt(record.Wrapped, dataKeyAAD(record))
	return err
}
