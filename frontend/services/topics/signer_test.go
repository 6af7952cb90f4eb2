package topics

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/encryption"
	"chasqui/frontend/extension"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/nodetest"
)

// oneRecord is a catalog with room for the signer.
type oneRecord struct {
	extension.Catalog
	record *catalog.Queue
}

func (c *oneRecord) GetQueue(context.Context, string, string) (*catalog.Queue, error) {
	if c.record == nil {
		return nil, metadata.ErrNoSuchQueue
	}
	return c.record, nil
}

func (c *oneRecord) CreateQueue(_ context.Context, request metadata.CreateRequest) (*catalog.Queue, error) {
	c.record = &catalog.Queue{Attributes: request.Attributes}
	return c.record, nil
}

// TestASignerIsAwaitedForALimitedTime has one request look for the signing key forever.
func TestASignerIsAwaitedForALimitedTime(t *testing.T) {
	s := New(&extension.Frontend{
		Host: nodetest.RealHost(t), Catalog: new(oneRecord),
		Queues: func(string) extension.Queues { return nil }, Keys: func() *encryption.DataKeys { return nil },
	}, Config{}, nil)
	s.signer.turn <- struct{}{}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := s.findSigner(ctx, true)
	require.ErrorIs(t, err, metadata.ErrUnavailable)
	<-s.signer.turn
	_, err = s.findSigner(t.Context(), true)
	require.NoError(t, err)
}
