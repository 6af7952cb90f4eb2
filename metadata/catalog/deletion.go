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

// A deleted queue leaves a tombstone with its record. As long as the queue can be restored, RestoreQueue brings the
// record back with a new version. The queue's partitions keep their data for that time and an hour more (KeepMargin).
// During the cool-down the tombstone also prevents that the name is used again.

// KeepMargin is how much longer partitions keep their data after the time to restore their queue has ended. The time
// of the catalog and of each slot comes from their own leaders' clocks. As long as these differ by less than
// KeepMargin, a restored queue has its messages.
const KeepMargin = time.Hour

// Deletion says how a queue is deleted, or which deletion is undone.
type Deletion struct {
	// Force deletes a queue that is protected (DeleteQueue).
	Force bool
	// RestoreMs is how long the queue can be restored, 0 to RestoreMax. 0 means never (DeleteQueue).
	RestoreMs int64
	// QueueID is the id of the queue to restore, if several had the same name. 0 means the one deleted last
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

// Tombstone remembers a deleted queue for TombstoneKeep, or as long as the queue can be restored if that is longer.
type Tombstone struct {
	// Queue is the last record, with the version of the deletion and the time to restore the queue. If it comes from
	// version 1 of the snapshot format, it has only id, account, name and slots, and the queue cannot be restored.
	Queue *Queue
	// DeletedMs is the replicated time of the deletion.
	DeletedMs int64
}

// forgetMs returns when the tombstone is forgotten.
func (t *Tombstone) forgetMs() int64 {
	return t.DeletedMs + max(t.Queue.RestoreMs, TombstoneKeep.Milliseconds())
}

// RestorableUntilMs returns when the time to restore the queue ends.
func (t *Tombstone) RestorableUntilMs() int64 { return t.DeletedMs + t.Queue.RestoreMs }

func tombstoneBefore(a, b *Tombstone) bool {
	return cmp.Or(cmp.Compare(a.forgetMs(), b.forgetMs()), cmp.Compare(a.Queue.Version, b.Queue.Version),
		cmp.Compare(a.Queue.ID, b.Queue.ID)) < 0
}

// deletedBefore orders tombstones by account and name, and those of one name by age.
func deletedBefore(a, b *Tombstone) bool {
	return cmp.Or(strings.Compare(a.Queue.Account, b.Queue.Account), strings.Compare(a.Queue.Name, b.Queue.Name),
		cmp.Compare(a.Queue.Version, b.Queue.Version), cmp.Compare(a.Queue.ID, b.Queue.ID)) < 0
}

// deleteQueue removes a queue and leaves a tombstone. The result has the last record with the version of the deletion,
// which is higher than every version that any host knows. With it the caller can close or drop the queue's partitions.
func (c *Catalog) deleteQueue(command *Command) *Result {
	q, ok := c.Queue(command.Account, command.Name)
	if !ok {
		return &Result{Code: NoSuchQueue}
	}
	if q.Attributes.DeletionProtection && !command.Deletion.Force {
		return &Result{Code: Protected}
	}
	if groups := len(c.groups[q.ID]); groups > 0 {
		return &Result{Code: InUse, Detail: fmt.Sprintf("%d consumer groups (ChasquiLog) read this log. Delete them first.",
			groups)}
	}
	if refusal := c.checkNoSubscriptions(q); refusal != nil {
		return refusal
	}
	c.finishMigration(q.ID, false) // what can be restored stays where it is
	if q.IsGroup() {
		c.finishMigration(q.LogID, false)
	}
	q, _ = c.Queue(command.Account, command.Name)
	c.queues.Delete(q)
	c.pushed.Delete(q)
	c.updateCounts(q, -1)
	last := *q
	last.Version, last.RestoreMs = c.nextVersion(), command.Deletion.RestoreMs
	c.addTombstone(&Tombstone{Queue: &last, DeletedMs: c.nowMs})
	c.bumpTopicVersion(&last)
	return &Result{Queue: &last}
}

// restoreQueue restores a deleted queue with its id, attributes, tags, slots and receipt key.
func (c *Catalog) restoreQueue(command *Command) *Result {
	if q, ok := c.Queue(command.Account, command.Name); ok {
		return &Result{Code: QueueExists, Detail: fmt.Sprintf("queue %d has the name", q.ID)}
	}
	t := c.lastDeleted(command.Account, command.Name)
	if id := command.Deletion.QueueID; id != 0 {
		t = c.deletedWithID(command.Account, command.Name, id)
	}
	switch {
	case t == nil:
		return &Result{Code: NotRestorable, Detail: "no deleted queue of this name, or not with this id, is remembered"}
	case c.nowMs >= t.RestorableUntilMs():
		return &Result{Code: NotRestorable, Detail: fmt.Sprintf("queue %d was deleted at %s and could be restored for %s",
			t.Queue.ID, time.UnixMilli(t.DeletedMs).UTC().Format(time.RFC3339), time.Duration(t.Queue.RestoreMs)*
				time.Millisecond)}
	case c.queues.Len() >= QueuesMax:
		return &Result{Code: LimitReached, Detail: fmt.Sprintf("the catalog holds %d queues, its limit", QueuesMax)}
	case slices.ContainsFunc(t.Queue.Slots, func(slot uint16) bool { return c.cellOf(slot).State == CellRemoved }):
		return refused(NotRestorable, "messages of queue %d were in a cell that was removed", t.Queue.ID)
	}
	if t.Queue.IsGroup() {
		if log, ok := c.Queue(t.Queue.Account, t.Queue.Attributes.Log); !ok || log.ID != t.Queue.LogID {
			return &Result{Code: NotRestorable,
				Detail: fmt.Sprintf("it is a consumer group of the log %s (queue %d), which must be restored first",
					t.Queue.Attributes.Log, t.Queue.LogID)}
		}
		if len(c.groups[t.Queue.LogID]) >= GroupsMax {
			return &Result{Code: LimitReached, Detail: fmt.Sprintf("the log has %d consumer groups, its limit", GroupsMax)}
		}
	}
	c.dropTombstone(t)
	q := *t.Queue
	if q.IsGroup() {
		c.finishMigration(q.LogID, false)
		log, _ := c.Queue(q.Account, q.Attributes.Log)
		q.PlacementVersion = log.PlacementVersion
	}
	q.Version, q.RestoreMs = c.nextVersion(), 0
	c.putQueue(&q)
	c.updateCounts(&q, 1)
	return &Result{Queue: &q}
}

// lastDeleted returns the tombstone of the latest deleted queue with this name, or nil.
func (c *Catalog) lastDeleted(account, name string) (last *Tombstone) {
	end := &Tombstone{Queue: &Queue{Account: account, Name: name, ID: math.MaxUint64, Version: math.MaxUint64}}
	c.deleted.DescendLessOrEqual(end, func(t *Tombstone) bool {
		if t.Queue.Account == account && t.Queue.Name == name {
			last = t
		}
		return false
	})
	return last
}

// deletedWithID returns the tombstone of the queue with this name and id, or nil.
func (c *Catalog) deletedWithID(account, name string, id uint64) (found *Tombstone) {
	c.deleted.AscendGreaterOrEqual(&Tombstone{Queue: &Queue{Account: account, Name: name}}, func(t *Tombstone) bool {
		if t.Queue.Account != account || t.Queue.Name != name {
			return false
		}
		if t.Queue.ID == id {
			found = t
		}
		return found == nil
	})
	return found
}

// Restorable returns up to limit deleted queues of an account that can be restored and whose names begin with prefix.
// They are ordered by name, and those of one name by age, the oldest first.
func (c *Catalog) Restorable(account, prefix string, limit int) []*Tombstone {
	var all []*Tombstone
	c.deleted.AscendGreaterOrEqual(&Tombstone{Queue: &Queue{Account: account, Name: prefix}}, func(t *Tombstone) bool {
		if t.Queue.Account != account || !strings.HasPrefix(t.Queue.Name, prefix) || len(all) == limit {
			return false
		}
		if c.nowMs < t.RestorableUntilMs() {
			all = append(all, t)
		}
		return true
	})
	return all
}

func (c *Catalog) addTombstone(t *Tombstone) {
	c.tombstones.ReplaceOrInsert(t)
	c.deleted.ReplaceOrInsert(t)
}

func (c *Catalog) dropTombstone(t *Tombstone) {
	c.tombstones.Delete(t)
	c.deleted.Delete(t)
}

// forgetTombstones drops tombstones whose time is over. If there are still too many, it drops those that would be
// forgotten next.
func (c *Catalog) forgetTombstones() {
	for {
		next, ok := c.tombstones.Min()
		if !ok || (c.nowMs < next.forgetMs() && c.tombstones.Len() <= TombstonesMax) {
			return
		}
		c.dropTombstone(next)
	}
}

const (
	tombstoneFields = 2
	// oldestTombstoneFields is for records of version 1: [id, account, name, slots, deleted ms].
	oldestTombstoneFields = 5
)

// Fields implements msgpack.Record.
func (t *Tombstone) Fields(f *msgpack.Fields) {
	switch fields := f.Len(tombstoneFields, oldestTombstoneFields); fields {
	case tombstoneFields:
		msgpack.Pointer(f, &t.Queue)
	case oldestTombstoneFields:
		t.Queue = new(Queue)
		f.Uint64(&t.Queue.ID)
		f.String(&t.Queue.Account, AccountBytesMax)
		f.String(&t.Queue.Name, NameBytesMax)
		msgpack.List(f, &t.Queue.Slots, PartitionsMax, slotNumber)
	default:
		f.Fail(fmt.Errorf("tombstone has %d fields, %d expected", fields, tombstoneFields))
	}
	f.Int64(&t.DeletedMs)
}
