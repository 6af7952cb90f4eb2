package catalog

import (
	"uuid"

	"chasqui/node/msgpack"
)

// An operator can delete a single message, or move it to the dead-letter queue. The backend hosts do that, and the
// catalog only records it in the audit trail.

// Removal describes a message that an operator has removed from a queue.
type Removal struct {
	MessageID [16]byte
	// DeadLetter is true if the message was moved to the dead-letter queue instead of being deleted.
	DeadLetter bool
	// Schedule is set if the message was a schedule (a stored message that is sent again at recurring times), and
	// describes that schedule.
	Schedule string
}

const scheduleBytesMax = 512

// Fields implements msgpack.Record.
func (r *Removal) Fields(f *msgpack.Fields) {
	optional := f.Begin(2, r.Schedule != "")
	f.Fixed(r.MessageID[:])
	f.Bool(&r.DeadLetter)
	if optional > 0 {
		f.Cut(&r.Schedule, scheduleBytesMax)
	}
}

// Describe returns the values for Event.Name and Event.Changed.
func (r *Removal) Describe() (name string, changed map[string]string) {
	if r.Schedule != "" {
		return "DeleteSchedule", map[string]string{"schedule": r.Schedule}
	}
	name = "RemoveMessage"
	if r.DeadLetter {
		name = "DeadLetterMessage"
	}
	return name, map[string]string{"messageId": uuid.UUID(r.MessageID).String()}
}

// noteRemoval executes KindNoteRemoval. It only advances the catalog's version. Its caller, Apply, then records an
// audit event, and uses the new version as the event's number.
func (c *Catalog) noteRemoval(command *Command) *Result {
	q, ok := c.Queue(command.Account, command.Name)
	if !ok {
		return &Result{Code: NoSuchQueue}
	}
	c.nextVersion()
	return &Result{Queue: q}
}
