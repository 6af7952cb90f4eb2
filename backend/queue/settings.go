package queue

import (
	"fmt"

	"chasqui/node/msgpack"
)

// This file defines the settings of a partition. A new field needs a row in settingsTags, and its range in check.

// Settings are the attributes of a queue that its partitions need. They are a copy of the queue's record in the catalog
// (the replicated table of all queues). Other attributes, such as the default delay and the visibility timeout, are not
// stored in the partition: the frontend puts them into each command.
type Settings struct {
	// Version is the version of the queue's record. It is at least 1, and grows with every change of the queue.
	Version uint64
	// FIFO is true if messages are delivered in strict order within each message group. Otherwise the order is best
	// effort. It never changes for a queue.
	FIFO bool
	// DedupPerGroup limits the scope of a deduplication ID to its message group (SQS: DeduplicationScope messageGroup).
	DedupPerGroup bool
	// HasSource is true if frontends import messages from a queue in another system; see source.go and source_wait.go.
	HasSource bool
	// BelongsToTopic is true for the internal queue of an SNS topic or subscription. It never changes. It has two effects:
	// the message log of a topic keeps only messages that a subscription has not read yet (log.go), and receives and
	// deletes are rejected while a backup captures the slots (backup_pause.go).
	BelongsToTopic bool
	// KeepFailuresOnly limits KeepDeletedMs to the deletes that have Command.Failed. It needs feature.KeptFailures.
	KeepFailuresOnly bool
	// Delivery is the delivery guarantee (delivery.go). It never changes for a queue.
	Delivery Delivery
	// Partitions is the queue's number of partitions, which only grows. It determines which partition stores a message
	// group or deduplication ID; see Layout.
	Partitions uint16
	// RetentionMs is how long after its send a message is kept, 1 to RetentionMsMax.
	RetentionMs int64
	// Redrive says when messages move to the dead-letter queue.
	Redrive Redrive
	// DelayMs is the delay of a FIFO queue, 0 to DelayMsMax. A change also applies to messages that are already delayed.
	// On a standard queue DelayMs is 0, because each message keeps the delay that it was sent with. It is also 0 while
	// HasSource is true: Fetch.DelayMs then carries the delay.
	DelayMs int64
	// Account and Name identify the queue for statistics and billing, and never change. Older releases sent neither these
	// fields nor Partitions; see fromOlderRelease.
	Account, Name string
	// Log is set if the partition reads a message log, which keeps messages like a Kafka topic (log.go). Of its fields,
	// only the retention and the archive of a topic ever change.
	Log LogSettings
	// PlacementVersion is the catalog version at which the queue's partitions were last assigned to slots. It is 0 if the
	// assignment has never changed. See migrate.go.
	PlacementVersion uint64
	// AsOf is the version that the catalog had when these settings were read from it, or 0 if that equals Version.
	AsOf uint64
	// SplitFrom has one element for each partition that was added to the queue. The element is the number of the partition
	// from which the new one was split (split.go). A queue that does not deduplicate adds partitions without splitting
	// any. For such a queue, only the length of SplitFrom matters.
	SplitFrom []uint16
	// Flow has the settings for flow control; see flow.go.
	Flow Flow
	// KeepDeletedMs is how long deleted messages are kept (kept.go), 0 to KeepDeletedMsMax.
	KeepDeletedMs int64
	// DedupScopeFromMs is 0, or the time at which DedupPerGroup takes effect. Before it, the other scope applies.
	DedupScopeFromMs int64
}

var settingsTags = msgpack.Tags[Settings]{
	1: msgpack.Tag(func(s *Settings) *bool { return &s.KeepFailuresOnly }, (*msgpack.Fields).Bool),
	2: msgpack.Tag(func(s *Settings) *int64 { return &s.DedupScopeFromMs }, (*msgpack.Fields).Int64),
}

// fromOlderRelease reports whether the settings come from a release that did not send Account, Name and Partitions.
func (s *Settings) fromOlderRelease() bool { return s.Name == "" }

func (s *Settings) check() error {
	if s.Version == 0 {
		return fmt.Errorf("settings version 0, want at least 1")
	}
	if s.Delivery > deliveryMax {
		return fmt.Errorf("%v, want at most %d", s.Delivery, deliveryMax)
	}
	if err := s.Redrive.check(); err != nil {
		return err
	}
	if len(s.Account) > NameBytesMax || len(s.Name) > NameBytesMax {
		return fmt.Errorf("account and name of %d and %d bytes, at most %d", len(s.Account), len(s.Name), NameBytesMax)
	}
	if s.DelayMs != 0 && !s.FIFO {
		return fmt.Errorf("delay of %d ms in the settings of a standard queue", s.DelayMs)
	}
	// A partition that was added after the queue's creation is a child: it was split from a parent partition. The children
	// have the highest partition numbers, and SplitFrom lists their parents in that order. A parent must have a lower
	// number than its child.
	for i, parent := range s.SplitFrom {
		child := int(s.Partitions) - len(s.SplitFrom) + i
		if child < 1 || int(parent) >= child {
			return fmt.Errorf("partition %d was split from %d, and the queue has %d partitions", child, parent, s.Partitions)
		}
	}
	if err := s.Flow.check(s); err != nil {
		return err
	}
	if err := checkRange("delay", s.DelayMs, 0, DelayMsMax); err != nil {
		return err
	}
	if err := checkRange("time to keep deleted messages", s.KeepDeletedMs, 0, KeepDeletedMsMax); err != nil {
		return err
	}
	if err := s.checkEncodable(); err != nil {
		return err
	}
	return checkRange("retention", s.RetentionMs, 1, RetentionMsMax)
}

func (r *Redrive) check() error {
	switch {
	case r.MaxReceives == 0 && *r != Redrive{}:
		return fmt.Errorf("redrive to %s after 0 receives", r.Target.Name)
	case r.MaxReceives > RedriveReceivesMax:
		return fmt.Errorf("redrive after %d receives, at most %d", r.MaxReceives, RedriveReceivesMax)
	case len(r.Target.Account) > NameBytesMax || len(r.Target.Name) > NameBytesMax || len(r.SourceARN) > NameBytesMax:
		return fmt.Errorf("redrive with names of %d, %d and %d bytes, at most %d",
			len(r.Target.Account), len(r.Target.Name), len(r.SourceARN), NameBytesMax)
	}
	return nil
}
