package metadata

import (
	"context"
	"fmt"
	"time"

	"chasqui/metadata/catalog"
	"chasqui/node/msgpack"
	"chasqui/node/secure"
)

// Invite lets a token holder join the cluster, for a time up to catalog.InviteMax. Errors: ErrIdentityExists,
// ErrInUse, ErrLimitReached, ErrInvalidRequest, ErrUnavailable, ErrUnknownOutcome.
//
// The token replaces those of an open invitation, unless keeps has the Secret of that invitation
// (feature.IdempotentHostCommands).
func (c *Client) Invite(ctx context.Context, token *secure.Token, valid time.Duration, keeps ...[]byte) error {
	return c.changeHosts(ctx, "invite "+token.ID, catalog.KindInviteHost, catalog.HostKey{
		ID: token.ID, Role: token.Role, Address: token.Address, Secret: secure.HashSecret(token.Secret),
		ExpiresMs: valid.Milliseconds(), Earlier: keeps,
	})
}

// Revoke locks a host or an operator out, or with a fingerprint only this key. All hosts follow within seconds, and end
// its open connections. Errors: ErrNoSuchIdentity, ErrInvalidRequest, ErrUnavailable, ErrUnknownOutcome.
func (c *Client) Revoke(ctx context.Context, id, fingerprint string) error {
	return c.changeHosts(ctx, "revoke "+id+fingerprint, catalog.KindRevokeHost,
		catalog.HostKey{ID: id, Fingerprint: fingerprint})
}

// SetHostState drains a backend host, lets it leave, removes it, or undoes that: see catalog.State. Errors:
// ErrNoSuchIdentity, ErrInUse if the cluster cannot do without the host, ErrUnavailable, ErrUnknownOutcome.
func (c *Client) SetHostState(ctx context.Context, id string, state catalog.State) error {
	return c.propose(ctx, &catalog.Command{Kind: catalog.KindSetHostState, HostState: catalog.HostState{HostID: id,
		State: state}})
}

func (c *Client) changeHosts(ctx context.Context, what string, kind catalog.Kind, host catalog.HostKey) error {
	command := &catalog.Command{Kind: kind, HostKeys: []catalog.HostKey{host}}
	if err := c.propose(ctx, command); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

// Known returns whose keys the cluster accepts, or nil if that has not changed since a version. Each call asks another
// metadata host, so one that is cut off from the others does not keep the caller from the truth. Error: ErrUnavailable.
func (c *Client) Known(ctx context.Context, after uint64) (*secure.Known, error) {
	body, err := c.callAny(ctx, MethodKnownKeys, msgpack.Encode(&ChangesRequest{After: after}))
	if err != nil || len(body) == 0 {
		return nil, err
	}
	known := new(secure.Known)
	if err := msgpack.Decode(body, known); err != nil {
		return nil, c.decodeError(MethodKnownKeys, err)
	}
	return known, nil
}

// HostKeys are the keys of hosts and operators, and the open invitations.
type HostKeys struct {
	Keys    []*catalog.HostKey
	Revoked []string
	// Former is what catalog.FormerHostKeys returns.
	Former []*catalog.HostKey
}

// Fields implements msgpack.Record.
func (h *HostKeys) Fields(f *msgpack.Fields) {
	later := f.Begin(2, len(h.Former) > 0)
	msgpack.Pointers(f, &h.Keys, 2*catalog.HostKeysMax)
	msgpack.Strings(f, &h.Revoked, catalog.HostKeysMax, catalog.HostIDBytesMax)
	if later > 0 {
		msgpack.Pointers(f, &h.Former, catalog.HostKeysMax)
	}
}

// withFormer is the request for HostKeys with Former. Earlier programs send an empty one, and cannot read that field.
const withFormer = "former"

// HostKeys returns all keys of hosts and operators, and the open invitations. Error: ErrUnavailable.
func (c *Client) HostKeys(ctx context.Context) (*HostKeys, error) {
	keys, err := callAndDecode[HostKeys](ctx, c, MethodListHosts, []byte(withFormer))
	if err != nil {
		return nil, fmt.Errorf("list the keys of hosts: %w", err)
	}
	return keys, nil
}
