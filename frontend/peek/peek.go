// Package peek defines how people look at messages without receiving them ([Scan]), and how they delete or move chosen
// ones ([Take]). Backend hosts store messages encrypted, so commands and the console ask a frontend, which can decrypt
// them. The package has the documents of these requests, and both sides of the RPC methods for operators.
package peek

import (
	"errors"
	"strings"
	"time"

	"chasqui/backend/queue"
)

// Message is a message as it lies in its queue.
type Message struct {
	ID string `json:"id"`
	// Address names the message in a Take or a Filter. Partition is a part of it, and so is Seq unless the message is
	// deleted.
	Address   Address `json:"address,omitzero"`
	Partition int     `json:"partition"`
	Seq       uint64  `json:"sequence_number"`
	// State is visible, in flight, delayed, deleted or moving, which means to another queue.
	State string `json:"state"`
	// VisibleAt is the time from which the message is visible.
	VisibleAt time.Time `json:"visible_at"`
	Sent      time.Time `json:"sent"`
	// Arrived is when the message came to this queue. For a dead letter, that is later than Sent.
	Arrived time.Time `json:"arrived,omitzero"`
	// Receives is how often the message has been received, in all queues.
	Receives        uint32      `json:"receives"`
	Group           string      `json:"group,omitempty"`
	DeduplicationID string      `json:"deduplication_id,omitempty"`
	Attributes      []Attribute `json:"attributes,omitempty"`
	// Schedule says when the message is sent again and again, as the attribute ChasquiSchedule does.
	Schedule string `json:"schedule,omitempty"`
	// Source is the ARN of the queue that the message comes from, if this is its dead-letter queue.
	Source string `json:"source,omitempty"`
	// Cause says why a dead letter has died, as far as that is known.
	Cause Cause `json:"cause,omitzero"`
	// Consumer has received the message last in this queue. It is known if the queue has a dead-letter queue or keeps
	// deleted messages. Failure is why its last push has failed.
	Consumer string `json:"consumer,omitempty"`
	Failure  string `json:"failure,omitempty"`
	// Deleted, DeletedBy and Purged describe the delete of a message that its queue keeps.
	Deleted   time.Time `json:"deleted,omitzero"`
	DeletedBy string    `json:"deleted_by,omitempty"`
	Purged    bool      `json:"purged,omitempty"`
	// Replayed says that the message was deleted before, and has been sent back.
	Replayed bool `json:"replayed,omitempty"`
	// Replaying says that a replay has taken the message, and that its destination has not stored it yet.
	Replaying bool `json:"replaying,omitempty"`
	// ReceiptHandle deletes the message, unless a consumer works on it.
	ReceiptHandle string `json:"receipt_handle,omitempty"`
	Body          string `json:"body"`
	// Locked says that the frontend cannot open the message. Body and attributes are then empty.
	Locked bool `json:"locked,omitempty"`
}

// Schedule is a message that its queue sends again and again. The queue's attribute ChasquiSchedules lists them.
type Schedule struct {
	Name string `json:"name"`
	Cron string `json:"cron"`
	Zone string `json:"zone"`
	// Next is nil for the moment in which a message is sent.
	Next *time.Time `json:"next,omitempty"`
	Body string     `json:"body"`
	// ReceiptHandle ends the schedule.
	ReceiptHandle string `json:"receipt_handle"`
}

// AsSchedule describes a message that has a Schedule.
func (m *Message) AsSchedule(now time.Time) Schedule {
	schedule := Schedule{Body: m.Body, ReceiptHandle: m.ReceiptHandle}
	name, rest, _ := strings.Cut(m.Schedule, "; ")
	schedule.Name = name
	schedule.Cron, schedule.Zone, _ = strings.Cut(rest, "; ")
	// While its next time is being computed, a schedule has the longest possible delay.
	if m.VisibleAt.Sub(now) < queue.LongDelayMsMax*time.Millisecond/2 {
		schedule.Next = &m.VisibleAt
	}
	return schedule
}

// Attribute is a message attribute. It has a Value, or the bytes of a Binary one.
type Attribute struct {
	Name     string `json:"name"`
	DataType string `json:"data_type"`
	Value    string `json:"value,omitempty"`
	Binary   []byte `json:"binary,omitempty"`
}

// ErrNoQueue means that there is no such queue.
var ErrNoQueue = errors.New("the queue does not exist")

// Refusal says why a request is invalid, or why a message cannot be taken.
type Refusal string

// Error returns the reason.
func (r Refusal) Error() string { return string(r) }

// FormatSchedule converts a stored rule (queue.Send.Schedule) to the form of Message.Schedule. It returns "" for an
// empty rule.
func FormatSchedule(rule string) string {
	name, rest, _ := strings.Cut(rule, "\n")
	zone, expression, _ := strings.Cut(rest, " ")
	if name == "" {
		return ""
	}
	return name + "; " + expression + "; " + zone
}
