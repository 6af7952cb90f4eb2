package frontend

import (
	"context"
	"slices"

	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// Tools such as Terraform accept only the queue attributes that SQS has, but any tag. So a tag can set one of chasqui's
// own attributes: the tag chasqui:RetryDelay sets ChasquiRetryDelay. This file calls such attributes "settings", and
// converts tags to them. In the other direction, the catalog updates the tag when its attribute changes.

// settingsIn returns the attributes that the given tags set. It returns an error for a tag that would set a secret.
func settingsIn(tags []protocol.Pair) (settings []protocol.Pair, err error) {
	for _, tag := range tags {
		if setting := catalog.TaggedSetting(tag.Name); setting != nil {
			settings = append(settings, protocol.Pair{Name: setting.API(), Value: tag.Value})
		}
		if secret := catalog.TaggedSecret(tag.Name); secret != nil {
			return nil, invalidParameterText("A tag cannot set " + secret.API() + ", because tags can be read.")
		}
	}
	return settings, nil
}

// attributesWithTags returns all attributes of a CreateQueue request, including those that its tags set.
func attributesWithTags(req *protocol.CreateQueueRequest) ([]protocol.Pair, error) {
	settings, err := settingsIn(req.Tags)
	return slices.Concat(req.Attributes, settings), err
}

// authorizeSettings authorizes a TagQueue or UntagQueue request whose tags change the given settings. If there are any,
// the caller also needs the permission for SetQueueAttributes, so that tags cannot bypass it.
func (a *authorizer) authorizeSettings(ctx context.Context, c *caller, settings []protocol.Pair) error {
	if err := a.authorizeAttributeChange(ctx, c, settings); err != nil {
		return err
	}
	if len(settings) == 0 {
		return nil
	}
	record, err := a.resolver.currentQueue(ctx, c)
	if err != nil {
		return err
	}
	return a.access.authorize(c, "SetQueueAttributes", record)
}

// resetTaggedSettings extends a request that removes tags, so that it also resets their settings to the defaults.
// record is the queue's current entry in the catalog.
func resetTaggedSettings(request *metadata.SetRequest, record *catalog.Queue) {
	// This has the defaults of all attributes, but the catalog applies only those that request.Given names.
	request.Attributes = catalog.DefaultAttributes(record.FIFO)
	for _, key := range request.RemoveTags {
		_, hasTag := record.Tags[key]
		if setting := catalog.TaggedSetting(key); hasTag && setting != nil {
			request.Given = append(request.Given, setting.Name)
		}
	}
}
