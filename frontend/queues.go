package frontend

import (
	"context"
	"encoding/base64"
	"errors"
	"slices"
	"strings"
	"time"

	"chasqui/backend/partitions"
	"chasqui/frontend/apierror"
	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// This file has the actions that create, list, change, purge and delete queues. A queue exists in two places. Its
// record, with its attributes, is in the catalog (the metadata service), and is the source of truth. Its messages are
// in partitions on the backend hosts. A change goes to the catalog first and then to the partitions. If the second step
// fails, the request was partly executed: the client gets status 503, and its retry completes the change.

// pageSizeMax is the largest number of queues in one page of a list.
const pageSizeMax = 1000

// createQueue handles CreateQueue. If the queue exists, the catalog checks that it has the same attributes. Partitions
// are created lazily, by the first command that reaches them.
func (s *Server) createQueue(ctx context.Context, c *caller,
	req *protocol.CreateQueueRequest) (protocol.Response, error) {
	request, policyAsWritten, err := s.newCreateRequest(ctx, c, req)
	if err != nil {
		return nil, err
	}
	record, err := s.createOrMatch(ctx, request)

	// The queue may already exist with the same policy in another form, without the unique IDs of users. That is no
	// conflict, so try two more forms. A queue has the first after a restore from another installation's backup, and the
	// second if an older version of chasqui has created it.
	policyAfterRestore := catalog.PolicyForCopy(request.Attributes.Policy)
	for _, variant := range []string{policyAfterRestore, policyAsWritten} {
		if conflictsInPolicy(err) && variant != request.Attributes.Policy {
			request.Attributes.Policy = variant
			record, err = s.catalog.CreateQueue(ctx, *request)
		}
	}
	if err != nil {
		return nil, s.explainRejection(ctx, c, request.Account, request.Name, err)
	}

	s.records.Store(record)
	// If the queue is a consumer group of a log queue, Join fixes its start position. Otherwise it does nothing.
	if err := s.partitionsFor(&c.requestState, record).Join(ctx, record); err != nil {
		return nil, err
	}
	return &protocol.QueueURLResponse{QueueURL: c.queueURL(record.Account, record.Name)}, nil
}

// conflictsInPolicy reports whether a creation has failed because the queue exists with another policy.
func conflictsInPolicy(err error) bool {
	conflict, ok := errors.AsType[*metadata.QueueExistsError](err)
	return ok && conflict.Attribute == "Policy"
}

// newCreateRequest validates a CreateQueue request, and converts it to a request for the catalog. That request has the
// policy in its stored form, with the unique IDs of users. policyAsWritten is the same policy without them.
func (s *Server) newCreateRequest(ctx context.Context, c *caller,
	req *protocol.CreateQueueRequest) (request *metadata.CreateRequest, policyAsWritten string, err error) {
	if req.QueueName == "" {
		return nil, "", missingParameter("QueueName")
	}
	if c.isLenient() {
		req.Attributes = s.withoutUnusable(req.QueueName, s.withinLimits(req.QueueName, req.Attributes))
	}
	fifo, err := checkNewName(req)
	if err != nil {
		return nil, "", err
	}
	attributes, err := attributesWithTags(req)
	if err != nil {
		return nil, "", err
	}
	patch, err := s.parseAttributes(attributes, fifo)
	if err != nil {
		return nil, "", err
	}
	policyAsWritten = patch.Values.Policy
	patch.Values.Policy, err = s.preparePolicy(ctx, c.account, req.QueueName, policyAsWritten)
	if err != nil {
		return nil, "", err
	}
	if err := s.checkRedriveTarget(ctx, c, req.QueueName, fifo, &patch); err != nil {
		return nil, "", err
	}
	if slices.Contains(patch.Given, "Seek") { // ChasquiSeek moves the read position of an existing queue in a log
		return nil, "", errSeekAtCreation
	}
	tags, err := checkTags(req.QueueName, req.Tags)
	if err != nil {
		return nil, "", err
	}

	// With encryption, the account needs a data key before it has a queue.
	if err := s.keys.Prepare(ctx, c.account); err != nil {
		return nil, "", err
	}
	// Some attributes belong to services, such as webhooks. prepareAttributes lets each service check its own, and
	// encrypts those that are secrets.
	if err := s.prepareAttributes(ctx, c.account, req.QueueName, &patch); err != nil {
		return nil, "", err
	}
	storePushURLTag(tags, patch.Values.PushUrl)
	// When chasqui's own tools create a dead-letter queue, they choose its retention. markImplicitRetention adds a tag
	// that says so. For a queue with that tag, createOrMatch also accepts the default retention (redrive_retention.go).
	request = &metadata.CreateRequest{Account: c.account, Name: req.QueueName, Attributes: patch.Values,
		Given: patch.Given, Tags: c.markImplicitRetention(tags)}
	return request, policyAsWritten, nil
}

// checkNewName checks a new queue's name. The name and the attributes must agree on whether it is a FIFO queue.
func checkNewName(req *protocol.CreateQueueRequest) (fifo bool, err error) {
	for _, attribute := range req.Attributes {
		if attribute.Name == "FifoQueue" {
			fifo = strings.EqualFold(attribute.Value, "true")
		}
	}
	hasFifoSuffix := strings.HasSuffix(req.QueueName, fifoSuffix)
	switch {
	case validQueueName(req.QueueName) && hasFifoSuffix == fifo:
		return fifo, nil
	case fifo:
		return false, errInvalidFifoName
	default:
		return false, errInvalidQueueName
	}
}

// getQueueURL handles GetQueueUrl.
func (s *Server) getQueueURL(ctx context.Context, c *caller,
	req *protocol.GetQueueURLRequest) (protocol.Response, error) {
	if req.QueueName == "" {
		return nil, missingParameter("QueueName")
	}
	account := c.account
	if req.OwnerAccount != "" && !c.singleAccount {
		account = req.OwnerAccount
	}
	if !validQueueName(req.QueueName) || !isAccount(account) {
		return nil, errQueueDoesNotExist
	}
	record, err := s.resolver.lookupsFor(&c.requestState, account).catalog.GetQueue(ctx, account, req.QueueName)
	if err != nil {
		return nil, err
	}
	return &protocol.QueueURLResponse{QueueURL: c.queueURL(record.Account, record.Name)}, nil
}

// listQueues handles ListQueues. As in SQS, the response has a NextToken only if the request has MaxResults. The token
// contains the last name of the page, so the server keeps no state.
func (s *Server) listQueues(ctx context.Context, c *caller,
	req *protocol.ListQueuesRequest) (protocol.Response, error) {
	limit, after, err := checkPage(req.MaxResults, req.NextToken)
	if err != nil {
		return nil, err
	}
	// Topics are stored as queues whose names have a reserved prefix, but must stay hidden.
	topicPrefix := catalog.TopicRecord("")
	if len(req.Prefix) > queueNameBytesMax || strings.HasPrefix(req.Prefix, topicPrefix) {
		return &protocol.ListQueuesResponse{}, nil
	}
	names, next, err := s.catalog.ListQueues(ctx, c.account, req.Prefix, after, limit)
	if err != nil {
		return nil, err
	}
	return &protocol.ListQueuesResponse{QueueURLs: c.queueURLs(c.account, names),
		NextToken: nextToken(req.MaxResults, next)}, nil
}

// listDeadLetterSourceQueues handles ListDeadLetterSourceQueues.
func (s *Server) listDeadLetterSourceQueues(ctx context.Context, c *caller,
	req *protocol.ListDeadLetterSourceQueuesRequest) (protocol.Response, error) {
	record, err := s.resolver.currentQueue(ctx, c)
	if err != nil {
		return nil, err
	}
	limit, after, err := checkPage(req.MaxResults, req.NextToken)
	if err != nil {
		return nil, err
	}
	lookups := s.resolver.lookupsFor(&c.requestState, record.Account)
	names, next, err := lookups.catalog.ListSources(ctx, record.Account, record.Name, after, limit)
	if err != nil {
		return nil, err
	}
	return &protocol.ListDeadLetterSourceQueuesResponse{QueueURLs: c.queueURLs(record.Account, names),
		NextToken: nextToken(req.MaxResults, next)}, nil
}

// checkPage validates the paging parameters. It returns how many names to list, and the name after which to begin.
func checkPage(maxResults protocol.Optional[int64], token string) (limit int, after string, err error) {
	pageSize, err := checkRange(maxResults, intParameter{
		name: "MaxResults", defaultValue: pageSizeMax, min: 1, max: pageSizeMax,
		reason: "MaxResults must be between 1 and 1000.",
	})
	if err != nil {
		return 0, "", err
	}
	name, err := base64.RawURLEncoding.DecodeString(token)
	if err != nil || len(name) > queueNameBytesMax {
		return 0, "", invalidParameterText("Invalid or expired next token.")
	}
	return int(pageSize), string(name), nil
}

// nextToken returns the token of the page that begins after next, or "" if there is none.
func nextToken(maxResults protocol.Optional[int64], next string) string {
	if next == "" || !maxResults.Set {
		return ""
	}
	return base64.RawURLEncoding.EncodeToString([]byte(next))
}

// deleteQueue handles DeleteQueue, unless Config.NoDeleteQueue is set. The queue is deleted as soon as the catalog has
// committed that. If a partition is unreachable afterwards, the response is 503. The catalog recognizes the SDK's retry
// by its RequestID, so the retry continues with the partitions.
func (s *Server) deleteQueue(ctx context.Context, c *caller,
	req *protocol.DeleteQueueRequest) (protocol.Response, error) {
	if s.config.NoDeleteQueue {
		return nil, errNoDeleteQueue
	}
	account, name, err := c.parseQueueURL(req.QueueURL)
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

// purgeQueue handles PurgeQueue. The catalog records the purge first, which enforces SQS's limit of one purge per
// minute.
func (s *Server) purgeQueue(ctx context.Context, c *caller,
	req *protocol.PurgeQueueRequest) (protocol.Response, error) {
	// If deletion protection is turned on after this check, the purge may still complete.
	record, err := s.resolver.currentQueue(ctx, c)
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
		// The queue was deleted meanwhile, and perhaps only some partitions were purged. That matters, because a deleted
		// queue can be restored, with the messages of the other partitions.
		return nil, apierror.ErrUnknownOutcome
	}
	if err != nil {
		s.withdrawPurge(ctx, record)
		return nil, partitions.WrapPartial(err)
	}
	return protocol.Empty{}, nil
}

// withdrawTimeout bounds withdrawPurge, which runs even after the request's deadline.
const withdrawTimeout = time.Second

// withdrawPurge removes the catalog's mark of a purge that has failed. A retry can then complete the purge, instead of
// being told that one is in progress.
func (s *Server) withdrawPurge(ctx context.Context, record *catalog.Queue) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), withdrawTimeout)
	defer cancel()
	if err := s.catalog.WithdrawPurge(ctx, record); err != nil {
		s.host.Log.Warn("a purge failed, and cannot be retried until its cooldown ends", "queue",
			record.Name, "error", err)
	}
}

