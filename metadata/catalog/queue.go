package catalog

import (
	"fmt"
	"maps"
	"slices"

	"chasqui/node/level/feature"
	"chasqui/node/msgpack"
)

// This file defines the catalog's record of a queue. A queue has one or more partitions, and each partition is stored
// in a slot (a Raft group of backend hosts). queues.go has the commands that create and change the records.

// Limits of one queue record.
const (
	// AccountBytesMax and NameBytesMax bound the two parts of a queue's key. SQS allows only 12 digits and 80 characters.
	// But topics and subscriptions are stored as queues too, and the name of a subscription's record contains a topic name
	// of up to 256 characters and an ID.
	AccountBytesMax = 64
	NameBytesMax    = 320
	queueNameMax    = 80
	// TagsMax is the largest number of tags of one queue. A key has at most 128 characters, and a value 256. In UTF-8
	// a character takes up to 4 bytes.
	TagsMax          = 50
	tagKeyBytesMax   = 128 * 4
	tagValueBytesMax = 256 * 4
)

// Queue is the record of one queue. Records are immutable. A *Queue may be read without a lock, and neither it nor
// the data that it refers to may be changed.
type Queue struct {
	// ID is unique, and is not reused after the queue is deleted.
	ID            uint64
	Account, Name string
	Attributes    Attributes
	Tags          map[string]string
	// CreatedMs and ModifiedMs are in milliseconds since 1970, by the time in the Raft log entries. Only a change of
	// attributes updates ModifiedMs.
	CreatedMs, ModifiedMs int64
	// Version grows with every change of the record, and never repeats in the whole catalog.
	Version uint64
	// FIFO is Attributes.FifoQueue.
	FIFO bool
	// DedupPerGroup is true if the queue deduplicates within each message group. DedupScopeFromMs is 0, or the time of
	// the latest change, before which the other scope applies. See queue_scope.go.
	DedupPerGroup    bool
	DedupScopeFromMs int64
	// Slots[i] is the slot of partition i. The list changes when a partition migrates to another slot, and when a
	// partition is added.
	Slots []uint16
	// ReceiptKey authenticates the queue's receipt handles. It is a secret and must never be logged.
	ReceiptKey [32]byte
	// PurgedMs is when the queue was last purged, or 0 if it never was.
	PurgedMs int64
	// RestoreMs is set only in the record of a deleted queue, whose Version is that of the deletion. It says for how long
	// after the deletion the queue can be restored.
	RestoreMs int64
	// LogID connects a log (a queue that keeps its messages after their deletion) with its consumer groups (queues that
	// read the log). It is the queue's own ID for a log, the log's ID for a consumer group, and otherwise 0.
	LogID uint64
	// PlacementVersion is the version at which the latest migration of one of the queue's partitions ended, or 0.
	PlacementVersion uint64
	// Grown has one element for each partition that was added after the queue's creation, so len(Slots) is
	// Attributes.Partitions + len(Grown). The element is the partition from which the new partition was split. It has no
	// meaning if the queue grows without splitting; see GrowsBySplitting.
	Grown []uint16
	// AsOf is set only in records that were read for a frontend. It is the catalog's version at the time of the read.
	// Backend hosts use it to reject a record that was read before a partition migrated away.
	AsOf uint64
	// ImportedMs is when the queue was imported from a backup, or 0. Restoring is true while the import still adds
	// messages. Clients cannot use the queue during that time.
	ImportedMs int64
	Restoring  bool
	// ImportDurationMs is added to the retention period of an imported queue. It is the time for which the queue was
	// Restoring. For a log, it also includes the age of the backup. It is reset when a client changes the retention.
	ImportDurationMs int64
	// SuspendedURLs holds the PushUrl and SourceUrl of an imported queue. They are inactive until they are set again, so
	// that a restored copy does not contact external servers by itself; see backup_import.go.
	SuspendedURLs ExternalURLs
	// SequenceBases is set only for an imported FIFO queue, and for the consumer groups of such a log. It has one element
	// more than Grown; see queue_sequence.go.
	SequenceBases []uint64
}

