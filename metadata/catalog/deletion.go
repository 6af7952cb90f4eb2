package catalog

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"chasqui/node/msgpack"
)

// This file deletes and restores queues. A deleted queue leaves a tombstone with its last record. During the restore
// window, RestoreQueue brings the record back with a new version. The slots (the Raft groups that store the queue's
// partitions) keep the messages for that window plus KeepMargin. The tombstone also enforces the cooldown of SQS,
// during which the name cannot be reused.
//
// A log is a queue that keeps its messages, and a consumer group is a queue that reads a log. A group cannot exist
// without its log.

// KeepMargin is how much longer partitions keep their data after the restore window has ended. The catalog and each
// slot take their time from different clocks. As long as these differ by less than KeepMargin, a restored queue still
// has its messages.
const KeepMargin = time.Hour

// Deletion says how a queue is deleted, or which deletion is undone.
type Deletion struct {
	// Force deletes the queue even if it has DeletionProtection (DeleteQueue).
	Force bool
	// RestoreMs is the restore window, from 0 to RestoreMax. 0 makes the deletion final (DeleteQueue).
	RestoreMs int64
	// QueueID selects the queue to restore if several had the same name. 0 selects the one that was deleted last
	// (RestoreQueue).
	QueueID uint64
}

func (d *Deletion) validate() error {
	if d.RestoreMs < 0 || d.RestoreMs > RestoreMax.Milliseconds() {
		return fmt.Errorf("time to restore of %d ms, must be 0 to %d", d.RestoreMs, RestoreMax.Milliseconds())
	}
	return nil
}

// Fields implements msgpack.Record.
func (d *Deletion) Fields(f *msgpack.Fields) {
	f.Begin(3)
	f.Bool(&d.Force)
	f.Int64(&d.RestoreMs)
	f.Uint64(&d.QueueID)
}

// Tombstone is the record of a deleted queue. It is kept for TombstoneKeep, or for the restore window if that is
// longer.
type Tombstone struct {
	// Queue is the queue's last record, with the version of the deletion and with RestoreMs. A tombstone from version 1 of
	// the snapshot format has only ID, Account, Name and Slots, and its queue cannot be restored.
	Queue *Queue
	// DeletedMs is the time of the deletion in milliseconds since 1970.
	DeletedMs int64
}

// expiresMs returns when the tombstone expires.
func (t *Tombstone) expiresMs() int64 {
	return t.DeletedMs + max(t.Queue.RestoreMs, TombstoneKeep.Milliseconds())
}

// RestorableUntilMs returns when the restore window ends.
func (t *Tombstone) RestorableUntilMs() int64 { return t.DeletedMs + t.Queue.RestoreMs }

func (t *Tombstone) isRestorable(nowMs int64) bool { return nowMs < t.RestorableUntilMs() }

// tombstoneExpiryLess orders tombstones by their expiry.
func tombstoneExpiryLess(a, b *Tombstone) bool {
	return cmp.Or(cmp.Compare(a.expiresMs(), b.expiresMs()), cmp.Compare(a.Queue.Version, b.Queue.Version),
		cmp.Compare(a.Queue.ID, b.Queue.ID)) < 0
}

// tombstoneNameLess orders tombstones by account and name. Among those with the same name, the oldest comes first.
func tombstoneNameLess(a, b *Tombstone) bool {
	return cmp.Or(strings.Compare(a.Queue.Account, b.Queue.Account), strings.Compare(a.Queue.Name, b.Queue.Name),
		cmp.Compare(a.Queue.Version, b.Queue.Version), cmp.Compare(a.Queue.ID, b.Queue.ID)) < 0
}

