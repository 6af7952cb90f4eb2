package consequence

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"chasqui/frontend/peek"
)

// Service reads from SQS and SNS, with the permissions of whoever asks for the change. Its methods may be called
// concurrently. They return ErrNotFound for a missing queue, topic or subscription.
type Service interface {
	// QueueAttributes also takes the ARN of a queue for its URL. It returns nil if the service does not know a name.
	QueueAttributes(ctx context.Context, url string, names ...string) (map[string]string, error)
	QueueTags(ctx context.Context, url string) (map[string]string, error)
	// DeadLetterSources returns the URLs of the queues whose dead letters go to a queue.
	DeadLetterSources(ctx context.Context, url string) ([]string, error)
	Scan(ctx context.Context, url string, scan *peek.Scan) (*peek.Page, error)
	// SNSAttributes returns the attributes of a topic or a subscription. include is a value of IncludeHeader, or "".
	SNSAttributes(ctx context.Context, arn, include string) (map[string]string, error)
	// Subscriptions returns the subscriptions of all topics of the account.
	Subscriptions(ctx context.Context) ([]Subscription, error)
}

// ErrNotFound means that the service has no such queue, topic or subscription.
var ErrNotFound = errors.New("not found")

// Subscription is an entry of ListSubscriptions. One that waits for its confirmation has no real ARN.
type Subscription struct{ ARN, TopicARN, Endpoint string }

// IncludeHeader makes GetTopicAttributes and GetSubscriptionAttributes return attributes that SNS does not have. It is
// a header, because these actions take no names, and because AWS ignores it.
const IncludeHeader = "Chasqui-Include"

const (
	// IncludeCounts adds WaitingAttribute and KeptAttribute. For a topic, they cover all its subscriptions.
	IncludeCounts = "counts"
	// WaitingAttribute counts the messages that are not delivered yet.
	WaitingAttribute = "ChasquiMessagesWaiting"
	// KeptAttribute is "true" if messages are kept whose delivery has failed.
	KeptAttribute = "ChasquiKeepsFailedMessages"

	// IncludeRemoved adds the RemovedAttribute of a topic.
	IncludeRemoved = "removed"
)

// Review finds the consequences of changes. Its zero value knows no facts, and so assumes the worst of every change.
type Review struct {
	Service Service
	// AssumesMessages makes the review count no messages, as if every queue had old ones.
	AssumesMessages bool
	// UserPoliciesReadTags reports whether a policy of a user or a role may depend on the tags of queues or topics.
	// If it is nil, one may.
	UserPoliciesReadTags func(context.Context) bool

	// plannedRetention has the retention that queues will have, in seconds by their names. removedSubscriptions has the
	// ARNs of the subscriptions that will be gone.
	plannedRetention     map[string]int
	removedSubscriptions map[string]bool

	listOnce sync.Once
	// byEndpoint has the subscriptions of queues, by subscriberKey.
	byEndpoint    map[string][]Subscription
	subscriptions []Subscription
	listErr       error

	deadLettersOnce sync.Once
	// byDeadLetter has the subscriptions that have a dead-letter queue, by its subscriberKey.
	byDeadLetter   map[string][]Subscription
	deadLettersErr error
}

// Plan tells the review about changes that are made together, so that it judges each by the state after all of them.
// It must be called before Of.
func (r *Review) Plan(changes []Change) {
	r.plannedRetention, r.removedSubscriptions = map[string]int{}, map[string]bool{}
	for i := range changes {
		change := &changes[i]
		if seconds, err := strconv.Atoi(change.Attributes[retentionAttribute]); err == nil {
			r.plannedRetention[nameIn(change.Target)] = seconds
		}
		if change.Action == "Unsubscribe" {
			r.removedSubscriptions[change.Target] = true
		}
	}
}

var (
	errNotRead    = errors.New("it was not read")
	errNotCounted = errors.New("the service does not count them")
)