// queueTags has the fields that follow the positional values of a record.
var queueTags = msgpack.Tags[Queue]{
	1: msgpack.Tag(func(q *Queue) *int64 { return &q.DedupScopeFromMs }, (*msgpack.Fields).Int64).
		ShownFrom(feature.ScopeChanges),
}

// IsLog reports whether the queue is a log.
func (q *Queue) IsLog() bool { return q.LogID != 0 && q.LogID == q.ID }

// IsGroup reports whether the queue is a consumer group of a log.
func (q *Queue) IsGroup() bool { return q.LogID != 0 && q.LogID != q.ID }

// HasLeader reports whether the queue's messages are replicated by Raft. The other queues use leaderless replication.
func (q *Queue) HasLeader() bool { return !q.Attributes.leaderless() }

// Fields implements msgpack.Record.
func (q *Queue) Fields(f *msgpack.Fields) {
	hasPlacement := q.PlacementVersion != 0 || q.AsOf != 0 || len(q.Grown) > 0
	imported := q.ImportedMs != 0 || q.Restoring || q.SuspendedURLs != ExternalURLs{}
	withBases := len(q.SequenceBases) > 0
	optional := f.Begin(13,
		true,                                     // RestoreMs
		q.LogID != 0,                             // LogID
		hasPlacement, hasPlacement, hasPlacement, // PlacementVersion, AsOf, Grown
		imported, imported, imported, imported, // ImportedMs, Restoring, ImportDurationMs, SuspendedURLs
		withBases, f.HasTagged(queueTags, q))
	f.Uint64(&q.ID)
	f.String(&q.Account, AccountBytesMax)
	f.String(&q.Name, NameBytesMax)
	f.Record(&q.Attributes)
	stringMap(f, &q.Tags, TagsMax, tagKeyBytesMax, tagValueBytesMax)
	f.Int64(&q.CreatedMs)
	f.Int64(&q.ModifiedMs)
	f.Uint64(&q.Version)
	f.Bool(&q.FIFO)
	f.Bool(&q.DedupPerGroup)
	f.List(&q.Slots, PartitionsMax, slotNumber)
	f.Fixed(q.ReceiptKey[:])
	f.Int64(&q.PurgedMs)
	if optional > 0 {
		f.Int64(&q.RestoreMs)
	}
	if optional > 1 {
		f.Uint64(&q.LogID)
	}
	if optional > 2 {
		f.Uint64(&q.PlacementVersion)
		f.Uint64(&q.AsOf)
		f.List(&q.Grown, PartitionsMax, partitionNumber)
	}
	if optional > 5 { // the five optional fields above come first
		f.Int64(&q.ImportedMs)
		f.Bool(&q.Restoring)
		f.Int64(&q.ImportDurationMs)
		f.Record(&q.SuspendedURLs)
	}
	if optional > 9 {
		f.List(&q.SequenceBases, PartitionsMax, (*msgpack.Fields).Uint64)
	}
	if optional > 10 {
		f.Tagged(queueTags, q)
	}
}

// slotNumber encodes or decodes the number of a slot.
func slotNumber(f *msgpack.Fields, slot *uint16) { f.Number(slot, SlotNumbersMax-1) }

func partitionNumber(f *msgpack.Fields, partition *uint16) { f.Number(partition, PartitionsMax-1) }

// stringMap encodes or decodes a map of up to limit entries as a list: key, value, key, value, sorted by key.
func stringMap(f *msgpack.Fields, m *map[string]string, limit, keyBytesMax, valueBytesMax int) {
	keys := slices.Sorted(maps.Keys(*m))
	n := f.Len(2*len(keys), 2*limit)
	if n%2 != 0 {
		f.Fail(fmt.Errorf("names and texts are %d elements, an even number expected", n))
	}
	if f.Reads() {
		keys = make([]string, n/2) // placeholders, so that the loop runs once for each entry
		*m = nil
		if n > 0 {
			*m = make(map[string]string, n/2)
		}
	}
	for _, key := range keys {
		f.String(&key, keyBytesMax)
		value := (*m)[key]
		f.String(&value, valueBytesMax)
		if f.Reads() {
			(*m)[key] = value
		}
	}
}
