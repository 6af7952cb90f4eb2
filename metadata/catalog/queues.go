package catalog

import (
	"fmt"
	"maps"
	"slices"
)

// This file executes the commands that create, change and purge queues, by the rules of SQS.
//
// The catalog has one record, a Queue, for each queue. Such records also store three things that SQS does not have:
// logs (queues that keep their messages after deletion), consumer groups (queues that read a log), and SNS topics with
// their subscriptions.
//
// A slot is a Raft group that stores partitions of queues.

// createQueue creates a queue, or returns the existing one. Creation is idempotent as in SQS
// (docs/sqs-behaviour.md#createqueue): it fails only if an attribute in the request differs from that of the existing
// queue. Tags are not compared. createQueue also executes KindImportQueue, which recreates a queue from a backup.
func (c *Catalog) createQueue(command *Command) *Result {
	if q, ok := c.Queue(command.Account, command.Name); ok {
		if name := command.Patch.firstDifference(&q.Attributes, c.old.comparesRegions); name != "" {
			return &Result{Code: QueueExists, Attribute: name}
		}
		return &Result{Queue: q}
	}

	// Patch holds the attributes of the request: Given has their names, and Values their values.
	fifo := command.Patch.has(attributeNameFifoQueue) && command.Patch.Values.FifoQueue
	attributes := command.Patch.applyTo(DefaultAttributes(fifo))
	if rejection := c.checkCreation(command, &attributes); rejection != nil {
		return rejection
	}
	var log *Queue // set only if the new queue is a consumer group
	if attributes.isConsumerGroup() {
		var rejection *Result
		log, rejection = c.prepareConsumerGroup(command, &attributes)
		if rejection != nil {
			return rejection
		}
	}
	if rejection := checkTarget(&attributes); rejection != nil {
		return rejection
	}

	// The number of the shard is in the high bits of the ID, so the ID is unique even if the catalog has several shards.
	c.lastQueueID++
	q := &Queue{
		ID:            uint64(c.shard)<<ShardBits | c.lastQueueID,
		Account:       command.Account,
		Name:          command.Name,
		Attributes:    attributes,
		Tags:          command.Tags,
		CreatedMs:     c.nowMs,
		ModifiedMs:    c.nowMs,
		Version:       c.nextVersion(),
		FIFO:          attributes.FifoQueue,
		DedupPerGroup: attributes.DeduplicationScope == ScopeMessageGroup,
		ReceiptKey:    command.ReceiptKey, // the secret that signs receipt handles
	}
	if command.Kind == KindImportQueue {
		command.Imported.applyTo(q)
		if q.FIFO && !c.old.noSequenceBases {
			q.SequenceBases = importedSequenceBases(&command.Imported, c.nowMs)
		}
	}
	switch {
	case log != nil: // a consumer group is stored in the slots of its log
		q.Slots = log.Slots
		q.LogID = log.ID
		q.PlacementVersion = log.PlacementVersion
		q.SequenceBases = log.SequenceBases // its messages keep the numbers that the log gave them
	case attributes.Retention == RetainLog:
		q.LogID = q.ID
		q.Slots = c.placePartitions(q)
	default:
		q.Slots = c.placePartitions(q)
	}

	c.putQueue(q)
	c.updateCounts(q, 1)  // the load of the slots, and other derived state
	c.bumpTopicVersion(q) // if q is a subscription, cached records of its topic become stale
	return &Result{Queue: q}
}

