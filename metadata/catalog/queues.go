package catalog

import (
	"cmp"
	"fmt"
	"maps"

	"chasqui/node/level/feature"
)

// CreationAttributes returns the attributes with which a queue like this one can be created.
func (q *Queue) CreationAttributes() Attributes {
	a := q.Attributes
	a.Partitions, a.SourceLook = len(q.Slots), ""
	a.Policy = PolicyWithUserNames(a.Policy) // the users may be others in another installation
	if q.FIFO && a.Partitions > 1 {
		a.DeduplicationScope = ScopeMessageGroup
	}
	if a.isConsumerGroup() {
		a.DelaySeconds = 0 // which earlier versions stored
	}
	return a
}

// createQueue creates a queue, or returns the existing one. Creation is idempotent as in SQS
// (docs/sqs-behaviour.md#createqueue). It fails if the queue exists and a given attribute has another value. Tags are
// not compared, nor are attributes that are not given.
func (c *Catalog) createQueue(command *Command) *Result {
	if q, ok := c.Queue(command.Account, command.Name); ok {
		if name := command.Patch.firstDifference(&q.Attributes, c.Level); name != "" {
			return &Result{Code: QueueExists, Attribute: name}
		}
		return &Result{Queue: q}
	}
	if refusal := c.checkTopic(command); refusal != nil {
		return refusal
	}
	if t := c.lastDeleted(command.Account, command.Name); t != nil && c.nowMs < t.DeletedMs+command.CooldownMs &&
		!BelongsToTopic(command.Name) {
		return &Result{Code: DeletedRecently}
	}
	fifo := command.Patch.has(attributeNameFifoQueue) && command.Patch.Values.FifoQueue
	attributes := command.Patch.applyTo(DefaultAttributes(fifo))
	if name, reason := attributes.check(); name != "" {
		return &Result{Code: InvalidAttribute, Attribute: name, Detail: reason}
	}
	brought := command.Kind == KindImportQueue
	if refusal := c.checkNewQueue(command.Account, &attributes); refusal != nil && !brought {
		return refusal
	}
	if !command.Imported.validFor(&attributes) {
		return &Result{Code: InvalidAttribute, Attribute: attributeNamePartitions, Detail: "the queue cannot have grown so"}
	}
	if c.queues.Len() >= QueuesMax {
		return &Result{Code: LimitReached, Detail: fmt.Sprintf("the catalog holds %d queues, its limit", QueuesMax)}
	}
	if len(c.slotLoad) == 0 {
		return &Result{Code: NotReady, Detail: "no slots are assigned yet: not enough backend hosts have registered"}
	}
	if c.shard > 0 && (attributes.Retention == RetainLog || attributes.Log != "") { // they would have to be in one shard
		return &Result{Code: InvalidAttribute, Attribute: "Retention",
			Detail: "an installation whose queues are in shards (--shards) has no logs yet"}
	}
	var log *Queue
	if attributes.Log != "" {
		var refusal *Result
		if log, refusal = c.findLogForGroup(command.Account, &command.Patch, &attributes); refusal != nil {
			return refusal
		}
		attributes.Partitions = len(log.Slots)
		if name, reason := attributes.checkPartitions(len(log.Slots)); name != "" {
			return &Result{Code: InvalidAttribute, Attribute: name, Detail: reason}
		}
		if !command.Patch.has(attributeNameRetention) {
			attributes.MessageRetentionPeriod = consumerGroupRetentionSeconds
		}
	}
	if log != nil && c.migrations[log.ID] != nil { // its slots must know all groups
		c.finishMigration(log.ID, false)
		log, _ = c.Queue(log.Account, log.Name)
	}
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
		ReceiptKey:    command.ReceiptKey,
	}
	if brought {
		command.Imported.applyTo(q)
	}
	switch {
	case log != nil:
		q.Slots, q.LogID, q.PlacementVersion = log.Slots, log.ID, log.PlacementVersion
	case attributes.Retention == RetainLog:
		q.LogID = q.ID
	}
	if q.Slots == nil {
		q.Slots = c.placePartitions(q)
	}
	c.putQueue(q)
	c.updateCounts(q, 1)
	c.bumpTopicVersion(q)
	return &Result{Queue: q}
}

