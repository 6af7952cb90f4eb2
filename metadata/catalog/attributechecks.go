package catalog

import (
	"cmp"
	"fmt"
	"strings"
)

const (
	// pushTimeoutUsual is the PushTimeout of queues that do not set one, if their visibility timeout is long enough.
	pushTimeoutUsual = 30
	// pushMargin is how many seconds before the visibility timeout a push must end, so that the message can be deleted.
	pushMargin = 5
	// pushBatchMax is the largest number of messages in one push, which is the limit of one receive.
	pushBatchMax = 10
)

// PushSeconds returns how long a request with messages of the queue may take.
func (a *Attributes) PushSeconds() int {
	if a.PushTimeout != 0 {
		return a.PushTimeout
	}
	return min(pushTimeoutUsual, a.VisibilityTimeout-pushMargin)
}

// PushMessagesMax returns how many messages one push in the format PushLambda or PushSQS may have.
func (a *Attributes) PushMessagesMax() int { return cmp.Or(a.PushBatchSize, pushBatchMax) }

// check checks the rules that involve several attributes. It returns the name of an attribute that breaks a rule, and
// the reason, or "" if there is none.
func (a *Attributes) check() (name, reason string) {
	for i := range attributes {
		f := &attributes[i]
		var zero Attributes
		if f.fifoOnly && !a.FifoQueue && !f.equal(a, &zero) {
			return f.Name, "it can be specified only for a FIFO queue"
		}
	}
	switch {
	case a.Partitions < 1 || a.Partitions > PartitionsMax:
		return attributeNamePartitions, fmt.Sprintf("%d partitions, must be 1 to %d", a.Partitions, PartitionsMax)
	case a.FifoQueue && a.Delivery == DeliverAtLeastOnce:
		return attributeNameDelivery, "a FIFO queue always deduplicates: it delivers exactlyOnce or atMostOnce"
	case a.Delivery != DeliverAtLeastOnce && a.Delivery != DeliverAtMostOnce && a.Delivery != DeliverExactlyOnce:
		return attributeNameDelivery, fmt.Sprintf("must be %s, %s or %s", DeliverAtLeastOnce, DeliverAtMostOnce,
			DeliverExactlyOnce)
	case a.FifoThroughputLimit == ThroughputPerGroupID && a.DeduplicationScope != ScopeMessageGroup:
		return "FifoThroughputLimit", "perMessageGroupId needs DeduplicationScope messageGroup"
	case a.SqsManagedSseEnabled && a.KmsMasterKeyId != "":
		return "SqsManagedSseEnabled", "only one type of server-side encryption can be enabled"
	case a.PushUrl != "":
		if name, reason := a.checkPush(); name != "" {
			return name, reason
		}
	}
	if name, reason := a.checkReplication(); name != "" {
		return name, reason
	}
	if name, reason := a.checkTable(); name != "" {
		return name, reason
	}
	return a.checkLog()
}

func (a *Attributes) leaderless() bool {
	return a.Replication == ReplicateLeaderless || a.Replication == ReplicateAsynchronous
}

func (a *Attributes) atMostOnce() bool      { return a.Delivery == DeliverAtMostOnce }
func (a *Attributes) ordered() bool         { return a.FifoQueue }
func (a *Attributes) isConsumerGroup() bool { return a.Log != "" }
func (a *Attributes) isLogOrGroup() bool    { return a.isConsumerGroup() || a.Retention == RetainLog }

// sourceTypeDiffers reports whether only one of the queue and its source is a FIFO queue.
func (a *Attributes) sourceTypeDiffers() bool {
	return a.SourceUrl != "" && a.FifoQueue != strings.HasSuffix(a.SourceUrl, ".fifo")
}

// forwards reports whether the messages go to a queue elsewhere.
func (a *Attributes) forwards() bool { return a.PushUrl != "" && a.PushFormat == PushSQS }

// checkReplication is check for queues without a leader.
func (a *Attributes) checkReplication() (name, reason string) {
	switch {
	case a.Replication == ReplicateLeader:
	case !a.leaderless():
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

// checkPush is check for a queue whose messages are pushed.
func (a *Attributes) checkPush() (name, reason string) {
	switch {
	case a.atMostOnce():
		return attributeNamePushURL, "A queue that delivers at most once would lose a message with every push that fails."
	case a.PushSeconds() < 1 || a.PushSeconds() > a.VisibilityTimeout-pushMargin:
		return "PushTimeout",
			fmt.Sprintf("It must be at least %d seconds shorter than VisibilityTimeout, which is %d seconds.", pushMargin,
				a.VisibilityTimeout)
	case a.forwards() && a.PushKey == "":
		return attributeNamePushKey, "A queue elsewhere takes messages only with an access key for it."
	case a.forwards() && a.PushSecret != "":
		return "PushSecret", "Requests to a queue are signed with the PushKey."
	case !a.forwards() && a.PushKey != "":
		return attributeNamePushKey, "Only a queue elsewhere takes it (PushFormat sqs)."
	case !a.forwards() && a.PushRegion != "":
		return "PushRegion", "Only a queue elsewhere takes it (PushFormat sqs)."
	case a.PushFormat == PushBody && a.PushBatchSize > 1:
		return attributeNamePushBatchSize, "The PushFormat body sends one message per request, so the size must be 1."
	}
	return "", ""
}

// checkTable checks which queues cannot have an attribute at all.
func (a *Attributes) checkTable() (name, reason string) {
	usual := DefaultAttributes(a.FifoQueue)
	for i := range attributes {
		if f := &attributes[i]; f.needsLeader && a.leaderless() && !f.equal(a, &usual) {
			return f.Name, "a queue without a leader cannot hold messages back"
		}
	}
	for _, rule := range exclusions {
		if rule.from(a) && !attributeNamed(rule.name).equal(a, &usual) {
			return rule.name, rule.why
		}
	}
	return a.checkPartitions(a.Partitions)
}

// checkPartitions checks the attributes of a queue with so many partitions. Partitions do not know what the others
// deliver.
func (a *Attributes) checkPartitions(partitions int) (name, reason string) {
	names := a.singlePartitionAttributes(false)
	if len(names) == 0 || partitions == 1 {
		return "", ""
	}
	return names[0], fmt.Sprintf("it needs a queue with one partition, and this one has %d", partitions)
}

// singlePartitionAttributes names the attributes that only a queue with one partition can have: all, or those that this
// one has.
func (a *Attributes) singlePartitionAttributes(all bool) (names []string) {
	usual := DefaultAttributes(a.FifoQueue)
	for i := range attributes {
		f := &attributes[i]
		fetches := f.Name == attributeNameSourceURL && a.FifoQueue // one partition looks after the order of the groups
		if f.needsOne && all || (f.needsOne || fetches) && !f.equal(a, &usual) {
			names = append(names, f.Name)
		}
	}
	return names
}
