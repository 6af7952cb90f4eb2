package topics

import (
	"errors"
	"time"

	"chasqui/backend/queue"
	"chasqui/frontend/services/sns"
	"chasqui/metadata/catalog"
)

// A FIFO topic is a log, which normally drops a message once all subscriptions have read it. With an ArchivePolicy, the
// log keeps the message until it is as old as the policy says. So the archive is replicated, encrypted and backed up
// like any log. Subscriptions read it again with a ReplayPolicy (replay.go).

const (
	topicArchive = "ArchivePolicy"
	// topicArchiveStart is stored as the time at which the archive was turned on, and shown as archiveStart.
	topicArchiveStart = "BeginningArchiveTime"
	// archiveStartGrace is how long a BeginningArchiveTime stays valid as the start of a replay. Once an archive is as old
	// as its retention, that time moves with the clock, so it is outdated as soon as a client has read it.
	archiveStartGrace = 15 * time.Minute
)

var errHasArchive = &sns.Error{
	Code: sns.InvalidState,
	Message: "Invalid state: Cannot delete a topic with an ArchivePolicy. " +
		"Set the policy to {} first, which deletes the archived messages.",
}

// parseArchivePolicy is the topicAttribute.parse of topicArchive.
func parseArchivePolicy(value string, fifo bool, _ settings) (string, error) {
	retention, err := sns.ParseArchivePolicy(value)
	switch {
	case err != nil || retention == 0:
		return "", err
	case !fifo:
		return "", errors.New(topicArchive + ": only a FIFO topic can have an archive")
	}
	_, err = shortText(value, fifo, nil)
	return value, err
}

// archiveRetention returns how long the archive of a topic keeps messages, or 0 if it has none.
func (s settings) archiveRetention() time.Duration {
	retention, _ := sns.ParseArchivePolicy(s[topicArchive]) // a stored policy is valid
	return retention
}

// applyArchive notes in a topic's settings when its archive was turned on, and gives its log the archive's retention.
// It reports whether that changes the attribute RetentionPeriod.
func (s *Service) applyArchive(present settings, log *catalog.Attributes) (changed bool) {
	retention := present.archiveRetention()
	switch {
	case retention == 0:
		delete(present, topicArchiveStart)
	case present[topicArchiveStart] == "":
		present[topicArchiveStart] = sns.FormatTimestamp(s.host.QueueClock().Now())
	}
	before := log.RetentionPeriod
	log.RetentionPeriod = int(retention / time.Second)
	return log.RetentionPeriod != before
}

// archiveStart returns the earliest time from which a topic's messages can be replayed. The topic must have an archive.
func (t *topic) archiveStart(now time.Time) time.Time {
	turnedOn, _ := time.Parse(time.RFC3339, t.settings[topicArchiveStart]) // applyArchive has written it
	retentionMs := t.record.RetentionMs(t.record.Attributes.RetentionPeriod, queue.LogRetentionMsMax)
	return time.UnixMilli(max(turnedOn.UnixMilli(), now.UnixMilli()-retentionMs))
}
