package topics

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/extension"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/filter"
	"chasqui/frontend/services/sns"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

// Config says how a Service works.
type Config struct {
	// Push says that HTTP servers can subscribe.
	Push bool
	// Signatures is NoSignatures, or the scheme and host in the address of the certificate with which subscribers check
	// messages. Empty stands for the host that the publisher has used.
	Signatures string
	// NoDelete says that only operators can delete a topic that has subscriptions.
	NoDelete bool
}

// Subscriptions is the part of the metadata service that only topics use. *metadata.Client implements it.
type Subscriptions interface {
	// Subscriptions returns the records of all subscriptions of a topic.
	Subscriptions(ctx context.Context, account, topic string) ([]*catalog.Queue, error)
	// SubscriptionsTo leaves out the subscriptions that deliver to other endpoints.
	SubscriptionsTo(ctx context.Context, account, topic, endpoint string) ([]*catalog.Queue, error)
	// DeletedQueue returns the last record of a deleted queue that can be restored.
	DeletedQueue(ctx context.Context, account, name string) (*catalog.Queue, error)
	// PresentQueues returns those of the queues that exist or can be restored.
	PresentQueues(ctx context.Context, keys []metadata.QueueKey) ([]metadata.QueueKey, error)
}

// Service answers the actions of SNS, and gives messages to subscribers. Its methods may be called concurrently.
type Service struct {
	config   Config
	api      *extension.API
	frontend *extension.Frontend
	// These fields come from the frontend.
	host       node.Host
	catalog    extension.Catalog
	records    extension.Records
	partitions *partitions.Client
	queues     extension.Queues

	subscriptions Subscriptions

	known       knownTopics
	signer      topicSigner
	undelivered *undelivered
	// full has the subscriptions that have refused messages, and namedFull the ones that are problems; see full.go.
	full, namedFull *recentSet
	// namedDeleted has the subscriptions whose deleted queues are notices; see deleted.go.
	namedDeleted *recentSet
	// namedFailed has those whose failed deliveries are notices; see failed.go.
	namedFailed *recentSet
}

// New returns a Service that runs its tasks in the frontend's task group.
func New(f *extension.Frontend, config Config, subscriptions Subscriptions) *Service {
	s := &Service{
		config: config, frontend: f, host: f.Host, catalog: f.Catalog, records: f.Records, partitions: f.Partitions,
		queues: f.Queues("chasqui, which delivers the messages of topics"), subscriptions: subscriptions,
		signer: topicSigner{turn: make(chan struct{}, 1)}, undelivered: newUndelivered(f.Host),
		full: newRecentSet(fullKeep, fullMax), namedFull: newRecentSet(fullNoticeKeep, fullNamedMax),
		namedDeleted: newRecentSet(deletedNoticeKeep, deletedNamedMax),
		namedFailed:  newRecentSet(failedNoticeKeep, failedNamedMax),
	}
	s.api = s.newAPI()
	return s
}

// Names of settings that are attributes in the API, too.
const (
	topicDisplayName       = "DisplayName"
	topicDeduplicates      = "ContentBasedDeduplication"
	topicFIFO              = "FifoTopic"
	topicScope             = "FifoThroughputScope"
	topicKey               = "KmsMasterKeyId"
	topicSignature         = "SignatureVersion"
	topicSizeMax           = "MaximumMessageSize"
	deliveryPolicy         = "DeliveryPolicy"
	policyOfTopic          = "Policy"
	subscriptionProtocol   = "Protocol"
	subscriptionEndpoint   = "Endpoint"
	subscriptionFilter     = "FilterPolicy"
	subscriptionScope      = "FilterPolicyScope"
	subscriptionRaw        = "RawMessageDelivery"
	subscriptionDeadLetter = "RedrivePolicy"
	subscriptionPending    = "PendingConfirmation"
)

// settings are what a topic or a subscription has, by names.
type settings map[string]string

func settingsOf(record *catalog.Queue) (settings, error) {
	var found settings
	if err := json.Unmarshal([]byte(record.Attributes.Topic), &found); err != nil {
		return nil, fmt.Errorf("the settings of %s cannot be read: %w", record.Name, err)
	}
	return found, nil
}

// cachedSettings returns the settings of a subscription's topic, without the metadata service if the topic is cached.
func (s *Service) cachedSettings(ctx context.Context, one *subscription) (settings, error) {
	record, err := s.records.Queue(ctx, one.arn.Account, catalog.TopicRecord(one.arn.Topic))
	if err != nil {
		return nil, err
	}
	return settingsOf(record)
}

