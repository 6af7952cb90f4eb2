package partitions

import (
	"encoding/json"
	"strings"

	"chasqui/backend/queue"
	"chasqui/metadata/catalog"
)

// The catalog stores a queue's attributes in the form of the SQS API. A partition's state machine needs them as
// queue.Settings, with parsed values and times in milliseconds. This file converts the former to the latter.

// SettingsOf returns the settings that the partitions of a queue must know.
func SettingsOf(record *catalog.Queue) *queue.Settings {
	// A source is a remote queue from which this queue imports messages. After a restore from a backup, its URL is kept
	// in SuspendedURLs until an operator activates it again.
	hasSource := record.Attributes.SourceUrl != "" || record.SuspendedURLs.SourceUrl != ""

	settings := &queue.Settings{
		Version:          record.Version,
		FIFO:             record.FIFO,
		RetentionMs:      record.RetentionMs(record.Attributes.MessageRetentionPeriod, queue.RetentionMsMax),
		DedupPerGroup:    record.DedupPerGroup,
		DedupScopeFromMs: record.DedupScopeFromMs,
		Delivery:         deliveryOf(record),
		Redrive:          RedriveOf(record),
		Account:          record.Account,
		Name:             record.Name,
		Partitions:       uint16(len(record.Slots)),
		PlacementVersion: record.PlacementVersion,
		AsOf:             record.AsOf,
		SplitFrom:        record.Grown,
		Flow:             flowOf(&record.Attributes),
		KeepDeletedMs:    int64(record.Attributes.KeepDeleted) * 1000,
		HasSource:        hasSource,
		BelongsToTopic:   catalog.BelongsToTopic(record.Name),
	}
	// A subscription keeps its failed deliveries, but not the messages that it has delivered.
	settings.KeepFailuresOnly = settings.BelongsToTopic && settings.KeepDeletedMs > 0
	// Usually each command carries the delay of its messages. On a FIFO queue without a source, a change of the delay also
	// applies to the messages that are already waiting. So these partitions need the delay as a setting.
	if record.FIFO && !hasSource {
		settings.DelayMs = DelayMs(record)
	}
	if record.LogID != 0 { // the queue is a log, or a consumer group that reads one
		settings.Log = logOf(record)
	}
	supportsLongDelays := record.HasLeader() && !record.FIFO && record.LogID == 0
	if record.Restoring && supportsLongDelays {
		// A message from a backup may have a long delay, so the queue allows the longest delays during the restore.
		settings.Flow.MaxDelayMs = queue.LongDelayMsMax
	}
	return settings
}

// DelayMs returns the delay of messages that do not have their own. A FIFO queue that imports from a source (a remote
// queue) holds new messages back, so that they do not overtake older messages that are still in the source.
func DelayMs(record *catalog.Queue) int64 {
	if record.FIFO && record.Attributes.SourceUrl != "" {
		return queue.SourceWaitMs
	}
	return int64(record.Attributes.DelaySeconds) * 1000
}

// logOf returns the settings of a log, or of one of its consumer groups.
func logOf(record *catalog.Queue) queue.LogSettings {
	startMs, _ := catalog.ParseLogPosition(record.Attributes.Start) // the catalog has checked it
	log := queue.LogSettings{Queue: record.LogID, StartMs: startMs}
	if record.IsLog() {
		log.RetentionMs = record.RetentionMs(record.Attributes.LogSeconds(), queue.LogRetentionMsMax)
		if bytes := record.Attributes.LogBytes(); bytes > 0 {
			log.RetentionBytes = max(1, bytes/int64(len(record.Slots))) // each partition's part; 0 would be no limit
		}
	}
	if hasArchive := catalog.BelongsToTopic(record.Name) && record.Attributes.RetentionPeriod != 0; hasArchive {
		// However short the archive is, a message waits for a slow subscriber as long as it would without one.
		waitMs := record.RetentionMs(record.Attributes.MessageRetentionPeriod, queue.LogRetentionMsMax)
		log.SetArchive(log.RetentionMs)
		log.RetentionMs = max(log.RetentionMs, waitMs)
	}
	return log
}

// flowOf returns the settings that control the pace of deliveries: pause, concurrency, delays, backoff and rate.
func flowOf(a *catalog.Attributes) queue.Flow {
	flow := queue.Flow{Paused: a.Paused, GroupInFlightMax: uint32(a.GroupConcurrency),
		MaxDelayMs: int64(a.MaximumDelay) * 1000}
	if a.RetryDelay > 0 {
		flow.RetryMs = int64(a.RetryDelay) * 1000
		flow.RetryMaxMs = int64(max(a.RetryDelay, a.MaximumRetryDelay)) * 1000
	}
	if _, interval, ok := catalog.ParseRate(a.ReceiveRate); ok {
		flow.IntervalUs = interval.Microseconds()
	}
	return flow
}

func deliveryOf(record *catalog.Queue) queue.Delivery {
	switch record.Attributes.Delivery {
	case catalog.DeliverAtMostOnce:
		return queue.AtMostOnce
	case catalog.DeliverExactlyOnce:
		return queue.ExactlyOnce
	default:
		return queue.AtLeastOnce
	}
}

// RedriveOf parses a queue's redrive policy, which the frontend has already validated. It returns the zero Redrive if
// there is no policy.
//
// It also does so if the queue is its own dead-letter queue, which SQS allows. The messages then stay where they are,
// and continue to be delivered and counted.
func RedriveOf(record *catalog.Queue) queue.Redrive {
	var policy struct {
		Target string `json:"deadLetterTargetArn"`
		Count  uint32 `json:"maxReceiveCount"`
	}
	if record.Attributes.RedrivePolicy == "" || json.Unmarshal([]byte(record.Attributes.RedrivePolicy), &policy) != nil {
		return queue.Redrive{}
	}
	target, ok := queue.ParseARN(policy.Target)
	if !ok || policy.Count == 0 || target == (queue.Target{Account: record.Account, Name: record.Name}) {
		return queue.Redrive{}
	}
	// The dead-letter queue is in the same account and region, so the two ARNs differ only in the name at their end.
	ownARN := strings.TrimSuffix(policy.Target, target.Name) + record.Name
	return queue.Redrive{MaxReceives: policy.Count, Target: target, SourceARN: ownARN}
}

// initialPartitions returns how many partitions a queue had at its creation. Those that were added since have the
// higher numbers, and one element each in record.Grown.
func initialPartitions(record *catalog.Queue) int { return len(record.Slots) - len(record.Grown) }

// GroupPartition returns the partition that a key hashes to. The key is a message group, a deduplication ID or the ID
// of a receive attempt.
func GroupPartition(record *catalog.Queue, group string) int {
	layout := queue.Layout{Partitions: uint16(len(record.Slots)), SplitFrom: record.Grown}
	return int(layout.Of(group))
}
