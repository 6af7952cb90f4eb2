package catalog

import (
	"math"
)

// This file defines the attributes of a queue: those of SQS, and chasqui's extensions. The struct Attributes holds
// their values. attributeTable describes each of them in one row. Request validation, queue definition files, help
// texts, the web console, property tests and the simulator are all driven by the table.
//
// CONTRIBUTING.md has the steps to add an attribute.

// Values of DeduplicationScope and FifoThroughputLimit.
const (
	ScopeQueue           = "queue"
	ScopeMessageGroup    = "messageGroup"
	ThroughputPerQueue   = "perQueue"
	ThroughputPerGroupID = "perMessageGroupId"
)

// Names of the attributes that the code refers to.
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
	attributeNameKeepDeleted   = "KeepDeleted"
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
	keyIDBytesMax        = 2048 // for the ID, alias or ARN of a KMS key
)

// Attributes are a queue's settings. The fields before Partitions are the attributes of SQS, and the others are
// extensions. Numbers are in the units of the SQS API: seconds and bytes. The table below has the valid values, and a
// help text for each extension.
type Attributes struct {
	DelaySeconds                  int
	MaximumMessageSize            int
	MessageRetentionPeriod        int
	ReceiveMessageWaitTimeSeconds int
	VisibilityTimeout             int
	// Policy, RedrivePolicy and RedriveAllowPolicy are JSON. The frontend writes them in a canonical form, so that equal
	// policies are equal strings. "" means not set.
	Policy             string
	RedrivePolicy      string
	RedriveAllowPolicy string
	// SqsManagedSseEnabled and KmsMasterKeyId exclude each other.
	SqsManagedSseEnabled         bool
	KmsMasterKeyId               string
	KmsDataKeyReusePeriodSeconds int
	FifoQueue                    bool
	ContentBasedDeduplication    bool
	// DeduplicationScope is the value that GetQueueAttributes shows. The scope in use is Queue.DedupPerGroup.
	DeduplicationScope  string
	FifoThroughputLimit string
	// Partitions is the number of partitions at creation. len(Queue.Slots) also counts those that were added later.
	Partitions int
	// DeletionProtection means that only a forced deletion can delete the queue, and that its retention cannot be
	// shortened. Frontends also reject purges.
	DeletionProtection bool
	// Delivery is the delivery guarantee. It cannot be DeliverAtLeastOnce on a FIFO queue, which always deduplicates.
	Delivery string
	// PushUrl is an HTTP server to which frontends post the queue's messages.
	PushUrl, PushFormat string
	PushConcurrency     int
	PushTimeout         int // 0 if it is not set: see PushSeconds
	// PushSecret signs the push requests. It is encrypted by package frontend/encryption, and must never be shown or
	// logged.
	PushSecret string
	// Retention is RetainLog if the queue is a log, which keeps its messages after they are deleted. RetentionPeriod and
	// RetentionBytes limit a log. RetentionBytes is a decimal number, or "" for no limit.
	Retention       string
	RetentionPeriod int
	RetentionBytes  string
	// Log is set if the queue is a consumer group, and names the log that it reads. Start is the position in the log at
	// which the group began, and Seek is the position of the latest seek.
	Log, Start, Seek string
	Replication      string
	// Topic is set only in the records of SNS topics and subscriptions, which are stored as queues. It has their settings,
	// in a format that the frontend defines.
	Topic string
	// The fields from Paused to MaximumDelay hold messages back from consumers. ParseRate parses ReceiveRate.
	Paused                        bool
	RetryDelay, MaximumRetryDelay int
	ReceiveRate                   string
	GroupConcurrency              int
	MaximumDelay                  int // 0 means the limit of SQS
	// SourceUrl is an external SQS queue from which this queue fetches messages. SourceKey is the access key for it, and
	// is a secret like PushSecret.
	SourceUrl, SourceKey string
	// PushKey is the access key for the external queue at PushUrl. It is a secret too.
	PushKey string
	// WebhookSecret authenticates the services that post webhooks to the queue. It is a secret too. WebhookHeaders names
	// the HTTP headers that become message attributes.
	WebhookSecret, WebhookFormat, WebhookHeaders string
	// SourceRegion and PushRegion are the regions of the external queues. If they are "", the URLs determine the region.
	SourceRegion, PushRegion string
	// SourceLook serves an operator's check of whether the source is empty. It is the time at which the latest check
	// began, in seconds since 1970, or "". A FIFO queue normally sends marker messages through its source, to preserve the
	// order (docs/moving.md). During the check it sends none, so that the source can become empty.
	SourceLook string
	// PushBatchSize is the largest number of messages in one push, or 0 if it is not set: see PushMessagesMax.
	PushBatchSize int
	// KeepDeleted is how long deleted and purged messages are kept for a replay, or 0.
	KeepDeleted int
}