// checkCreation returns a rejection if the command cannot create a queue with these attributes, or nil.
func (c *Catalog) checkCreation(command *Command, attributes *Attributes) *Result {
	if rejection := c.checkTopic(command); rejection != nil { // for example, a subscription's topic must exist
		return rejection
	}
	deleted := c.lastDeleted(command.Account, command.Name)
	inCooldown := deleted != nil && c.nowMs < deleted.DeletedMs+command.CooldownMs
	if inCooldown && !BelongsToTopic(command.Name) { // topics and subscriptions have no cooldown
		return &Result{Code: DeletedRecently}
	}

	if name, reason := attributes.check(); name != "" {
		return invalidAttribute(name, reason)
	}
	if command.Kind != KindImportQueue { // a queue from a backup is exempt from newer rules
		if rejection := c.checkNewQueue(command.Account, attributes); rejection != nil {
			return rejection
		}
	}
	// A queue from a backup may have gained partitions since its creation. Its attributes must allow that.
	if !command.Imported.validFor(attributes) {
		return invalidAttribute(attributeNamePartitions, "the queue cannot have grown so")
	}

	if c.queues.len() >= QueuesMax {
		return &Result{Code: LimitReached, Detail: fmt.Sprintf("the catalog holds %d queues, its limit", QueuesMax)}
	}
	if len(c.slotLoad) == 0 { // slotLoad has one element for each slot
		return &Result{Code: NotReady, Detail: "no slots are assigned yet: not enough backend hosts have registered"}
	}
	// In a sharded catalog, a log and its consumer groups could end up in different shards.
	if c.shard > 0 && attributes.isLogOrGroup() {
		return invalidAttribute("Retention", "an installation whose queues are in shards (--shards) has no logs yet")
	}
	return nil
}

// checkNewQueue returns a rejection if a new queue cannot have these attributes, or nil. Earlier releases allowed some
// of these combinations, so the rules do not apply to queues from a backup.
func (c *Catalog) checkNewQueue(account string, a *Attributes) *Result {
	// Each partition remembers only its own messages, so partitions cannot deduplicate across message groups. A consumer
	// group is exempt, because its log determines its partitions.
	dedupsAcrossPartitions := a.FifoQueue && a.Partitions > 1 && a.DeduplicationScope != ScopeMessageGroup
	if !c.old.dedupsAcrossPartitions && dedupsAcrossPartitions && !a.isConsumerGroup() {
		return invalidAttribute(attributeNamePartitions, needsGroupScope)
	}
	if rejection := c.checkConsumerGroupDelay(0, a); rejection != nil { // 0: a new queue has no previous delay
		return rejection
	}
	return c.checkSource(&Queue{Account: account}, a)
}

// setAttributes changes the attributes and tags that the command names, and keeps the others. It also executes
// KindFinishImport, which additionally opens a queue from a backup to clients.
func (c *Catalog) setAttributes(command *Command) *Result {
	q, ok := c.Queue(command.Account, command.Name)
	if !ok {
		return &Result{Code: NoSuchQueue}
	}
	if command.IfVersion != 0 && command.IfVersion != q.Version {
		return &Result{Code: Conflict, Detail: fmt.Sprintf("version %d is no longer the record's, which is %d",
			command.IfVersion, q.Version)}
	}
	patch := &command.Patch
	if rejection := c.checkPatch(q, patch); rejection != nil {
		return rejection
	}

	q = q.withResumedURLs(patch) // an imported queue's PushUrl and SourceUrl are suspended until they are set again
	next := *q
	next.Attributes = patch.applyTo(q.Attributes)
	if rejection := c.checkChangedAttributes(q, &next.Attributes); rejection != nil {
		return rejection
	}

	if rejection := c.changeScope(q, &next); rejection != nil {
		return rejection
	}

	if len(q.Tags) > 0 && !c.old.staleAttributeTags {
		next.Tags = patch.syncAttributeTags(q.Tags, &next.Attributes) // a tag can mirror an attribute
	}
	next.Tags = changedTags(next.Tags, command)
	if len(next.Tags) > TagsMax {
		return &Result{Code: TooManyTags}
	}
	if rejection := checkTarget(&next.Attributes); rejection != nil {
		return rejection
	}

	// Messages must not expire while they are being imported, so the import's duration is added to the retention. That
	// extension lasts until a client changes the retention.
	if c.endsRetentionExtension(q, patch, &next.Attributes) {
		next.ImportDurationMs = 0
	}
	if command.Kind == KindFinishImport && q.Restoring {
		next.Restoring = false
		next.ImportDurationMs += c.nowMs - q.ImportedMs
	}
	// ModifiedMs changes only if the command sets an attribute, and not if it sets only tags. The end of an import does
	// not change it either, so an imported queue keeps the time from its backup.
	if command.Kind != KindFinishImport && len(patch.Given) > 0 {
		next.ModifiedMs = c.nowMs
	}

	next.Version = c.nextVersion()
	c.putQueue(&next)
	c.bumpTopicVersion(&next)
	return &Result{Queue: &next}
}

