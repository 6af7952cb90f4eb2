package catalog

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"chasqui/node/msgpack"
)

// A migration moves a partition of a queue to another slot (a Raft group that stores partitions of many queues) while
// the queue is in use. The backend hosts copy the data (package backend/queue). The catalog decides when a migration
// begins, and whether it is completed or aborted.
//
// Only one partition of a queue migrates at a time. When a migration ends, the queue gets a new version, which is also
// stored in Queue.PlacementVersion. This one number is enough to tell a stale list of the queue's slots from the
// current list.
//
// If the queue is a log, its consumer groups (the queues that read it) migrate with it.

// MigrationsMax is the largest number of partitions that migrate at the same time.
const MigrationsMax = 64

// Migration describes a partition that moves from the slot From to the slot To. Records are immutable.
type Migration struct {
	// ID is the version of the catalog at which the migration began.
	ID uint64
	// QueueID, Account and Name identify the queue.
	QueueID       uint64
	Account, Name string
	Partition     uint16
	From, To      uint16
	// Reason tells operators in a few words why the partition moves.
	Reason string
	// Moved is used by KindEndMigration. It is true if the partition has arrived, and false to abort the migration.
	Moved bool
}

// reasonBytesMax bounds Reason.
const reasonBytesMax = 256

func (m *Migration) validate(kind Kind) error {
	switch {
	case kind == KindEndMigration && m.ID == 0:
		return fmt.Errorf("no migration has the number 0")
	case kind != KindEndMigration && (m.Name == "" || m.ID != 0):
		return fmt.Errorf("a migration begins with the name of a queue and without a number")
	case m.Partition >= PartitionsMax || m.To >= SlotNumbersMax || len(m.Reason) > reasonBytesMax:
		return fmt.Errorf("partition %d to slot %d, with a reason of %d bytes", m.Partition, m.To, len(m.Reason))
	}
	return nil
}

// beginMigration starts a migration. The caller sets the queue's names, Partition, To and Reason in wanted.
func (c *Catalog) beginMigration(wanted *Migration) *Result {
	q, ok := c.Queue(wanted.Account, wanted.Name)
	switch {
	case !ok:
		return &Result{Code: NoSuchQueue}
	case c.old.noMigrations:
		return rejected(NotReady, "partitions can migrate once all hosts run this version")
	case q.IsGroup():
		return rejected(BadCommand, "%s is a consumer group and follows its log, %s", q.Name, q.Attributes.Log)
	case !q.HasLeader(): // the queue uses leaderless replication
		return rejected(BadCommand, "%s has no leader, and stays in its slot", q.Name)
	case int(wanted.Partition) >= len(q.Slots) || !c.hasSlot(wanted.To):
		return rejected(BadCommand, "there is no partition %d of %s, or no slot %d", wanted.Partition, q.Name, wanted.To)
	case q.Slots[wanted.Partition] == wanted.To:
		return rejected(Conflict, "partition %d of %s is in slot %d already", wanted.Partition, q.Name, wanted.To)
	case c.migrations[q.ID] != nil:
		return rejected(Conflict, "partition %d of %s migrates already", c.migrations[q.ID].Partition, q.Name)
	case c.checkNotEvacuating(wanted.To) != nil:
		return c.checkNotEvacuating(wanted.To)
	case len(c.migrations) >= MigrationsMax:
		return rejected(LimitReached, "%d partitions migrate already, the limit", MigrationsMax)
	case q.IsLog() && c.hasDeletedGroup(q.ID):
		return rejected(Conflict, "a consumer group of %s was deleted and can still be restored", q.Name)
	}
	begun := *wanted
	begun.ID = c.nextVersion()
	begun.QueueID = q.ID
	begun.From = q.Slots[wanted.Partition]
	c.migrations[q.ID] = &begun
	return &Result{}
}

// hasDeletedGroup reports whether the slots may still store a deleted consumer group of the log with this ID. The slots
// keep a deleted group while it can be restored, and for KeepMargin longer. The log must not migrate during that time,
// because a restored group must be in the same slots as its log.
func (c *Catalog) hasDeletedGroup(logID uint64) (found bool) {
	c.tombstones.Ascend(func(t *Tombstone) bool {
		found = t.Queue.LogID == logID && c.nowMs < t.RestorableUntilMs()+KeepMargin.Milliseconds()
		return !found
	})
	return found
}

// endMigrationByID completes (done) or aborts the migration with this ID. It fails with Conflict if the migration has
// already ended.
func (c *Catalog) endMigrationByID(id uint64, done bool) *Result {
	for queueID, m := range c.migrations {
		if m.ID == id {
			c.endMigrationOfQueue(queueID, done)
			return &Result{}
		}
	}
	return &Result{Code: Conflict, Detail: fmt.Sprintf("migration %d has ended", id)}
}

// abortMigration aborts the migration of the queue with this ID, if there is one. The partition stays in its old slot.
func (c *Catalog) abortMigration(queueID uint64) {
	const done = false
	c.endMigrationOfQueue(queueID, done)
}

// endMigrationOfQueue completes (done) or aborts the migration of the queue with this ID, if there is one. In both
// cases the queue and its consumer groups get new records, whose versions tell all hosts where the partition is from
// now on.
func (c *Catalog) endMigrationOfQueue(queueID uint64, done bool) {
	m := c.migrations[queueID]
	if m == nil {
		return
	}
	delete(c.migrations, queueID)
	queueAndGroups := append([]string{m.Name}, c.consumerGroups[queueID]...) // only a log has consumer groups
	for _, name := range queueAndGroups {
		q, ok := c.Queue(m.Account, name)
		if !ok {
			panic(fmt.Sprintf("catalog: queue %s is not there, but partition %d of queue %d migrates", name, m.Partition,
				queueID))
		}
		next := *q
		next.Version = c.nextVersion()
		next.PlacementVersion = next.Version
		if done {
			c.addLoad(q.Slots, -1) // a slot's load is the number of its partitions
			next.Slots = slices.Clone(q.Slots)
			next.Slots[m.Partition] = m.To
			c.addLoad(next.Slots, 1)
		}
		c.putQueue(&next)
	}
}

// Migrations returns the migrations in progress, in the order in which they began.
func (c *Catalog) Migrations() []*Migration {
	return slices.SortedFunc(maps.Values(c.migrations), func(a, b *Migration) int { return cmp.Compare(a.ID, b.ID) })
}

// Migration returns the migration of the queue with this ID, or nil.
func (c *Catalog) Migration(queueID uint64) *Migration { return c.migrations[queueID] }

// QueueByID returns the record of the queue with this name and ID. For a deleted queue that can still be restored, it
// returns the last record, which has RestoreMs set. It returns nil if the queue is gone for good.
func (c *Catalog) QueueByID(account, name string, id uint64) *Queue {
	if q, ok := c.Queue(account, name); ok && q.ID == id {
		return q
	}
	if t := c.deletedWithID(account, name, id); t != nil && t.isRestorable(c.nowMs) {
		return t.Queue
	}
	return nil
}

// Fields implements msgpack.Record.
func (m *Migration) Fields(f *msgpack.Fields) {
	f.Begin(9)
	f.Uint64(&m.ID)
	f.Uint64(&m.QueueID)
	f.String(&m.Account, AccountBytesMax)
	f.String(&m.Name, NameBytesMax)
	partitionNumber(f, &m.Partition)
	slotNumber(f, &m.From)
	slotNumber(f, &m.To)
	f.String(&m.Reason, reasonBytesMax)
	f.Bool(&m.Moved)
}
