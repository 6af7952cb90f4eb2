package secure

import (
	"errors"
	"fmt"
	"io/fs"

	"chasqui/node"
	"chasqui/node/exitcause"
	"chasqui/node/identity"
)

// Keys are what a data directory holds about the key of its host, and about the keys of other hosts.
type Keys struct {
	// Fingerprint is that of the host's own key, or "" if it has none.
	Fingerprint string
	// Founders are the keys of the founders, if the host is one of them. Unconfirmed says that the host has not heard
	// yet that all founders have the same keys.
	Founders    []Pin
	Unconfirmed bool
	// Known is what the host has learned from the cluster.
	Known Known
}

// PeersError says that a file with the public keys of other hosts cannot be read.
type PeersError struct {
	Name  string
	Cause error
}

// Error says how to replace the file. A rejoin would not help, because it keeps these files.
func (e *PeersError) Error() string {
	return fmt.Sprintf("%v. If the file is damaged, copy %s from another of the first three machines%s",
		e.Cause, e.Name, exitcause.FileTag(e.Name))
}

// Unwrap returns the cause.
func (e *PeersError) Unwrap() error { return e.Cause }

// ReadKeys returns the keys in the data directory of a host. It changes no file. With an error it returns what it has
// read before, in the order of the fields.
func ReadKeys(host node.Host) (keys Keys, err error) {
	key, err := LoadKey(host, identity.KeyName)
	if err == nil {
		keys.Fingerprint = key.Fingerprint
	} else if !errors.Is(err, fs.ErrNotExist) {
		return keys, fmt.Errorf("the key of this host: %w%s", err, exitcause.KeyDamaged.Tag())
	}
	keys.Founders, err = readFounders(host.Disk, foundersName)
	if errors.Is(err, fs.ErrNotExist) {
		keys.Founders, err = readFounders(host.Disk, foundingName)
		keys.Unconfirmed = err == nil
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return keys, err
	}
	store := Store{Disk: host.Disk, Name: identity.KeyName + identity.KnownSuffix}
	known, err := store.Load()
	if err == nil {
		keys.Known = *known
	} else if !errors.Is(err, fs.ErrNotExist) {
		return keys, adviseCopy(fmt.Errorf("read the keys that this host knows: %s: %w", store.Name, err), store.Name)
	}
	return keys, nil
}

func adviseCopy(err error, name string) error { return &PeersError{Name: name, Cause: err} }
