package frontend

import (
	"context"

	"chasqui/frontend/apierror"
	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// This file takes a decoded request through admission control, authorization and rate limiting to the method of its
// action, such as sendMessage. Those methods work with the queue's record (its attributes, policy and partitions),
// which may come from a cache. So a request that fails because of a stale record is retried once.

// A request is checked in this order: transport, parsing, required parameters, the queue's existence, permissions,
// limits, the shape of a batch, and then each message. A request that is rejected as a whole stores nothing.

// execute executes a client's request, unless the server is overloaded.
func (s *Server) execute(ctx context.Context, c *caller, action *protocol.Action,
	request protocol.Request) (protocol.Response, error) {
	c.decoded = true
	c.queueURLParam = action.QueueURL(request)
	c.queueNameParam = action.QueueName(request)
	if batch, ok := request.(*protocol.SendMessageBatchRequest); ok {
		// The queue's statistics count all entries of the batch as rejected until they are stored.
		c.unsentEntries = len(batch.Entries)
	}
	s.access.setSender(c)
	return s.admit(ctx, &c.requestState, c.namedQueue, action, func(ctx context.Context) (protocol.Response, error) {
		return s.executeAdmitted(ctx, c, action, request)
	})
}

// executeAdmitted checks the caller's permissions and rate limit, and then calls the method of the action.
func (s *Server) executeAdmitted(ctx context.Context, c *caller, action *protocol.Action,
	request protocol.Request) (protocol.Response, error) {
	if action.Priority == protocol.PriorityAdministration { // the audit trail needs to know who changes which queue
		c.auditAccount, c.auditQueue = c.namedQueue()
		ctx = metadata.WithActor(ctx, c.actor(action.Name))
	}

	authEnabled := s.access.identities != nil
	usesQueueSecret := c.recheckSecret != nil // as a webhook does
	if (authEnabled || usesQueueSecret) && !c.isOperator() {
		// From here on, c.needsAuthorization returns true.
		c.actionToAuthorize = action.Name
		c.reauthorize = func(newer *catalog.Queue) error { return s.access.reauthorize(c, newer) }
	}
	op, err := s.operationOf(c, action, request)
	if err != nil {
		return nil, err
	}
	if c.needsAuthorization() {
		if err := op.authorize(s.authorizer, ctx, c, request); err != nil {
			return nil, err
		}
		c.authorized = true
	}
	if err := c.rejectUnusedPrecondition(action); err != nil { // a compare-and-swap header on an action that ignores it
		return nil, err
	}
	if err := s.throttle(ctx, c, action); err != nil {
		return nil, err
	}

	response, err := op.execute(s, ctx, c, request)
	if err != nil {
		retry := func() (protocol.Response, error) { return s.executeAgain(ctx, c, op, request) }
		response, err = s.resolver.retryIfStale(ctx, &c.requestState, err, retry)
	}
	if err != nil && s.createsOnDemand(c, action, err) { // the queue is missing, and Config.OnDemand is set
		err = s.createOnDemand(ctx, c)
		if err == nil {
			response, err = op.execute(s, ctx, c, request)
		}
	}
	if err == nil {
		s.observer.bill(c, action.Name, response)
	}
	return response, err
}

// admit calls run as one request in flight, with the request timeout and a trace span. It returns ErrOverloaded instead
// if the server is at its limit. Checking permissions is left to run. nameQueue returns the request's queue for the
// span.
func (s *Server) admit(ctx context.Context, state *requestState, nameQueue queueNamer, action *protocol.Action,
	run func(ctx context.Context) (protocol.Response, error)) (response protocol.Response, err error) {
	if s.observer.tracer != nil {
		state.span = s.observer.beginTrace(state)
		defer func() { s.observer.endTrace(state, nameQueue, action, response, err) }()
	}

	if !s.admission.enter(action.Priority, state.account) {
		return nil, apierror.ErrOverloaded
	}
	defer s.admission.leave(state.account)

	if action.Priority == protocol.PriorityReceive {
		// A receive sets its own deadline, because it may wait for messages. It is rejected here if its client's address has
		// no memory left for the response.
		if s.conns.Overfull(clientSourceOf(ctx)) {
			return nil, apierror.ErrOverloaded
		}
	} else {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, s.config.RequestTimeout)
		defer cancel()
	}

	// A frontend that has just started must first learn the cluster's level (its protocol version). With too low a level,
	// it might reject a valid request. It might also compute a deduplication ID in an older way than other frontends, and
	// a retry at one of them would then not be recognized.
	if err := s.records.ConfirmLevel(ctx); err != nil {
		return nil, err
	}
	return run(ctx)
}