// deleteQueue removes a queue and leaves a tombstone. The result has the last record, with the version of the deletion.
// No host knows a higher version of the queue, so the caller can use this record to close or drop the partitions.
func (c *Catalog) deleteQueue(command *Command) *Result {
	q, ok := c.Queue(command.Account, command.Name)
	if !ok {
		return &Result{Code: NoSuchQueue}
	}
	if q.Attributes.DeletionProtection && !command.Deletion.Force {
		return &Result{Code: Protected}
	}
	if groups := len(c.consumerGroups[q.ID]); groups > 0 { // q is a log with consumer groups
		return &Result{Code: InUse, Detail: fmt.Sprintf("%d consumer groups (ChasquiLog) read this log. Delete them first.",
			groups)}
	}
	if rejection := c.checkNoSubscriptions(q); rejection != nil { // q may be the record of an SNS topic
		return rejection
	}

	// The partitions of a deleted queue must stay in the slots that its tombstone names, so abort any migration.
	c.abortMigration(q.ID)
	if q.IsGroup() { // a consumer group migrates with its log
		c.abortMigration(q.LogID)
	}
	q, _ = c.Queue(command.Account, command.Name) // an abort replaces the record

	c.queues.delete(q)
	c.pushOrSourceQueues.Delete(q)
	c.updateCounts(q, -1) // the partition counts of the slots, and other derived state
	last := *q
	last.Version = c.nextVersion()
	last.RestoreMs = command.Deletion.RestoreMs
	c.addTombstone(&Tombstone{Queue: &last, DeletedMs: c.nowMs})
	c.bumpTopicVersion(&last) // if the record was a subscription, cached records of its topic become stale
	return &Result{Queue: &last}
}

// restoreQueue restores a deleted queue with its ID, attributes, tags, slots and receipt key.
func (c *Catalog) restoreQueue(command *Command) *Result {
	if q, ok := c.Queue(command.Account, command.Name); ok {
		return &Result{Code: QueueExists, Detail: fmt.Sprintf("queue %d has the name", q.ID)}
	}
	var t *Tombstone
	if id := command.Deletion.QueueID; id != 0 {
		t = c.deletedWithID(command.Account, command.Name, id)
	} else {
		t = c.lastDeleted(command.Account, command.Name)
	}
	if rejection := c.checkRestorable(t); rejection != nil {
		return rejection
	}

	c.dropTombstone(t)
	q := *t.Queue
	if q.IsGroup() {
		// A migration of the log that has already begun would leave this group behind, so abort it.
		c.abortMigration(q.LogID)
		// PlacementVersion is the version since which a queue's slots are current. A group must have the same one as its
		// log, and the abort may have changed the log's.
		log, _ := c.Queue(q.Account, q.Attributes.Log)
		q.PlacementVersion = log.PlacementVersion
	}
	q.Version = c.nextVersion()
	q.RestoreMs = 0
	c.putQueue(&q)
	c.updateCounts(&q, 1)
	return &Result{Queue: &q}
}

// checkRestorable returns a rejection if the queue of a tombstone cannot be restored, or nil. t may be nil.
func (c *Catalog) checkRestorable(t *Tombstone) *Result {
	// A cell is a group of backend hosts with its own slots. Their data is gone once the cell is removed.
	inRemovedCell := func(slot uint16) bool { return c.cellOf(slot).State == CellRemoved }
	switch {
	case t == nil:
		return &Result{Code: NotRestorable, Detail: "no deleted queue of this name, or not with this id, is remembered"}
	case !t.isRestorable(c.nowMs):
		deletedAt := time.UnixMilli(t.DeletedMs).UTC().Format(time.RFC3339)
		window := time.Duration(t.Queue.RestoreMs) * time.Millisecond
		return rejected(NotRestorable, "queue %d was deleted at %s and could be restored for %s", t.Queue.ID, deletedAt,
			window)
	case c.queues.len() >= QueuesMax:
		return &Result{Code: LimitReached, Detail: fmt.Sprintf("the catalog holds %d queues, its limit", QueuesMax)}
	case slices.ContainsFunc(t.Queue.Slots, inRemovedCell):
		return rejected(NotRestorable, "messages of queue %d were in a cell that was removed", t.Queue.ID)
	}
	if t.Queue.IsGroup() {
		if log, ok := c.Queue(t.Queue.Account, t.Queue.Attributes.Log); !ok || log.ID != t.Queue.LogID {
			return &Result{Code: NotRestorable,
				Detail: fmt.Sprintf("it is a consumer group of the log %s (queue %d), which must be restored first",
					t.Queue.Attributes.Log, t.Queue.LogID)}
		}
		if len(c.consumerGroups[t.Queue.LogID]) >= GroupsMax {
			return &Result{Code: LimitReached, Detail: fmt.Sprintf("the log has %d consumer groups, its limit", GroupsMax)}
		}
	}
	return nil
}

