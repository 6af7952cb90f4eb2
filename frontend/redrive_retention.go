package frontend

import (
	"context"
	"errors"
	"maps"
	"slices"

	"chasqui/backend/queue"
	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// When the chasqui command or the web console creates a missing dead-letter queue, it chooses a retention of 14 days.
// We call that retention implicit, because the user has not asked for it. An application may later call CreateQueue for
// the same queue with the SQS default of 4 days. Normally a different value is a conflict. In this case CreateQueue
// succeeds, and the queue keeps its 14 days, because CreateQueue must never make dead letters expire.
//
// A tag marks a queue whose retention is implicit.

const (
	implicitRetentionTag = "chasqui:ImplicitRetention"
	retentionAttribute   = "MessageRetentionPeriod"
)

// markImplicitRetention returns the tags of a new queue. It adds implicitRetentionTag if a header of the request asks
// for that, and if the limit of tags allows it.
func (c *caller) markImplicitRetention(tags map[string]string) map[string]string {
	if c.httpRequest == nil || c.httpRequest.Header.Get(protocol.ImplicitRetentionHeader) == "" {
		return tags
	}
	if len(tags) == catalog.TagsMax {
		return tags
	}
	marked := map[string]string{implicitRetentionTag: "true"}
	maps.Copy(marked, tags)
	return marked
}

// createOrMatch creates a queue, or returns the existing one if its attributes match. If the request has the default
// retention and the existing queue has an implicit one, createOrMatch changes the request to the queue's value and
// tries again. With Config.LongRetention, 14 days are the default, and always count as implicit.
func (s *Server) createOrMatch(ctx context.Context, request *metadata.CreateRequest) (*catalog.Queue, error) {
	acceptsAny := s.config.LongRetention && !slices.Contains(request.Given, retentionAttribute)
	if acceptsAny {
		request.Given = append(request.Given, retentionAttribute)
		request.Attributes.MessageRetentionPeriod = queue.RetentionMsMax / 1000
	}
	record, err := s.catalog.CreateQueue(ctx, *request)
	conflict, ok := errors.AsType[*metadata.QueueExistsError](err)
	conflictsInRetention := ok && conflict.Attribute == retentionAttribute
	const fifo = false // both types of queue have the same default
	declaresDefault := request.Attributes.MessageRetentionPeriod == catalog.DefaultAttributes(fifo).MessageRetentionPeriod
	if !conflictsInRetention || !(declaresDefault || acceptsAny) {
		return record, err
	}

	existing, err := s.catalog.GetQueue(ctx, request.Account, request.Name)
	switch {
	case errors.Is(err, metadata.ErrNoSuchQueue): // deleted meanwhile
		return nil, conflict
	case err != nil:
		return nil, err
	case !acceptsAny && !s.hasImplicitRetention(existing):
		return nil, conflict
	}
	request.Attributes.MessageRetentionPeriod = existing.Attributes.MessageRetentionPeriod
	return s.catalog.CreateQueue(ctx, *request)
}

// hasImplicitRetention reports whether a queue has the tag and still has 14 days. The tag alone is not enough, because
// an earlier release may have kept it when a client set the retention.
func (s *Server) hasImplicitRetention(record *catalog.Queue) bool {
	isLongest := int64(record.Attributes.MessageRetentionPeriod)*1000 == queue.RetentionMsMax
	return isLongest && (record.Tags[implicitRetentionTag] != "" || s.config.LongRetention)
}

// endImplicitRetention extends a request that sets the retention, so that it also removes the tag.
func (s *Server) endImplicitRetention(ctx context.Context, request *metadata.SetRequest) error {
	if !slices.Contains(request.Given, retentionAttribute) {
		return nil
	}
	record, err := s.catalog.GetQueue(ctx, request.Account, request.Name)
	if err != nil {
		return err
	}
	if record.Tags[implicitRetentionTag] != "" {
		request.RemoveTags = append(request.RemoveTags, implicitRetentionTag)
	}
	return nil
}