// Attribute is one row of the table of attributes. It describes how the attribute is validated, stored and documented.
type Attribute struct {
	// Name is the name of the field in Attributes, which is an int, a bool or a string. The method API returns the name
	// that clients use.
	Name       string
	fieldIndex int // the index of that field
	// Min and Max bound a numeric attribute, and Unit is its unit. If Min is above 0, the value 0 means not set.
	Min, Max int
	Unit     Unit
	// Values lists the allowed values of an enumeration. It is nil for numbers, free text and ordinary booleans.
	Values []string
	// parse, unless it is nil, validates free text and returns the form in which it is stored.
	parse func(text string) (stored string, ok bool)
	// Form is a sentence that tells users what a valid value looks like. Examples are valid values in their stored form.
	Form     string
	Examples []string
	// defaultValue is the value in queues that are created without the attribute. nil means the zero value.
	defaultValue any
	// Help is a line of Markdown for docs/reference/attributes.md and the command line, with links relative to
	// the directory docs. The attributes of SQS have none.
	Help string
	// ImmutableReason explains why the attribute cannot change after creation. It is "" if the attribute can change.
	ImmutableReason string
	// harmless means that no change can erase a message or grant access: the attribute says when or how messages are
	// delivered, or which sends get an error. Any other attribute that can change has a rule in frontend/consequence.
	harmless bool
	// level is the level (package level) from which the attribute can be set, or 0 if the last release has it.
	level int
	// secret means that the value is never shown.
	secret bool
	// isAction means that setting the attribute triggers a one-time action, such as a seek, and is not a setting.
	isAction bool
	fifoOnly bool
	// needsLeader rules the attribute out for leaderless queues, and needsOnePartition for queues with several partitions.
	// exclusionTable has further restrictions.
	needsLeader, needsOnePartition bool

	bytesMax int // bounds a stored string; 0 means attributeTextBytesMax
}

// Unit is the unit of a numeric attribute.
type Unit string

// The units.
const (
	Seconds Unit = "seconds"
	Bytes   Unit = "bytes"
)

const fixedAtCreation = "it is fixed at creation"

var examplePositions = []string{PositionEarliest, PositionLatest, "2026-01-31T12:00:00Z"}

