package push

import (
	"context"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/level/feature"
)

// This file decrypts the URL of a queue, and encrypts the secrets that an earlier release has stored in plain text.

// sealRetry is the time after which a failed encryption of stored secrets is tried again.
const sealRetry = time.Minute

// urlOf returns the complete URL of a queue. The record's own has only the server, if the rest is encrypted.
func (q *queue) urlOf(ctx context.Context, record *catalog.Queue) (string, error) {
	if !catalog.IsRedactedURL(record.Attributes.PushUrl) {
		return record.Attributes.PushUrl, nil
	}
	return q.frontend.Keys().DecryptURL(ctx, record, record.Attributes.PushUrl)
}

// sealSecrets encrypts what a stored record has in plain text. That needs the catalog, so a failure must not stop
// deliveries.
func (q *queue) sealSecrets(ctx context.Context, record *catalog.Queue) {
	if q.host.Clock.Now().Before(q.sealAt) {
		return
	}
	err := q.sealURL(ctx, record)
	if err == nil {
		err = q.workers.Subscriptions.SealSecrets(ctx, record)
	}
	if err != nil && ctx.Err() == nil {
		q.sealAt = q.host.Clock.Now().Add(sealRetry)
		q.host.Log.Warn("cannot encrypt the stored URL or password of a push yet", "error", err)
	}
}

func (q *queue) sealURL(ctx context.Context, record *catalog.Queue) (err error) {
	if !catalog.MayHaveToken(record.Attributes.PushUrl) || q.frontend.Records.Level() < feature.SealedPushURLs {
		return nil
	}
	request := metadata.SetRequest{
		Account: record.Account, Name: record.Name, IfVersion: record.Version, Attributes: record.Attributes,
		Given: []string{"PushUrl", "PushKey", "PushRegion"}, // another URL would reset the other two
	}
	values := &request.Attributes
	values.PushUrl, err = q.frontend.Keys().EncryptURL(ctx, record.Account, record.Name, values.PushUrl)
	if err != nil || values.PushUrl == record.Attributes.PushUrl {
		return err
	}
	sealed, err := q.frontend.Catalog.SetAttributes(metadata.WithActor(ctx, nil), request)
	if err == nil {
		q.frontend.Records.Store(sealed)
	}
	return err
}
