package frontend

import (
	"context"
	"maps"
	"slices"

	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// This file has the actions for the tags of a queue. Tags are stored in the queue's record in the catalog. A tag such
// as chasqui:RetryDelay also sets the attribute of that name, which the code calls a "setting" (setting_tags.go).

// Evidence: the lengths of keys and values are from AWS's documentation, and the error for too many tags is moto's.

// listQueueTags handles ListQueueTags.
func (s *Server) listQueueTags(ctx context.Context, c *caller,
	req *protocol.ListQueueTagsRequest) (protocol.Response, error) {
	record, err := s.resolver.currentQueue(ctx, c)
	if err != nil {
		return nil, err
	}
	response := new(protocol.TagsResponse)
	for _, key := range slices.Sorted(maps.Keys(record.Tags)) {
		tag := protocol.Pair{Name: key, Value: record.Tags[key]}
		if key == catalog.PushURLTag {
			tag.Value, err = s.pushURLTagFor(ctx, c, record)
			if err != nil {
				return nil, err
			}
		}
		response.Tags = append(response.Tags, tag)
	}
	return response, nil
}

// tagQueue handles TagQueue. It replaces tags with the same key, and keeps the others.
func (s *Server) tagQueue(ctx context.Context, c *caller, req *protocol.TagQueueRequest) (protocol.Response, error) {
	account, name, err := c.parseQueueURL(req.QueueURL)
	if err != nil {
		return nil, err
	}
	if len(req.Tags) == 0 {
		return nil, missingParameter("Tags")
	}
	tags, err := checkTags(name, req.Tags)
	if err != nil {
		return nil, s.resolver.preferLookupError(ctx, c, err) // "no such queue" takes precedence
	}

	settings, err := settingsIn(req.Tags)
	if err != nil {
		return nil, err
	}
	patch, err := s.patchOf(ctx, c, account, name, settings)
	if err != nil {
		return nil, err
	}
	storePushURLTag(tags, patch.Values.PushUrl)
	return s.changeQueue(ctx, c, metadata.SetRequest{
		Account: account, Name: name, Tags: tags, Attributes: patch.Values, Given: patch.Given,
	})
}

// untagQueue handles UntagQueue. A key that does not exist is not an error.
func (s *Server) untagQueue(ctx context.Context, c *caller,
	req *protocol.UntagQueueRequest) (protocol.Response, error) {
	account, name, err := c.parseQueueURL(req.QueueURL)
	if err != nil {
		return nil, err
	}
	if len(req.TagKeys) == 0 {
		return nil, missingParameter("TagKeys")
	}
	if len(req.TagKeys) > catalog.TagsMax {
		return nil, s.resolver.preferLookupError(ctx, c, tooManyTags(name))
	}
	if err := protocol.CheckTagKeys(req.TagKeys); err != nil {
		return nil, s.resolver.preferLookupError(ctx, c, err)
	}

	request := metadata.SetRequest{Account: account, Name: name, RemoveTags: req.TagKeys}
	record, err := s.resolver.currentQueue(ctx, c)
	if err != nil {
		return nil, err
	}
	resetTaggedSettings(&request, record) // removing the tag of a setting resets that setting to its default
	return s.changeQueue(ctx, c, request)
}

// checkTags validates tags for the queue called name, and returns them as a map.
func checkTags(name string, tags []protocol.Pair) (map[string]string, error) {
	if len(tags) > catalog.TagsMax {
		return nil, tooManyTags(name)
	}
	return protocol.CheckTags(tags)
}
