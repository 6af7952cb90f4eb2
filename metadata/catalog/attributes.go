package catalog

// A new queue attribute is a field and a row in this file, its effect, and a test of the effect. Requests and their
// errors, files of queues, help, the console, property tests and simulated runs read the row, and
// "go test ./cmd/chasqui/queuefile -update" writes it into docs/queues.md.

import (
	"math"

	"chasqui/node/level/feature"
)

// Values of DeduplicationScope and FifoThroughputLimit.
const (
	ScopeQueue           = "queue"
	ScopeMessageGroup    = "messageGroup"
	ThroughputPerQueue   = "perQueue"
	ThroughputPerGroupID = "perMessageGroupId"
)

// Attributes that rules name.
const (
	attributeNameFifoQueue     = "FifoQueue"
	attributeNamePartitions    = "Partitions"
	attributeNameDelivery      = "Delivery"
	attributeNameRetention     = "MessageRetentionPeriod"
	attributeNamePushURL       = "PushUrl"
	attributeNameSourceURL     = "SourceUrl"
	attributeNamePushKey       = "PushKey"
	attributeNamePushBatchSize = "PushBatchSize"
	attributeNameReplication   = "Replication"
	attributeNameTopic         = "Topic"
)

// Values of Delivery. Package backend/queue says what each of them means.
const (
	DeliverAtLeastOnce = "atLeastOnce"
	DeliverAtMostOnce  = "atMostOnce"
	DeliverExactlyOnce = "exactlyOnce"
)

// Values of Replication. Package backend/leaderless says what the last two mean.
const (
	ReplicateLeader       = "leader"
	ReplicateLeaderless   = "leaderless"
	ReplicateAsynchronous = "asynchronous"
)

// Values of PushFormat. Package frontend/services/push says what each of them means.
const (
	PushBody   = "body"
	PushLambda = "lambda"
	PushSQS    = "sqs"
	PushTopic  = "topic"
)

// Values of WebhookFormat. Package frontend/services/webhook says what each of them means.
const (
	WebhookBody     = "body"
	WebhookS3       = "s3"
	WebhookStandard = "standard"
	WebhookGitHub   = "github"
	WebhookStripe   = "stripe"
)

// PartitionsMax is the largest number of partitions of one queue.
const PartitionsMax = 64

const (
	daySeconds           = 24 * 60 * 60
	visibilitySecondsMax = 12 * 60 * 60
	keyIDBytesMax        = 2048 // for the id, alias or ARN of a KMS key
)

// Attributes are a queue's settings, with their names in SQS. SQS does not have those from Partitions on. Numbers are
// in the units of the SQS API: seconds and bytes. The table below says what each can be.
type Attributes struct {
	DelaySeconds                  int
	MaximumMessageSize            int
	MessageRetentionPeriod        int
	ReceiveMessageWaitTimeSeconds int
	VisibilityTimeout             int
	// Policy, RedrivePolicy and RedriveAllowPolicy are JSON. The frontend writes them in a canonical form, so that
	// equal policies are equal texts. Empty means not set.
	Policy             string
	RedrivePolicy      string
	RedriveAllowPolicy string
	// SqsManagedSseEnabled and KmsMasterKeyId exclude each other.
	SqsManagedSseEnabled         bool
	KmsMasterKeyId               string
	KmsDataKeyReusePeriodSeconds int
	FifoQueue                    bool
	ContentBasedDeduplication    bool
	// DeduplicationScope is the value that GetQueueAttributes shows. It has no other effect, because deduplication is
	// fixed at creation: see Queue.DedupPerGroup.
	DeduplicationScope  string
	FifoThroughputLimit string
	// Partitions is the number at creation. Queue.Slots has those that were added later too.
	Partitions int
	// DeletionProtection means that only a forced deletion can delete the queue. Frontends also refuse to purge it.
	DeletionProtection bool
	// Delivery cannot be DeliverAtLeastOnce on a FIFO queue, because that always deduplicates.
	Delivery                     string
	PushUrl, PushFormat          string
	PushConcurrency, PushTimeout int // see PushSeconds
	// PushSecret signs the requests. Package frontend/encryption has sealed it. It must never be shown or logged.
	PushSecret string
	// Retention makes a queue a log. RetentionBytes is a number, or "" for any number.
	Retention       string
	RetentionPeriod int
	RetentionBytes  string
	// Log is the name of the log of which the queue is a consumer group, Start the place where the group began, and Seek
	// the one that was last sought.
	Log, Start, Seek string
	Replication      string
	// Topic has the settings of a topic or a subscription, as package frontend writes them. Queues do not have it.
	Topic string
	// These hold messages back. ParseRate reads the ReceiveRate.
	Paused                        bool
	RetryDelay, MaximumRetryDelay int
	ReceiveRate                   string
	GroupConcurrency              int
	MaximumDelay                  int // 0 stands for the limit of SQS
	// SourceUrl is a queue elsewhere, whose messages are fetched with the SourceKey. That is a secret as PushSecret is.
	SourceUrl, SourceKey string
	// PushKey is the access key for the queue at PushUrl, a secret too.
	PushKey string
	// WebhookSecret authenticates the services that post messages. It is a secret too. WebhookHeaders names headers of
	// what they post.
	WebhookSecret, WebhookFormat, WebhookHeaders string
	// SourceRegion and PushRegion are the regions of the external queues, "" if their URLs name them.
	SourceRegion, PushRegion string
	// SourceLook is when it was last asked whether the source is empty without markers, in seconds since 1970, or "".
	SourceLook string
	// PushBatchSize is the largest number of messages in one push, or 0 if it is not set: see PushMessagesMax.
	PushBatchSize int
}