// executeAgain executes a request whose first attempt has used a stale record of its queue.
func (s *Server) executeAgain(ctx context.Context, c *caller, op operation,
	request protocol.Request) (protocol.Response, error) {
	c.authorizedQueue = nil
	if c.needsAuthorization() { // a permission for the old queue may not cover the new one
		if err := op.authorize(s.authorizer, ctx, c, request); err != nil {
			return nil, err
		}
	}
	return op.execute(s, ctx, c, request)
}

// operation is the implementation of one action.
type operation struct {
	// authorize returns an error if the caller may not execute the request. It is called only if the request needs
	// authorization.
	authorize func(a *authorizer, ctx context.Context, c *caller, request protocol.Request) error
	execute   method
}

// method executes a request and returns its response.
type method func(s *Server, ctx context.Context, c *caller, request protocol.Request) (protocol.Response, error)

// operations has the implementation of each SQS action, by the action's name.
var operations = map[string]operation{
	"SendMessage":             {(*authorizer).authorizeSend, protocol.Typed((*Server).sendMessage)},
	"SendMessageBatch":        {(*authorizer).authorizeSend, protocol.Typed((*Server).sendMessageBatch)},
	"ReceiveMessage":          {(*authorizer).authorizeOnMessages, protocol.Typed((*Server).receiveMessage)},
	"DeleteMessage":           {(*authorizer).authorizeOnMessages, protocol.Typed((*Server).deleteMessage)},
	"DeleteMessageBatch":      {(*authorizer).authorizeOnMessages, protocol.Typed((*Server).deleteMessageBatch)},
	"ChangeMessageVisibility": {(*authorizer).authorizeOnMessages, protocol.Typed((*Server).changeMessageVisibility)},
	"ChangeMessageVisibilityBatch": {
		(*authorizer).authorizeOnMessages, protocol.Typed((*Server).changeMessageVisibilityBatch)},

	"CreateQueue":        {(*authorizer).authorizeCreate, protocol.Typed((*Server).createQueue)},
	"GetQueueUrl":        {(*authorizer).authorizeGetURL, protocol.Typed((*Server).getQueueURL)},
	"ListQueues":         {(*authorizer).authorizeList, protocol.Typed((*Server).listQueues)},
	"GetQueueAttributes": {(*authorizer).authorizeOnQueue, protocol.Typed((*Server).getQueueAttributes)},
	"SetQueueAttributes": {(*authorizer).authorizeSet, protocol.Typed((*Server).setQueueAttributes)},
	"DeleteQueue":        {(*authorizer).authorizeDelete, protocol.Typed((*Server).deleteQueue)},
	"PurgeQueue":         {(*authorizer).authorizeOnQueue, protocol.Typed((*Server).purgeQueue)},
	"ListQueueTags":      {(*authorizer).authorizeOnQueue, protocol.Typed((*Server).listQueueTags)},
	"TagQueue":           {(*authorizer).authorizeTag, protocol.Typed((*Server).tagQueue)},
	"UntagQueue":         {(*authorizer).authorizeUntag, protocol.Typed((*Server).untagQueue)},
	"AddPermission":      {(*authorizer).authorizeOnQueue, protocol.Typed((*Server).addPermission)},
	"RemovePermission":   {(*authorizer).authorizeOnQueue, protocol.Typed((*Server).removePermission)},

	"ListDeadLetterSourceQueues": {(*authorizer).authorizeOnQueue, protocol.Typed((*Server).listDeadLetterSourceQueues)},
	"StartMessageMoveTask":       {(*authorizer).authorizeMove, protocol.Typed((*Server).startMessageMoveTask)},
	"CancelMessageMoveTask":      {(*authorizer).authorizeCancel, protocol.Typed((*Server).cancelMessageMoveTask)},
	"ListMessageMoveTasks":       {(*authorizer).authorizeListTasks, protocol.Typed((*Server).listMessageMoveTasks)},
}
