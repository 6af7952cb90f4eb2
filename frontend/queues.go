package frontend

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/apierror"
	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// listedMax is the most queues of one ListQueues.
const listedMax = 1000

// createQueue answers CreateQueue. If the queue exists, the catalog decides whether it is the same. Partitions learn
// of the queue with the first command that reaches them.
func (s *Server) createQueue(ctx context.Context, c *caller,
	q *protocol.CreateQueueRequest) (protocol.Response, error) {
	if q.QueueName == "" {
		return nil, missingParameter("QueueName")
	}
	fifo, err := checkNewName(q)
	if err != nil {
		return nil, err
	}
	attributes, err := withSettings(q)
	if err != nil {
		return nil, err
	}
	patch, err := s.parseAttributes(attributes, fifo)
	if err != nil {
		return nil, err
	}
	byNames := patch.Values.Policy
	if patch.Values.Policy, err = s.checkPolicy(ctx, c.account, q.QueueName, byNames); err != nil {
		return nil, err
	}
	if err := s.checkRedriveTarget(ctx, c, q.QueueName, fifo, &patch); err != nil {
		return nil, err
	}
	if slices.Contains(patch.Given, "Seek") {
		return nil, errSeekAtCreation
	}
	tags, err := checkTags(q.QueueName, q.Tags)
	if err != nil {
		return nil, err
	}
	if err := s.keys.Prepare(ctx, c.account); err != nil {
		return nil, err
	}
	if err := s.prepareAttributes(ctx, c.account, q.QueueName, &patch); err != nil {
		return nil, err
	}
	request := metadata.CreateRequest{Account: c.account, Name: q.QueueName, Attributes: patch.Values,
		Given: patch.Given, Tags: c.markImplicitRetention(tags)}
	record, err := s.createOrMatch(ctx, &request)
	// The queue may be a restored copy, or from before feature.PolicyUserIDs.
	for _, other := range []string{catalog.PolicyForCopy(patch.Values.Policy), byNames} {
		var exists *metadata.QueueExistsError
		if errors.As(err, &exists) && exists.Attribute == "Policy" && other != request.Attributes.Policy {
			request.Attributes.Policy = other
			record, err = s.catalog.CreateQueue(ctx, request)
		}
	}
	if err != nil {
		return nil, renamed(err)
	}
	s.records.Store(record)
	if err := s.partitionsFor(&c.requestState, record).Join(ctx, record); err != nil {
		return nil, err
	}
	return &protocol.QueueURLResponse{QueueURL: c.queueURL(record.Account, record.Name)}, nil
}

// checkNewName checks a new queue's name. The name and the attributes must agree on whether it is a FIFO queue.
func checkNewName(q *protocol.CreateQueueRequest) (fifo bool, err error) {
	for _, attribute := range q.Attributes {
		if attribute.Name == "FifoQueue" {
			fifo = strings.EqualFold(attribute.Value, "true")
		}
	}
	switch {
	case fifo && (!strings.HasSuffix(q.QueueName, fifoSuffix) || !validQueueName(q.QueueName)):
		return false, errInvalidFifoName
	case !fifo && (strings.HasSuffix(q.QueueName, fifoSuffix) || !validQueueName(q.QueueName)):
		return false, errInvalidQueueName
	}
	return fifo, nil
}

