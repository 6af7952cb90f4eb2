package msgtrace

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chasqui/backend/history"
	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/peek"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// Each page plans its search again, from the records of the catalog. The plan includes the places that the caller may
// not read, because the caller may still read a dead-letter queue behind them.

const (
	// subscriptionsMax bounds the subscriptions of a topic that are searched, and queuesMax the queues.
	subscriptionsMax = 200
	queuesMax        = 3 * subscriptionsMax
	// prefixesMax bounds the subscriptions in which an ID from Publish is recognized.
	prefixesMax = history.PrefixesMax
)

// place is a record whose messages are searched.
type place struct {
	queue.Target
	// label names the place to a caller who may read it, and alias to any other. An alias of "" says that the caller may
	// not even know that the place exists.
	label, alias string
	// guard is the queue from which the caller must be allowed to receive. If it is a topic, the caller must be allowed to
	// manage the subscription of managed, or else to replay the archive to one of replayTargets.
	guard         queue.Target
	managed       Endpoint
	replayTargets []Endpoint

	// view is set for the archive and the subscriptions of a topic. since is the beginning of an archive.
	view  func(m *peek.Message) bool
	since time.Time
	// failedOf is the ARN of a subscription if the place has only its failed deliveries.
	failedOf string
}

func (p *place) isQueue() bool   { return p.view == nil }
func (p *place) isArchive() bool { return !p.since.IsZero() }

// AuthorizeManager returns ErrDenied unless the caller could redirect the messages of a subscription. Such a caller may
// also read its failed deliveries, and replay them.
func AuthorizeManager(cluster Cluster, topic *catalog.Queue, subscriber Endpoint) error {
	if err := cluster.Authorize("SetSubscriptionAttributes", topic); err != nil {
		return err
	}
	return cluster.AuthorizeSubscribe(topic, subscriber)
}

// plan has the places of a search, in the order in which they are visited.
type plan struct {
	cluster Cluster
	// account is the caller's.
	account string
	places  []place
	// hiddenAlias stands for all places without an alias.
	hiddenAlias string
	// mayList says that the caller may list the subscriptions of the topic.
	mayList bool
	gaps    []Gap
	// subscriptions has the names of the records of the topic's subscriptions.
	subscriptions []string
}

// newPlan plans a search. Either target may be zero. Error: metadata.ErrNoSuchQueue if neither exists.
func newPlan(ctx context.Context, cluster Cluster, account string, topic, start queue.Target) (*plan, error) {
	p := &plan{cluster: cluster, account: account}
	topicRecord, err := p.find(ctx, topic)
	if err != nil {
		return nil, err
	}
	queueRecord, err := p.find(ctx, start)
	switch {
	case err != nil:
		return nil, err
	case topicRecord == nil && queueRecord == nil:
		return nil, metadata.ErrNoSuchQueue
	case topicRecord != nil:
		if err := p.addTopic(ctx, topicRecord); err != nil {
			return nil, err
		}
	}
	if queueRecord != nil {
		p.addQueue(start, p.nameOf(start))
	}
	return p, p.addDeadLetterQueues(ctx)
}

// find returns the current record of a target, or nil if there is none.
func (p *plan) find(ctx context.Context, target queue.Target) (*catalog.Queue, error) {
	if target.Name == "" {
		return nil, nil
	}
	record, err := p.cluster.GetQueue(ctx, target.Account, target.Name)
	if errors.Is(err, metadata.ErrNoSuchQueue) {
		return nil, nil
	}
	return record, err
}

// nameOf names a queue, with its account if that is not the caller's.
func (p *plan) nameOf(target queue.Target) string {
	if target.Account == p.account {
		return target.Name
	}
	return target.Account + "/" + target.Name
}

// addTopic adds the archive of a topic, and its subscriptions with their queues.
func (p *plan) addTopic(ctx context.Context, record *catalog.Queue) error {
	topic, err := p.cluster.Topic(ctx, record)
	if err != nil {
		return err
	}
	err = p.cluster.Authorize("ListSubscriptionsByTopic", record)
	if err != nil && !errors.Is(err, ErrDenied) {
		return err
	}
	p.mayList = err == nil
	alias := func(text string) string {
		if !p.mayList {
			return ""
		}
		return text
	}
	target := queue.Target{Account: record.Account, Name: record.Name}
	name := catalog.DisplayName(record.Name)
	p.hiddenAlias = "other places behind " + name

	subscriptions := slices.SortedStableFunc(slices.Values(topic.Subscriptions), func(a, b Subscription) int {
		return cmp.Compare(a.Subscriber, b.Subscriber)
	})
	if len(subscriptions) > subscriptionsMax {
		subscriptions = subscriptions[:subscriptionsMax]
		p.gaps = append(p.gaps, Gap{Limited, "further subscribers of", name,
			fmt.Sprintf("a search covers %d. Search their queues by name", subscriptionsMax)})
	}
	if !topic.ArchiveStart.IsZero() { // the caller could have the archive replayed to a queue, and receive it there
		label := "the archive of " + name
		p.places = append(p.places, place{
			Target: target, label: label, alias: label, guard: target, replayTargets: p.replayTargets(subscriptions),
			view: topic.ViewArchived, since: topic.ArchiveStart,
		})
	}
	for _, sub := range subscriptions {
		label := name + " for " + sub.Subscriber
		waiting := place{
			Target: queue.Target{Account: sub.Record.Account, Name: sub.Record.Name}, label: label, view: sub.View,
			guard: sub.Queue, alias: alias(label),
		}
		if sub.Queue.Name == "" {
			waiting.guard, waiting.managed = target, sub.Endpoint()
		}
		p.places = append(p.places, waiting)
		if sub.Record.Attributes.KeepDeleted > 0 { // the queue's consumers must not see what its policy has rejected
			failed := waiting
			failed.guard, failed.managed, failed.failedOf = target, sub.Endpoint(), sub.ARN
			failed.alias = alias("the failed deliveries of " + label)
			p.places = append(p.places, failed)
		}
		p.subscriptions = append(p.subscriptions, sub.Record.Name)
	}
	for _, sub := range subscriptions {
		p.addQueue(sub.Queue, alias(p.nameOf(sub.Queue)))
	}
	for _, sub := range subscriptions {
		p.addQueue(sub.DeadLetter, alias("the dead-letter queue of "+name+" for "+sub.Subscriber))
	}
	return nil
}

