package frontend

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"chasqui/backend/history"
	"chasqui/backend/queue"
	"chasqui/frontend/apierror"
	"chasqui/frontend/msgtrace"
	"chasqui/frontend/peek"
	"chasqui/frontend/policy"
	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/rpc"
)

// This file serves the search that follows a message (package msgtrace): as an action of the SQS API, for anyone with
// an access key, and as an RPC method for operators.

// authorizeTrace authorizes protocol.TraceAction. The search itself checks the permissions for each place that it
// visits. So only a request that cannot begin a search is checked here, like a scan.
func (s *Server) authorizeTrace(ctx context.Context, c *caller, request protocol.Request) error {
	if _, err := decodeTrace(request.(*protocol.InspectRequest)); err != nil {
		return s.authorizeScan(ctx, c, request)
	}
	return nil
}

func decodeTrace(req *protocol.InspectRequest) (*msgtrace.Request, error) {
	request := new(msgtrace.Request)
	decoder := json.NewDecoder(strings.NewReader(req.Request))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(request); err != nil {
		return nil, invalidParameterText("Value for parameter Request is invalid: " + apierror.Shorten(err.Error()) + ".")
	}
	return request, nil
}

// traceMessage handles protocol.TraceAction.
func (s *Server) traceMessage(ctx context.Context, c *caller, req *protocol.InspectRequest) (protocol.Response, error) {
	request, err := decodeTrace(req)
	if err != nil {
		return nil, err
	}
	start := queue.Target{Account: c.account}
	if account, name, err := c.parseQueueURL(c.queueURLParam); err == nil {
		start = queue.Target{Account: account, Name: name}
	} else if request.Topic == "" { // the name of a topic can be too long for a queue
		return nil, err
	}

	cluster := &traceCluster{server: s, caller: c, state: &c.requestState}
	search := cluster.newSearch(c.account, start, request)
	page, err := search.Run(ctx)
	refusal, isRefusal := errors.AsType[peek.Refusal](err)
	isForeign := c.needsAuthorization() && cmp.Or(search.Topic.Account, start.Account) != c.account
	switch {
	case isRefusal:
		return nil, invalidParameterText("Not done: " + string(refusal) + ".")
	case errors.Is(err, msgtrace.ErrDenied), isForeign && errors.Is(err, metadata.ErrNoSuchQueue):
		// Another account must not learn which topics exist.
		return nil, apierror.New(apierror.AccessDenied, "User: "+c.principal.String()+
			" is not authorized to perform: sqs:receivemessage on any queue of this search")
	case err != nil:
		return nil, err
	}
	if c.isOperator() {
		s.logTrace(c.operator, search, page)
	}
	document, err := json.Marshal(page)
	return &protocol.InspectResponse{Result: document}, err
}

// ServeTrace serves msgtrace.RPC. peer is the sender, who is logged as having seen the messages.
func (s *Server) ServeTrace(ctx context.Context, peer rpc.Peer,
	call *peek.OperatorCall[msgtrace.Request]) (*msgtrace.Page, error) {
	cluster := &traceCluster{server: s, state: new(requestState)}
	start := queue.Target{Account: call.Account}
	if validQueueName(call.Queue) {
		start.Name = call.Queue
	}
	search := cluster.newSearch(call.Account, start, call.Request)
	page, err := search.Run(ctx)
	if errors.Is(err, metadata.ErrNoSuchQueue) {
		return nil, peek.ErrNoQueue
	}
	if err == nil {
		s.logTrace(peer.ID, search, page)
	}
	return page, err
}

// logTrace logs a line for each queue of which an operator has seen messages. The other copies belong to the topic.
func (s *Server) logTrace(operator string, search *msgtrace.Search, page *msgtrace.Page) {
	var places []queue.Target
	seen := map[queue.Target]int{}
	for i := range page.Copies {
		found := &page.Copies[i]
		place := cmp.Or(queue.Target{Account: found.Account, Name: found.Queue}, search.Topic)
		if seen[place] == 0 {
			places = append(places, place)
		}
		seen[place]++
	}
	for _, place := range places {
		s.host.Log.Info("an operator viewed messages", "operator", operator, "account", place.Account,
			"queue", catalog.DisplayName(place.Name), "messages", seen[place])
	}
}

