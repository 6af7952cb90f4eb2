package partitions

import (
	"encoding/json"
	"strings"

	"chasqui/backend/queue"
	"chasqui/metadata/catalog"
)

// SettingsOf returns the settings that the partitions of a queue must know.
func SettingsOf(record *catalog.Queue) *queue.Settings {
	settings := &queue.Settings{
		Version:          record.Version,
		FIFO:             record.FIFO,
		RetentionMs:      record.RetentionMs(record.Attributes.MessageRetentionPeriod, queue.RetentionMsMax),
		DedupPerGroup:    record.DedupPerGroup,
		Delivery:         deliveryOf(record),
		Redrive:          RedriveOf(record),
		Account:          record.Account,
		Name:             record.Name,
		Partitions:       uint16(len(record.Slots)),
		PlacementVersion: record.PlacementVersion,
		AsOf:             record.AsOf,
		SplitFrom:        record.Grown,
		Flow:             flowOf(&record.Attributes),
		HasSource:        record.Attributes.SourceUrl != "" || record.SuspendedURLs.SourceUrl != "",
		BelongsToTopic:   catalog.BelongsToTopic(record.Name),
	}
	if record.FIFO && !settings.HasSource {
		settings.DelayMs = DelayMs(record)
	}
	if record.LogID != 0 {
		settings.Log = logOf(record)
	}
	if record.Restoring && record.HasLeader() && !record.FIFO && record.LogID == 0 {
		// Below feature.RestoredDelays, only this setting keeps a restored message from expiring before it is due.
		settings.Flow.MaxDelayMs = queue.LongDelayMsMax
	}
	return settings
}

// DelayMs returns the delay of messages that do not have their own.
func DelayMs(record *catalog.Queue) int64 {
	if record.FIFO && record.Attributes.SourceUrl != "" {
		return queue.SourceWaitMs
	}
	return int64(record.Attributes.DelaySeconds) * 1000
}

func logOf(record *catalog.Queue) queue.LogSettings {
	startMs, _ := catalog.ParseLogPosition(record.Attributes.Start) // the catalog has checked it
	log := queue.LogSettings{Queue: record.LogID, StartMs: startMs}
	if record.IsLog() {
		log.RetentionMs = record.RetentionMs(record.Attributes.LogSeconds(), queue.LogRetentionMsMax)
		if bytes := record.Attributes.LogBytes(); bytes > 0 {
			log.RetentionBytes = max(1, bytes/int64(len(record.Slots)))
		}
	}
	return log
}

func flowOf(a *catalog.Attributes) queue.Flow {
	flow := queue.Flow{Paused: a.Paused, GroupInFlightMax: uint32(a.GroupConcurrency),
		MaxDelayMs: int64(a.MaximumDelay) * 1000}
	if a.RetryDelay > 0 {
		flow.RetryMs, flow.RetryMaxMs = int64(a.RetryDelay)*1000, int64(max(a.RetryDelay, a.MaximumRetryDelay))*1000
	}
	if _, every, ok := catalog.ParseRate(a.ReceiveRate); ok {
		flow.IntervalUs = every.Microseconds()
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

// RedriveOf reads a queue's redrive policy. The frontend has checked the policy and written it in a fixed form. The
// dead-letter queue is in the same account and region, so its ARN differs from the queue's own ARN in the name only.
//
// A queue may be its own dead-letter queue, as in SQS. Its messages then stay where they are, and continue to be
// delivered and counted.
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
	return queue.Redrive{MaxReceives: policy.Count, Target: target, SourceARN: strings.TrimSuffix(policy.Target,
		target.Name) + record.Name}
}

// GroupPartition returns the partition of a message group, or of another key by which the queue chooses one.
func GroupPartition(record *catalog.Queue, group string) int {
	layout := queue.Layout{Partitions: uint16(len(record.Slots)), SplitFrom: record.Grown}
	return int(layout.Of(group))
}