// Attribute is a row of the table of attributes. What requests, files, commands, documents and tests must know of an
// attribute is here, so a new one is a field, its row and its effect.
type Attribute struct {
	// Name is the name of the field of Attributes, an int, a bool or a string. API returns what clients call it.
	Name  string
	field int // its number
	// A number is from Least to Most, and counts Unit. If Least is above 0, a queue may have 0: then it is not set.
	Least, Most int
	Unit        Unit
	// Values are all that the attribute can be, if it is no number and not both true and false. read checks other texts,
	// and returns the form that is stored.
	Values []string
	read   func(text string) (stored string, ok bool)
	// Form tells people what the value must be. Examples are values in the form that is stored.
	Form     string
	Examples []string
	// usual is the value in queues that are created without the attribute, if it is not the zero value.
	usual any
	// Help is a line of Markdown for docs/queues.md and commands. Attributes of SQS have none.
	Help string
	// ImmutableReason says why the value stays as it was at creation. It is empty if the value can change.
	ImmutableReason string
	// A secret is never shown. A deed is done once, and is no setting of the queue.
	secret, deed bool
	fifoOnly     bool
	// needsLeader and needsOne say that queues without a leader, or with several partitions, cannot have the attribute.
	// exclusions has other reasons.
	needsLeader, needsOne bool
	// level is the least one of the catalog in which a queue can have the attribute.
	level    int
	bytesMax int // of a stored text, attributeTextBytesMax if it is 0
}

// Unit is what a number counts.
type Unit string

// The units.
const (
	Seconds Unit = "seconds"
	Bytes   Unit = "bytes"
)

const fixed = "it is fixed at creation"

var places = []string{PositionEarliest, PositionLatest, "2026-01-31T12:00:00Z"}