// text returns the settings as they are stored. Equal settings have equal texts.
func (s settings) text() (string, error) {
	set := maps.Clone(s)
	maps.DeleteFunc(set, func(_, value string) bool { return value == "" })
	return protocol.PlainJSON(set)
}

// topic is a topic with its subscriptions, as they were at one version of its record. Only audience changes.
type topic struct {
	record *catalog.Queue
	arn    sns.ARN
	settings
	subscriptions []*subscription
	// filters has the filters of the subscriptions by protocol, because a message can have a text for each protocol.
	filters map[string]*filter.Set
	// audience says which subscriptions a publish must visit; see gone.go.
	audience audienceCache
}

// subscription is one subscription of a topic. It does not change.
type subscription struct {
	record *catalog.Queue
	arn    sns.ARN
	settings
	filter *filter.Policy // nil if it gets all messages
	// filterIndex is the index of the filter in topic.filters.
	filterIndex int
	// dropsIfGone is the subscriber's queue, if messages are dropped while that queue is gone. It is zero for a server,
	// and for a subscription that is pending or has a dead-letter queue.
	dropsIfGone metadata.QueueKey
	// replay is nil if the subscription has never had a ReplayPolicy.
	replay *replay
}

func (s *subscription) isPending() bool { return s.settings[subscriptionPending] == isTrue }
func (s *subscription) isRaw() bool     { return s.settings[subscriptionRaw] == isTrue }

// queue returns the queue that gets the messages. Subscribe has checked its ARN.
func (s *subscription) queue() queue.Target {
	to, _ := queue.ParseARN(s.settings[subscriptionEndpoint])
	return to
}

// deadLetterQueue returns the dead-letter queue of the subscription. The result is zero if it has none.
func (s *subscription) deadLetterQueue() queue.Target {
	target, _ := deadLetterOf(s.settings[subscriptionDeadLetter]) // a stored policy is valid or empty
	return target
}

const (
	fifoSuffix = ".fifo"
	// isTrue is the value of settings that are switched on.
	isTrue = "true"
	// scopeGroup is the value of topicScope with which each message group deduplicates for itself.
	scopeGroup = "MessageGroup"
	// queueBytesMax bounds the messages that a queue takes in one request.
	queueBytesMax = 1 << 20
)

// limits returns what the topic says about messages.
func (t *topic) limits() sns.Limits {
	return sns.Limits{
		FIFO: t.record.FIFO, ContentBasedDeduplication: t.settings[topicDeduplicates] == isTrue,
		BytesMax: cmp.Or(wholeNumber(t.settings[topicSizeMax]), sns.MessageBytesDefault),
	}
}

// MessageBytesMax returns the size of the largest message that the topic of a record takes, 0 if that is unknown.
func MessageBytesMax(record *catalog.Queue) int {
	found, err := settingsOf(record)
	if err != nil {
		return 0
	}
	return (&topic{record: record, settings: found}).limits().BytesMax
}

// Deduplicates reports whether a record belongs to a topic with content-based deduplication.
func Deduplicates(record *catalog.Queue) bool {
	found, err := settingsOf(record)
	return err == nil && found[topicDeduplicates] == isTrue
}

// knownTopicsMax bounds the topics that a frontend has in memory with their subscriptions.
const knownTopicsMax = 10_000

// knownTopics keeps topics, so that a message need not wait for a list of subscriptions. It is safe for concurrent use.
type knownTopics struct {
	mu  sync.Mutex // guards all
	all map[metadata.QueueKey]*topic
}

func (k *knownTopics) get(key metadata.QueueKey, version uint64) (*topic, bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	t, ok := k.all[key]
	return t, ok && t.record.Version == version
}

func (k *knownTopics) put(key metadata.QueueKey, t *topic) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.all == nil || len(k.all) >= knownTopicsMax {
		k.all = map[metadata.QueueKey]*topic{}
	}
	k.all[key] = t
}

var errNoTopic = &sns.Error{Code: sns.NotFound, Message: "Topic does not exist"}

// presentTopic returns the topic of a request with all subscriptions that were answered before the call. Any change of
// them gives the topic's record another version, so it usually asks the catalog for this record only, and concurrent
// calls share the question.
func (s *Service) presentTopic(ctx context.Context, c *Caller) (*topic, error) {
	record, err := topicRecord(ctx, c)
	if err != nil {
		return nil, err
	}
	c.catalogVersion = record.AsOf
	return s.topicAt(ctx, record)
}

