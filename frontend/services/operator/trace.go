package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"chasqui/backend/history"
	"chasqui/backend/queue"
	"chasqui/frontend/apierror"
	"chasqui/frontend/extension"
	"chasqui/frontend/msgtrace"
	"chasqui/frontend/peek"
	"chasqui/frontend/policy"
	"chasqui/frontend/protocol"
	"chasqui/metadata/catalog"
)

// A trace is a search that follows a message (package msgtrace). This file gives it access to queues and topics, with
// the permissions and limits of its caller.

// newSearch returns the search for a request. c is nil for the RPC of an operator. start has the account of a topic
// that is given by its name, and may name a queue.
func (s *Service) newSearch(c *extension.ActionCaller, account string, start queue.Target,
	request *msgtrace.Request) *msgtrace.Search {
	search := &msgtrace.Search{
		Cluster: &traceCluster{Service: s, caller: c}, Clock: s.frontend.Host.Clock, Account: account, Request: request,
		Topic: s.config.Topics.TopicNamed(start.Account, request.Topic),
	}
	if start.Name != "" {
		search.Queue = start
	}
	return search
}

// logTrace logs a line for each queue of which an operator has seen messages. The other copies belong to the topic.
func (s *Service) logTrace(operator string, search *msgtrace.Search, page *msgtrace.Page) {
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
		s.logView(operator, place.Account, catalog.DisplayName(place.Name), seen[place])
	}
}

// traceCluster implements msgtrace.Cluster for one request.
type traceCluster struct {
	*Service
	// caller is nil for the RPC of an operator.
	caller *extension.ActionCaller
}

func (t *traceCluster) lookups(account string) (extension.Catalog, extension.Records) {
	if t.caller == nil {
		return t.frontend.Catalog, t.frontend.Records
	}
	return t.caller.Lookups(account)
}

func (t *traceCluster) GetQueue(ctx context.Context, account, name string) (*catalog.Queue, error) {
	current, _ := t.lookups(account)
	return current.GetQueue(ctx, account, name)
}

func (t *traceCluster) Cached(ctx context.Context, account, name string) (*catalog.Queue, error) {
	_, cache := t.lookups(account)
	return cache.Queue(ctx, account, name)
}

func (t *traceCluster) ListQueues(ctx context.Context, account, prefix, after string,
	limit int) ([]string, string, error) {
	current, _ := t.lookups(account)
	return current.ListQueues(ctx, account, prefix, after, limit)
}

func (t *traceCluster) ListSources(ctx context.Context, account, deadLetter, after string,
	limit int) ([]string, string, error) {
	current, _ := t.lookups(account)
	return current.ListSources(ctx, account, deadLetter, after, limit)
}

func (t *traceCluster) Topic(ctx context.Context, record *catalog.Queue) (*msgtrace.Topic, error) {
	if needsAuthorization(t.caller) && t.caller.Account == "" { // a topic's plan is too much work for anonymous callers
		return nil, msgtrace.ErrDenied
	}
	return t.config.Topics.Describe(ctx, record)
}

func (t *traceCluster) Authorize(action string, record *catalog.Queue) error {
	if !needsAuthorization(t.caller) {
		return nil
	}
	var api *extension.API // nil stands for SQS
	if catalog.BelongsToTopic(record.Name) {
		api = t.config.Topics.API()
	}
	err := t.caller.Authorize(api, action, record)
	if denial, ok := errors.AsType[*apierror.Error](err); ok && denial.Kind == apierror.AccessDenied {
		return fmt.Errorf("%w: %w", msgtrace.ErrDenied, denial)
	}
	return err
}

func (t *traceCluster) AuthorizeSubscribe(topic *catalog.Queue, to msgtrace.Endpoint) error {
	if !needsAuthorization(t.caller) {
		return nil
	}
	scheme, _, _ := strings.Cut(to.URL, ":")
	conditions := policy.SubscribeConditions(strings.ToLower(scheme), to.URL)
	if to.URL == "" {
		conditions = policy.SubscribeConditions("sqs", t.frontend.Rules.QueueARN(to.Queue.Account, to.Queue.Name))
	}
	t.caller.SetConditions(conditions)
	defer t.caller.SetConditions(nil)
	return t.Authorize("Subscribe", topic)
}

func (t *traceCluster) Scan(ctx context.Context, record *catalog.Queue, request *peek.Scan) (*peek.Page, error) {
	if t.caller != nil {
		t.noteKeyUse(record)
	}
	return t.scanForOperator(ctx, record, request)
}

// noteKeyUse records that the caller reads the messages of a queue, a topic or a subscription. One search can read many
// of them.
func (t *traceCluster) noteKeyUse(record *catalog.Queue) {
	if topic, _ := catalog.ParseTopicRecord(record.Name); topic != "" {
		t.caller.NoteKeyUse(t.config.Topics.API().Name, protocol.TraceAction, record.Account, topic)
	} else {
		t.caller.NoteKeyUse("sqs", protocol.TraceAction, record.Account, record.Name)
	}
}

func (t *traceCluster) History(ctx context.Context, slot uint16, partition queue.PartitionID,
	message [16]byte) ([]history.Event, error) {
	return t.frontend.Partitions.Histories().History(ctx, slot, partition, message)
}

func (t *traceCluster) ForwardedIDs(ctx context.Context, record *catalog.Queue,
	prefixes []queue.ForwardedPrefix) ([][16]byte, error) {
	return t.frontend.Partitions.ForwardedIDs(ctx, record, prefixes)
}