// attributeTable describes all attributes, in the order of the fields of Attributes. New rows must be appended at the
// end, because the index of a row is part of the command and record formats. Comparisons use the same order.
var attributeTable = withFieldIndexes([]Attribute{
	{Name: "DelaySeconds", harmless: true, Max: 900, Unit: Seconds},
	{Name: "MaximumMessageSize", Min: 1 << 10, Max: 1 << 20, Unit: Bytes, defaultValue: 1 << 20},
	{Name: attributeNameRetention, Min: 60, Max: 14 * daySeconds, Unit: Seconds, defaultValue: 4 * daySeconds},
	{Name: "ReceiveMessageWaitTimeSeconds", harmless: true, Max: 20, Unit: Seconds},
	{Name: "VisibilityTimeout", harmless: true, Max: visibilitySecondsMax, Unit: Seconds, defaultValue: 30},
	{Name: "Policy"},
	{Name: "RedrivePolicy"},
	{Name: "RedriveAllowPolicy"},
	{Name: "SqsManagedSseEnabled", defaultValue: true},
	{Name: "KmsMasterKeyId", parse: func(text string) (string, bool) { return text, len(text) <= keyIDBytesMax },
		Examples: []string{"alias/a"}},
	{Name: "KmsDataKeyReusePeriodSeconds", harmless: true, Min: 60, Max: daySeconds, Unit: Seconds, defaultValue: 300},
	{Name: attributeNameFifoQueue, Values: []string{"true"}, ImmutableReason: "Modifying queue type is not supported."},
	{Name: "ContentBasedDeduplication", harmless: true, fifoOnly: true},
	{Name: "DeduplicationScope", fifoOnly: true, Values: []string{ScopeQueue, ScopeMessageGroup}},
	{Name: "FifoThroughputLimit", harmless: true, fifoOnly: true,
		Values: []string{ThroughputPerQueue, ThroughputPerGroupID}},

	// The extensions of SQS begin here.
	{Name: attributeNamePartitions, Min: 1, Max: PartitionsMax, defaultValue: 1,
		ImmutableReason: "it is the number of partitions at creation; chasqui queue grow adds one",
		Help: "more partitions give more throughput. With several, a FIFO queue needs " +
			"`DeduplicationScope=messageGroup`. Only `chasqui queue grow` can [add partitions](scaling.md) later. " +
			"The value is their initial number"},
	{Name: "DeletionProtection", Help: "rejects DeleteQueue, PurgeQueue and a shorter retention"},
	{Name: attributeNameDelivery, defaultValue: DeliverAtLeastOnce,
		ImmutableReason: "how often messages are delivered is fixed at creation",
		Values:          []string{DeliverAtLeastOnce, DeliverAtMostOnce, DeliverExactlyOnce},
		Help:            "the [delivery guarantee](queues.md#delivery-guarantees)"},
	{Name: attributeNamePushURL,
		Help: "[HTTP server](push.md) that gets the messages, if the operator allows it (`--push-allow`)"},
	{Name: "PushFormat", harmless: true, defaultValue: PushBody, Values: []string{PushBody, PushLambda, PushSQS},
		Help: "`body`: one message per request; `lambda`: a batch, as AWS Lambda gets it; `sqs`: " +
			"[a remote queue](push.md#forward-to-a-remote-queue)"},
	{Name: "PushConcurrency", harmless: true, Min: 1, Max: 1000, defaultValue: 10,
		Help: "maximum number of concurrent pushes. Lambda's emulator needs 1"},
	{Name: "PushTimeout", harmless: true, Min: 1, Max: visibilitySecondsMax, Unit: Seconds,
		Help: "how long a push waits for its response, at least 5 s less than `VisibilityTimeout`. Not set: at " +
			"most 30 s"},
	{Name: "PushSecret", secret: true,
		Help: "write only: the secret that signs pushes, `whsec_` and 24 to 64 random bytes in base64"},
	{Name: "Retention", defaultValue: RetainQueue, ImmutableReason: fixedAtCreation,
		Values: []string{RetainQueue, RetainLog},
		Help:   "`log` retains messages after they are deleted, for [consumer groups](logs.md)"},
	{Name: "RetentionPeriod", Min: 60, Max: 365 * daySeconds, Unit: Seconds,
		Help: "how long a log keeps messages. Not set: `MessageRetentionPeriod`"},
	{Name: "RetentionBytes", Min: 1, Max: math.MaxInt, Unit: Bytes, Form: "It must be a number of bytes, at least 1.",
		Help: "how many bytes a log keeps. Not set: no limit"},
	{Name: "Log", ImmutableReason: fixedAtCreation, Help: "makes the queue a consumer group of this log"},
	{Name: "Start", ImmutableReason: fixedAtCreation, parse: parsePosition, Form: positionForm, Examples: examplePositions,
		Help: "where the consumer group starts reading. Not set: `latest`"},
	{Name: "Seek", isAction: true, parse: parsePosition, Form: positionForm, Examples: examplePositions,
		Help: "moves the consumer group to this position in its log, as `chasqui log seek` does"},
	{Name: attributeNameReplication, defaultValue: ReplicateLeader, ImmutableReason: fixedAtCreation,
		Values: []string{ReplicateLeader, ReplicateLeaderless, ReplicateAsynchronous},
		Help:   "the [replication mode](replication-modes.md)"},
	{Name: attributeNameTopic, secret: true, bytesMax: topicTextBytesMax},

	{Name: "Paused", needsLeader: true,
		Help: "[stops deliveries](queues.md#limit-the-rate-of-consumers) but still accepts sends, like `chasqui queue " +
			"pause`"},
	{Name: "RetryDelay", harmless: true, Max: visibilitySecondsMax, Unit: Seconds, needsLeader: true,
		Help: "delay before a failed message is delivered again. It doubles with each failure"},
	{Name: "MaximumRetryDelay", harmless: true, Min: 1, Max: visibilitySecondsMax, Unit: Seconds, defaultValue: 3600,
		needsLeader: true, Help: "upper limit of the retry delay"},
	{Name: "ReceiveRate", harmless: true, needsLeader: true, needsOnePartition: true,
		parse: parseReceiveRate, Form: rateForm, Examples: []string{"14/s", "100/m", "3/h"},
		Help: "maximum delivery rate across all consumers. Needs one partition. Not set: no limit"},
	{Name: "GroupConcurrency", harmless: true, Max: 120_000, needsLeader: true, needsOnePartition: true,
		Help: "maximum number of messages in flight per message group. Needs one partition. 0: no limit"},
	{Name: "MaximumDelay", harmless: true, Max: 3653 * daySeconds, Unit: Seconds, needsLeader: true,
		Help: "the [longest delay](schedules.md) that a producer may give a message. 0: 15 minutes"},
	{Name: attributeNameSourceURL,
		Help: "[remote queue](moving.md) whose messages are imported, if the operator allows its address (`--push-allow`)"},
	{Name: "SourceKey", secret: true,
		Help: "write only: access key for the queue at `SourceUrl`, as `ACCESSKEYID:SECRET`. Required for the import"},
	{Name: attributeNamePushKey, secret: true,
		Help: "write only: access key for the queue at `PushUrl`, as `ACCESSKEYID:SECRET`"},
	{Name: "WebhookSecret", secret: true,
		Help: "write only: the secret with which services [post webhooks](webhooks.md)"},
	{Name: "WebhookFormat", defaultValue: WebhookBody,
		Values: []string{WebhookBody, WebhookS3, WebhookStandard, WebhookGitHub, WebhookStripe},
		Help:   "the [format of webhooks](webhooks.md#formats), and how they are signed"},
	{Name: "WebhookHeaders", harmless: true, parse: parseHeaders, Form: headersForm,
		Examples: []string{"X-GitHub-Event", "A,B-2"},
		Help:     "headers that become message attributes, up to seven"},
	{Name: "SourceRegion", harmless: true, parse: parseRegion, Form: regionForm, Examples: []string{"eu-central-1"},
		Help: "region of the queue at `SourceUrl`. Not set: the region in the URL's host, or us-east-1"},
	{Name: "PushRegion", harmless: true, parse: parseRegion, Form: regionForm, Examples: []string{"eu-central-1"},
		Help: "region of the queue at `PushUrl`. Not set: the region in the URL's host, or us-east-1"},
	{Name: "SourceLook", harmless: true, isAction: true, Min: 1, Max: math.MaxInt,
		Form: "It must be a Unix time in seconds.",
		Help: "`chasqui move end` sets it to the current time. This pauses markers, so that the source can " +
			"become empty"},
	{Name: attributeNamePushBatchSize, harmless: true, Min: 1, Max: pushBatchMax,
		Form: "It must be a number of messages from 1 to 10.",
		Help: "maximum number of messages in one push, like the `BatchSize` of a Lambda event source mapping. Not " +
			"set: 10. The format `body` allows only 1"},
	{Name: attributeNameKeepDeleted, Max: 365 * daySeconds, Unit: Seconds,
		Help: "how long deleted and purged messages are [kept for a replay](deleted-messages.md). 0: a delete erases"},
})

