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
	// The caller needs these actions on the queue or the topic named guard.
	guard   queue.Target
	actions []string

	// view is set for the archive and the subscriptions of a topic. since is the beginning of an archive.
	view  func(m *peek.Message) bool
	since time.Time
	// failedOf is the ARN of a subscription if the place has only its failed deliveries.
	failedOf string
}

func (p *place) isQueue() bool   { return p.view == nil }
func (p *place) isArchive() bool { return !p.since.IsZero() }

// ManageActions returns the permissions on a topic with which a caller can redirect the messages of its subscriptions.
// So that caller may also read their failed deliveries, and replay them.
func ManageActions() []string { return []string{"Subscribe", "SetSubscriptionAttributes"} }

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

	if !topic.ArchiveStart.IsZero() { // whoever may subscribe may have the archive replayed
		label := "the archive of " + name
		p.places = append(p.places, place{
			Target: target, label: label, alias: label, guard: target, actions: []string{"Subscribe"},
			view: topic.ViewArchived, since: topic.ArchiveStart,
		})
	}

	subscriptions := slices.SortedStableFunc(slices.Values(topic.Subscriptions), func(a, b Subscription) int {
		return cmp.Compare(a.Subscriber, b.Subscriber)
	})
	if len(subscriptions) > subscriptionsMax {
		subscriptions = subscriptions[:subscriptionsMax]
		p.gaps = append(p.gaps, Gap{Limited, "further subscribers of", name,
			fmt.Sprintf("a search covers %d. Search their queues by name", subscriptionsMax)})
	}
	for _, sub := range subscriptions {
		label := name + " for " + sub.Subscriber
		waiting := place{
			Target: queue.Target{Account: sub.Record.Account, Name: sub.Record.Name}, label: label, view: sub.View,
			guard: sub.Queue, actions: []string{"ReceiveMessage"}, alias: alias(label),
		}
		if sub.Queue.Name == "" {
			waiting.guard, waiting.actions = target, ManageActions()
		}
		p.places = append(p.places, waiting)
		if sub.Record.Attributes.KeepDeleted > 0 { // the queue's consumers must not see what its policy has rejected
			failed := waiting
			failed.guard, failed.actions, failed.failedOf = target, ManageActions(), sub.ARN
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
		Target: target, label: p.nameOf(target), alias: alias, guard: target, actions: []string{"ReceiveMessage"},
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

// authorize returns an error unless the caller may read a place. If the queue that guards the place does not exist, the
// caller's own policies decide.
func (p *plan) authorize(ctx context.Context, at *place) error {
	guard, err := p.find(ctx, at.guard)
	if err != nil {
		return err
	}
	if guard == nil {
		guard = &catalog.Queue{Account: at.guard.Account, Name: at.guard.Name}
	}
	for _, action := range at.actions {
		if err := p.cluster.Authorize(action, guard); err != nil {
			return err
		}
	}
	return nil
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
