package metadata

import (
	"context"
	"fmt"

	"chasqui/metadata/catalog"
	"chasqui/node/msgpack"
)

// This file has the requests about identities: accounts, their users, and access keys. Every frontend keeps a copy of
// all identities to authenticate requests, and updates it by polling IdentityChanges.

// SetIdentity creates an account, a user or a key if ifVersion is 0. Otherwise it changes the existing one, whose
// record must have the version ifVersion. Errors: ErrIdentityExists, ErrNoSuchIdentity, ErrConflict, ErrTooManyKeys,
// ErrLimitReached, ErrInvalidRequest, ErrUnavailable, ErrUnknownOutcome.
func (c *Client) SetIdentity(ctx context.Context, identity *catalog.Identity, ifVersion uint64) error {
	verb := "change"
	if ifVersion == 0 {
		verb = "create"
	}
	return c.changeIdentity(ctx, verb, &catalog.Command{Kind: catalog.KindSetIdentity, Identity: *identity,
		IfVersion: ifVersion})
}

// DeleteIdentity deletes an account, a user or a key. It fails with ErrInUse if the identity still owns a user, a key
// or a queue. Other errors: ErrNoSuchIdentity, ErrInvalidRequest, ErrUnavailable, ErrUnknownOutcome.
func (c *Client) DeleteIdentity(ctx context.Context, id catalog.IdentityID) error {
	return c.changeIdentity(ctx, "delete", &catalog.Command{Kind: catalog.KindDeleteIdentity,
		Identity: catalog.Identity{IdentityID: id}})
}

func (c *Client) changeIdentity(ctx context.Context, verb string, command *catalog.Command) error {
	if err := c.propose(ctx, command); err != nil {
		return fmt.Errorf("%s %s: %w", verb, command.Identity, err)
	}
	return nil
}

// IdentityChanges returns one page of changed identities, sorted by version. The parameter after is a version of the
// catalog: the page has only changes with higher versions. more reports whether there is another page. A deleted
// identity appears with DeletedMs set, until catalog.DeletedKeep has passed.
//
// Only the leader responds, and only while it is in contact with a majority of the metadata hosts. So once more is
// false, the caller has every change that was acknowledged more than a few seconds ago. Error: ErrUnavailable.
func (c *Client) IdentityChanges(ctx context.Context,
	after uint64) (changed []*catalog.Identity, more bool, err error) {
	response, err := callAndDecode[ChangesResponse](ctx, c, MethodIdentityChanges,
		msgpack.Encode(&ChangesRequest{After: after}))
	if err != nil {
		return nil, false, fmt.Errorf("get the changes of identities: %w", err)
	}
	return response.Changed, response.More, nil
}

// ChangesMax is the largest number of records in one ChangesResponse. The response fits in an RPC frame even if all
// records have catalog.IdentityBytesMax.
const ChangesMax = 512

// ChangesRequest asks for the changes whose versions are above After.
type ChangesRequest struct{ After uint64 }

// Fields implements msgpack.Record.
func (c *ChangesRequest) Fields(f *msgpack.Fields) {
	f.Begin(1)
	f.Uint64(&c.After)
}

// ChangesResponse holds one page of records, sorted by version. More is true if there is another page.
type ChangesResponse struct {
	Changed []*catalog.Identity
	More    bool
}

// Fields implements msgpack.Record.
func (c *ChangesResponse) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.Pointers(&c.Changed, ChangesMax)
	f.Bool(&c.More)
}