// exclusionTable lists the attributes that some types of queue cannot have. The first rule that fails gives the result
// of the command. Results are replicated state, and must be the same in all releases, so the order must not change.
var exclusionTable = [...]struct {
	name      string                 // the attribute
	appliesTo func(*Attributes) bool // selects the queues that cannot have it
	reason    string
}{
	{"RetryDelay", (*Attributes).atMostOnce, "a queue that delivers at most once has no second delivery"},
	{"MaximumDelay", (*Attributes).isFIFO, "a FIFO queue delays all its messages alike"},
	{"MaximumDelay", (*Attributes).isLogOrGroup, "a log delays no messages"},
	{"GroupConcurrency", (*Attributes).isLogOrGroup, "a log and its consumer groups open messages in their order"},
	{"GroupConcurrency", (*Attributes).atMostOnce, "a queue that delivers at most once has no messages in flight"},
	{"GroupConcurrency", (*Attributes).isFIFO,
		"a FIFO queue has the messages of a group in flight for one consumer at a time"},
	{attributeNameSourceURL, (*Attributes).sourceTypeDiffers, "a FIFO queue and its source must both be FIFO queues"},
	{attributeNameSourceURL, (*Attributes).pushesToSQS,
		"a queue that gives its messages to another one cannot have a source"},
	{attributeNameSourceURL, (*Attributes).isLogOrGroup, "a log and its consumer groups cannot have a source"},
	{attributeNameSourceURL, (*Attributes).leaderless,
		"a queue without a leader cannot recognise what a source returns twice"},
	{"WebhookSecret", (*Attributes).isConsumerGroup, "a consumer group gets messages from its log alone"},
	{attributeNameKeepDeleted, (*Attributes).leaderless, "a queue without a leader cannot keep deleted messages"},
}
