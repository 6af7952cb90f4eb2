package catalog

import (
	"cmp"
	"fmt"
	"strings"
)

// This file checks the rules that involve several attributes of a queue. Each check returns the name of the offending
// attribute and a reason for the client, or two empty strings.
//
// Many rules are about extensions of SQS. A push queue posts its messages to an HTTP server or to an external SQS queue
// (PushUrl). A source is an external queue from which messages are fetched (SourceUrl). A log is a queue that keeps
// deleted messages, and a consumer group is a queue that reads a log.

const (
	// defaultPushTimeout is the timeout in seconds if PushTimeout is not set. A short visibility timeout lowers it.
	defaultPushTimeout = 30
	// pushMargin is how many seconds before the visibility timeout a push must end, so that the message can be deleted.
	pushMargin = 5
	// pushBatchMax is the largest number of messages in one push, which is the limit of one receive.
	pushBatchMax = 10
)

// PushSeconds returns the timeout of one push request in seconds.
func (a *Attributes) PushSeconds() int {
	if a.PushTimeout != 0 {
		return a.PushTimeout
	}
	return min(defaultPushTimeout, a.VisibilityTimeout-pushMargin)
}

// PushMessagesMax returns how many messages one push may have, if its format is a batch (PushLambda or PushSQS).
func (a *Attributes) PushMessagesMax() int {
	return cmp.Or(a.PushBatchSize, pushBatchMax)
}

// check returns the first attribute that breaks a rule, and the reason. name is "" if the attributes are valid.
func (a *Attributes) check() (name, reason string) {
	for i := range attributeTable {
		attr := &attributeTable[i]
		var zero Attributes
		if attr.fifoOnly && !a.FifoQueue && attr.differs(a, &zero) {
			return attr.Name, "it can be specified only for a FIFO queue"
		}
	}
	knownDelivery := a.Delivery == DeliverAtLeastOnce || a.Delivery == DeliverAtMostOnce ||
		a.Delivery == DeliverExactlyOnce
	switch {
	case a.Partitions < 1 || a.Partitions > PartitionsMax:
		return attributeNamePartitions, fmt.Sprintf("%d partitions, must be 1 to %d", a.Partitions, PartitionsMax)
	case a.FifoQueue && a.Delivery == DeliverAtLeastOnce:
		return attributeNameDelivery, "a FIFO queue always deduplicates: it delivers exactlyOnce or atMostOnce"
	case !knownDelivery:
		return attributeNameDelivery, fmt.Sprintf("must be %s, %s or %s", DeliverAtLeastOnce, DeliverAtMostOnce,
			DeliverExactlyOnce)
	case a.FifoThroughputLimit == ThroughputPerGroupID && a.DeduplicationScope != ScopeMessageGroup:
		return "FifoThroughputLimit", "perMessageGroupId needs DeduplicationScope messageGroup"
	case a.SqsManagedSseEnabled && a.KmsMasterKeyId != "":
		return "SqsManagedSseEnabled", "only one type of server-side encryption can be enabled"
	}
	if a.PushUrl != "" {
		if name, reason := a.checkPush(); name != "" {
			return name, reason
		}
	}
	if name, reason := a.checkReplication(); name != "" {
		return name, reason
	}
	if name, reason := a.checkExclusions(); name != "" {
		return name, reason
	}
	return a.checkLog()
}

func (a *Attributes) leaderless() bool {
	return a.Replication == ReplicateLeaderless || a.Replication == ReplicateAsynchronous
}

func (a *Attributes) atMostOnce() bool      { return a.Delivery == DeliverAtMostOnce }
func (a *Attributes) isFIFO() bool          { return a.FifoQueue }
func (a *Attributes) isConsumerGroup() bool { return a.Log != "" }
func (a *Attributes) isLogOrGroup() bool    { return a.isConsumerGroup() || a.Retention == RetainLog }

// sourceTypeDiffers reports whether only one of the queue and its source is a FIFO queue.
func (a *Attributes) sourceTypeDiffers() bool {
	return a.SourceUrl != "" && a.FifoQueue != strings.HasSuffix(a.SourceUrl, ".fifo")
}

// pushesToSQS reports whether the queue pushes its messages to an external SQS queue.
func (a *Attributes) pushesToSQS() bool { return a.PushUrl != "" && a.PushFormat == PushSQS }