// traceCluster implements msgtrace.Cluster for one request.
type traceCluster struct {
	server *Server
	// caller is nil for the RPC of an operator.
	caller *caller
	state  *requestState
}

// newSearch returns the search for a request. start has the account of a topic that is given by its name, and may name
// a queue.
func (t *traceCluster) newSearch(account string, start queue.Target, request *msgtrace.Request) *msgtrace.Search {
	search := &msgtrace.Search{Cluster: t, Clock: t.server.host.Clock, Account: account, Request: request}
	if start.Name != "" {
		search.Queue = start
	}
	if topics := t.server.services.topics; topics != nil {
		search.Topic = topics.TopicNamed(start.Account, request.Topic)
	}
	return search
}

func (t *traceCluster) lookups(account string) *lookups { return t.server.lookupsFor(t.state, account) }

func (t *traceCluster) GetQueue(ctx context.Context, account, name string) (*catalog.Queue, error) {
	return t.lookups(account).catalog.GetQueue(ctx, account, name)
}

func (t *traceCluster) Cached(ctx context.Context, account, name string) (*catalog.Queue, error) {
	return t.lookups(account).records.Queue(ctx, account, name)
}

func (t *traceCluster) ListQueues(ctx context.Context, account, prefix, after string,
	limit int) ([]string, string, error) {
	return t.lookups(account).catalog.ListQueues(ctx, account, prefix, after, limit)
}

func (t *traceCluster) ListSources(ctx context.Context, account, deadLetter, after string,
	limit int) ([]string, string, error) {
	return t.lookups(account).catalog.ListSources(ctx, account, deadLetter, after, limit)
}

func (t *traceCluster) Topic(ctx context.Context, record *catalog.Queue) (*msgtrace.Topic, error) {
	if t.state.needsAuthorization() && t.state.account == "" { // a topic's plan is too much work for anonymous callers
		return nil, msgtrace.ErrDenied
	}
	return t.server.services.topics.Describe(ctx, record)
}

func (t *traceCluster) Authorize(action string, record *catalog.Queue) error {
	if !t.state.needsAuthorization() {
		return nil
	}
	call := &serviceCall{s: t.server, c: t.caller}
	var err error
	if catalog.BelongsToTopic(record.Name) {
		err = call.Authorize(t.server.services.topics.API(), action, record)
	} else {
		err = t.server.authorize(t.caller, action, record)
	}
	if denial, ok := errors.AsType[*apierror.Error](err); ok && denial.Kind == apierror.AccessDenied {
		return fmt.Errorf("%w: %w", msgtrace.ErrDenied, denial)
	}
	return err
}

func (t *traceCluster) AuthorizeSubscribe(topic *catalog.Queue, to msgtrace.Endpoint) error {
	if !t.state.needsAuthorization() {
		return nil
	}
	scheme, _, _ := strings.Cut(to.URL, ":")
	t.caller.conditions = policy.SubscribeConditions(strings.ToLower(scheme), to.URL)
	if to.URL == "" {
		t.caller.conditions = policy.SubscribeConditions("sqs", t.server.queueARN(to.Queue.Account, to.Queue.Name))
	}
	defer func() { t.caller.conditions = nil }()
	return t.Authorize("Subscribe", topic)
}

func (t *traceCluster) Scan(ctx context.Context, record *catalog.Queue, request *peek.Scan) (*peek.Page, error) {
	if t.caller != nil {
		t.server.noteTraceUse(t.caller, record)
	}
	return t.server.scanForOperator(ctx, record, request)
}

func (t *traceCluster) History(ctx context.Context, slot uint16, partition queue.PartitionID,
	message [16]byte) ([]history.Event, error) {
	return t.server.partitions.Histories().History(ctx, slot, partition, message)
}

func (t *traceCluster) ForwardedIDs(ctx context.Context, record *catalog.Queue,
	prefixes []queue.ForwardedPrefix) ([][16]byte, error) {
	return t.server.partitions.ForwardedIDs(ctx, record, prefixes)
}
