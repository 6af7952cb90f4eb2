package encryption

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"chasqui/node"
	"chasqui/node/rpc"
)

// MethodNeeded is the RPC method of a frontend that says which keys a new backup needs. The request has the id of the
// backup. The response has an entry for each key in use:
//
//	the key of the backup (BackupKeys) 32 | fingerprint 32 | 1 if the catalog needs the key, else 0
const MethodNeeded rpc.Method = 124

const neededEntryBytes = 2*sha256.Size + 1

// ServeNeeded makes a frontend's RPC server respond to MethodNeeded.
func ServeNeeded(server *rpc.Server, c Catalog, keyring *Keyring) {
	server.Handle(MethodNeeded, func(call *rpc.Call) {
		if len(call.Body()) != 8 {
			call.Fail(&rpc.RemoteError{Code: rpc.CodeBadRequest, Message: "the id of a backup has 8 bytes"})
			return
		}
		response, err := keyring.describeNeeded(call.Context(), c, binary.BigEndian.Uint64(call.Body()))
		if err != nil {
			call.Fail(&rpc.RemoteError{Code: rpc.CodeUnavailable, Message: err.Error()})
			return
		}
		call.Reply(response)
	})
}

// describeNeeded returns the response to MethodNeeded.
func (k *Keyring) describeNeeded(ctx context.Context, c Catalog, backup uint64) (response []byte, err error) {
	inUse := []bool{true}
	if len(k.keys) > 1 {
		ctx, cancel := context.WithTimeout(ctx, scanTimeout)
		defer cancel()
		if inUse, _, err = k.keysInUse(ctx, c); err != nil {
			return nil, err
		}
	}
	for i, backupKey := range k.BackupKeys(backup)[:len(k.keys)] {
		var needed byte
		if inUse[i] {
			needed = 1
		}
		response = slices.Concat(response, backupKey, fingerprint(k.keys[i]), []byte{needed})
	}
	return response, nil
}

// FetchNeeded returns the fingerprints of the keys that a restore of a new backup needs, one after the other: the key
// that has signed it, and those that decrypt the catalog. hasSigned reports whether one of BackupKeys has signed it.
func FetchNeeded(ctx context.Context, tasks *node.Tasks, client caller, addresses []string, backup uint64,
	hasSigned func(backupKey []byte) bool) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, scanTimeout)
	defer cancel()
	found, failures := make([][]byte, len(addresses)), make([]error, len(addresses))
	tasks.Each("ask which keys a backup needs", len(addresses), func(i int) {
		response, err := client.Call(ctx, addresses[i], MethodNeeded, binary.BigEndian.AppendUint64(nil, backup))
		if err == nil {
			found[i], err = parseNeeded(response, hasSigned)
		}
		if err != nil {
			failures[i] = fmt.Errorf("frontend %s: %w", addresses[i], err)
			return
		}
		cancel() // one response is enough
	})
	for _, fingerprints := range found {
		if fingerprints != nil {
			return fingerprints, nil
		}
	}
	return nil, errors.Join(errors.New("no frontend reported which keys the backup needs"), errors.Join(failures...))
}

func parseNeeded(response []byte, hasSigned func(backupKey []byte) bool) (fingerprints []byte, err error) {
	if len(response)%neededEntryBytes != 0 || len(response) > keysMax*neededEntryBytes {
		return nil, fmt.Errorf("a response of %d bytes", len(response))
	}
	hasSigner := false
	for entry := range slices.Chunk(response, neededEntryBytes) {
		isSigner := hasSigned(entry[:sha256.Size])
		if isSigner {
			hasSigner = true
		}
		if isSigner || entry[2*sha256.Size] == 1 {
			fingerprints = append(fingerprints, entry[sha256.Size:2*sha256.Size]...)
		}
	}
	if !hasSigner {
		return nil, errors.New("the backup was not signed with its keyring")
	}
	return fingerprints, nil
}

// HasAll reports whether the keyring has all keys of a result of FetchNeeded. Retired keys count.
func (k *Keyring) HasAll(fingerprints []byte) bool {
	all := k.ForRestores()
	for one := range slices.Chunk(fingerprints, sha256.Size) {
		if all.use(one) == NotKnown {
			return false
		}
	}
	return true
}
