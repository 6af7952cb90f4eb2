package consequence

import (
	"context"
	"errors"
	"slices"

	"chasqui/frontend/peek"
	"chasqui/frontend/protocol"
	"chasqui/metadata/catalog"
)

// actionRules has a row for each action of SQS and SNS. A harmless action has the rule nil.
var actionRules = map[string]func(*Review, context.Context, *Change) []Consequence{
	"SetQueueAttributes": (*Review).ofQueueSettings,
	"TagQueue":           (*Review).ofQueueSettings,
	"UntagQueue":         (*Review).ofQueueSettings,
	"PurgeQueue":         (*Review).ofPurge,
	"DeleteQueue":        (*Review).ofQueueDeletion,
	protocol.TakeAction:  (*Review).ofTake,
	"AddPermission":      (*Review).ofPermission,
	"RemovePermission":   (*Review).ofPermission,

	"SetTopicAttributes":        (*Review).ofTopicSettings,
	"TagResource":               (*Review).ofTopicSettings,
	"UntagResource":             (*Review).ofTopicSettings,
	"DeleteTopic":               (*Review).ofLostDeliveries,
	"Subscribe":                 (*Review).ofSubscribe,
	"SetSubscriptionAttributes": (*Review).ofSubscriptionSettings,
	"Unsubscribe":               (*Review).ofLostDeliveries,

	// These only read.
	"GetQueueUrl": nil, "ListQueues": nil, "GetQueueAttributes": nil, "ListQueueTags": nil,
	"ListDeadLetterSourceQueues": nil, "ListMessageMoveTasks": nil, protocol.ScanAction: nil, protocol.TraceAction: nil,
	"GetTopicAttributes": nil, "ListTopics": nil, "ListTagsForResource": nil, "ListSubscriptions": nil,
	"ListSubscriptionsByTopic": nil, "GetSubscriptionAttributes": nil,

	// These change nothing that exists. Only a subscriber itself can confirm.
	"CreateQueue": nil, "CreateTopic": nil, "ConfirmSubscription": nil,

	// These are the ordinary way of messages.
	"SendMessage": nil, "SendMessageBatch": nil, "Publish": nil, "PublishBatch": nil, "ReceiveMessage": nil,
	"DeleteMessage": nil, "DeleteMessageBatch": nil, "ChangeMessageVisibility": nil,
	"ChangeMessageVisibilityBatch": nil, "StartMessageMoveTask": nil, "CancelMessageMoveTask": nil,
}

func (r *Review) ofPurge(ctx context.Context, change *Change) []Consequence {
	q, exists := r.readQueue(ctx, change)
	switch {
	case !exists:
		return nil
	case q.unread != nil:
		return erases("this would delete all messages of %s, which cannot be counted (%v)", q.name, q.unread)
	case q.before.DeletionProtection:
		return protected(q.name, "a purge deletes messages")
	}
	lasting := " permanently"
	if q.readsLog() {
		lasting = ", but not from the log"
	} else if q.before.KeepDeleted > 0 {
		lasting = ", which keeps them for a replay"
	}
	return erases("this would delete about %d visible, %d in flight and %d delayed messages of %s%s",
		number(q.shown, visibleAttribute), number(q.shown, inFlightAttribute), number(q.shown, delayedAttribute), q.name,
		lasting)
}

// takeRules has a row for each action of a take. It says whether the action erases the messages if they are kept ones.
var takeRules = map[peek.Action]func(toOtherQueue bool) bool{
	peek.Delete:     func(bool) bool { return true },
	peek.EraseAll:   func(bool) bool { return true },
	peek.DeadLetter: func(bool) bool { return true },
	// The queue keeps a replayed message again after its next delete, but another queue need not.
	peek.Move: func(toOtherQueue bool) bool { return toOtherQueue },
}

