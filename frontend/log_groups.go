package frontend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"chasqui/backend/partitions"
	"chasqui/frontend/apierror"
	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// A log is a queue that keeps its messages after they were read, like a Kafka topic. A consumer group is a queue that
// reads a log at its own position, and names the log in its attribute ChasquiLog. Setting the attribute ChasquiSeek on
// either of them moves its position. The backend implements both (package backend/queue). This file has the frontend's
// part: validation, permissions, and the seek command.

var (
	errSendToConsumerGroup = apierror.New(apierror.Unsupported, "The queue is a consumer group: send to its log ("+
		logAttribute+").")
	errSeekAtCreation = apierror.InvalidAttribute(seekAttribute,
		"A new consumer group starts at the position in "+startAttribute+".")
)

// parseLogName parses the attribute ChasquiLog.
func parseLogName(a *catalog.Attributes, text string) error {
	if !validQueueName(text) {
		return apierror.InvalidAttribute(logAttribute, "It must be the name of a log in the same account.")
	}
	a.Log = text
	return nil
}

// authorizeConsumerGroup checks the attributes of a new queue. If they make it a consumer group, the caller must have
// the permission to receive from its log.
func (a *authorizer) authorizeConsumerGroup(ctx context.Context, c *caller, attributes []protocol.Pair) error {
	at := slices.IndexFunc(attributes, func(p protocol.Pair) bool { return p.Name == logAttribute })
	if at < 0 {
		return nil
	}
	return a.authorizeLogRead(ctx, c, c.account, attributes[at].Value)
}

// authorizeLogRead returns an error unless the caller may receive from the named log.
func (a *authorizer) authorizeLogRead(ctx context.Context, c *caller, account, name string) error {
	log, err := a.resolver.lookupsFor(&c.requestState, account).catalog.GetQueue(ctx, account, name)
	if errors.Is(err, metadata.ErrNoSuchQueue) || errors.Is(err, metadata.ErrInvalidRequest) {
		return nil // the catalog will reject the change itself, with a better message
	}
	if err != nil {
		return fmt.Errorf("look up the log: %w", err)
	}
	return a.access.authorize(c, "ReceiveMessage", log)
}

// authorizeSeek checks the permissions for a seek, if attributes includes ChasquiSeek. A seek removes the messages that
// are in the queue, so it needs the permission to purge. It may also bring in messages that are older than the queue,
// so it needs the permission to receive from the log.
func (a *authorizer) authorizeSeek(ctx context.Context, c *caller, record *catalog.Queue,
	attributes []protocol.Pair) error {
	if !slices.ContainsFunc(attributes, func(p protocol.Pair) bool { return p.Name == seekAttribute }) {
		return nil
	}
	if err := a.access.authorize(c, "PurgeQueue", record); err != nil {
		return err
	}
	logName := cmp.Or(record.Attributes.Log, record.Name) // the queue is a consumer group, or else the log itself
	return a.authorizeLogRead(ctx, c, record.Account, logName)
}

// checkSeekProtection is called for a request that seeks. It returns an error if the queue has deletion protection,
// because a seek removes its messages as a purge does.
func (s *Server) checkSeekProtection(ctx context.Context, c *caller) error {
	record, err := s.resolver.currentQueue(ctx, c)
	if err == nil && record.Attributes.DeletionProtection {
		return errPurgeProtected
	}
	return err
}

// seekIfRequested moves a log or a consumer group to a new position, if the request sets ChasquiSeek. The catalog has
// already stored the request's attributes. So if the seek fails, the request was partly executed.
func (s *Server) seekIfRequested(ctx context.Context, c *caller, record *catalog.Queue,
	changes *metadata.SetRequest) error {
	if !slices.Contains(changes.Given, "Seek") {
		return nil
	}
	to, err := catalog.ParseLogPosition(changes.Attributes.Seek)
	if err != nil {
		return err
	}
	if err := s.partitionsFor(&c.requestState, record).Seek(ctx, record, to); err != nil {
		return partitions.WrapPartial(err)
	}
	return nil
}