// checkPatch returns a rejection if the patch changes an immutable attribute of q, or sets a FIFO attribute on a
// standard queue. Otherwise it returns nil.
func (c *Catalog) checkPatch(q *Queue, patch *Patch) *Result {
	if attr := patch.firstImmutableChange(&q.Attributes); attr != nil {
		rejection := invalidAttribute(attr.Name, attr.ImmutableReason)
		if c.old.firstPartitionsText && attr.Name == attributeNamePartitions {
			rejection.Detail = "the number of partitions is fixed at creation"
		}
		return rejection
	}
	if !q.FIFO {
		if name := patch.firstFifoOnly(); name != "" {
			return invalidAttribute(name, "it can be specified only for a FIFO queue")
		}
	}
	return nil
}

// checkChangedAttributes returns a rejection if the existing queue q cannot get the attributes next, or nil.
func (c *Catalog) checkChangedAttributes(q *Queue, next *Attributes) *Result {
	if name, reason := next.check(); name != "" {
		return invalidAttribute(name, reason)
	}
	if name, reason := next.checkPartitions(len(q.Slots)); name != "" {
		return invalidAttribute(name, reason)
	}
	if rejection := c.checkConsumerGroupDelay(q.Attributes.DelaySeconds, next); rejection != nil {
		return rejection
	}
	if rejection := c.checkProtectedRetention(q, next); rejection != nil {
		return rejection
	}
	return c.checkSource(q, next)
}

// changedTags returns the tags after the command. It does not modify the current record's map.
func changedTags(tags map[string]string, command *Command) map[string]string {
	if len(command.Tags) == 0 && len(command.RemoveTags) == 0 {
		return tags
	}
	next := make(map[string]string, len(tags)+len(command.Tags))
	maps.Copy(next, tags)
	for _, key := range command.RemoveTags {
		delete(next, key)
	}
	maps.Copy(next, command.Tags)
	if len(next) == 0 {
		return nil
	}
	return next
}

// markPurged records the time of a purge, for the cooldown between purges. It removes no messages, because the backend
// hosts do that.
//
// If the backend hosts fail, the caller undoes the mark with a second command, so that the client can retry at once.
// The second command has IfVersion set to the queue's version after the first command.
func (c *Catalog) markPurged(command *Command) *Result {
	q, ok := c.Queue(command.Account, command.Name)
	if !ok {
		return &Result{Code: NoSuchQueue}
	}
	next := *q
	switch {
	case command.withdrawsPurge() && command.IfVersion != q.Version:
		return &Result{Code: Conflict, Detail: fmt.Sprintf("the purge was noted in version %d, and the record's is %d",
			command.IfVersion, q.Version)}
	case command.withdrawsPurge():
		next.PurgedMs = 0
	case q.PurgedMs != 0 && c.nowMs < q.PurgedMs+command.CooldownMs:
		return &Result{Code: PurgeInProgress}
	default:
		next.PurgedMs = c.nowMs
	}
	next.Version = c.nextVersion()
	c.putQueue(&next)
	return &Result{Queue: &next}
}

// AllQueues returns the queues of all accounts, sorted by account and name.
func (c *Catalog) AllQueues() []*Queue { return slices.Collect(c.queues.all()) }

// CreationAttributes returns the attributes with which an equivalent queue can be created, for example from an export.
func (q *Queue) CreationAttributes() Attributes {
	a := q.Attributes
	a.Partitions = len(q.Slots)
	a.SourceLook = "" // not a setting, but the time of an operator's last check of the queue's external source
	// The unique IDs of users are valid only in this installation, so they are removed from the policy.
	a.Policy = PolicyForCopy(a.Policy)
	if q.FIFO && a.Partitions > 1 { // checkNewQueue requires this scope
		a.DeduplicationScope = ScopeMessageGroup
	}
	if a.isConsumerGroup() {
		a.DelaySeconds = 0 // earlier releases stored a delay, which has no effect on a consumer group
	}
	return a
}
