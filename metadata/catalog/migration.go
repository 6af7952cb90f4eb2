package catalog

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"chasqui/node/level/feature"
	"chasqui/node/msgpack"
)

// Partitions migrate between slots while they are used (backend/queue/migrate.go). The catalog decides when a migration
// begins and how it ends. Only one partition of a queue migrates at a time, so one version says for the whole record
// since when its places are what they are. Consumer groups follow their log.

// MigrationsMax is the largest number of partitions that migrate at the same time.
const MigrationsMax = 64

// Migration is a partition that goes to another slot. Records are immutable.
type Migration struct {
	// ID is the version of the catalog at which the migration began.
	ID uint64
	// QueueID, Account and Name identify the queue.
	QueueID       uint64
	Account, Name string
	Partition     uint16
	From, To      uint16
	// Reason says in a few words why it goes there.
	Reason string
	// Done says that the partition has arrived (KindEndMigration). Otherwise it stays where it was.
	Done bool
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

// refused returns the result of a command that the catalog does not execute, with the reason.
func refused(code Code, format string, args ...any) *Result {
	return &Result{Code: code, Detail: fmt.Sprintf(format, args...)}
}

// beginMigration lets a partition go to another slot.
func (c *Catalog) beginMigration(wanted *Migration) *Result {
	q, ok := c.Queue(wanted.Account, wanted.Name)
	switch {
	case !ok:
		return &Result{Code: NoSuchQueue}
	case c.Level < feature.Migration:
		return refused(NotReady, "partitions can migrate once all hosts run this version")
	case q.IsGroup():
		return refused(BadCommand, "%s is a consumer group and follows its log, %s", q.Name, q.Attributes.Log)
	case !q.HasLeader():
		return refused(BadCommand, "%s has no leader, and stays in its slot", q.Name)
	case int(wanted.Partition) >= len(q.Slots) || !c.hasSlot(wanted.To):
		return refused(BadCommand, "there is no partition %d of %s, or no slot %d", wanted.Partition, q.Name, wanted.To)
	case q.Slots[wanted.Partition] == wanted.To:
		return refused(Conflict, "partition %d of %s is in slot %d already", wanted.Partition, q.Name, wanted.To)
	case c.migrations[q.ID] != nil:
		return refused(Conflict, "partition %d of %s migrates already", c.migrations[q.ID].Partition, q.Name)
	case c.refusesPartition(wanted.To) != nil:
		return c.refusesPartition(wanted.To)
	case len(c.migrations) >= MigrationsMax:
		return refused(LimitReached, "%d partitions migrate already, the limit", MigrationsMax)
	case q.IsLog() && c.hasDeletedGroup(q.ID):
		return refused(Conflict, "a consumer group of %s was deleted and can still be restored", q.Name)
	}
	begun := *wanted
	begun.ID, begun.QueueID, begun.From = c.nextVersion(), q.ID, q.Slots[wanted.Partition]
	c.migrations[q.ID] = &begun
	return &Result{}
}

// growQueue gives a queue another partition. A plain standard queue gets it in the slot that the command names. Other
// queues have the named partition split, in its slot, and the new one may migrate afterwards.
func (c *Catalog) growQueue(wanted *Migration) *Result {
	q, ok := c.Queue(wanted.Account, wanted.Name)
	switch {
	case !ok:
		return &Result{Code: NoSuchQueue}
	case c.Level < feature.Migration:
		return refused(NotReady, "queues can get more partitions once all hosts run this version")
	case int(wanted.Partition) >= len(q.Slots) || (c.Level < feature.Cells || !q.GrowsBySplitting()) &&
		!c.hasSlot(wanted.To):
		return refused(BadCommand, "there is no partition %d of %s, or no slot %d", wanted.Partition, q.Name, wanted.To)
	case !q.mayHaveMore():
		return refused(BadCommand, "%s keeps its %d partitions: it has as many as a queue can have, is a log or a consumer "+
			"group, has no leader, has %s, or deduplicates over all message groups", q.Name, len(q.Slots),
			strings.Join(q.Attributes.singlePartitionAttributes(true), " or "))
	case c.migrations[q.ID] != nil:
		return refused(Conflict, "partition %d of %s migrates", c.migrations[q.ID].Partition, q.Name)
	case c.Level >= feature.SourceOptions && !q.CanGrow():
		return refused(BadCommand, "%s keeps its partitions while it has a source, because it delivers exactly once", q.Name)
	}
	next, slot := *q, wanted.To
	if q.GrowsBySplitting() {
		slot = q.Slots[wanted.Partition]
	} else if refusal := c.refusesPartition(slot); refusal != nil {
		return refusal
	}
	next.Version = c.nextVersion()
	next.Slots, next.Grown = append(slices.Clone(q.Slots), slot), append(slices.Clone(q.Grown), wanted.Partition)
	c.addLoad([]uint16{slot}, 1)
	c.putQueue(&next)
	return &Result{Queue: &next}
}

// CanGrow reports whether the queue can get more partitions. Logs cannot, nor queues without a leader, or that
// deduplicate over all message groups, or limit what all consumers get together, or deliver exactly once and have a
// source.
func (q *Queue) CanGrow() bool { return q.mayHaveMore() && !q.Attributes.fetchesOnce() }

// mayHaveMore is the rule of CanGrow below feature.SourceOptions.
func (q *Queue) mayHaveMore() bool {
	return q.LogID == 0 && q.HasLeader() && len(q.Attributes.singlePartitionAttributes(false)) == 0 &&
		(!q.FIFO || q.DedupPerGroup) &&
		len(q.Slots) < PartitionsMax && !q.Restoring && q.SuspendedURLs.SourceUrl == ""
}

// GrowsBySplitting reports whether a new partition of the queue has to be split from another one, because the queue
// chooses partitions by a hash.
func (q *Queue) GrowsBySplitting() bool { return q.FIFO || q.Attributes.Delivery == DeliverExactlyOnce }

// hasDeletedGroup reports whether slots may still have partitions of a deleted group of the log. The log does not leave
// them.
func (c *Catalog) hasDeletedGroup(log uint64) (found bool) {
	c.tombstones.Ascend(func(t *Tombstone) bool {
		found = t.Queue.LogID == log && c.nowMs < t.RestorableUntilMs()+KeepMargin.Milliseconds()
		return !found
	})
	return found
}

// endMigration ends a migration, unless it has ended before.
func (c *Catalog) endMigration(id uint64, done bool) *Result {
	for queue, m := range c.migrations {
		if m.ID == id {
			c.finishMigration(queue, done)
			return &Result{}
		}
	}
	return &Result{Code: Conflict, Detail: fmt.Sprintf("migration %d has ended", id)}
}

// finishMigration ends the migration of a queue, if there is one. New versions of the records tell all hosts where the
// partition is from now on, also if it stays where it was.
func (c *Catalog) finishMigration(queue uint64, done bool) {
	m := c.migrations[queue]
	if m == nil {
		return
	}
	delete(c.migrations, queue)
	for _, name := range append([]string{m.Name}, c.groups[queue]...) {
		q, ok := c.Queue(m.Account, name)
		if !ok {
			panic(fmt.Sprintf("catalog: queue %s is not there, but partition %d of queue %d migrates", name, m.Partition, queue))
		}
		next := *q
		next.Version = c.nextVersion()
		next.PlacementVersion = next.Version
		if done {
			c.addLoad(q.Slots, -1)
			next.Slots = slices.Clone(q.Slots)
			next.Slots[m.Partition] = m.To
			c.addLoad(next.Slots, 1)
		}
		c.putQueue(&next)
	}
}

// Migrations returns the migrations under way in the order in which they began.
func (c *Catalog) Migrations() []*Migration {
	all := make([]*Migration, 0, len(c.migrations))
	for _, m := range c.migrations {
		all = append(all, m)
	}
	slices.SortFunc(all, func(a, b *Migration) int { return cmp.Compare(a.ID, b.ID) })
	return all
}

// Migration returns the migration of a queue, or nil.
func (c *Catalog) Migration(queue uint64) *Migration { return c.migrations[queue] }

// QueueByID returns the record of a queue by its id, also if it is deleted and can be restored: then the record has
// RestoreMs. It returns nil if the queue never comes back.
func (c *Catalog) QueueByID(account, name string, id uint64) *Queue {
	if q, ok := c.Queue(account, name); ok && q.ID == id {
		return q
	}
	if t := c.deletedWithID(account, name, id); t != nil && c.nowMs < t.RestorableUntilMs() {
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
	msgpack.Number(f, &m.Partition, PartitionsMax-1)
	slotNumber(f, &m.From)
	slotNumber(f, &m.To)
	f.String(&m.Reason, reasonBytesMax)
	f.Bool(&m.Done)
}
