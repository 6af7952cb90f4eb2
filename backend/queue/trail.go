package queue

import (
	"fmt"
	"strings"

	"chasqui/node/msgpack"
)

// A message has a trail if the partition knows who has handled it. Operators see the trail in a scan: it says why a
// dead letter has died, and who has deleted a kept message (kept.go). No decision about a delivery depends on it.

// Actor says on whose behalf a frontend sends a command. Both texts are for people, and either may be empty.
type Actor struct {
	// Name is the user, with the client's address if that is known.
	Name string
	// Failure is why the delivery of a message has failed, such as the status of a push. In a visibility change it
	// describes the latest delivery. In a send, it makes the messages dead letters of a topic's subscription.
	Failure string
}

// Fields implements msgpack.Record.
func (a *Actor) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.String(&a.Name, NameBytesMax)
	f.String(&a.Failure, NameBytesMax)
}

func (a *Actor) check() error {
	if len(a.Name) > NameBytesMax || len(a.Failure) > NameBytesMax {
		return fmt.Errorf("actor of %d and %d bytes, at most %d", len(a.Name), len(a.Failure), NameBytesMax)
	}
	return nil
}

// Trail is what a partition knows about the handling of a message. Messages share trails, so a trail is immutable. nil
// stands for the zero value.
type Trail struct {
	// Consumer has received the message last in this queue.
	Consumer Actor
	// Cause is for a dead letter. It is the Consumer that the message had in the queue in which it failed.
	Cause Actor
	// Replayed is true if the message was deleted before, and an operator has sent it back.
	Replayed bool
	// Deletion is nil unless the message is kept, or is on its way back from there.
	Deletion *Deletion
}

// Deletion describes the delete of a kept message.
type Deletion struct {
	AtMs int64
	// By is the Actor.Name of the delete.
	By     string
	Purged bool
	// EnqueuedMs and Seq were the message's place in its queue. Sorting by them, in this order, restores the order of a
	// FIFO message group. The order of the deletes does not, because a consumer may delete a batch in any order.
	EnqueuedMs int64
	Seq        uint64
	// DueMs is when the message's delay would have ended, or 0 if it had ended.
	DueMs int64
}

// Fields implements msgpack.Record.
func (t *Trail) Fields(f *msgpack.Fields) {
	optional := f.Begin(3, t.Deletion != nil)
	f.Record(&t.Consumer)
	f.Record(&t.Cause)
	f.Bool(&t.Replayed)
	if optional > 0 {
		f.Pointer(&t.Deletion)
	}
}

// Fields implements msgpack.Record.
func (d *Deletion) Fields(f *msgpack.Fields) {
	f.Begin(6)
	f.Int64(&d.AtMs)
	f.String(&d.By, NameBytesMax)
	f.Bool(&d.Purged)
	f.Int64(&d.EnqueuedMs)
	f.Uint64(&d.Seq)
	f.Int64(&d.DueMs)
}

// Value returns a copy of the trail. t may be nil.
func (t *Trail) Value() Trail {
	if t == nil {
		return Trail{}
	}
	return *t
}

// IsDeleted reports whether the trail has a Deletion. t may be nil.
func (t *Trail) IsDeleted() bool { return t != nil && t.Deletion != nil }

// orNil returns the trail in the form that a message stores.
func (t Trail) orNil() *Trail {
	if t == (Trail{}) {
		return nil
	}
	return &t
}

// internTrail is orNil for a message that stays in memory. Consecutive messages of one consumer share the result.
func (p *partition) internTrail(t Trail) *Trail {
	if t == (Trail{}) {
		return nil
	}
	if p.lastTrail == nil || *p.lastTrail != t {
		p.lastTrail = new(t)
	}
	return p.lastTrail
}

// trailAfterReceive returns the trail that m has once the named consumer has received it.
func (p *partition) trailAfterReceive(m *message, consumer string) *Trail {
	t := m.trail.Value()
	t.Consumer = Actor{Name: consumer}
	return p.internTrail(t)
}

// trailAfterFailure returns the trail that m has once its latest delivery has failed. failure may be empty.
func (p *partition) trailAfterFailure(m *message, failure string) *Trail {
	if failure == "" {
		return m.trail
	}
	t := m.trail.Value()
	t.Consumer.Failure = failure
	return p.internTrail(t)
}

// Truncated returns the actor with texts that fit into a command.
func (a Actor) Truncated() Actor {
	fit := func(text string) string {
		if len(text) <= NameBytesMax {
			return text
		}
		return strings.ToValidUTF8(text[:NameBytesMax], "")
	}
	return Actor{Name: fit(a.Name), Failure: fit(a.Failure)}
}