// anyQueue stands for all queues of an account. No queue has this name, so only a wildcard in a policy matches it.
const anyQueue = "*"

// replayTargets returns the queues through which the caller might read the archive of a topic.
func (p *plan) replayTargets(subscriptions []Subscription) []Endpoint {
	targets := []Endpoint{{Queue: queue.Target{Account: p.account, Name: anyQueue}}}
	for _, sub := range subscriptions {
		targets = append(targets, sub.Endpoint())
	}
	return targets
}

// addQueue adds a queue, unless the target is zero or the plan has it.
func (p *plan) addQueue(target queue.Target, alias string) {
	if target.Name == "" {
		return
	}
	if at := slices.IndexFunc(p.places, func(known place) bool { return known.Target == target }); at >= 0 {
		p.places[at].alias = cmp.Or(p.places[at].alias, alias)
		return
	}
	p.places = append(p.places, place{
		Target: target, label: p.nameOf(target), alias: alias, guard: target,
	})
}

// addDeadLetterQueues adds the dead-letter queues of all queues in the plan, and theirs.
func (p *plan) addDeadLetterQueues(ctx context.Context) error {
	for i, queues := 0, 0; i < len(p.places); i++ { // the loop appends to p.places
		from := p.places[i]
		if !from.isQueue() {
			continue
		}
		queues++
		if queues > queuesMax {
			p.places = p.places[:i]
			p.gaps = append(p.gaps, Gap{Limited, "further", "dead-letter queues", fmt.Sprint("a search covers ", queuesMax)})
			return nil
		}
		record, err := p.cluster.Cached(ctx, from.Account, from.Name)
		if errors.Is(err, metadata.ErrNoSuchQueue) {
			continue
		}
		if err != nil {
			return err
		}
		alias := ""
		if from.alias != "" {
			alias = "the dead-letter queue of " + from.alias
		}
		p.addQueue(partitions.RedriveOf(record).Target, alias)
	}
	return nil
}

// authorize returns an error unless the caller may read a place.
func (p *plan) authorize(ctx context.Context, at *place) error {
	guard, err := p.guardNamed(ctx, at.guard)
	switch {
	case err != nil:
		return err
	case at.managed != Endpoint{}:
		return AuthorizeManager(p.cluster, guard, at.managed)
	case !at.isArchive():
		return p.cluster.Authorize("ReceiveMessage", guard)
	}
	for _, target := range at.replayTargets {
		if err := p.authorizeReplay(ctx, guard, target); !errors.Is(err, ErrDenied) {
			return err
		}
	}
	return ErrDenied
}

// authorizeReplay returns an error unless the caller may subscribe a queue to a topic, and receive from it.
func (p *plan) authorizeReplay(ctx context.Context, topic *catalog.Queue, to Endpoint) error {
	if err := p.cluster.AuthorizeSubscribe(topic, to); err != nil {
		return err
	}
	record, err := p.guardNamed(ctx, to.Queue)
	if err != nil {
		return err
	}
	return p.cluster.Authorize("ReceiveMessage", record)
}

// guardNamed returns the record whose policy guards a place. If it does not exist, the caller's own policies decide.
func (p *plan) guardNamed(ctx context.Context, target queue.Target) (record *catalog.Queue, err error) {
	if target.Name != anyQueue {
		record, err = p.find(ctx, target)
	}
	return cmp.Or(record, &catalog.Queue{Account: target.Account, Name: target.Name}), err
}

// authorizeAny returns ErrDenied if the caller may read no place at all.
func (p *plan) authorizeAny(ctx context.Context) error {
	for i := range p.places {
		if err := p.authorize(ctx, &p.places[i]); !errors.Is(err, ErrDenied) {
			return err
		}
	}
	if len(p.places) == 0 && p.mayList { // a topic without subscribers
		return nil
	}
	return ErrDenied
}

// prefixes returns how the IDs of the copies begin if id is from Publish. The copies of all subscriptions differ.
//
// A queue does not know its topics. So for a search that begins at a queue, the result covers all subscriptions in the
// queue's account. That needs only their names.
func (p *plan) prefixes(ctx context.Context, start queue.Target, id [16]byte) ([]queue.ForwardedPrefix, error) {
	names := slices.Clone(p.subscriptions)
	for after, more := "", start.Name != ""; more; more = after != "" {
		if len(names)+metadata.ListLimitMax > prefixesMax {
			p.gaps = append(p.gaps, Gap{Limited, "some copies from topics in", p.nameOf(start),
				"the account has too many subscriptions. Begin the search at the topic"})
			break
		}
		page, next, err := p.cluster.ListQueues(ctx, start.Account, catalog.SubscriptionRecord("", ""), after,
			metadata.ListLimitMax)
		if err != nil {
			return nil, err
		}
		names, after = append(names, page...), next
	}
	prefixes := make([]queue.ForwardedPrefix, len(names))
	for i, name := range names {
		prefixes[i] = queue.ForwardedIDPrefix(name, id)
	}
	return prefixes, nil
}
