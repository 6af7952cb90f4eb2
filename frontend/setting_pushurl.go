package frontend

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/level/feature"
)

// ChasquiPushUrl often has a token, with which its reader could call the server directly. So it is stored encrypted
// (encryption.DataKeys.EncryptURL), and only a caller who may set it reads all of it.

const pushURLAttribute = extensionPrefix + "PushUrl"

// encryptPushURL replaces the PushUrl among the new values of a queue with its stored form.
func (s *Server) encryptPushURL(ctx context.Context, account, name string, values *catalog.Attributes) error {
	if !catalog.MayHaveToken(values.PushUrl) || s.records.Level() < feature.SealedPushURLs {
		return nil
	}
	// The catalog would take the encrypted form for another URL than the same one in plain text. It would then reject a
	// repeated CreateQueue, or reset ChasquiPushKey. The pusher encrypts such a URL.
	record, err := s.catalog.GetQueue(ctx, account, name)
	switch {
	case errors.Is(err, metadata.ErrNoSuchQueue):
	case err != nil:
		return err
	case values.PushUrl == record.Attributes.PushUrl, values.PushUrl == record.SuspendedURLs.PushUrl:
		return nil
	}
	values.PushUrl, err = s.keys.EncryptURL(ctx, account, name, values.PushUrl)
	return err
}

// storePushURLTag keeps the token out of the tag that has set a PushUrl. stored is the stored form of the attribute.
func storePushURLTag(tags map[string]string, stored string) {
	if _, isTagged := tags[catalog.PushURLTag]; isTagged && catalog.IsRedactedURL(stored) {
		tags[catalog.PushURLTag] = catalog.RedactURL(stored)
	}
}

// pushURLFor returns the stored form of a queue's PushUrl as the caller may see it.
func (s *Server) pushURLFor(ctx context.Context, c *caller, record *catalog.Queue, stored string) (string, error) {
	if catalog.RedactURL(stored) == stored {
		return stored, nil
	}
	if !s.authorizer.maySetPushURL(c, record) {
		return catalog.RedactURL(stored), nil
	}
	return s.keys.ShownURL(ctx, record, stored)
}

// pushURLTagFor is pushURLFor for the tag that mirrors the attribute.
func (s *Server) pushURLTagFor(ctx context.Context, c *caller, record *catalog.Queue) (string, error) {
	stored := record.Tags[catalog.PushURLTag]
	if catalog.IsRedactedURL(stored) {
		stored = cmp.Or(record.Attributes.PushUrl, record.SuspendedURLs.PushUrl, stored)
	}
	return s.pushURLFor(ctx, c, record, stored)
}

// maySetPushURL asks only the cached policies, because senders and consumers read the attributes of a queue often.
func (a *authorizer) maySetPushURL(c *caller, record *catalog.Queue) bool {
	if !c.needsAuthorization() {
		return true
	}
	actions := append(a.services.actionsFor([]protocol.Pair{{Name: pushURLAttribute}}), "SetQueueAttributes")
	isDenied := func(action string) bool { return a.access.evaluatePolicies(c, action, record) != nil }
	return !slices.ContainsFunc(actions, isDenied)
}