// checkReplication checks the replication mode, and the restrictions of leaderless queues, which do not use Raft.
func (a *Attributes) checkReplication() (name, reason string) {
	switch {
	case a.Replication == ReplicateLeader: // the normal mode has no restrictions
	case !a.leaderless(): // an unknown mode
		reason = fmt.Sprintf("must be %s, %s or %s", ReplicateLeader, ReplicateLeaderless, ReplicateAsynchronous)
	case a.FifoQueue || a.Delivery != DeliverAtLeastOnce:
		reason = "without a leader, a queue has no order and delivers at least once"
	case a.Partitions != 1:
		reason = "a queue without a leader has a single partition, on all hosts of its slot"
	case a.isLogOrGroup():
		reason = "a log needs a leader"
	}
	if reason == "" {
		return "", ""
	}
	return attributeNameReplication, reason
}

// checkPush checks the attributes of a queue that has a PushUrl. A push to an external SQS queue is signed with an
// access key (PushKey), and a push to an HTTP server with PushSecret.
func (a *Attributes) checkPush() (name, reason string) {
	switch {
	case a.atMostOnce():
		return attributeNamePushURL, "A queue that delivers at most once would lose a message with every push that fails."
	case a.PushSeconds() < 1 || a.PushSeconds() > a.VisibilityTimeout-pushMargin:
		return "PushTimeout",
			fmt.Sprintf("It must be at least %d seconds shorter than VisibilityTimeout, which is %d seconds.", pushMargin,
				a.VisibilityTimeout)
	case a.pushesToSQS() && a.PushKey == "":
		return attributeNamePushKey, "A queue elsewhere takes messages only with an access key for it."
	case a.pushesToSQS() && a.PushSecret != "":
		return "PushSecret", "Requests to a queue are signed with the PushKey."
	case !a.pushesToSQS() && a.PushKey != "":
		return attributeNamePushKey, "Only a queue elsewhere takes it (PushFormat sqs)."
	case !a.pushesToSQS() && a.PushRegion != "":
		return "PushRegion", "Only a queue elsewhere takes it (PushFormat sqs)."
	case a.PushFormat == PushBody && a.PushBatchSize > 1:
		return attributeNamePushBatchSize, "The PushFormat body sends one message per request, so the size must be 1."
	}
	return "", ""
}

// checkExclusions rejects attributes that this type of queue cannot have at all. An attribute counts as set if it
// differs from its default.
func (a *Attributes) checkExclusions() (name, reason string) {
	defaults := DefaultAttributes(a.FifoQueue)
	for i := range attributeTable {
		attr := &attributeTable[i]
		if attr.needsLeader && a.leaderless() && attr.differs(a, &defaults) {
			return attr.Name, "a queue without a leader cannot hold messages back"
		}
	}
	for _, rule := range exclusionTable {
		if rule.appliesTo(a) && attributeNamed(rule.name).differs(a, &defaults) {
			return rule.name, rule.reason
		}
	}
	return a.checkPartitions(a.Partitions)
}

// checkPartitions checks whether the attributes allow this number of partitions. Limits such as ReceiveRate need a
// single partition, because a partition does not know what the others deliver.
func (a *Attributes) checkPartitions(partitions int) (name, reason string) {
	names := a.singlePartitionAttributes()
	if len(names) == 0 || partitions == 1 {
		return "", ""
	}
	return names[0], fmt.Sprintf("it needs a queue with one partition, and this one has %d", partitions)
}

// singlePartitionAttributes returns the names of the attributes that are set in a, and need a single partition.
func (a *Attributes) singlePartitionAttributes() (names []string) {
	defaults := DefaultAttributes(a.FifoQueue)
	for i := range attributeTable {
		attr := &attributeTable[i]
		if a.restrictsToOnePartition(attr) && attr.differs(a, &defaults) {
			names = append(names, attr.Name)
		}
	}
	return names
}

// growthBlockers returns the attribute names that the error lists when a queue cannot get more partitions. The list has
// every attribute that always needs a single partition, whether or not this queue sets it. It also has SourceUrl if
// this is a FIFO queue with a source.
func (a *Attributes) growthBlockers() (names []string) {
	defaults := DefaultAttributes(a.FifoQueue)
	for i := range attributeTable {
		attr := &attributeTable[i]
		if attr.needsOnePartition || (a.restrictsToOnePartition(attr) && attr.differs(a, &defaults)) {
			names = append(names, attr.Name)
		}
	}
	return names
}

// restrictsToOnePartition reports whether setting attr restricts a queue of this type to a single partition.
func (a *Attributes) restrictsToOnePartition(attr *Attribute) bool {
	// One partition must keep the message groups of a FIFO source in order.
	isFIFOSource := attr.Name == attributeNameSourceURL && a.FifoQueue
	return attr.needsOnePartition || isFIFOSource
}
