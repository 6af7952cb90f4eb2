package metadata

import (
	"context"
	"fmt"

	"chasqui/metadata/catalog"
	"chasqui/node/msgpack"
)

// This file has the requests about what access keys were used for.

// NoteKeyUses stores up to catalog.NotedUsesMax uses. It may be repeated after any error.
func (c *Client) NoteKeyUses(ctx context.Context, uses []catalog.KeyUse) error {
	// The command has no request ID, because its result would only displace others from the cache of results.
	command := &catalog.Command{Kind: catalog.KindNoteKeyUses, KeyUses: uses}
	if _, err := c.callForResult(ctx, ChangeMethod(command), command.Encode()); err != nil {
		return fmt.Errorf("store the uses of access keys: %w", err)
	}
	return nil
}

// LastUses returns when each key was last used, in milliseconds since 1970. Error: ErrUnavailable.
func (c *Client) LastUses(ctx context.Context) (map[string]int64, error) {
	all := map[string]int64{}
	for from := new(catalog.KeyUseID); ; {
		page, err := callAndDecode[LastUsesResponse](ctx, c, MethodLastUses, msgpack.Encode(from))
		if err != nil {
			return nil, fmt.Errorf("get the last uses of access keys: %w", err)
		}
		for _, last := range page.Keys {
			all[last.Key] = last.LastMs
		}
		if page.Next == "" {
			return all, nil
		}
		from.Key = page.Next
	}
}

// KeyUses returns all uses of one key. Error: ErrUnavailable.
func (c *Client) KeyUses(ctx context.Context, key string) (last catalog.LastUse, uses []*catalog.KeyUse, err error) {
	for from := (&catalog.KeyUseID{Key: key}); from != nil; {
		page, err := callAndDecode[KeyUsesResponse](ctx, c, MethodKeyUses, msgpack.Encode(from))
		if err != nil {
			return last, nil, fmt.Errorf("get the uses of %s: %w", key, err)
		}
		last = page.Last
		uses = append(uses, page.Uses...)
		from = page.Next
	}
	return last, uses, nil
}

// LastUsesResponse holds one page of keys. Next is the first key of the next page, or "".
type LastUsesResponse struct {
	Keys []catalog.LastUse
	Next string
}

// Fields implements msgpack.Record.
func (r *LastUsesResponse) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.Records(&r.Keys, catalog.NotedUsesMax)
	f.String(&r.Next, catalog.KeyBytesMax)
}

// KeyUsesResponse holds one page of the uses of a key. Next is the first use of the next page, or nil.
type KeyUsesResponse struct {
	Last catalog.LastUse
	Uses []*catalog.KeyUse
	Next *catalog.KeyUseID
}

// Fields implements msgpack.Record.
func (r *KeyUsesResponse) Fields(f *msgpack.Fields) {
	f.Begin(3)
	f.Record(&r.Last)
	f.Pointers(&r.Uses, catalog.NotedUsesMax)
	f.Optional(&r.Next)
}
