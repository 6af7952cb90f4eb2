package frontend

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"chasqui/backend/partitions"
	"chasqui/frontend/apierror"
	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

// This file says which permissions each SQS action needs. Its methods are the authorize functions in the table of
// operations (action.go): each returns nil if the caller may execute the request. accessControl.authorize evaluates the
// policies for one permission on one queue record (the queue's entry in the catalog, with its policy).
//
// As in SQS, a missing queue is reported before a missing permission. Other mistakes in a request are reported only to
// a caller who has the permission.

// authorizer checks the permissions of a whole request. It looks up the queues that the request names, but cannot reach
// their messages.
type authorizer struct {
	config   *Config
	tasks    *node.Tasks
	access   *accessControl
	resolver *resolver
	services *registry
}

// authorizeOnMessages authorizes a send, receive, delete or visibility change. It uses the cached record of the queue,
// which may be stale.
//
// If a stale record allows the request, the partitions notice. A policy change is acknowledged only after all
// partitions know the record's new version. They reject commands with an older version, and the request is then
// authorized again.
//
// If a stale record denies the request, the request reaches no partition that could notice. So after a denial,
// checkStaleRecord fetches the current record. If the record has changed, the request is authorized again.
func (a *authorizer) authorizeOnMessages(ctx context.Context, c *caller, request protocol.Request) error {
	record, err := a.resolver.cachedQueue(ctx, c)
	if err != nil {
		return err
	}
	denial := a.access.authorizeRequest(c, record)
	if denial == nil {
		c.authorizedQueue = record
		return nil
	}

	err = a.resolver.checkStaleRecord(ctx, &c.requestState, denial)
	if errors.Is(err, partitions.ErrChanged) { // the cache now has the current record
		return a.authorizeOnMessages(ctx, c, request)
	}
	if err != nil {
		return err
	}
	return denial
}

// authorizeSend authorizes SendMessage and SendMessageBatch. With Config.CreateQueues, a send creates a missing queue
// in the caller's own account. Then the caller needs the permission for CreateQueue too.
func (a *authorizer) authorizeSend(ctx context.Context, c *caller, request protocol.Request) error {
	c.setScheduleCondition(request) // lets policies tell whether the send creates a recurring message
	err := a.authorizeOnMessages(ctx, c, request)
	if !a.config.CreateQueues || !errors.Is(err, metadata.ErrNoSuchQueue) {
		return err
	}
	account, name, _ := c.parseQueueURL(c.queueURLParam)
	if account != c.account {
		return err
	}
	createErr := a.access.authorizeByName(c, "CreateQueue", name)
	sendErr := a.access.authorizeByName(c, "SendMessage", name)
	if createErr != nil {
		return createErr
	}
	return sendErr
}

// authorizeOnQueue authorizes the request's action against the current record of its queue.
func (a *authorizer) authorizeOnQueue(ctx context.Context, c *caller, _ protocol.Request) error {
	record, err := a.resolver.currentQueue(ctx, c)
	if err != nil {
		return err
	}
	return a.access.authorizeRequest(c, record)
}

// authorizeTag authorizes TagQueue. Some tags set attributes (setting_tags.go), and need the permissions for that too.
func (a *authorizer) authorizeTag(ctx context.Context, c *caller, request protocol.Request) error {
	tags := request.(*protocol.TagQueueRequest).Tags
	c.setTagConditions(tags)
	settings, err := settingsIn(tags)
	if err != nil {
		return err
	}
	return a.authorizeSettings(ctx, c, settings)
}

// authorizeUntag authorizes UntagQueue. Removing a tag that has set an attribute resets the attribute, and needs the
// permissions for that too.
func (a *authorizer) authorizeUntag(ctx context.Context, c *caller, request protocol.Request) error {
	keys := request.(*protocol.UntagQueueRequest).TagKeys
	c.conditions = map[string][]string{"aws:tagkeys": keys}
	var settings []protocol.Pair
	for _, key := range keys {
		if setting := catalog.TaggedSetting(key); setting != nil {
			settings = append(settings, protocol.Pair{Name: setting.API()})
		}
	}
	return a.authorizeSettings(ctx, c, settings)
}