// ErasesKept reports whether a take removes messages for good from those that their queue keeps after the delete.
func ErasesKept(take *peek.Take, toOtherQueue bool) bool {
	rule, isClassified := takeRules[take.Action]
	return take.State == peek.Deleted && (!isClassified || rule(toOtherQueue))
}

func (r *Review) ofTake(ctx context.Context, change *Change) []Consequence {
	take, name := change.Take, nameIn(change.Target)
	toOtherQueue := take.To != "" && nameIn(take.To) != name
	if !ErasesKept(take, toOtherQueue) {
		return nil
	}
	q, exists := r.readQueue(ctx, change)
	switch {
	case !exists:
		return nil
	case q.before.DeletionProtection:
		return protected(name, "so are the deleted messages that it keeps")
	case take.Action == peek.EraseAll:
		return erases("this would permanently erase all deleted messages that %s keeps", name)
	}
	return intended(erases("%s would no longer keep the selected messages", name))
}

func (r *Review) ofPermission(_ context.Context, change *Change) []Consequence {
	return withAuth(widens("this may grant access to %s", nameIn(change.Target)))
}

// ofQueueDeletion counts messages and subscribers only if the deletion is final. Otherwise a restore brings the
// messages back, with those that topics have delivered meanwhile.
func (r *Review) ofQueueDeletion(ctx context.Context, change *Change) []Consequence {
	url, name := change.Target, nameIn(change.Target)
	shown, err := r.queueAttributes(ctx, url, "ChasquiDelivery")
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	isOtherService := err == nil && len(shown) == 0 // which cannot restore a queue
	found := r.ofLostDeadLetterQueue(ctx, url)
	if !change.IsFinal && !isOtherService {
		return found
	}

	q, exists := r.readQueue(ctx, change)
	if !exists {
		return nil
	}
	found = append(found, q.ofLostMessages(ctx)...)
	switch subscribers, err := r.subscribersOf(ctx, url); {
	case err != nil:
		found = append(found, strands("topics may deliver to %s, which cannot be checked (%v)", name, err)...)
	case len(subscribers) > 0:
		found = append(found, strands("%s would no longer get the messages of topic %s", name,
			list(topicsOf(subscribers)))...)
	}
	return found
}

// ofLostDeadLetterQueue says who loses its dead-letter queue if a queue is deleted.
func (r *Review) ofLostDeadLetterQueue(ctx context.Context, url string) []Consequence {
	sources, err := r.sources(ctx, url)
	var users []Subscription
	if err == nil {
		users, err = r.deadLetterUsersOf(ctx, url, sources)
	}
	var names []string
	for _, source := range sources {
		names = append(names, nameIn(source))
	}
	for _, topic := range topicsOf(users) {
		names = append(names, "a subscription of topic "+topic)
	}
	switch {
	case len(names) > 0:
		return strands("this would delete %s, the dead-letter queue of %s", nameIn(url), list(names))
	case err != nil:
		return strands("%s may be a dead-letter queue that is in use, which cannot be checked (%v)", nameIn(url), err)
	}
	return nil
}

// ofLostMessages says which messages the final deletion of a queue erases.
func (q *queueChange) ofLostMessages(ctx context.Context) []Consequence {
	if q.unread != nil {
		return erases("this would permanently delete the messages of %s, which cannot be counted (%v)", q.name, q.unread)
	}
	var found []Consequence
	if messages := messagesIn(q.shown); messages > 0 {
		found = erases("this would permanently delete about %s of %s", count(messages, "message"), q.name)
	}
	if q.before.Retention == catalog.RetainLog {
		if bytes, isKnown := q.logBytes(ctx); bytes > 0 || !isKnown {
			found = slices.Concat(found, erases("this would permanently delete the log %s%s", q.name, holds(bytes)))
		}
	}
	if q.before.KeepDeleted > 0 && q.review.mayKeep(ctx, q.url, -1) {
		found = slices.Concat(found, erases("this would permanently erase the deleted messages that %s keeps", q.name))
	}
	return found
}