// getQueueAttributes handles GetQueueAttributes. It reads the catalog and not the cache, because clients poll until
// they see their change.
func (s *Server) getQueueAttributes(ctx context.Context, c *caller,
	req *protocol.GetQueueAttributesRequest) (protocol.Response, error) {
	record, err := s.resolver.currentQueue(ctx, c)
	if err != nil {
		return nil, err
	}
	for _, asked := range req.AttributeNames {
		if !isAttributeName(asked) && !s.services.computes(asked) {
			return nil, unknownAttribute(asked)
		}
	}

	forClients := *record
	forClients.Attributes.Policy = s.access.policyForClients(record.Attributes.Policy)
	if slices.Contains(req.AttributeNames, "All") || slices.Contains(req.AttributeNames, pushURLAttribute) {
		forClients.Attributes.PushUrl, err = s.pushURLFor(ctx, c, record, record.Attributes.PushUrl)
		if err != nil {
			return nil, err
		}
	}
	v := queueView{
		record: &forClients,
		arn:    s.config.queueARN(record.Account, record.Name),
		nowMs:  s.host.QueueClock().Now().UnixMilli(),
	}
	if slices.ContainsFunc(req.AttributeNames, needsStats) {
		v.stats, err = s.partitionsFor(&c.requestState, record).Stats(ctx, record)
		if err != nil {
			return nil, err
		}
	}
	if err := s.addRestrictedAttributes(ctx, c, record, &v, req.AttributeNames); err != nil {
		return nil, err
	}
	pairs := s.services.appendComputed(v.formatAttributes(req.AttributeNames), record, req.AttributeNames)
	return &protocol.AttributesResponse{Attributes: pairs}, nil
}