// authorizeDelete authorizes DeleteQueue.
func (a *authorizer) authorizeDelete(ctx context.Context, c *caller, request protocol.Request) error {
	err := a.authorizeOnQueue(ctx, c, request)

	// If the queue is missing, this may be an SDK's retry of a call that has already deleted it. Only the catalog can
	// tell, by the invocationID that SDKs send with every attempt. So let the request go on to the catalog, provided that
	// the caller may delete a queue of this name in its own account.
	account, name, _ := c.parseQueueURL(c.queueURLParam)
	mayBeRetry := errors.Is(err, metadata.ErrNoSuchQueue) && c.invocationID != "" && account == c.account
	if mayBeRetry && a.access.authorizeByName(c, "DeleteQueue", name) == nil {
		return nil
	}
	return err
}

// authorizeSet authorizes SetQueueAttributes.
func (a *authorizer) authorizeSet(ctx context.Context, c *caller, request protocol.Request) error {
	return a.authorizeAttributeChange(ctx, c, request.(*protocol.SetQueueAttributesRequest).Attributes)
}

// authorizeAttributeChange authorizes the request's action, which changes the given attributes of its queue. Some
// attributes need further permissions: ChasquiSeek, which removes and replays messages, and those that make a service
// act on the queue, such as ChasquiPushUrl.
func (a *authorizer) authorizeAttributeChange(ctx context.Context, c *caller, attributes []protocol.Pair) error {
	record, err := a.resolver.currentQueue(ctx, c)
	if err != nil {
		return err
	}
	if err := a.authorizeSeek(ctx, c, record, attributes); err != nil {
		return err
	}
	if err := a.authorizeServiceAttributes(c, record, attributes); err != nil {
		return err
	}
	return a.access.authorizeRequest(c, record)
}

// authorizeCreate authorizes CreateQueue. Further permissions are needed to set tags, to read from a log queue
// (ChasquiLog), and for attributes that make a service act on the queue.
func (a *authorizer) authorizeCreate(ctx context.Context, c *caller, request protocol.Request) error {
	create := request.(*protocol.CreateQueueRequest)
	c.setTagConditions(create.Tags)
	attributes, err := attributesWithTags(create)
	if err != nil {
		return err
	}

	if err := a.access.authorizeByName(c, "CreateQueue", create.QueueName); err != nil {
		return err
	}
	if len(create.Tags) > 0 {
		if err := a.access.authorizeByName(c, "TagQueue", create.QueueName); err != nil {
			return err
		}
	}
	if err := a.authorizeConsumerGroup(ctx, c, attributes); err != nil {
		return err
	}
	return a.authorizeServiceAttributes(c, &catalog.Queue{Account: c.account, Name: create.QueueName}, attributes)
}

// authorizeList authorizes ListQueues.
func (a *authorizer) authorizeList(_ context.Context, c *caller, _ protocol.Request) error {
	return a.access.authorizeByName(c, "ListQueues", "")
}

// authorizeGetURL authorizes GetQueueUrl.
func (a *authorizer) authorizeGetURL(ctx context.Context, c *caller, request protocol.Request) error {
	query := request.(*protocol.GetQueueURLRequest)
	if query.QueueName == "" {
		return missingParameter("QueueName")
	}
	account := cmp.Or(query.OwnerAccount, c.account)
	record, err := a.resolver.lookupsFor(&c.requestState, account).catalog.GetQueue(ctx, account, query.QueueName)
	if err != nil {
		return err
	}
	err = a.access.authorizeRequest(c, record)
	apiErr, ok := errors.AsType[*apierror.Error](err)
	if ok && apiErr.Kind == apierror.AccessDenied && account != c.account {
		return errQueueDoesNotExist // do not reveal which queues another account has
	}
	return err
}

// authorizeListTasks authorizes ListMessageMoveTasks.
func (a *authorizer) authorizeListTasks(ctx context.Context, c *caller, request protocol.Request) error {
	return a.authorizeTaskSource(ctx, c, request.(*protocol.ListMessageMoveTasksRequest).SourceARN)
}

