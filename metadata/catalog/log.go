package catalog

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"time"
)

// This file has the catalog's rules for log queues, which are unrelated to the Raft log. Like a Kafka topic, a log
// keeps its messages after they were deleted (package backend/queue). A consumer group is a queue that reads a log from
// its own position. It has the same type (FIFO or standard), number of partitions and slots as its log, so each of its
// partitions is in the same Raft group as the partition that it reads.

// Values of Retention. Package backend/queue says what they mean.
const (
	RetainQueue = "queue"
	RetainLog   = "log"
)

// The attributes Start and Seek hold a position in a log, which is a time or one of these values.
const (
	PositionEarliest = "earliest"
	PositionLatest   = "latest"
)

const (
	// consumerGroupRetentionSeconds is the default MessageRetentionPeriod of a consumer group. It is long, because it also
	// applies to messages that the group has already taken from the log. If its consumers stop for a while, these messages
	// must not expire.
	consumerGroupRetentionSeconds = 14 * 24 * 60 * 60
	// GroupsMax is the largest number of consumer groups of one log.
	GroupsMax = 64
)

// ParseLogPosition converts a position in a log to a time in milliseconds since 1970. PositionEarliest gives 0.
// PositionLatest and "" give math.MaxInt64, which means the next message to arrive. Any other position must be a time
// in the format of RFC 3339.
func ParseLogPosition(text string) (ms int64, err error) {
	switch text {
	case PositionEarliest:
		return 0, nil
	case PositionLatest, "":
		return math.MaxInt64, nil
	}
	at, err := time.Parse(time.RFC3339, text)
	if err != nil || at.UnixMilli() < 0 {
		return 0, fmt.Errorf("%q is neither %s nor %s nor a time such as 2026-01-31T12:00:00Z", text,
			PositionEarliest, PositionLatest)
	}
	return at.UnixMilli(), nil
}

// LogSeconds returns how long a log keeps its messages.
func (a *Attributes) LogSeconds() int {
	return cmp.Or(a.RetentionPeriod, a.MessageRetentionPeriod)
}

// LogBytes returns roughly how many bytes of messages a log keeps, or 0 if there is no limit.
func (a *Attributes) LogBytes() int64 {
	bytes, _ := strconv.ParseInt(a.RetentionBytes, 10, 64) // the frontend has checked it
	return bytes
}

// checkLog checks the attributes of logs and consumer groups. It returns the name of an invalid attribute and the
// reason, or two empty strings.
func (a *Attributes) checkLog() (name, reason string) {
	_, startErr := ParseLogPosition(a.Start)
	_, seekErr := ParseLogPosition(a.Seek)
	isLog := a.Retention == RetainLog
	switch {
	case !isLog && a.Retention != RetainQueue:
		return "Retention", fmt.Sprintf("must be %s or %s", RetainQueue, RetainLog)
	case isLog && a.isConsumerGroup():
		return "Log", "a log cannot be a consumer group of another one"
	case !isLog && a.RetentionPeriod != 0:
		return "RetentionPeriod", "only a log (ChasquiRetention) has it"
	case !isLog && a.RetentionBytes != "":
		return "RetentionBytes", "only a log (ChasquiRetention) has it"
	case !a.isConsumerGroup() && a.Start != "":
		return "Start", "only a consumer group (ChasquiLog) has it"
	case !a.isLogOrGroup() && a.Seek != "":
		return "Seek", "only a log and its consumer groups have a place to go to"
	case startErr != nil:
		return "Start", startErr.Error()
	case seekErr != nil:
		return "Seek", seekErr.Error()
	}
	return "", ""
}

// prepareConsumerGroup completes the attributes of the consumer group that a command creates, and returns the log that
// the group will read. If the group cannot be created, it returns a rejection instead.
func (c *Catalog) prepareConsumerGroup(command *Command, group *Attributes) (log *Queue, rejection *Result) {
	log, rejection = c.findLogForGroup(command.Account, &command.Patch, group)
	if rejection != nil {
		return nil, rejection
	}
	group.Partitions = len(log.Slots)
	if name, reason := group.checkPartitions(len(log.Slots)); name != "" {
		return nil, invalidAttribute(name, reason)
	}
	if !command.Patch.has(attributeNameRetention) {
		group.MessageRetentionPeriod = consumerGroupRetentionSeconds
	}
	if rejection := checkTarget(group); rejection != nil { // a rejected command must not abort the migration below
		return nil, rejection
	}

	// When a partition of the log migrates to another slot, both slots must know all consumer groups of the log. So a
	// migration in progress is aborted. The abort replaces the log's record, so the record is read again.
	if c.migrations[log.ID] != nil {
		c.abortMigration(log.ID)
		log, _ = c.Queue(log.Account, log.Name)
	}
	return log, nil
}

// findLogForGroup returns the log that a new consumer group will read, or a rejection.
func (c *Catalog) findLogForGroup(account string, patch *Patch, group *Attributes) (*Queue, *Result) {
	log, ok := c.Queue(account, group.Log)
	switch {
	case !ok || !log.IsLog():
		return nil, invalidAttribute("Log", fmt.Sprintf("there is no log %s (ChasquiRetention=log)", group.Log))
	case log.FIFO != group.FifoQueue:
		return nil, invalidAttribute("Log", "a consumer group must be of the same type as its log, FIFO or standard")
	case patch.has(attributeNamePartitions) && group.Partitions != len(log.Slots):
		return nil, invalidAttribute(attributeNamePartitions,
			fmt.Sprintf("a consumer group has as many as its log, %d", len(log.Slots)))
	case len(c.consumerGroups[log.ID]) >= GroupsMax:
		return nil, invalidAttribute("Log", fmt.Sprintf("the log has %d consumer groups, its limit", GroupsMax))
	}
	return log, nil
}

// checkConsumerGroupDelay returns a rejection if the attributes in next give a consumer group a new delay, or nil. A
// group's own delay has no effect, because only the delay of its log counts. But an earlier release may have stored
// one. So the group may keep its current delay, oldDelay.
func (c *Catalog) checkConsumerGroupDelay(oldDelay int, next *Attributes) *Result {
	setsNewDelay := next.DelaySeconds != 0 && next.DelaySeconds != oldDelay
	if !c.old.allowsGroupDelay && next.isConsumerGroup() && setsNewDelay {
		return invalidAttribute("DelaySeconds", "set it on the log, which delays the messages for all its consumer groups")
	}
	return nil
}
