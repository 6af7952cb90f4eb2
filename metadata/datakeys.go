package metadata

import (
	"context"
	"fmt"

	"chasqui/metadata/catalog"
	"chasqui/node/msgpack"
)

// SetDataKey stores a data key if ifVersion is 0 and the account has none for this KMS key. If it has one, nothing
// changes. With another ifVersion it replaces the wrapped form of the data key with this version. Errors: ErrConflict,
// ErrLimitReached, ErrInvalidRequest, ErrUnavailable, ErrUnknownOutcome.
func (c *Client) SetDataKey(ctx context.Context, key *catalog.DataKey, ifVersion uint64) error {
	command := &catalog.Command{Kind: catalog.KindSetDataKey, DataKey: *key, IfVersion: ifVersion}
	if err := c.propose(ctx, command); err != nil {
		return fmt.Errorf("store a data key of account %s: %w", key.Account, err)
	}
	return nil
}

// DataKeys returns all data keys of an account. The read is linearizable. Error: ErrUnavailable.
func (c *Client) DataKeys(ctx context.Context, account string) ([]*catalog.DataKey, error) {
	answer, err := c.callForDataKeys(ctx, &DataKeysRequest{Account: account})
	return answer.Keys, err
}

// AllDataKeys returns the first data keys of all accounts that follow the one of this account and KMS key, and whether
// there are more. The read is linearizable. Error: ErrUnavailable.
func (c *Client) AllDataKeys(ctx context.Context, account, kms string) (keys []*catalog.DataKey, more bool, err error) {
	answer, err := c.callForDataKeys(ctx, &DataKeysRequest{Account: account, KMS: kms, Following: true})
	return answer.Keys, answer.More, err
}

func (c *Client) callForDataKeys(ctx context.Context, request *DataKeysRequest) (*DataKeysResponse, error) {
	answer, err := callAndDecode[DataKeysResponse](ctx, c, MethodDataKeys, msgpack.Encode(request))
	if err != nil {
		return answer, fmt.Errorf("get data keys: %w", err)
	}
	return answer, nil
}

// DataKeysMax is the largest number of records in one DataKeysResponse.
const DataKeysMax = 512

// DataKeysRequest asks for the data keys of an account. If Following is set, it asks for those of all accounts that
// follow the one of Account and KMS.
type DataKeysRequest struct {
	Account, KMS string
	Following    bool
}

// Fields implements msgpack.Record.
func (q *DataKeysRequest) Fields(f *msgpack.Fields) {
	f.Begin(3)
	f.String(&q.Account, catalog.AccountBytesMax)
	f.String(&q.KMS, catalog.KMSNameBytesMax)
	f.Bool(&q.Following)
}

// DataKeysResponse holds data keys, and whether there are more.
type DataKeysResponse struct {
	Keys []*catalog.DataKey
	More bool
}

// Fields implements msgpack.Record.
func (a *DataKeysResponse) Fields(f *msgpack.Fields) {
	f.Begin(2)
	msgpack.Pointers(f, &a.Keys, DataKeysMax)
	f.Bool(&a.More)
}
