package encryption

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"chasqui/metadata/catalog"
	"chasqui/node/health"
)

// The URL of a push or a subscriber may have a token in its path or query. Such a URL is stored as catalog.RedactURL
// shows it, followed by the encrypted whole. Code that needs only the server can still parse it:
//
//	https://shop.example.org/****#sealed:BASE64

const sealedURLMark = "#" + queueSecretPrefix

// EncryptURL returns the stored form of the URL of the record with a name. Equal URLs have equal forms, also in all
// subscriptions of a topic. A URL without room for a token stays as it is. Error: ErrUnavailable.
func (d *DataKeys) EncryptURL(ctx context.Context, account, name, address string) (string, error) {
	if !catalog.MayHaveToken(address) {
		return address, nil
	}
	sealed, err := d.EncryptQueueSecret(ctx, account, urlScope(name), address)
	if err != nil || sealed == address { // the account has no data key
		return address, err
	}
	return catalog.RedactURL(address) + "#" + sealed, nil
}

// DecryptURL returns the URL for which a record has a stored form. Errors: ErrUnavailable, and ErrCannotDecrypt if the
// URL was lost with a keyring. That error and a problem of the host say how to set it again.
func (d *DataKeys) DecryptURL(ctx context.Context, record *catalog.Queue, stored string) (string, error) {
	shown, sealed, isSealed := strings.Cut(stored, sealedURLMark)
	if !isSealed || !catalog.IsRedactedURL(shown) {
		return stored, nil
	}
	if err := d.refuseIfRestoring(ctx, record); err != nil {
		return "", err
	}
	address, err := d.DecryptQueueSecret(ctx, record.Account, urlScope(record.Name), queueSecretPrefix+sealed)
	if !errors.Is(err, ErrCannotDecrypt) {
		return address, err
	}

	owner := record.Name
	text := fmt.Sprintf("the ChasquiPushUrl %s of queue %s of account %s is lost: "+
		"chasqui queue set %[2]s -a ChasquiPushUrl=URL", shown, owner, record.Account)
	if topic, _ := catalog.ParseTopicRecord(record.Name); topic != "" {
		owner = topic
		text = fmt.Sprintf("the URL of a subscriber of topic %[2]s of account %[3]s is lost: "+
			"chasqui topic unsubscribe %[2]s '%[1]s', and subscribe it again", shown, owner, record.Account)
	}
	d.host.Problems.Note(health.SecretLost, record.Account+"/"+owner, text)
	return "", lostError(text)
}

// ShownURL is DecryptURL for people and clients. It shows a lost URL as catalog.RedactURL does.
func (d *DataKeys) ShownURL(ctx context.Context, record *catalog.Queue, stored string) (string, error) {
	address, err := d.DecryptURL(ctx, record, stored)
	if errors.Is(err, ErrCannotDecrypt) {
		return catalog.RedactURL(stored), nil
	}
	return address, err
}

// urlScope binds an encrypted URL to its queue or topic, and tells it from their other secrets.
func urlScope(name string) string {
	if topic, _ := catalog.ParseTopicRecord(name); topic != "" {
		name = catalog.TopicRecord(topic)
	}
	return name + "\nURL"
}
