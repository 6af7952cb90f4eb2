package frontend

import (
	"context"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/apierror"
	"chasqui/frontend/consequence"
	"chasqui/frontend/encryption"
	"chasqui/frontend/extension"
	"chasqui/frontend/policy"
	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// Services such as topics and webhooks are built on the queues, but do not import this package. They call the server
// through interfaces of package extension, which this file implements: Call and ActionCall (for one request),
// Policies and Rules. Most methods only forward to the server, and the interfaces document them. A "record" is the
// catalog's entry for a queue, or for a resource of a service, such as a topic.

// describeCaller returns a service's view of a request.
func (s *Server) describeCaller(c *caller) *extension.Caller {
	call := &serviceCall{s: s, c: c}
	call.described = extension.Caller{
		Call: call, Account: c.account, Principal: c.principal, UserID: c.senderID, ClaimedKey: c.claimedKeyID,
		Operator: c.operator, Action: c.actionToAuthorize, Address: c.address(),
		TLS: connectionOf(c.httpRequest).clientOrigin().TLS, Base: c.baseURL,
		RequestID: c.requestID, Trace: c.traceContext, Invocation: c.invocationID, Precondition: c.precondition(),
		SingleAccount: c.singleAccount,
	}
	if c.httpRequest != nil {
		call.described.Include = c.httpRequest.Header.Get(consequence.IncludeHeader)
	}
	return &call.described
}

// serviceCall implements extension.Call for one request.
type serviceCall struct {
	s *Server
	c *caller
	// described is the result of describeCaller. It is stored here, so that it shares one allocation with the serviceCall.
	described extension.Caller
}

func (x *serviceCall) Permit(record *catalog.Queue) error {
	return x.s.access.authorizeRequest(x.c, record)
}

// Authorize may check an action of another API than the request's own: an SNS request may need an SQS permission.
func (x *serviceCall) Authorize(api *extension.API, action string, record *catalog.Queue) error {
	c := x.c
	if api != c.api {
		copied := *c
		copied.api = api
		c = &copied
	}
	return x.s.access.authorize(c, action, record)
}

func (x *serviceCall) SetConditions(values map[string][]string) { x.c.conditions = values }
func (x *serviceCall) SetTagConditions(tags []protocol.Pair)    { x.c.setTagConditions(tags) }
func (x *serviceCall) Condition(key string) []string            { return x.s.access.conditionValues(x.c, key) }

func (x *serviceCall) SetResource(account, name string) {
	x.c.auditAccount = account
	x.c.auditQueue = name
}

func (x *serviceCall) SetLogAttributes(attributes []any) { x.c.logAttributes = attributes }
func (x *serviceCall) SetClientName(name string)         { x.c.clientName = name }
func (x *serviceCall) DropResponse(drop bool)            { x.c.dropResponse = drop }

func (x *serviceCall) QueueName() string {
	_, name := x.c.namedQueue()
	return name
}

func (x *serviceCall) Queue(ctx context.Context) (*catalog.Queue, error) {
	return x.s.resolver.cachedQueue(ctx, x.c)
}

func (x *serviceCall) Lookup(ctx context.Context, account, name string) (*catalog.Queue, error) {
	return x.s.resolver.lookupsFor(&x.c.requestState, account).catalog.GetQueue(ctx, account, name)
}

// Renew returns the current version of a record. Its request to the metadata service needs a permit from a pool. If the
// record is cached, that is the large pool renewPermits. Otherwise it is the small pool of ordinary lookups, because an
// unauthenticated caller can ask for any number of uncached names.
func (x *serviceCall) Renew(ctx context.Context, account, name string) (*catalog.Queue, error) {
	s := x.s
	pool := s.resolver.renewPermits
	if _, cached := s.records.Cached(account, name); !cached {
		pool = s.resolver.lookupsFor(&x.c.requestState, account).readPermits
	}
	return withPermit(ctx, pool, func() (*catalog.Queue, error) { return s.records.Renew(ctx, account, name) })
}

func (x *serviceCall) Partitions(record *catalog.Queue) *partitions.Client {
	return x.s.partitionsFor(&x.c.requestState, record)
}

func (x *serviceCall) Append(ctx context.Context, record *catalog.Queue, key string,
	messages []*protocol.OutgoingMessage) ([]queue.Sent, []error) {
	return x.s.appendTo(ctx, &x.c.requestState, record, key, messages)
}

// CountSent counts messages that the caller has published to a topic. Unlike observer.countSent, it counts them in the
// client's statistics as a consumer.
func (x *serviceCall) CountSent(record *catalog.Queue, messages int) {
	if sender := x.s.observer.consumerStats(x.c, record); sender != nil && messages > 0 {
		sender.Send(messages, x.c.began)
	}
}

// describeActionCaller is describeCaller for an extension.Action.
func (s *Server) describeActionCaller(c *caller) *extension.ActionCaller {
	return &extension.ActionCaller{Caller: s.describeCaller(c), ActionCall: actionCall{s: s, c: c}}
}

// actionCall implements extension.ActionCall for one request.
type actionCall struct {
	s *Server
	c *caller
}

func (x actionCall) PermitAs(ctx context.Context, actions ...string) error {
	record, err := x.s.resolver.currentQueue(ctx, x.c)
	if err != nil {
		return err
	}
	for _, action := range actions {
		x.c.actionToAuthorize = action
		if err := x.s.access.authorizeRequest(x.c, record); err != nil {
			return err
		}
	}
	x.c.authorizedQueue = record
	return nil
}

func (x actionCall) CurrentQueue(ctx context.Context) (*catalog.Queue, error) {
	if x.c.authorizedQueue != nil {
		return x.c.authorizedQueue, nil
	}
	return x.s.resolver.currentQueue(ctx, x.c)
}

func (x actionCall) ParseQueueURL(url string) (account, name string, err error) {
	return x.c.parseQueueURL(url)
}
func (x actionCall) NameFor(record *catalog.Queue) string { return x.c.nameFor(record) }
func (x actionCall) SetFailure(cause string)              { x.c.failure = cause }

func (x actionCall) Lookups(account string) (extension.Catalog, extension.Records) {
	bounded := x.s.resolver.lookupsFor(&x.c.requestState, account)
	return bounded.catalog, bounded.records
}

func (x actionCall) SendBatch(ctx context.Context, record *catalog.Queue,
	entries []protocol.OutgoingMessage) (*protocol.SendMessageBatchResponse, error) {
	state := x.c.requestState
	state.reauthorize = nil // it would ask for the permissions that the request needs on its own queue
	return x.s.storeBatch(ctx, &state, record, entries)
}

func (x actionCall) NoteKeyUse(api, action, account, resource string) {
	x.s.observer.addServiceUse(x.c, api, action, account, resource)
}

// servicePolicies implements extension.Policies.
type servicePolicies struct{ s *Server }

func (p servicePolicies) Accounts() extension.Accounts { return p.s.access.identities }

func (p servicePolicies) OfRecord(record *catalog.Queue) *policy.Policy {
	return p.s.access.policies.get(record)
}

func (p servicePolicies) Condition(key string) []string { return p.s.access.globalConditionValues(key) }
func (p servicePolicies) Show(text string) string       { return p.s.access.policyForClients(text) }

func (p servicePolicies) OfUser(user *policy.Principal) ([]*policy.Policy, error) {
	return p.s.access.userPolicies(user)
}

func (p servicePolicies) Check(ctx context.Context, account, name, text string) (string, error) {
	return p.s.preparePolicy(ctx, account, name, text)
}

// serviceRules implements extension.Rules.
type serviceRules struct{ s *Server }

func (serviceRules) ErrorOf(err error) *apierror.Error { return apiErrorOf(err) }
func (serviceRules) IsAccount(text string) bool        { return isAccount(text) }
func (serviceRules) IsQueueName(text string) bool      { return validQueueName(text) }
func (r serviceRules) QueueARN(account, name string) string {
	return r.s.config.queueARN(account, name)
}

func (serviceRules) CheckEntryIDs(action string, n int, id func(i int) string) error {
	return checkEntryIDs(action, n, id)
}

func (serviceRules) DeduplicationID(record *catalog.Queue, m *protocol.OutgoingMessage) string {
	return deduplicationID(record, m)
}

func (serviceRules) CheckEntry(record *catalog.Queue, m *protocol.OutgoingMessage) error {
	return checkBatchEntry(record, m)
}

func (r serviceRules) Decrypt(decrypter *encryption.Decrypter, record *catalog.Queue, m *queue.Message) bool {
	_, ok := r.s.decrypt(decrypter, record, m, encryption.PlainBody)
	return ok
}

func (r serviceRules) SystemAttributes(record *catalog.Queue, m *queue.Message) ([]protocol.Pair, string, error) {
	all, err := r.s.systemAttributes(record, []string{"All"}, m)
	return all, deduplicationIDIn(record, m), err
}

func (serviceRules) RedriveTarget(policy string) (string, error) { return redriveTarget(policy) }

func (serviceRules) Receipt(record *catalog.Queue, handle partitions.Handle) string {
	return newReceiptCodec(record).encode(handle)
}

func (serviceRules) ParseReceipt(record *catalog.Queue, text string) (partitions.Handle, error) {
	receipts := newReceiptCodec(record)
	return receipts.decode(text)
}

// SetAttributes validates attributes as SetQueueAttributes does, and stores them in the catalog. It does not send them
// to the partitions.
func (r serviceRules) SetAttributes(ctx context.Context, record *catalog.Queue, attributes []protocol.Pair,
	precondition string) error {
	patch, err := r.s.parseChanges(attributes, record.FIFO)
	if err != nil {
		return err
	}
	if err := r.s.prepareAttributes(ctx, record.Account, record.Name, &patch); err != nil {
		return err
	}
	record, err = r.s.setAttributesIf(ctx, precondition, metadata.SetRequest{Account: record.Account, Name: record.Name,
		Attributes: patch.Values, Given: patch.Given})
	if err != nil {
		return withAPIAttributeName(err)
	}
	r.s.records.Store(record)
	return nil
}