// attributes is the table of all attributes. New rows must be added at its end, because the position of a row is part
// of the command and record formats. Comparisons use the same order.
var attributes = withFields([]Attribute{
	{Name: "DelaySeconds", Most: 900, Unit: Seconds},
	{Name: "MaximumMessageSize", Least: 1 << 10, Most: 1 << 20, Unit: Bytes, usual: 1 << 20},
	{Name: attributeNameRetention, Least: 60, Most: 14 * daySeconds, Unit: Seconds, usual: 4 * daySeconds},
	{Name: "ReceiveMessageWaitTimeSeconds", Most: 20, Unit: Seconds},
	{Name: "VisibilityTimeout", Most: visibilitySecondsMax, Unit: Seconds, usual: 30},
	{Name: "Policy"},
	{Name: "RedrivePolicy"},
	{Name: "RedriveAllowPolicy"},
	{Name: "SqsManagedSseEnabled", usual: true},
	{Name: "KmsMasterKeyId", read: func(text string) (string, bool) { return text, len(text) <= keyIDBytesMax },
		Examples: []string{"alias/a"}},
	{Name: "KmsDataKeyReusePeriodSeconds", Least: 60, Most: daySeconds, Unit: Seconds, usual: 300},
	{Name: attributeNameFifoQueue, Values: []string{"true"}, ImmutableReason: "Modifying queue type is not supported."},
	{Name: "ContentBasedDeduplication", fifoOnly: true},
	{Name: "DeduplicationScope", fifoOnly: true, Values: []string{ScopeQueue, ScopeMessageGroup}},
	{Name: "FifoThroughputLimit", fifoOnly: true, Values: []string{ThroughputPerQueue, ThroughputPerGroupID}},

	{Name: attributeNamePartitions, Least: 1, Most: PartitionsMax, usual: 1,
		ImmutableReason: "it is the number of partitions at creation; chasqui queue grow adds one",
		Help: "splits the queue for more throughput. You can [add partitions](cluster.md#busy-queues) later. A " +
			"FIFO queue then needs `DeduplicationScope=messageGroup`"},
	{Name: "DeletionProtection", Help: "refuses DeleteQueue and PurgeQueue"},
	{Name: attributeNameDelivery, usual: DeliverAtLeastOnce,
		ImmutableReason: "how often messages are delivered is fixed at creation",
		Values:          []string{DeliverAtLeastOnce, DeliverAtMostOnce, DeliverExactlyOnce},
		Help:            "[how often](#how-often-a-message-is-delivered) a message is delivered"},
	{Name: attributeNamePushURL,
		Help: "[HTTP server](push.md) that gets the messages, if the operator allows it (`--push-allow`)"},
	{Name: "PushFormat", usual: PushBody, Values: []string{PushBody, PushLambda, PushSQS},
		Help: "`body`: one message for each request; `lambda`: a batch, as AWS Lambda gets it; `sqs`: [a queue " +
			"elsewhere](push.md#a-queue-elsewhere)"},
	{Name: "PushConcurrency", Least: 1, Most: 1000, usual: 10,
		Help: "maximum number of concurrent pushes. Lambda's emulator needs 1"},
	{Name: "PushTimeout", Least: 1, Most: visibilitySecondsMax, Unit: Seconds,
		Help: "how long a push waits for its response, at least 5 s less than `VisibilityTimeout`. Not set: at " +
			"most 30 s"},
	{Name: "PushSecret", secret: true,
		Help: "write only: the secret that signs pushes, `whsec_` and 24 to 64 random bytes in base64"},
	{Name: "Retention", usual: RetainQueue, ImmutableReason: fixed, Values: []string{RetainQueue, RetainLog},
		Help: "`log` keeps messages that were deleted, for [consumer groups](logs.md)"},
	{Name: "RetentionPeriod", Least: 60, Most: 365 * daySeconds, Unit: Seconds,
		Help: "how long a log keeps messages. Not set: `MessageRetentionPeriod`"},
	{Name: "RetentionBytes", Least: 1, Most: math.MaxInt, Unit: Bytes, Form: "It is a number of bytes, at least 1.",
		Help: "how many bytes a log keeps. Not set: no limit"},
	{Name: "Log", ImmutableReason: fixed, Help: "makes the queue a consumer group of this log"},
	{Name: "Start", ImmutableReason: fixed, read: readPlace, Form: placeForm, Examples: places,
		Help: "where the group begins. Not set: `latest`"},
	{Name: "Seek", deed: true, read: readPlace, Form: placeForm, Examples: places,
		Help: "moves the consumer group to this position in its log, as `chasqui log seek` does"},
	{Name: attributeNameReplication, usual: ReplicateLeader, ImmutableReason: fixed,
		Values: []string{ReplicateLeader, ReplicateLeaderless, ReplicateAsynchronous}, level: feature.ReplicationModes,
		Help: "the [replication mode](replication-modes.md)"},
	{Name: attributeNameTopic, secret: true, bytesMax: topicTextBytesMax, level: feature.Topics},

	{Name: "Paused", needsLeader: true, level: feature.FlowControl,
		Help: "[stops deliveries](#limit-the-rate-of-consumers) but still accepts sends, like `chasqui queue " +
			"pause`"},
	{Name: "RetryDelay", Most: visibilitySecondsMax, Unit: Seconds, needsLeader: true, level: feature.FlowControl,
		Help: "delay before a failed message is delivered again. It doubles with each failure"},
	{Name: "MaximumRetryDelay", Least: 1, Most: visibilitySecondsMax, Unit: Seconds, usual: 3600, needsLeader: true,
		level: feature.FlowControl,
		Help:  "upper limit of the retry delay"},
	{Name: "ReceiveRate", read: readRate, Form: rateForm, Examples: []string{"14/s", "100/m", "3/h"},
		needsLeader: true, needsOne: true, level: feature.FlowControl,
		Help: "maximum rate of deliveries to all consumers together. Needs one partition. Not set: no limit"},
	{Name: "GroupConcurrency", Most: 120_000, needsLeader: true, needsOne: true, level: feature.FlowControl,
		Help: "maximum number of messages in flight for each message group. Needs one partition. 0: no limit"},
	{Name: "MaximumDelay", Most: 3653 * daySeconds, Unit: Seconds, needsLeader: true, level: feature.FlowControl,
		Help: "the [longest delay](#long-delays-and-schedules) that a producer may give a message. 0: 15 minutes"},
	{Name: attributeNameSourceURL, level: feature.Sources,
		Help: "[queue elsewhere](moving.md) whose messages move here, if the operator allows its address (`--push-allow`)"},
	{Name: "SourceKey", secret: true, level: feature.Sources,
		Help: "write only: access key for the queue at `SourceUrl`, as `ACCESSKEYID:SECRET`. No message moves " +
			"without it"},
	{Name: attributeNamePushKey, secret: true, level: feature.Sources,
		Help: "write only: access key for the queue at `PushUrl`, as `ACCESSKEYID:SECRET`"},
	{Name: "WebhookSecret", secret: true, level: feature.Webhooks,
		Help: "write only: the secret with which services [post webhooks](webhooks.md)"},
	{Name: "WebhookFormat", usual: WebhookBody, level: feature.Webhooks,
		Values: []string{WebhookBody, WebhookS3, WebhookStandard, WebhookGitHub, WebhookStripe},
		Help:   "the [format of webhooks](webhooks.md#formats), and how they are signed"},
	{Name: "WebhookHeaders", read: readHeaders, Form: headersForm, Examples: []string{"X-GitHub-Event", "A,B-2"},
		level: feature.Webhooks, Help: "headers that become message attributes, up to seven"},
	{Name: "SourceRegion", read: readRegion, Form: regionForm, Examples: []string{"eu-central-1"},
		level: feature.SourceOptions,
		Help:  "region of the queue at `SourceUrl`. Not set: the region in the URL's host, or us-east-1"},
	{Name: "PushRegion", read: readRegion, Form: regionForm, Examples: []string{"eu-central-1"},
		level: feature.SourceOptions,
		Help:  "region of the queue at `PushUrl`. Not set: the region in the URL's host, or us-east-1"},
	{Name: "SourceLook", deed: true, Least: 1, Most: math.MaxInt, Form: "It is the time in seconds since 1970.",
		level: feature.SourceOptions,
		Help: "`chasqui move end` sets it to the current time. This pauses markers, so that the source can " +
			"become empty"},
	{Name: attributeNamePushBatchSize, Least: 1, Most: pushBatchMax, level: feature.PushBatchSize,
		Form: "It is a number of messages from 1 to 10.",
		Help: "maximum number of messages in one push, like the `BatchSize` of a Lambda event source mapping. Not " +
			"set: 10. The format `body` allows only 1"},
})