// checkRedriveTarget checks that the dead-letter queue that a patch names exists, is of the same type and allows this
// source.
func (s *Server) checkRedriveTarget(ctx context.Context, c *caller, name string, fifo bool,
	patch *catalog.Patch) error {
	if !slices.Contains(patch.Given, "RedrivePolicy") || patch.Values.RedrivePolicy == "" {
		return nil
	}
	target, err := redriveTarget(patch.Values.RedrivePolicy)
	if err != nil {
		return err
	}
	refuse := func(reason string) error {
		return invalidParameter(patch.Values.RedrivePolicy, "RedrivePolicy", reason)
	}
	if c.singleAccount {
		target = s.queueARN(c.account, nameInARN(target))
		if patch.Values.RedrivePolicy, err = withRedriveTarget(patch.Values.RedrivePolicy, target); err != nil {
			return err
		}
	}
	deadLetter, ok := queue.ParseARN(target)
	if !ok || len(target) > arnBytesMax || deadLetter.Account != c.account || !validQueueName(deadLetter.Name) {
		return refuse("Dead letter target must be in same region and account.")
	}
	if deadLetter.Name == name {
		return nil // the queue itself: it may not exist yet, has the right type, and needs no permission
	}
	record, err := s.catalog.GetQueue(ctx, c.account, deadLetter.Name)
	switch {
	case errors.Is(err, metadata.ErrNoSuchQueue):
		return refuse("Dead letter target does not exist.")
	case err != nil:
		return fmt.Errorf("look up the dead-letter queue: %w", err)
	case record.LogID != 0:
		return refuse("A log and its consumer groups cannot be dead-letter queues.")
	case !record.HasLeader():
		return refuse("A queue without a leader (ChasquiReplication) cannot be a dead-letter queue.")
	case record.FIFO != fifo:
		return refuse("Dead-letter queue must be same type of queue as the source.")
	case !allowsRedrive(record.Attributes.RedriveAllowPolicy, queue.Target{Account: c.account, Name: name}):
		return refuse("The dead-letter queue does not allow this queue as its source.")
	}
	return nil
}

// getQueueURL answers GetQueueUrl.
func (s *Server) getQueueURL(ctx context.Context, c *caller,
	q *protocol.GetQueueURLRequest) (protocol.Response, error) {
	if q.QueueName == "" {
		return nil, missingParameter("QueueName")
	}
	account := c.account
	if q.OwnerAccount != "" && !c.singleAccount {
		account = q.OwnerAccount
	}
	if !validQueueName(q.QueueName) || !isAccount(account) {
		return nil, errQueueDoesNotExist
	}
	record, err := s.lookupsFor(&c.requestState, account).catalog.GetQueue(ctx, account, q.QueueName)
	if err != nil {
		return nil, err
	}
	return &protocol.QueueURLResponse{QueueURL: c.queueURL(record.Account, record.Name)}, nil
}

// listQueues answers ListQueues. Only a caller that asked for pages gets a token for the next one. The token contains
// the last name of the page, so the server keeps no state.
func (s *Server) listQueues(ctx context.Context, c *caller, q *protocol.ListQueuesRequest) (protocol.Response, error) {
	limit, after, err := checkPage(q.MaxResults, q.NextToken)
	if err != nil {
		return nil, err
	}
	if len(q.Prefix) > queueNameBytesMax || strings.HasPrefix(q.Prefix, catalog.TopicRecord("")) { // which no queue has
		return &protocol.ListQueuesResponse{}, nil
	}
	names, next, err := s.catalog.ListQueues(ctx, c.account, q.Prefix, after, limit)
	if err != nil {
		return nil, err
	}
	return &protocol.ListQueuesResponse{QueueURLs: c.queueURLs(c.account, names),
		NextToken: nextToken(q.MaxResults, next)}, nil
}

// listDeadLetterSourceQueues answers ListDeadLetterSourceQueues.
func (s *Server) listDeadLetterSourceQueues(ctx context.Context, c *caller,
	q *protocol.ListDeadLetterSourceQueuesRequest) (protocol.Response, error) {
	record, err := s.knownQueue(ctx, c)
	if err != nil {
		return nil, err
	}
	limit, after, err := checkPage(q.MaxResults, q.NextToken)
	if err != nil {
		return nil, err
	}
	lookups := s.lookupsFor(&c.requestState, record.Account)
	names, next, err := lookups.catalog.ListSources(ctx, record.Account, record.Name, after, limit)
	if err != nil {
		return nil, err
	}
	return &protocol.ListDeadLetterSourceQueuesResponse{QueueURLs: c.queueURLs(record.Account, names),
		NextToken: nextToken(q.MaxResults, next)}, nil
}

// checkPage checks the parameters of a list. It returns how many names to list, and after which name.
func checkPage(maxResults protocol.Optional[int64], token string) (limit int, after string, err error) {
	most, err := checkRange(maxResults, listedMax, 1, listedMax, "MaxResults", "MaxResults must be between 1 and 1000.")
	if err != nil {
		return 0, "", err
	}
	name, err := base64.RawURLEncoding.DecodeString(token)
	if err != nil || len(name) > queueNameBytesMax {
		return 0, "", invalidParameterText("Invalid or expired next token.")
	}
	return int(most), string(name), nil
}

