package catalog

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/google/btree"

	"chasqui/node/msgpack"
)

// Hosts and operators authenticate each other with public keys. This file stores which keys the cluster accepts. A key
// is identified by its fingerprint, and gets here in one of three ways:
//
//   - It is listed in a pin file, the static list of trusted keys with which a host is configured. Every command about
//     keys carries the metadata host's pin file, and stores the keys that are new.
//   - Its owner redeems an invitation, by presenting a token with a secret.
//   - Its owner presents a certificate from a trusted authority.
//
// key_commands.go has the commands that add and revoke keys.

// Limits of the keys of hosts.
const (
	// HostKeysMax bounds the number of keys and invitations, and separately the number of revoked keys. If more keys are
	// revoked, the earliest revocation is forgotten. That key is then accepted again if a pin file still lists it.
	HostKeysMax = 4096
	// InviteMax is the longest time for which an invitation can be valid.
	InviteMax = 24 * time.Hour

	// operatorsAccount is the account in whose audit trail changes of hosts are recorded.
	operatorsAccount = "000000000000"
	secretBytes      = 32
	// Inviting a host again creates a new token. keptSecretsMax is how many of its previous tokens can stay valid.
	keptSecretsMax = 7
)

// HostKey is the record of a key that belongs to a host or an operator. A record without a Fingerprint is an open
// invitation, which anyone who knows its secret can redeem. Records are immutable.
//
// The same type is also the payload of a command (Command.HostKeys[0]). In a command that invites a host, two fields
// have another meaning, and are read through methods:
//
//	field         in a record                     in a command
//	ExpiresMs     when the invitation expires     for how long it is to be valid (lifetimeMs)
//	KeptSecrets   the secrets of earlier tokens   the secret of the open invitation whose tokens are to stay valid
//	                                              (asksToKeepTokens, secretToKeep)
type HostKey struct {
	// ID, Role and Address describe the key's owner, and Fingerprint identifies the key, as in secure.Pin.
	ID, Role, Address, Fingerprint string
	// InvitedBy is the ID of the operator who invited the host, or "" if the key comes from a pin file.
	InvitedBy string
	// Secret is the SHA-256 of the secret in the invitation's token.
	Secret []byte
	// ExpiresMs is when an invitation expires, in milliseconds since 1970.
	ExpiresMs int64
	// Version orders the changes of keys; see nextKeysVersion.
	Version uint64
	// Certificate is set if the host joined with a certificate instead of a token. It is the fingerprint of the
	// certificate's key.
	Certificate string
	// KeptSecrets has the Secret of each earlier token of the invitation that is still valid.
	KeptSecrets [][]byte
}

func (k *HostKey) isOpenInvitation() bool { return k.Fingerprint == "" }

// lifetimeMs returns for how long the invitation in a command is to be valid.
func (k *HostKey) lifetimeMs() int64 { return k.ExpiresMs }

// asksToKeepTokens reports whether a command that invites a host again asks to keep the tokens of the host's open
// invitation valid. secretToKeep then returns the Secret of that invitation.
func (k *HostKey) asksToKeepTokens() bool { return len(k.KeptSecrets) > 0 }
func (k *HostKey) secretToKeep() []byte   { return k.KeptSecrets[0] }

// MatchesSecret reports whether secret, which is the SHA-256 of a token's secret, matches a valid token of the
// invitation.
func (k *HostKey) MatchesSecret(secret []byte) bool {
	return bytes.Equal(k.Secret, secret) ||
		slices.ContainsFunc(k.KeptSecrets, func(earlier []byte) bool { return bytes.Equal(earlier, secret) })
}

// Fields implements msgpack.Record.
func (k *HostKey) Fields(f *msgpack.Fields) {
	optional := f.Begin(9, len(k.KeptSecrets) > 0)
	f.String(&k.ID, HostIDBytesMax)
	f.String(&k.Role, HostIDBytesMax)
	f.String(&k.Address, AddressBytesMax)
	f.String(&k.Fingerprint, HostIDBytesMax)
	f.String(&k.InvitedBy, HostIDBytesMax)
	f.Bytes(&k.Secret, secretBytes)
	f.Int64(&k.ExpiresMs)
	f.Uint64(&k.Version)
	f.String(&k.Certificate, HostIDBytesMax)
	if optional > 0 {
		f.List(&k.KeptSecrets, keptSecretsMax, func(f *msgpack.Fields, secret *[]byte) {
			f.Bytes(secret, secretBytes)
		})
	}
}

// revokedKey is a key that is no longer accepted, even if a pin file lists it. It is immutable.
type revokedKey struct {
	version     uint64 // of the revocation
	fingerprint string // "" if an invitation was withdrawn
	id, role    string // of the key's owner; "" if unknown, or if revoked by a release before level 9
}

// Fields implements msgpack.Record.
func (k *revokedKey) Fields(f *msgpack.Fields) {
	optional := f.Begin(2, k.id != "", k.id != "")
	f.Uint64(&k.version)
	f.String(&k.fingerprint, HostIDBytesMax)
	if optional > 1 { // id and role are written together
		f.String(&k.id, HostIDBytesMax)
		f.String(&k.role, HostIDBytesMax)
	}
}