func (r *Review) queueAttributes(ctx context.Context, url string, names ...string) (map[string]string, error) {
	if r.Service == nil {
		return nil, errNotRead
	}
	return r.Service.QueueAttributes(ctx, url, names...)
}

func (r *Review) queueTags(ctx context.Context, url string) (map[string]string, error) {
	if r.Service == nil {
		return nil, errNotRead
	}
	return r.Service.QueueTags(ctx, url)
}

func (r *Review) snsAttributes(ctx context.Context, arn, include string) (map[string]string, error) {
	if r.Service == nil {
		return nil, errNotRead
	}
	return r.Service.SNSAttributes(ctx, arn, include)
}

func (r *Review) sources(ctx context.Context, url string) ([]string, error) {
	if r.Service == nil {
		return nil, errNotRead
	}
	urls, err := r.Service.DeadLetterSources(ctx, url)
	return slices.DeleteFunc(urls, func(source string) bool { return nameIn(source) == nameIn(url) }), err
}

// sibling returns the URL of another queue of the same account.
func sibling(url, name string) string { return strings.TrimSuffix(url, nameIn(url)) + name }

// retentionOf returns the retention that a queue has after the planned changes, in seconds.
func (r *Review) retentionOf(ctx context.Context, url string) (int, error) {
	if seconds, isPlanned := r.plannedRetention[nameIn(url)]; isPlanned {
		return seconds, nil
	}
	shown, err := r.queueAttributes(ctx, url, retentionAttribute)
	return int(number(shown, retentionAttribute)), err
}

// number returns an attribute that is a number, or 0 if the service does not show it.
func number(shown map[string]string, name string) int64 {
	n, _ := strconv.ParseInt(shown[name], 10, 64)
	return n
}

// messagesIn returns the number of a queue's messages in all states.
func messagesIn(shown map[string]string) int64 {
	return number(shown, visibleAttribute) + number(shown, inFlightAttribute) + number(shown, delayedAttribute)
}

// Attributes of queues that only a service computes.
const (
	visibleAttribute  = "ApproximateNumberOfMessages"
	inFlightAttribute = visibleAttribute + "NotVisible"
	delayedAttribute  = visibleAttribute + "Delayed"
	storedAttribute   = "ChasquiStoredBytes"
	balanceAttribute  = "ChasquiBalance"
	// originsAttribute lists the queues and subscriptions whose dead letters a queue may hold.
	originsAttribute = "ChasquiDeadLetterOrigins"
)

// timeOf returns the time by which a queue dates its messages. The clock of the caller may differ from it by days.
func (r *Review) timeOf(ctx context.Context, url string) (time.Time, error) {
	// Every page has the time. This one costs little, because moving messages are few and never on disk.
	page, err := r.Service.Scan(ctx, url, &peek.Scan{Filter: peek.Filter{State: peek.Moving}, Limit: 1, Brief: true})
	if err != nil {
		return time.Time{}, err
	}
	if page.Now.IsZero() {
		return time.Time{}, errNotRead
	}
	return page.Now, nil
}

// mayKeep reports whether a queue may keep a message that was deleted more than some time ago. A negative time
// selects all kept messages.
func (r *Review) mayKeep(ctx context.Context, url string, ago time.Duration) bool {
	if r.Service == nil || r.AssumesMessages {
		return true
	}
	scan := &peek.Scan{Filter: peek.Filter{State: peek.Deleted}, Limit: 1, Brief: true}
	if ago > 0 {
		now, err := r.timeOf(ctx, url)
		if err != nil {
			return true
		}
		scan.DeletedUntil = now.Add(-ago)
	}
	page, err := r.Service.Scan(ctx, url, scan)
	return err != nil || len(page.Messages) > 0 || !page.Done || page.Incomplete || page.Locked > 0
}

// subscribersOf returns the subscriptions that deliver to a queue.
func (r *Review) subscribersOf(ctx context.Context, url string) ([]Subscription, error) {
	err := r.listSubscriptions(ctx)
	return r.byEndpoint[queueKey(url)], err
}

