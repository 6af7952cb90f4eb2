package frontend

import (
	"cmp"
	"context"
	"errors"

	"chasqui/backend/partitions"
	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// execute executes a request of a client, unless the server is overloaded: it asks whether the caller may do it, and
// calls the method for the action, such as sendMessage.
func (s *Server) execute(ctx context.Context, c *caller, action *protocol.Action,
	request protocol.Request) (protocol.Response, error) {
	c.decoded, c.url, c.name = true, action.QueueURL(request), action.QueueName(request)
	if batch, ok := request.(*protocol.SendMessageBatchRequest); ok {
		c.unsentEntries = len(batch.Entries)
	}
	s.setSender(c)
	return s.admit(ctx, &c.requestState, c.queueNamed, action, func(ctx context.Context) (protocol.Response, error) {
		if action.Priority == protocol.PriorityAdministration {
			c.changedQueueOwner, c.changedQueue = c.queueNamed()
			ctx = metadata.WithActor(ctx, c.actor(action.Name))
		}
		if (s.identities != nil || c.recheck != nil) && c.operator == "" {
			c.action = action.Name
			c.reauthorize = func(newer *catalog.Queue) error { return s.reauthorize(c, newer) }
		}
		op, err := s.operationOf(c, action, request)
		if err != nil {
			return nil, err
		}
		if c.action != "" {
			if err := op.authorize(s, ctx, c, request); err != nil {
				return nil, err
			}
		}
		if err := c.refuseIdlePrecondition(action); err != nil {
			return nil, err
		}
		if err := s.throttle(ctx, c, action); err != nil {
			return nil, err
		}
		response, err := op.act(s, ctx, c, request)
		if err != nil {
			response, err = s.retryIfStale(ctx, c, op, request, err)
		}
		if err != nil && s.createsOnDemand(c, action, err) {
			if err = s.createOnDemand(ctx, c); err == nil {
				response, err = op.act(s, ctx, c, request)
			}
		}
		if err == nil {
			s.bill(c, action.Name, response)
		}
		return response, err
	})
}

// admit executes a request, unless the server is overloaded, and tells the tracer. Whether anybody has the right to
// it is the matter of do.
func (s *Server) admit(ctx context.Context, w *requestState, named queueNamer, action *protocol.Action,
	do func(ctx context.Context) (protocol.Response, error)) (response protocol.Response, err error) {
	if s.tracer != nil {
		w.traced = s.beginTrace(w)
		defer func() { s.endTrace(w, named, action, response, err) }()
	}
	if !s.admission.enter(action.Priority, w.account) {
		return nil, errOverloaded
	}
	defer s.admission.leave(w.account)
	if action.Priority == protocol.PriorityReceive { // it sets its own deadline, because it may wait for messages
		if s.conns.Overfull(sourceIn(ctx)) {
			return nil, errOverloaded
		}
	} else {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, s.config.RequestTimeout)
		defer cancel()
	}
	// At too low a level, a request might be refused, or deduplicated by another ID than its retry.
	if err := s.records.ConfirmLevel(ctx); err != nil {
		return nil, err
	}
	return do(ctx)
}

// retryIfStale tries a failed request once more if the queue has been changed or deleted since this frontend cached it,
// because the name may belong to another queue by now, or to the same one, restored. A receive that has waited for
// messages of a queue gets none of another queue. Otherwise the error stays.
func (s *Server) retryIfStale(ctx context.Context, c *caller, op operation, request protocol.Request,
	failed error) (response protocol.Response, err error) {
	failed = cmp.Or(s.checkStaleRecord(ctx, &c.requestState, failed), failed)
	if !isStaleRecord(failed) {
		return nil, failed
	}
	c.authorizedQueue, c.unconfirmedRecord, c.recordRefreshed = nil, nil, true
	if c.action != "" { // a permission for the old queue may not cover the new one
		err = op.authorize(s, ctx, c, request)
	}
	if err == nil {
		response, err = op.act(s, ctx, c, request)
	}
	if err != nil && errors.Is(failed, partitions.ErrPartial) {
		return nil, failed // "no such queue" would say that nothing was done
	}
	return response, err
}

// isStaleRecord reports whether a request has failed because the record of its queue is outdated.
func isStaleRecord(err error) bool {
	return errors.Is(err, partitions.ErrReplaced) || errors.Is(err, partitions.ErrChanged)
}

// operation is what the server does for the requests of one action.
type operation struct {
	// authorize returns an error if the caller may not execute the request. It is called if the server is protected.
	authorize func(s *Server, ctx context.Context, c *caller, request protocol.Request) error
	act       method
}

// method answers requests.
type method func(s *Server, ctx context.Context, c *caller, request protocol.Request) (protocol.Response, error)

// operations has a row for each action of SQS.
var operations = map[string]operation{
	"SendMessage":             {(*Server).authorizeSend, protocol.Typed((*Server).sendMessage)},
	"SendMessageBatch":        {(*Server).authorizeSend, protocol.Typed((*Server).sendMessageBatch)},
	"ReceiveMessage":          {(*Server).authorizeOnMessages, protocol.Typed((*Server).receiveMessage)},
	"DeleteMessage":           {(*Server).authorizeOnMessages, protocol.Typed((*Server).deleteMessage)},
	"DeleteMessageBatch":      {(*Server).authorizeOnMessages, protocol.Typed((*Server).deleteMessageBatch)},
	"ChangeMessageVisibility": {(*Server).authorizeOnMessages, protocol.Typed((*Server).changeMessageVisibility)},
	"ChangeMessageVisibilityBatch": {
		(*Server).authorizeOnMessages, protocol.Typed((*Server).changeMessageVisibilityBatch)},

	"CreateQueue":        {(*Server).authorizeCreate, protocol.Typed((*Server).createQueue)},
	"GetQueueUrl":        {(*Server).authorizeSearch, protocol.Typed((*Server).getQueueURL)},
	"ListQueues":         {(*Server).authorizeList, protocol.Typed((*Server).listQueues)},
	"GetQueueAttributes": {(*Server).authorizeOnQueue, protocol.Typed((*Server).getQueueAttributes)},
	"SetQueueAttributes": {(*Server).authorizeSet, protocol.Typed((*Server).setQueueAttributes)},
	"DeleteQueue":        {(*Server).authorizeDelete, protocol.Typed((*Server).deleteQueue)},
	"PurgeQueue":         {(*Server).authorizeOnQueue, protocol.Typed((*Server).purgeQueue)},
	"ListQueueTags":      {(*Server).authorizeOnQueue, protocol.Typed((*Server).listQueueTags)},
	"TagQueue":           {(*Server).authorizeTag, protocol.Typed((*Server).tagQueue)},
	"UntagQueue":         {(*Server).authorizeUntag, protocol.Typed((*Server).untagQueue)},
	"AddPermission":      {(*Server).authorizeOnQueue, protocol.Typed((*Server).addPermission)},
	"RemovePermission":   {(*Server).authorizeOnQueue, protocol.Typed((*Server).removePermission)},

	"ListDeadLetterSourceQueues": {(*Server).authorizeOnQueue, protocol.Typed((*Server).listDeadLetterSourceQueues)},
	"StartMessageMoveTask":       {(*Server).authorizeMove, protocol.Typed((*Server).startMessageMoveTask)},
	"CancelMessageMoveTask":      {(*Server).authorizeCancel, protocol.Typed((*Server).cancelMessageMoveTask)},
	"ListMessageMoveTasks":       {(*Server).authorizeTasks, protocol.Typed((*Server).listMessageMoveTasks)},
}