// addRestrictedAttributes handles chasqui's own attributes that only some callers may read. It fetches the requested
// ones into v.
func (s *Server) addRestrictedAttributes(ctx context.Context, c *caller, record *catalog.Queue, v *queueView,
	names []string) (err error) {
	maySeeAll := c.authDisabled || c.isOperator()
	isOwner := maySeeAll || c.account == record.Account
	authorizeReceive := func() error {
		if maySeeAll {
			return nil
		}
		return s.access.authorize(c, "ReceiveMessage", record)
	}

	// Usage statistics are only for the queue's own account. Other callers get a response without them.
	if isOwner {
		if err := s.fetchBalanceAndCaps(ctx, v, names); err != nil {
			return err
		}
	}
	if isOwner && slices.Contains(names, consumersAttribute) {
		v.consumers, err = s.describeConsumers(ctx, record, &v.stats)
		if err != nil {
			return err
		}
	}

	// Schedules (recurring messages) include message bodies. A caller who may not receive gets an error.
	if slices.Contains(names, schedulesAttribute) {
		if err := authorizeReceive(); err != nil {
			return err
		}
		v.schedules, err = s.services.describeSchedules(ctx, record)
		if err != nil {
			return err
		}
	}

	// The origins of dead letters are for an owner who may receive. Other callers get a response without them.
	wantsOrigins := slices.Contains(names, originsAttribute) || slices.Contains(names, redriveTargetsAttribute)
	if wantsOrigins && isOwner && authorizeReceive() == nil {
		v.origins, v.redriveTargets, err = s.describeOrigins(ctx, c, record)
		return err
	}
	return nil
}

