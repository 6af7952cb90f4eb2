package frontend

import (
	"context"
	"maps"
	"slices"

	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// listQueueTags answers ListQueueTags.
func (s *Server) listQueueTags(ctx context.Context, c *caller,
	q *protocol.ListQueueTagsRequest) (protocol.Response, error) {
	record, err := s.knownQueue(ctx, c)
	if err != nil {
		return nil, err
	}
	response := new(protocol.TagsResponse)
	for _, key := range slices.Sorted(maps.Keys(record.Tags)) {
		response.Tags = append(response.Tags, protocol.Pair{Name: key, Value: record.Tags[key]})
	}
	return response, nil
}

// tagQueue answers TagQueue. It replaces tags with the same key, and keeps the others.
func (s *Server) tagQueue(ctx context.Context, c *caller, q *protocol.TagQueueRequest) (protocol.Response, error) {
	account, name, err := c.parseQueueURL(q.QueueURL)
	if err != nil {
		return nil, err
	}
	if len(q.Tags) == 0 {
		return nil, missingParameter("Tags")
	}
	tags, err := checkTags(name, q.Tags)
	if err != nil {
		return nil, s.unlessMissing(ctx, c, err)
	}
	settings, err := settingsIn(q.Tags)
	if err != nil {
		return nil, err
	}
	patch, err := s.patchOf(ctx, c, account, name, settings)
	if err != nil {
		return nil, err
	}
	return s.change(ctx, c, metadata.SetRequest{
		Account: account, Name: name, Tags: tags, Attributes: patch.Values, Given: patch.Given,
	})
}

// untagQueue answers UntagQueue. It is no error if a key does not exist.
func (s *Server) untagQueue(ctx context.Context, c *caller, q *protocol.UntagQueueRequest) (protocol.Response, error) {
	account, name, err := c.parseQueueURL(q.QueueURL)
	if err != nil {
		return nil, err
	}
	if len(q.TagKeys) == 0 {
		return nil, missingParameter("TagKeys")
	}
	err = protocol.CheckTagKeys(q.TagKeys)
	if len(q.TagKeys) > catalog.TagsMax {
		err = tooManyTags(name)
	}
	if err != nil {
		return nil, s.unlessMissing(ctx, c, err)
	}
	request := metadata.SetRequest{Account: account, Name: name, RemoveTags: q.TagKeys}
	record, err := s.knownQueue(ctx, c)
	if err != nil {
		return nil, err
	}
	withoutSettings(&request, record)
	return s.change(ctx, c, request)
}

// checkTags checks the tags of a queue and returns them as a map.
func checkTags(name string, tags []protocol.Pair) (map[string]string, error) {
	if len(tags) > catalog.TagsMax {
		return nil, tooManyTags(name)
	}
	return protocol.CheckTags(tags)
}
