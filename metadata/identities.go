package metadata

import (
	"context"
	"fmt"

	"chasqui/metadata/catalog"
	"chasqui/node/msgpack"
)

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

// DeleteIdentity deletes an account, a user or a key to which nothing belongs. Errors: ErrNoSuchIdentity, ErrInUse,
// ErrInvalidRequest, ErrUnavailable, ErrUnknownOutcome.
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

// IdentityChanges returns the identities that have changed since a version, in the order of their versions, and
// whether there are more. A deleted one is among them for catalog.DeletedKeep, with DeletedMs.
//
// Only the leader answers, and only while it hears a majority of the metadata hosts. So if a caller asks with the
// version of its last record and there are no more, it knows everything that was acknowledged up to some seconds
// before. Error: ErrUnavailable.
func (c *Client) IdentityChanges(ctx context.Context,
	after uint64) (changed []*catalog.Identity, more bool, err error) {
	answer, err := callAndDecode[ChangesResponse](ctx, c, MethodIdentityChanges,
		msgpack.Encode(&ChangesRequest{After: after}))
	if err != nil {
		return nil, false, fmt.Errorf("get the changes of identities: %w", err)
	}
	return answer.Changed, answer.More, nil
}

// ChangesMax is the largest number of records in one ChangesResponse. With records of catalog.IdentityBytesMax it fits
// a frame.
const ChangesMax = 512

// ChangesRequest asks for the identities that have changed after a version.
type ChangesRequest struct{ After uint64 }

// Fields implements msgpack.Record.
func (c *ChangesRequest) Fields(f *msgpack.Fields) {
	f.Begin(1)
	f.Uint64(&c.After)
}

// ChangesResponse holds records in the order of their versions, and whether there are more.
type ChangesResponse struct {
	Changed []*catalog.Identity
	More    bool
}

// Fields implements msgpack.Record.
func (c *ChangesResponse) Fields(f *msgpack.Fields) {
	f.Begin(2)
	msgpack.Pointers(f, &c.Changed, ChangesMax)
	f.Bool(&c.More)
}
