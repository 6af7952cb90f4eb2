package metadata

import (
	"context"
	"fmt"

	"chasqui/metadata/catalog"
	"chasqui/node/msgpack"
)

// This file has the requests about data keys, with which frontends encrypt messages. An account has one data key for
// each KMS key (a master key in a key management service) that it uses. The catalog stores data keys only in wrapped
// (encrypted) form.

// SetDataKey stores a data key. If ifVersion is 0, it creates the key, and does nothing if the account already has one
// for this KMS key. Otherwise it replaces the key whose record has the version ifVersion, for example to wrap it with a
// new master key. Errors: ErrConflict, ErrLimitReached, ErrInvalidRequest, ErrUnavailable, ErrUnknownOutcome.
func (c *Client) SetDataKey(ctx context.Context, key *catalog.DataKey, ifVersion uint64) error {
	command := &catalog.Command{Kind: catalog.KindSetDataKey, DataKey: *key, IfVersion: ifVersion}
	if err := c.propose(ctx, command); err != nil {
		return fmt.Errorf("store a data key of account %s: %w", key.Account, err)
	}
	return nil
}

// DataKeys returns all data keys of an account. The read is linearizable. Error: ErrUnavailable.
func (c *Client) DataKeys(ctx context.Context, account string) ([]*catalog.DataKey, error) {
	response, err := c.callForDataKeys(ctx, &DataKeysRequest{Account: account})
	return response.Keys, err
}

// AllDataKeys returns one page of the data keys of all accounts, sorted by account and KMS key. account and kms
// identify the last key of the previous page, and are "" for the first page. more reports whether there is another
// page. The read is linearizable. Error: ErrUnavailable.
func (c *Client) AllDataKeys(ctx context.Context, account, kms string) (keys []*catalog.DataKey, more bool, err error) {
	response, err := c.callForDataKeys(ctx, &DataKeysRequest{Account: account, KMS: kms, AllAccounts: true})
	return response.Keys, response.More, err
}

func (c *Client) callForDataKeys(ctx context.Context, request *DataKeysRequest) (*DataKeysResponse, error) {
	response, err := callAndDecode[DataKeysResponse](ctx, c, MethodDataKeys, msgpack.Encode(request))
	if err != nil {
		return response, fmt.Errorf("get data keys: %w", err)
	}
	return response, nil
}

// DataKeysMax is the largest number of records in one DataKeysResponse.
const DataKeysMax = 512

// DataKeysRequest asks for the data keys of Account. If AllAccounts is set, it asks instead for a page of the keys of
// all accounts, starting after the key that Account and KMS identify.
type DataKeysRequest struct {
	Account, KMS string
	AllAccounts  bool
}

// Fields implements msgpack.Record.
func (q *DataKeysRequest) Fields(f *msgpack.Fields) {
	f.Begin(3)
	f.String(&q.Account, catalog.AccountBytesMax)
	f.String(&q.KMS, catalog.KMSNameBytesMax)
	f.Bool(&q.AllAccounts)
}

// DataKeysResponse holds one page of data keys. More is true if there is another page.
type DataKeysResponse struct {
	Keys []*catalog.DataKey
	More bool
}

// Fields implements msgpack.Record.
func (a *DataKeysResponse) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.Pointers(&a.Keys, DataKeysMax)
	f.Bool(&a.More)
}