// nextToken returns the token of the page that begins after next, or "" if there is none.
func nextToken(maxResults protocol.Optional[int64], next string) string {
	if next == "" || !maxResults.Set {
		return ""
	}
	return base64.RawURLEncoding.EncodeToString([]byte(next))
}

// deleteQueue answers DeleteQueue, unless that is switched off. The queue is deleted as soon as the catalog says so.
// If a partition cannot be reached afterwards, the answer is 503, and the next attempt of the same call goes on with
// the partitions.
func (s *Server) deleteQueue(ctx context.Context, c *caller,
	q *protocol.DeleteQueueRequest) (protocol.Response, error) {
	if s.config.NoDeleteQueue {
		return nil, errNoDeleteQueue
	}
	account, name, err := c.parseQueueURL(q.QueueURL)
	if err != nil {
		return nil, err
	}
	record, err := s.catalog.Delete(ctx, metadata.DeleteRequest{
		RequestID: c.changeID("DeleteQueue", account, name), Account: account, Name: name,
	})
	if err != nil {
		return nil, err
	}
	if err := s.partitionsFor(&c.requestState, record).Drop(ctx, record); err != nil {
		return nil, partitions.WrapPartial(err)
	}
	return protocol.Empty{}, nil
}

// purgeQueue answers PurgeQueue.
func (s *Server) purgeQueue(ctx context.Context, c *caller, q *protocol.PurgeQueueRequest) (protocol.Response, error) {
	// If the protection is set while this purge is in flight, the purge may still complete.
	record, err := s.knownQueue(ctx, c)
	if err != nil {
		return nil, err
	}
	if record.Attributes.DeletionProtection {
		return nil, errPurgeProtected
	}
	name := record.Name
	record, err = s.catalog.MarkPurged(ctx, record.Account, name)
	if errors.Is(err, metadata.ErrPurgeInProgress) {
		return nil, purgeInProgress(name)
	}
	if err != nil {
		return nil, err
	}
	s.records.Store(record)
	err = s.partitionsFor(&c.requestState, record).Purge(ctx, record)
	if errors.Is(err, partitions.ErrReplaced) {
		// The catalog has the queue as purged, but perhaps only some partitions are. If the queue is restored, the
		// others have their messages again.
		return nil, apierror.ErrUnknownOutcome
	}
	if err != nil {
		s.withdrawPurge(ctx, record)
		return nil, partitions.WrapPartial(err)
	}
	return protocol.Empty{}, nil
}

// withdrawTimeout bounds how much longer a PurgeQueue takes because it has failed.
const withdrawTimeout = time.Second

// withdrawPurge undoes the catalog's note of a PurgeQueue that failed. A repeat can then complete the work, and is
// not told that a purge is in progress.
func (s *Server) withdrawPurge(ctx context.Context, record *catalog.Queue) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), withdrawTimeout)
	defer cancel()
	if err := s.catalog.WithdrawPurge(ctx, record); err != nil {
		s.host.Log.Warn("a purge failed, and cannot be repeated before its cool-down is over", "queue",
			record.Name, "error", err)
	}
}

// getQueueAttributes answers GetQueueAttributes. It reads the catalog and not the cache, because clients poll until
// they see their change.
func (s *Server) getQueueAttributes(ctx context.Context, c *caller,
	q *protocol.GetQueueAttributesRequest) (protocol.Response, error) {
	record, err := s.knownQueue(ctx, c)
	if err != nil {
		return nil, err
	}
	for _, asked := range q.AttributeNames {
		if !isAttributeName(asked) && !s.services.computes(asked) {
			return nil, unknownAttribute(asked)
		}
	}
	shown := *record
	shown.Attributes.Policy = s.shownPolicy(record.Attributes.Policy)
	v := view{record: &shown, arn: s.queueARN(record.Account, record.Name), nowMs: s.host.Clock.Now().UnixMilli()}
	if slices.ContainsFunc(q.AttributeNames, needsStats) {
		if v.stats, err = s.partitionsFor(&c.requestState, record).Stats(ctx, record); err != nil {
			return nil, err
		}
	}
	isOwner := c.authDisabled || c.operator != "" || c.account == record.Account
	if isOwner {
		if err := s.addBalance(ctx, &v, q.AttributeNames); err != nil {
			return nil, err
		}
	}
	if isOwner && slices.Contains(q.AttributeNames, consumersAttribute) {
		if v.consumers, err = s.describeConsumers(ctx, record, &v.stats); err != nil {
			return nil, err
		}
	}
	if slices.Contains(q.AttributeNames, schedulesAttribute) {
		if !c.authDisabled && c.operator == "" {
			if err := s.authorize(c, "ReceiveMessage", record); err != nil {
				return nil, err
			}
		}
		if v.schedules, err = s.describeSchedules(ctx, record); err != nil {
			return nil, err
		}
	}
	wantsOrigins := slices.Contains(q.AttributeNames, originsAttribute) ||
		slices.Contains(q.AttributeNames, redriveTargetsAttribute)
	if wantsOrigins && (c.authDisabled || c.operator != "" ||
		c.account == record.Account && s.authorize(c, "ReceiveMessage", record) == nil) {
		if v.origins, v.redriveTargets, err = s.describeOrigins(ctx, c, record); err != nil {
			return nil, err
		}
	}
	pairs := s.services.appendComputed(v.show(q.AttributeNames), record, q.AttributeNames)
	return &protocol.AttributesResponse{Attributes: pairs}, nil
}