// authorizeCancel authorizes CancelMessageMoveTask.
func (a *authorizer) authorizeCancel(ctx context.Context, c *caller, request protocol.Request) error {
	_, arn, ok := parseTaskHandle(request.(*protocol.CancelMessageMoveTaskRequest).TaskHandle)
	if !ok {
		return nil // the action itself rejects the invalid handle
	}
	return a.authorizeTaskSource(ctx, c, arn)
}

// authorizeTaskSource authorizes the request's action on the source queue of a move task.
func (a *authorizer) authorizeTaskSource(ctx context.Context, c *caller, arn string) error {
	if arn == "" {
		return nil // the missing parameter is reported later
	}
	source, err := a.resolver.queueByARN(ctx, c, arn, "SourceArn")
	if err != nil {
		return err
	}
	return a.access.authorizeRequest(c, source)
}

// authorizeMove authorizes StartMessageMoveTask. The task receives and deletes messages in its source queue and sends
// them to other queues, so the caller needs the permissions for those actions too.
func (a *authorizer) authorizeMove(ctx context.Context, c *caller, request protocol.Request) error {
	start := request.(*protocol.StartMessageMoveTaskRequest)
	if start.SourceARN == "" {
		return nil // the missing parameter is reported later
	}
	source, err := a.resolver.queueByARN(ctx, c, start.SourceARN, "SourceArn")
	if err != nil {
		return err
	}
	c.moveSource = source
	for _, action := range []string{"StartMessageMoveTask", "ReceiveMessage", "DeleteMessage", "GetQueueAttributes"} {
		if err := a.access.authorize(c, action, source); err != nil {
			return err
		}
	}

	if a.services.isMoveTarget(start.DestinationARN) {
		return nil // the destination is not a queue, and the service that owns it authorizes the move
	}
	if start.DestinationARN != "" {
		target, err := a.resolver.queueByARN(ctx, c, start.DestinationARN, "DestinationArn")
		if err != nil {
			return err
		}
		return a.access.authorize(c, "SendMessage", target)
	}
	return a.authorizeMoveBack(ctx, c, source)
}

// authorizeMoveBack authorizes a task without a destination, which returns each message to its origin. The caller must
// be allowed to send to every possible origin: every queue that has deadLetters as its dead-letter queue.
func (a *authorizer) authorizeMoveBack(ctx context.Context, c *caller, deadLetters *catalog.Queue) error {
	current := a.resolver.own.catalog
	after := ""
	for {
		origins, next, err := current.ListSources(ctx, deadLetters.Account, deadLetters.Name, after, pageSizeMax)
		if err != nil {
			return err
		}
		for batch := range slices.Chunk(origins, concurrentOriginLookups) {
			if err := a.authorizeSendToAll(ctx, c, deadLetters.Account, batch); err != nil {
				return err
			}
		}
		if next == "" {
			return nil
		}
		after = next
	}
}

// concurrentOriginLookups is how many queue records authorizeMoveBack reads concurrently. It is half of the concurrent
// lookups that a frontend allows (ownLookupsMax), so that the other half is left for other requests.
const concurrentOriginLookups = ownLookupsMax / 2

// authorizeSendToAll returns an error unless the caller may send to all the named queues of an account. It checks them
// concurrently.
func (a *authorizer) authorizeSendToAll(ctx context.Context, c *caller, account string, names []string) error {
	errs := make([]error, len(names))
	done := make(chan struct{}, len(names))
	for i, name := range names {
		started := a.tasks.Go("source queue", func(context.Context) {
			defer func() { done <- struct{}{} }()
			defer recoverInto(&errs[i])
			var target *catalog.Queue
			target, errs[i] = a.resolver.own.catalog.GetQueue(ctx, account, name)
			if errs[i] == nil {
				errs[i] = a.access.authorize(c, "SendMessage", target)
			}
		})
		if !started {
			errs[i] = apierror.ErrNotDone
			done <- struct{}{}
		}
	}
	for range names {
		<-done
	}
	return cmp.Or(errs...) // the first error, or nil
}
