package encryption

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/msgpack"
	"chasqui/node/rpc"
)

// KMS is one key of a key management service. It wraps data keys and never leaves the service. The account and the KMS
// name of a data key's record are authenticated with it. The errors are a *KMSError if the service refuses, and
// ErrUnavailable if it does not answer.
type KMS interface {
	// Wrap encrypts a data key, which will be stored in a record.
	Wrap(ctx context.Context, record *catalog.DataKey, key []byte) ([]byte, error)
	// Unwrap decrypts the data key of a record.
	Unwrap(ctx context.Context, record *catalog.DataKey) ([]byte, error)
}

// KMSError means that a key management service refuses to use a key.
type KMSError struct {
	Kind KMSErrorKind
	// Reason is for clients.
	Reason string
	// Detail is for operators. It may say what clients need not know, such as the name that chasqui has at the service.
	Detail string
}

// KMSErrorKind says why a key cannot be used.
type KMSErrorKind int

// The kinds of a KMSError. SQS has an error code for each.
const (
	KeyNotFound KMSErrorKind = iota
	KeyAccessDenied
	KeyDisabled
	KeyInvalidState
	KeyInvalidUsage
)

// Error returns the reason and the detail.
func (e *KMSError) Error() string {
	return strings.TrimSpace("key management service: " + e.Reason + " " + e.Detail)
}

// keyringKMS is the keyring as a KMS.
type keyringKMS struct {
	keyring *Keyring
	random  node.Random
}

// Wrap encrypts a data key with the first key of the keyring.
func (k keyringKMS) Wrap(_ context.Context, record *catalog.DataKey, key []byte) ([]byte, error) {
	return k.keyring.encrypt(k.random, key, dataKeyAAD(record)), nil
}

// Unwrap decrypts a data key.
func (k keyringKMS) Unwrap(_ context.Context, record *catalog.DataKey) ([]byte, error) {
	key, err := k.keyring.decrypt(record.Wrapped, dataKeyAAD(record))
	if err != nil && k.keyring.CheckDataKey(record) == nil {
		return nil, errRetired
	}
	return key, err
}

// MethodRewrap is the RPC method of a frontend that has a key management service wrap a data key anew, with the newest
// version of the service's key. It carries the data key's record and answers with the wrapped data key. The caller
// stores that: a frontend may not change data keys. A restoration only wants to know whether the frontend can decrypt
// the data key, also if its keyring has wrapped it.
const MethodRewrap rpc.Method = 127

// Serve makes a frontend's RPC server wrap data keys anew.
func (d *DataKeys) Serve(server *rpc.Server) {
	server.Handle(MethodRewrap, func(call *rpc.Call) {
		var record catalog.DataKey
		if err := msgpack.Decode(call.Body(), &record); err != nil {
			call.Fail(&rpc.RemoteError{Code: rpc.CodeBadRequest, Message: err.Error()})
			return
		}
		wrapped, err := d.rewrap(call.Context(), &record)
		if errors.Is(err, errRetired) { // see NeedsRetiredKey
			call.Fail(&rpc.RemoteError{Code: rpc.CodeForbidden, Message: err.Error()})
			return
		}
		if err != nil {
			call.Fail(&rpc.RemoteError{Code: rpc.CodeUnavailable, Message: err.Error()})
			return
		}
		call.Reply(wrapped)
	})
}

func (d *DataKeys) rewrap(ctx context.Context, record *catalog.DataKey) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	service, err := d.service(record.KMS)
	if err != nil {
		return nil, err
	}
	key, err := service.Unwrap(ctx, record)
	if err != nil {
		return nil, err
	}
	return service.Wrap(ctx, record, key)
}

// RewrapAt has one of the frontends at some addresses wrap a data key anew, and returns the wrapped data key. Not all
// frontends need to know the service.
func RewrapAt(ctx context.Context, client caller, addresses []string, record *catalog.DataKey) ([]byte, error) {
	var failures []error
	for _, address := range addresses {
		wrapped, err := client.Call(ctx, address, MethodRewrap, msgpack.Encode(record))
		if err == nil {
			return wrapped, nil
		}
		failures = append(failures, fmt.Errorf("frontend %s: %w", address, err))
	}
	return nil, errors.Join(failures...)
}