// DeletedQueue returns a copy of the last record of the queue that RestoreQueue would restore under a name. ok is false
// if there is none, or if another queue has the name.
func (c *Catalog) DeletedQueue(account, name string) (record *Queue, ok bool) {
	t := c.lastDeleted(account, name)
	if _, exists := c.Queue(account, name); exists || t == nil || !t.isRestorable(c.nowMs) {
		return nil, false
	}
	last := *t.Queue
	last.AsOf = c.LastVersion()
	return &last, true
}

// IsPresent reports whether Queue or DeletedQueue finds a queue of this name.
func (c *Catalog) IsPresent(account, name string) bool {
	if _, exists := c.Queue(account, name); exists {
		return true
	}
	t := c.lastDeleted(account, name)
	return t != nil && t.isRestorable(c.nowMs)
}

// lastDeleted returns the tombstone of the most recently deleted queue with this name, or nil.
func (c *Catalog) lastDeleted(account, name string) (last *Tombstone) {
	end := &Tombstone{Queue: &Queue{Account: account, Name: name, ID: math.MaxUint64, Version: math.MaxUint64}}
	c.tombstonesByName.DescendLessOrEqual(end, func(t *Tombstone) bool {
		if t.Queue.Account == account && t.Queue.Name == name {
			last = t
		}
		return false
	})
	return last
}

// deletedWithID returns the tombstone of the queue with this name and ID, or nil.
func (c *Catalog) deletedWithID(account, name string, id uint64) *Tombstone {
	start := &Tombstone{Queue: &Queue{Account: account, Name: name}}
	for t := range ascendingFrom(c.tombstonesByName, start) {
		if t.Queue.Account != account || t.Queue.Name != name {
			break
		}
		if t.Queue.ID == id {
			return t
		}
	}
	return nil
}

// Restorable returns up to limit deleted queues of an account that can still be restored, and whose names begin with
// prefix. They are sorted by name. Among those with the same name, the oldest comes first.
func (c *Catalog) Restorable(account, prefix string, limit int) []*Tombstone {
	var all []*Tombstone
	start := &Tombstone{Queue: &Queue{Account: account, Name: prefix}}
	for t := range ascendingFrom(c.tombstonesByName, start) {
		if t.Queue.Account != account || !strings.HasPrefix(t.Queue.Name, prefix) || len(all) == limit {
			break
		}
		if t.isRestorable(c.nowMs) {
			all = append(all, t)
		}
	}
	return all
}

func (c *Catalog) addTombstone(t *Tombstone) {
	c.tombstones.ReplaceOrInsert(t)
	c.tombstonesByName.ReplaceOrInsert(t)
}

func (c *Catalog) dropTombstone(t *Tombstone) {
	c.tombstones.Delete(t)
	c.tombstonesByName.Delete(t)
}

// forgetTombstones drops the expired tombstones. If there are still more than TombstonesMax, it also drops those that
// would expire next.
func (c *Catalog) forgetTombstones() {
	for {
		next, ok := c.tombstones.Min()
		if !ok {
			return
		}
		expired := c.nowMs >= next.expiresMs()
		if !expired && c.tombstones.Len() <= TombstonesMax {
			return
		}
		c.dropTombstone(next)
	}
}

const (
	tombstoneFields = 2
	// oldestTombstoneFields is for version 1 of the snapshot format: [ID, Account, Name, Slots, DeletedMs].
	oldestTombstoneFields = 5
)

// Fields implements msgpack.Record.
func (t *Tombstone) Fields(f *msgpack.Fields) {
	// Encoding always writes tombstoneFields. When decoding, the number of fields shows the format.
	switch fields := f.Len(tombstoneFields, oldestTombstoneFields); fields {
	case tombstoneFields:
		f.Pointer(&t.Queue)
	case oldestTombstoneFields:
		t.Queue = new(Queue)
		f.Uint64(&t.Queue.ID)
		f.String(&t.Queue.Account, AccountBytesMax)
		f.String(&t.Queue.Name, NameBytesMax)
		f.List(&t.Queue.Slots, PartitionsMax, slotNumber)
	default:
		f.Fail(fmt.Errorf("tombstone has %d fields, %d expected", fields, tombstoneFields))
	}
	f.Int64(&t.DeletedMs)
}
