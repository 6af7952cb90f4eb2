package catalog

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"chasqui/node/level/feature"
)

// A log is a queue that keeps its messages after they were deleted (package backend/queue, log.go). Its consumer groups
// are queues too. They have their log's type, slots and number of partitions, so that each partition is beside the one
// that it reads.

// Values of Retention. Package backend/queue says what they mean.
const (
	RetainQueue = "queue"
	RetainLog   = "log"
)

// Positions in a log, besides times. The attributes Start and Seek hold a position.
const (
	PositionEarliest = "earliest"
	PositionLatest   = "latest"
)

const (
	// consumerGroupRetentionSeconds is the usual MessageRetentionPeriod of a consumer group. It is long, because it also
	// counts for messages that were taken from the log shortly before consumers went away.
	consumerGroupRetentionSeconds = 14 * 24 * 60 * 60
	// GroupsMax is the largest number of consumer groups of one log.
	GroupsMax = 64
)

// ParseLogPosition returns a position in a log as a time in milliseconds since 1970. PositionEarliest is 0.
// PositionLatest and "" are math.MaxInt64, the next message that comes. Other positions are times as in RFC 3339.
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
	if a.RetentionPeriod != 0 {
		return a.RetentionPeriod
	}
	return a.MessageRetentionPeriod
}

// LogBytes returns about how many bytes of messages a log keeps, 0 for any number.
func (a *Attributes) LogBytes() int64 {
	bytes, _ := strconv.ParseInt(a.RetentionBytes, 10, 64) // the frontend has checked it
	return bytes
}

// checkLog checks the rules about logs. It returns the name of an attribute that breaks one, and the reason, or "".
func (a *Attributes) checkLog() (name, reason string) {
	_, startErr := ParseLogPosition(a.Start)
	_, seekErr := ParseLogPosition(a.Seek)
	switch log := a.Retention == RetainLog; {
	case !log && a.Retention != RetainQueue:
		return "Retention", fmt.Sprintf("must be %s or %s", RetainQueue, RetainLog)
	case log && a.Log != "":
		return "Log", "a log cannot be a consumer group of another one"
	case !log && a.RetentionPeriod != 0:
		return "RetentionPeriod", "only a log (ChasquiRetention) has it"
	case !log && a.RetentionBytes != "":
		return "RetentionBytes", "only a log (ChasquiRetention) has it"
	case a.Log == "" && a.Start != "":
		return "Start", "only a consumer group (ChasquiLog) has it"
	case !log && a.Log == "" && a.Seek != "":
		return "Seek", "only a log and its consumer groups have a place to go to"
	case startErr != nil:
		return "Start", startErr.Error()
	case seekErr != nil:
		return "Seek", seekErr.Error()
	}
	return "", ""
}

// findLogForGroup returns the log that a new consumer group will read, or else the Result that refuses the group.
func (c *Catalog) findLogForGroup(account string, patch *Patch, group *Attributes) (*Queue, *Result) {
	refuse := func(name, reason string) (*Queue, *Result) {
		return nil, &Result{Code: InvalidAttribute, Attribute: name, Detail: reason}
	}
	log, ok := c.Queue(account, group.Log)
	switch {
	case !ok || !log.IsLog():
		return refuse("Log", fmt.Sprintf("there is no log %s (ChasquiRetention=log)", group.Log))
	case log.FIFO != group.FifoQueue:
		return refuse("Log", "a consumer group must be of the same type as its log, FIFO or standard")
	case patch.has(attributeNamePartitions) && group.Partitions != len(log.Slots):
		return refuse(attributeNamePartitions, fmt.Sprintf("a consumer group has as many as its log, %d", len(log.Slots)))
	case len(c.groups[log.ID]) >= GroupsMax:
		return refuse("Log", fmt.Sprintf("the log has %d consumer groups, its limit", GroupsMax))
	}
	return log, nil
}

// checkGroupDelay rejects a new delay of a consumer group: only the delay of its log has an effect.
func (c *Catalog) checkGroupDelay(before int, next *Attributes) *Result {
	if c.Level < feature.NoGroupDelay || !next.isConsumerGroup() || next.DelaySeconds == before || next.DelaySeconds == 0 {
		return nil
	}
	return &Result{Code: InvalidAttribute, Attribute: "DelaySeconds", Detail: "set it on the log, which delays the " +
		"messages for all its consumer groups"}
}

// updateCounts counts a queue that is new, or was restored (by is 1), or that is deleted (by is -1).
func (c *Catalog) updateCounts(q *Queue, by int) {
	c.addLoad(q.Slots, by)
	if topic, _ := ParseTopicRecord(q.Name); topic != "" {
		c.ofTopics += by
	}
	if !q.IsGroup() {
		return
	}
	names := slices.DeleteFunc(slices.Clone(c.groups[q.LogID]), func(name string) bool { return name == q.Name })
	if by > 0 {
		at, _ := slices.BinarySearch(names, q.Name)
		names = slices.Insert(names, at, q.Name)
	}
	if c.groups[q.LogID] = names; len(names) == 0 {
		delete(c.groups, q.LogID)
	}
}