// exclusions are attributes that some queues cannot have. Hosts remember the answer to a request, and must have the
// same one, so what is checked first stays first.
var exclusions = [...]struct {
	name string
	from func(*Attributes) bool
	why  string
}{
	{"RetryDelay", (*Attributes).atMostOnce, "a queue that delivers at most once has no second delivery"},
	{"MaximumDelay", (*Attributes).ordered, "a FIFO queue delays all its messages alike"},
	{"MaximumDelay", (*Attributes).isLogOrGroup, "a log delays no messages"},
	{"GroupConcurrency", (*Attributes).isLogOrGroup, "a log and its consumer groups open messages in their order"},
	{"GroupConcurrency", (*Attributes).atMostOnce, "a queue that delivers at most once has no messages in flight"},
	{"GroupConcurrency", (*Attributes).ordered,
		"a FIFO queue has the messages of a group in flight for one consumer at a time"},
	{attributeNameSourceURL, (*Attributes).sourceTypeDiffers, "a FIFO queue and its source must both be FIFO queues"},
	{attributeNameSourceURL, (*Attributes).forwards,
		"a queue that gives its messages to another one cannot have a source"},
	{attributeNameSourceURL, (*Attributes).isLogOrGroup, "a log and its consumer groups cannot have a source"},
	{attributeNameSourceURL, (*Attributes).leaderless,
		"a queue without a leader cannot recognise what a source returns twice"},
	{"WebhookSecret", (*Attributes).isConsumerGroup, "a consumer group gets messages from its log alone"},
}
