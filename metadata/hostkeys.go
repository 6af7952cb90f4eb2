package metadata

import (
	"context"
	"fmt"
	"time"

	"chasqui/metadata/catalog"
	"chasqui/node/msgpack"
	"chasqui/node/secure"
)

// This file has the requests that manage the hosts of a cluster. Hosts and operators authenticate each other with
// public keys, and the catalog records which keys are accepted. A new host or operator gets in with an invitation: it
// presents a secret token, and its key is then recorded.

// Invite creates an invitation, with which the holder of token can join the cluster. lifetime is at most
// catalog.InviteMax. Errors: ErrIdentityExists, ErrInUse, ErrLimitReached, ErrInvalidRequest, ErrUnavailable,
// ErrUnknownOutcome.
//
// If the same ID already has an open invitation, the tokens of that invitation become invalid. To keep them valid, pass
// that invitation's HostKey.Secret as keptSecret.
func (c *Client) Invite(ctx context.Context, token *secure.Token, lifetime time.Duration, keptSecret ...[]byte) error {
	// In a command, ExpiresMs is a duration, to which the catalog adds its own time.
	return c.changeHosts(ctx, "invite "+token.ID, catalog.KindInviteHost, catalog.HostKey{
		ID: token.ID, Role: token.Role, Address: token.Address, Secret: secure.HashSecret(token.Secret),
		ExpiresMs: lifetime.Milliseconds(), KeptSecrets: keptSecret,
	})
}

// Revoke revokes all keys of the host or operator id. If fingerprint is not "", it revokes only the key with that
// fingerprint. Within seconds, all hosts reject the key and close its open connections. Errors: ErrNoSuchIdentity,
// ErrInvalidRequest, ErrUnavailable, ErrUnknownOutcome.
func (c *Client) Revoke(ctx context.Context, id, fingerprint string) error {
	return c.changeHosts(ctx, "revoke "+id+fingerprint, catalog.KindRevokeHost,
		catalog.HostKey{ID: id, Fingerprint: fingerprint})
}

// SetHostState marks a backend host as drained, leaving, removed, or serving again; see catalog.State. Errors:
// ErrNoSuchIdentity, ErrInUse if the cluster still needs the host, ErrUnavailable, ErrUnknownOutcome.
func (c *Client) SetHostState(ctx context.Context, id string, state catalog.State) error {
	return c.propose(ctx, &catalog.Command{Kind: catalog.KindSetHostState, HostState: catalog.HostState{HostID: id,
		State: state}})
}

// changeHosts sends a command about the key of a host. what describes the command in errors.
func (c *Client) changeHosts(ctx context.Context, what string, kind catalog.Kind, host catalog.HostKey) error {
	command := &catalog.Command{Kind: kind, HostKeys: []catalog.HostKey{host}}
	if err := c.propose(ctx, command); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

// KnownKeys returns the keys that the cluster accepts, or nil if their version is not above afterVersion. Each call
// starts with a random metadata host. So a caller that polls learns of a change even if one metadata host is
// partitioned from the others and has missed it. Error: ErrUnavailable.
func (c *Client) KnownKeys(ctx context.Context, afterVersion uint64) (*secure.Known, error) {
	body, err := c.callAny(ctx, MethodKnownKeys, msgpack.Encode(&ChangesRequest{After: afterVersion}))
	if err != nil || len(body) == 0 {
		return nil, err
	}
	known := new(secure.Known)
	if err := msgpack.Decode(body, known); err != nil {
		return nil, c.decodeError(MethodKnownKeys, err)
	}
	return known, nil
}

// HostKeys lists the keys of hosts and operators.
type HostKeys struct {
	// Keys has the accepted keys and the open invitations.
	Keys []*catalog.HostKey
	// Revoked has the fingerprints of the revoked keys.
	Revoked []string
	// Former has the owners of the revoked keys and the withdrawn invitations; see catalog.Catalog.FormerHostKeys.
	Former []*catalog.HostKey
}

// Fields implements msgpack.Record.
func (h *HostKeys) Fields(f *msgpack.Fields) {
	optional := f.Begin(2, len(h.Former) > 0)
	f.Pointers(&h.Keys, 2*catalog.HostKeysMax) // those in the catalog, plus those in a configuration file
	f.Strings(&h.Revoked, catalog.HostKeysMax, catalog.HostIDBytesMax)
	if optional > 0 {
		f.Pointers(&h.Former, catalog.HostKeysMax)
	}
}

// HostKeys returns all keys of hosts and operators, and the open invitations. Error: ErrUnavailable.
func (c *Client) HostKeys(ctx context.Context) (*HostKeys, error) {
	keys, err := callAndDecode[HostKeys](ctx, c, MethodListHosts, nil)
	if err != nil {
		return nil, fmt.Errorf("list the keys of hosts: %w", err)
	}
	return keys, nil
}