// checkNewQueue returns the Result that refuses attributes which only queues of earlier versions can have, or nil.
func (c *Catalog) checkNewQueue(account string, a *Attributes) *Result {
	if c.Level >= feature.GroupScopeRequired && a.FifoQueue && a.Partitions > 1 &&
		a.DeduplicationScope != ScopeMessageGroup && a.Log == "" {
		return &Result{Code: InvalidAttribute, Attribute: attributeNamePartitions,
			Detail: "a FIFO queue with several partitions needs DeduplicationScope messageGroup"}
	}
	return cmp.Or(c.checkDelay(0, a), c.checkSource(&Queue{Account: account}, a))
}

// setAttributes changes the given attributes and tags, and leaves the others as they are.
func (c *Catalog) setAttributes(command *Command) *Result {
	q, ok := c.Queue(command.Account, command.Name)
	if !ok {
		return &Result{Code: NoSuchQueue}
	}
	patch := &command.Patch
	switch {
	case command.IfVersion != 0 && command.IfVersion != q.Version:
		return &Result{Code: Conflict, Detail: fmt.Sprintf("version %d is no longer the record's, which is %d",
			command.IfVersion, q.Version)}
	case patch.firstImmutableChange(&q.Attributes) != nil:
		f := patch.firstImmutableChange(&q.Attributes)
		refusal := &Result{Code: InvalidAttribute, Attribute: f.Name, Detail: f.ImmutableReason}
		if c.Level == 1 && f.Name == attributeNamePartitions { // replicas must remember the same text
			refusal.Detail = "the number of partitions is fixed at creation"
		}
		return refusal
	case !q.FIFO && patch.firstFifoOnly() != "":
		return &Result{Code: InvalidAttribute, Attribute: patch.firstFifoOnly(),
			Detail: "it can be specified only for a FIFO queue"}
	}
	q = q.withResumedURLs(patch)
	next := *q
	next.Attributes = patch.applyTo(q.Attributes)
	if name, reason := next.Attributes.check(); name != "" {
		return &Result{Code: InvalidAttribute, Attribute: name, Detail: reason}
	}
	if name, reason := next.Attributes.checkPartitions(len(q.Slots)); name != "" {
		return &Result{Code: InvalidAttribute, Attribute: name, Detail: reason}
	}
	if refusal := c.checkDelay(q.Attributes.DelaySeconds, &next.Attributes); refusal != nil {
		return refusal
	}
	if refusal := c.checkSource(q, &next.Attributes); refusal != nil {
		return refusal
	}
	if len(q.Tags) > 0 && c.Level >= feature.AttributeTags {
		next.Tags = patch.syncAttributeTags(q.Tags, &next.Attributes)
	}
	if next.Tags = changedTags(next.Tags, command); len(next.Tags) > TagsMax {
		return &Result{Code: TooManyTags}
	}
	if patch.has(attributeNameRetention) || patch.has("RetentionPeriod") {
		next.ImportDurationMs = 0
	}
	if command.Kind == KindFinishImport && q.Restoring {
		next.Restoring, next.ImportDurationMs = false, c.nowMs-q.ImportedMs
	} else if command.Kind != KindFinishImport && len(patch.Given) > 0 {
		next.ModifiedMs = c.nowMs
	}
	next.Version = c.nextVersion()
	c.putQueue(&next)
	c.bumpTopicVersion(&next)
	return &Result{Queue: &next}
}

// changedTags returns the tags after the command. It does not write to the map of the present record.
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

// markPurged notes that a queue is purged now. The backend removes the messages. With IfVersion it undoes the note of
// that version, because the purge failed.
func (c *Catalog) markPurged(command *Command) *Result {
	q, ok := c.Queue(command.Account, command.Name)
	if !ok {
		return &Result{Code: NoSuchQueue}
	}
	next := *q
	switch {
	case command.IfVersion != 0 && command.IfVersion != q.Version:
		return &Result{Code: Conflict, Detail: fmt.Sprintf("the purge was noted in version %d, and the record's is %d",
			command.IfVersion, q.Version)}
	case command.IfVersion != 0:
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

// AllQueues returns the queues of all accounts, in order.
func (c *Catalog) AllQueues() (all []*Queue) {
	c.queues.Ascend(func(q *Queue) bool {
		all = append(all, q)
		return true
	})
	return all
}