// topicAt returns a topic with the subscriptions that it had at the version of its record, or later.
func (s *Service) topicAt(ctx context.Context, record *catalog.Queue) (*topic, error) {
	key := metadata.QueueKey{Account: record.Account, Name: record.Name}
	if known, ok := s.known.get(key, record.Version); ok {
		return known, nil
	}
	subscriptions, err := s.subscriptions.Subscriptions(ctx, record.Account, s.ARN(record).Topic)
	if err != nil {
		return nil, err
	}
	t, err := s.topicWith(record, subscriptions)
	if err == nil {
		s.known.put(key, t)
	}
	return t, err
}

// bareTopic returns the topic of a request without its subscriptions.
func (s *Service) bareTopic(ctx context.Context, c *Caller) (*topic, error) {
	record, err := topicRecord(ctx, c)
	if err != nil {
		return nil, err
	}
	return s.topicWith(record, nil)
}

// topicForEndpoint is presentTopic, but may leave out the subscriptions of other endpoints. It also returns the form in
// which a new subscription stores the endpoint.
func (s *Service) topicForEndpoint(ctx context.Context, c *Caller, endpoint string) (_ *topic, stored string, _ error) {
	record, err := topicRecord(ctx, c)
	if err != nil {
		return nil, "", err
	}
	stored, err = s.storedEndpoint(ctx, s.ARN(record), endpoint)
	if err != nil {
		return nil, "", err
	}
	// A subscription from before level 13 is filed under the ARN that its request had. Usually that is this one, or the
	// queue's own. The plain URL comes before the encrypted one, because the pusher may encrypt it in between.
	keys := []string{endpoint, subscriberKey(endpoint), inRegion(endpoint, s.ARN(record).Region), stored}
	var subscriptions []*catalog.Queue
	for i, key := range keys {
		if slices.Contains(keys[:i], key) {
			continue
		}
		found, err := s.subscriptions.SubscriptionsTo(ctx, c.Of.Account, c.Of.Topic, key)
		if err != nil {
			return nil, "", err
		}
		subscriptions = append(subscriptions, found...)
	}
	t, err := s.topicWith(record, subscriptions)
	return t, stored, err
}

// topicRecord returns the latest record of a request's topic.
func topicRecord(ctx context.Context, c *Caller) (record *catalog.Queue, err error) {
	if record, c.Topic = c.Topic, nil; record == nil {
		record, err = c.Latest(ctx, c.Of.Account, catalog.TopicRecord(c.Of.Topic))
	}
	return record, topicError(err)
}

func (s *Service) topicWith(record *catalog.Queue, subscriptions []*catalog.Queue) (t *topic, err error) {
	t = &topic{record: record, arn: s.ARN(record), filters: map[string]*filter.Set{}}
	if t.settings, err = settingsOf(record); err != nil {
		return nil, err
	}
	for _, record := range subscriptions {
		subscription, err := s.subscriptionOf(record)
		if err != nil {
			return nil, err
		}
		t.addSubscription(subscription)
	}
	return t, nil
}

// topicError says that a topic is missing in the words of SNS.
func topicError(err error) error {
	if errors.Is(err, metadata.ErrNoSuchQueue) {
		return errNoTopic
	}
	return err
}

func (s *Service) subscriptionOf(record *catalog.Queue) (*subscription, error) {
	found, err := settingsOf(record)
	if err != nil {
		return nil, err
	}
	one := &subscription{record: record, arn: s.ARN(record), settings: found}
	if found[subscriptionProtocol] == protocolSQS && found[subscriptionDeadLetter] == "" && !one.isPending() {
		to := one.queue()
		one.dropsIfGone = metadata.QueueKey{Account: to.Account, Name: to.Name}
	}
	if text := found[subscriptionFilter]; text != "" {
		if one.filter, err = filter.Parse(text, filterScope(found)); err != nil {
			return nil, fmt.Errorf("the filter of %s cannot be read: %w", one.arn, err)
		}
	}
	one.replay, err = found.replay()
	if err != nil {
		return nil, fmt.Errorf("the replay of %s cannot be read: %w", one.arn, err)
	}
	return one, nil
}

func filterScope(s settings) filter.Scope {
	if s[subscriptionScope] == scopeBody {
		return filter.MessageBody
	}
	return filter.MessageAttributes
}

// ARN returns the ARN of a topic, or of a subscription.
func (s *Service) ARN(record *catalog.Queue) sns.ARN {
	name, id := catalog.ParseTopicRecord(record.Name)
	return sns.ARN{Region: s.frontend.Region, Account: record.Account, Topic: name, Subscription: id}
}