// hostKeys holds the keys of hosts and operators. It is empty until the first command about keys, which also brings the
// keys of the pin file here. Until then, only the pin files say which keys are accepted.
type hostKeys struct {
	known   *btree.BTreeG[*HostKey]    // by ID, address and fingerprint
	revoked *btree.BTreeG[*revokedKey] // by version
	version uint64                     // of the latest change to the set of accepted keys
}

func newHostKeys() hostKeys {
	return hostKeys{
		known: btree.NewG(treeDegree, func(a, b *HostKey) bool {
			return cmp.Or(strings.Compare(a.ID, b.ID), strings.Compare(a.Address, b.Address),
				strings.Compare(a.Fingerprint, b.Fingerprint)) < 0
		}),
		revoked: btree.NewG(treeDegree, func(a, b *revokedKey) bool { return a.version < b.version }),
	}
}

func (s *hostKeys) clone() hostKeys {
	return hostKeys{known: s.known.Clone(), revoked: s.revoked.Clone(), version: s.version}
}

func (s *hostKeys) add(k *HostKey) {
	s.known.ReplaceOrInsert(k)
	if !k.isOpenInvitation() { // an open invitation has no key yet, so the set of accepted keys is the same
		s.version = max(s.version, k.Version)
	}
}

func (s *hostKeys) revoke(k *revokedKey) {
	s.revoked.ReplaceOrInsert(k)
	s.version = max(s.version, k.version)
	if s.revoked.Len() > HostKeysMax {
		s.revoked.DeleteMin()
	}
}

// find returns the records for which f is true, sorted by ID.
func (s *hostKeys) find(f func(*HostKey) bool) (found []*HostKey) {
	for k := range ascending(s.known) {
		if f(k) {
			found = append(found, k)
		}
	}
	return found
}

func (s *hostKeys) all() []*HostKey { return s.find(func(*HostKey) bool { return true }) }

func (s *hostKeys) isRevoked(fingerprint string) (revoked bool) {
	s.revoked.Ascend(func(k *revokedKey) bool {
		revoked = k.fingerprint == fingerprint
		return !revoked
	})
	return revoked
}

// HostKeys returns all keys and open invitations sorted by ID, and the fingerprints of the revoked keys. version is
// that of the latest change to the set of accepted keys, or 0 as long as no key has been stored or revoked.
func (c *Catalog) HostKeys() (keys []*HostKey, revoked []string, version uint64) {
	for k := range ascending(c.hostKeys.revoked) {
		if k.fingerprint != "" {
			revoked = append(revoked, k.fingerprint)
		}
	}
	return c.hostKeys.all(), revoked, c.hostKeys.version
}

// FormerHostKeys returns the revoked keys and the withdrawn invitations, the earliest first. Only ID, Role and
// Fingerprint are set. Revocations by releases before level 9 are missing.
func (c *Catalog) FormerHostKeys() (keys []*HostKey) {
	for k := range ascending(c.hostKeys.revoked) {
		if k.id != "" {
			keys = append(keys, &HostKey{ID: k.id, Role: k.role, Fingerprint: k.fingerprint})
		}
	}
	return keys
}

// HostKeysVersion returns the version that HostKeys returns.
func (c *Catalog) HostKeysVersion() uint64 { return c.hostKeys.version }

// Invitation returns the record of an invited host, even if the host has already joined.
func (c *Catalog) Invitation(id string) (*HostKey, bool) {
	found := c.hostKeys.find(func(k *HostKey) bool { return k.ID == id && len(k.Secret) > 0 })
	if len(found) == 0 {
		return nil, false
	}
	return found[0], true
}

// nextKeysVersion returns a version that is higher than that of every key record and revocation.
//
// The version is also at least the current time in milliseconds, in case the catalog is lost and created again. Hosts
// store the latest version that they have seen. A plain counter would restart below that version, and the hosts would
// ignore the new keys.
func (c *Catalog) nextKeysVersion() uint64 {
	c.nextVersion() // every change also advances the version of the whole catalog
	next := uint64(c.nowMs)
	for _, k := range c.hostKeys.all() {
		next = max(next, k.Version+1)
	}
	if last, ok := c.hostKeys.revoked.Max(); ok {
		next = max(next, last.version+1)
	}
	return next
}

// HasOutdatedAddress reports whether the record k is outdated, because its machine has a new address. Only an
// installation on a single machine may change its address in this way. pinFileKeys has the keys in the pin file of a
// metadata host.
func (k *HostKey) HasOutdatedAddress(pinFileKeys []HostKey) bool {
	// A single machine has one key for all its roles. So the pin file lists only that key, and a record of the machine has
	// a Role such as "metadata+backend".
	isSingleMachine := len(pinFileKeys) == 1 && strings.Contains(k.Role, "+")
	if !isSingleMachine {
		return false
	}
	current := &pinFileKeys[0]
	return k.ID == current.ID && k.Fingerprint == current.Fingerprint && k.Address != current.Address
}