// setQueueAttributes handles SetQueueAttributes. All partitions get the new settings before the client gets the
// response. From then on, they reject commands that are based on older settings. So no frontend can act on the stale
// settings in its cache.
func (s *Server) setQueueAttributes(ctx context.Context, c *caller,
	req *protocol.SetQueueAttributesRequest) (protocol.Response, error) {
	account, name, err := c.parseQueueURL(req.QueueURL)
	if err != nil {
		return nil, err
	}
	if len(req.Attributes) == 0 {
		return nil, missingParameter("Attribute.Name")
	}
	if c.isLenient() {
		req.Attributes = s.withinLimits(name, req.Attributes)
	}
	patch, err := s.patchOf(ctx, c, account, name, req.Attributes)
	if err != nil {
		return nil, err
	}
	if slices.Contains(patch.Given, "Seek") {
		if err := s.checkSeekProtection(ctx, c); err != nil {
			return nil, err
		}
	}
	request := metadata.SetRequest{Account: account, Name: name, Attributes: patch.Values, Given: patch.Given}
	// If the client sets the retention, remove the tag that marks it as chosen by chasqui (redrive_retention.go).
	if err := s.endImplicitRetention(ctx, &request); err != nil {
		return nil, err
	}
	return s.changeQueue(ctx, c, request)
}

// patchOf validates new attributes of an existing queue, and returns the change of its record.
func (s *Server) patchOf(ctx context.Context, c *caller, account, name string,
	attributes []protocol.Pair) (patch catalog.Patch, err error) {
	fifo := strings.HasSuffix(name, fifoSuffix)
	patch, err = s.parseChanges(attributes, fifo)
	if err != nil {
		return patch, s.resolver.preferLookupError(ctx, c, err)
	}
	patch.Values.Policy, err = s.preparePolicy(ctx, account, name, patch.Values.Policy)
	if err != nil {
		return patch, err
	}
	if err := s.checkRedriveTarget(ctx, c, name, fifo, &patch); err != nil {
		return patch, err
	}
	return patch, s.prepareAttributes(ctx, account, name, &patch)
}

// changeQueue changes a queue's record in the catalog, and then sends the new settings to all its partitions.
func (s *Server) changeQueue(ctx context.Context, c *caller, request metadata.SetRequest) (protocol.Response, error) {
	record, err := s.setAttributesIf(ctx, c.precondition(), request) // a compare-and-swap, if the client asks for one
	if errors.Is(err, metadata.ErrTooManyTags) {
		return nil, tooManyTags(request.Name)
	}
	if err != nil {
		return nil, s.explainRejection(ctx, c, request.Account, request.Name, err)
	}

	s.records.Store(record)
	if err := s.partitionsFor(&c.requestState, record).Configure(ctx, record); err != nil {
		return nil, partitions.WrapPartial(err)
	}
	if err := s.seekIfRequested(ctx, c, record, &request); err != nil {
		return nil, err
	}
	return protocol.Empty{}, nil
}

// withAPIAttributeName converts a catalog error about an attribute to an API error, with the name that the attribute
// has in the API. It returns other errors unchanged.
func withAPIAttributeName(err error) error {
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