// subscriptionsOf returns the subscriptions of a topic.
func (r *Review) subscriptionsOf(ctx context.Context, topicARN string) ([]Subscription, error) {
	err := r.listSubscriptions(ctx)
	isOther := func(s Subscription) bool { return nameIn(s.TopicARN) != nameIn(topicARN) }
	return slices.DeleteFunc(slices.Clone(r.subscriptions), isOther), err
}

// listSubscriptions reads the confirmed subscriptions of the account, once for all changes.
func (r *Review) listSubscriptions(ctx context.Context) error {
	r.listOnce.Do(func() {
		if r.Service == nil {
			r.listErr = errNotRead
			return
		}
		r.subscriptions, r.listErr = r.Service.Subscriptions(ctx)
		r.subscriptions = slices.DeleteFunc(r.subscriptions, func(s Subscription) bool {
			return r.removedSubscriptions[s.ARN] || !strings.HasPrefix(s.ARN, "arn:")
		})
		r.byEndpoint = map[string][]Subscription{}
		for _, s := range r.subscriptions {
			r.byEndpoint[subscriberKey(s.Endpoint)] = append(r.byEndpoint[subscriberKey(s.Endpoint)], s)
		}
	})
	return r.listErr
}

// queueKey returns the subscriberKey of the queue with a URL.
func queueKey(url string) string { return accountIn(url) + ":" + nameIn(url) }

// accountIn returns the account in the URL of a queue.
func accountIn(url string) string { return nameIn(strings.TrimSuffix(url, "/"+nameIn(url))) }

// subscriptionsReadMax bounds the subscriptions whose attributes a review reads to find their dead-letter queues.
const subscriptionsReadMax = 1000

// deadLetterUsersOf returns the subscriptions whose dead-letter queue a queue is. SNS has no action for that, so it
// first asks chasqui whether the queue has any origin besides its sources.
func (r *Review) deadLetterUsersOf(ctx context.Context, url string, sources []string) ([]Subscription, error) {
	var origins []string
	shown, err := r.queueAttributes(ctx, url, originsAttribute)
	if err == nil && json.Unmarshal([]byte(shown[originsAttribute]), &origins) == nil {
		isOther := func(origin string) bool { return !slices.Contains(sources, sibling(url, origin)) }
		if len(origins) < originsListedMax && !slices.ContainsFunc(origins, isOther) {
			return nil, nil
		}
	}
	if err := r.listSubscriptions(ctx); err != nil {
		return nil, err
	}
	r.deadLettersOnce.Do(func() { r.deadLettersErr = r.readDeadLetterQueues(ctx) })
	return r.byDeadLetter[queueKey(url)], r.deadLettersErr
}

// originsListedMax is the length at which a frontend cuts originsAttribute.
const originsListedMax = 100

func (r *Review) readDeadLetterQueues(ctx context.Context) error {
	if len(r.subscriptions) > subscriptionsReadMax {
		return fmt.Errorf("the account has more than %d subscriptions", subscriptionsReadMax)
	}
	r.byDeadLetter = map[string][]Subscription{}
	for _, s := range r.subscriptions {
		shown, err := r.snsAttributes(ctx, s.ARN, "")
		if err != nil && !errors.Is(err, ErrNotFound) {
			return err
		}
		if arn := DeadLetterARN(shown[redriveAttribute]); arn != "" {
			r.byDeadLetter[subscriberKey(arn)] = append(r.byDeadLetter[subscriberKey(arn)], s)
		}
	}
	return nil
}

// DeadLetterARN returns the queue that a RedrivePolicy names, or "".
func DeadLetterARN(policy string) string {
	var parsed struct {
		Target string `json:"deadLetterTargetArn"`
	}
	if json.Unmarshal([]byte(policy), &parsed) != nil {
		return ""
	}
	return parsed.Target
}

// topicsOf returns the names of the topics of subscriptions.
func topicsOf(subscriptions []Subscription) (names []string) {
	for _, s := range subscriptions {
		names = append(names, nameIn(s.TopicARN))
	}
	return names
}
