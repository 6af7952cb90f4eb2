package peek

import (
	"chasqui/backend/queue"
	"chasqui/frontend/fields"
)

// TakeMax bounds the messages of one Take.
const TakeMax = queue.TakeMax

// Take deletes or moves messages that a scan has found, wherever they are stored. It changes nothing about the others.
// It is safe to repeat: a message that has been taken is then Gone.
type Take struct {
	// Addresses are 1 to TakeMax messages. Those of a FIFO queue must be taken oldest first to keep their order.
	Addresses []Address `json:"addresses"`
	Action    Action    `json:"action"`
	// State restricts the take to the messages that are still in this state. Otherwise it takes a message even if it is
	// in flight. A delayed message can only be deleted.
	//
	// With Deleted, the take acts on messages that the queue keeps. Delete then erases them, and Move replays them in the
	// order of Addresses, by default to the queue itself.
	State State `json:"state,omitempty"`
	// To is the destination of Move: the name or URL of a queue, or the ARN of a topic's subscription. With "", each
	// message returns to the queue, consumer group or subscription in which it has failed.
	To string `json:"to,omitempty"`
	// Change is applied to each message that Move moves. If it has a condition, the other messages are Skipped.
	Change fields.Change `json:"change,omitzero"`
}

// Sequence names those messages of a FIFO queue whose order a Move must keep.
type Sequence struct{ group, source string }

// SequenceOf returns the sequence of a message with a Group and a Source. Messages that return to different queues have
// no order among themselves.
func (t *Take) SequenceOf(group, source string) Sequence {
	if t.To != "" {
		return Sequence{group: group}
	}
	return Sequence{group: group, source: source}
}

// Action says what a take does.
type Action string

const (
	// Delete deletes the messages.
	Delete Action = "delete"
	// DeadLetter moves them to the queue's dead-letter queue. They must have been received.
	DeadLetter Action = "dead-letter"
	// Move moves them, each exactly once. A message arrives like a new one, but keeps its ID.
	//
	// Some queues cannot move messages among themselves: leaderless queues, and those of different accounts. Neither can a
	// message move into or out of a log, except as a dead letter. The frontend then sends a copy with a new ID, and
	// deletes the message. After a failure, it may be in both queues.
	Move Action = "move"
	// EraseAll erases all messages that the queue keeps after their delete. It needs the State Deleted, and no address.
	EraseAll Action = "erase-all"
)

// Taken is the response to a Take. It has an outcome for each address, in the same order.
type Taken struct {
	Outcomes []Outcome `json:"outcomes"`
}

// Outcome says what has become of one message.
type Outcome struct {
	Status Status `json:"status"`
	// Reason says why the message is Refused, Failed or Unknown.
	Reason string `json:"reason,omitempty"`
	// To describes where the message has moved: the name of a queue, or words about a subscription. Queue is the name if
	// it is a queue. ID is the ID that the message has there.
	To    string `json:"to,omitempty"`
	Queue string `json:"queue,omitempty"`
	ID    string `json:"id,omitempty"`
}

// Status is the kind of an outcome.
type Status string

const (
	// Done means that the message is deleted, or has begun its move, which no failure can interrupt.
	Done Status = "done"
	// Gone means that the queue has no message at the address.
	Gone Status = "gone"
	// Skipped means that the message does not meet the take's conditions, or is already moving.
	Skipped Status = "skipped"
	// Refused means that the message cannot be taken as asked, for example for lack of a permission. On a FIFO queue, a
	// Move then also refuses the later messages of its Sequence.
	Refused Status = "refused"
	// Postponed means that the request ran out of time before it reached the message. The caller should ask again.
	Postponed Status = "postponed"
	// Failed means that an error has kept the message in its queue, and Unknown that it may have been taken nevertheless.
	// The caller should stop.
	Failed  Status = "failed"
	Unknown Status = "unknown"
)