// setQueueAttributes answers SetQueueAttributes. Every partition is told before the answer. So no frontend can use
// older settings afterwards, even if it has them in its cache.
func (s *Server) setQueueAttributes(ctx context.Context, c *caller,
	q *protocol.SetQueueAttributesRequest) (protocol.Response, error) {
	account, name, err := c.parseQueueURL(q.QueueURL)
	if err != nil {
		return nil, err
	}
	if len(q.Attributes) == 0 {
		return nil, missingParameter("Attribute.Name")
	}
	patch, err := s.patchOf(ctx, c, account, name, q.Attributes)
	if err == nil && slices.Contains(patch.Given, "Seek") {
		err = s.checkSeek(ctx, c)
	}
	if err != nil {
		return nil, err
	}
	request := metadata.SetRequest{Account: account, Name: name, Attributes: patch.Values, Given: patch.Given}
	if err := s.endImplicitRetention(ctx, &request); err != nil {
		return nil, err
	}
	return s.change(ctx, c, request)
}

// patchOf checks new attributes of a queue, and returns the change of its record.
func (s *Server) patchOf(
	ctx context.Context, c *caller, account, name string, attributes []protocol.Pair,
) (patch catalog.Patch, err error) {
	fifo := strings.HasSuffix(name, fifoSuffix)
	if patch, err = s.parseChanges(attributes, fifo); err != nil {
		return patch, s.unlessMissing(ctx, c, err)
	}
	if patch.Values.Policy, err = s.checkPolicy(ctx, account, name, patch.Values.Policy); err != nil {
		return patch, err
	}
	if err := s.checkRedriveTarget(ctx, c, name, fifo, &patch); err != nil {
		return patch, err
	}
	return patch, s.prepareAttributes(ctx, account, name, &patch)
}

// unlessMissing returns wrong, the error of a request, unless the queue does not exist. That error takes precedence.
func (s *Server) unlessMissing(ctx context.Context, c *caller, wrong error) error {
	if _, err := s.knownQueue(ctx, c); err != nil {
		return err
	}
	return wrong
}

// change changes a queue's record and tells all its partitions.
func (s *Server) change(ctx context.Context, c *caller, request metadata.SetRequest) (protocol.Response, error) {
	record, err := s.setAttributesIf(ctx, c.precondition(), request)
	if errors.Is(err, metadata.ErrTooManyTags) {
		return nil, tooManyTags(request.Name)
	}
	if err != nil {
		return nil, renamed(err)
	}
	s.records.Store(record)
	if err := s.partitionsFor(&c.requestState, record).Configure(ctx, record); err != nil {
		return nil, partitions.WrapPartial(err)
	}
	if err := s.seek(ctx, c, record, &request); err != nil {
		return nil, err
	}
	return protocol.Empty{}, nil
}

// renamed replaces an attribute's name in a catalog error by its name in the API.
func renamed(err error) error {
	var exists *metadata.QueueExistsError
	var invalid *metadata.InvalidAttributeError
	switch {
	case errors.As(err, &exists):
		return queueNameExists(apiAttributeName(exists.Attribute))
	case errors.As(err, &invalid):
		return apierror.InvalidAttribute(apiAttributeName(invalid.Attribute), invalid.Reason)
	}
	return err
}
