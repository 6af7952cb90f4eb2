package queue

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"chasqui/node/msgpack"
)

// Several queues and SNS subscriptions may share a dead-letter queue. This file determines the origin of a dead letter
// (the queue or subscription in which it failed), and where a move task takes it (move_task.go).
//
// A dead letter of a queue has its origin in its source ARN. A dead letter of a subscription is sent by a frontend like
// any new message, so it has no source ARN. Its sender ID names the subscription's internal queue instead.

// senderSeparator separates the account from the name in such a sender ID. No other sender ID contains it.
const senderSeparator = "\n"

// SubscriptionSender returns the sender ID for the dead letters of the subscription with the given internal queue.
func SubscriptionSender(internalQueue Target) string {
	return internalQueue.Account + senderSeparator + internalQueue.Name
}

// PublicSender returns a sender ID as clients see it. It removes the name of a subscription, because whoever knows that
// name can unsubscribe it.
func PublicSender(senderID string) string {
	public, _, _ := strings.Cut(senderID, senderSeparator)
	return public
}

// OriginOf returns the queue that a dead letter came from, which may be the internal queue of a subscription. ok is
// false if neither the source ARN nor the sender ID names one.
func OriginOf(sourceARN, senderID string) (from Target, ok bool) {
	if sourceARN != "" {
		return ParseARN(sourceARN)
	}
	from.Account, from.Name, ok = strings.Cut(senderID, senderSeparator)
	return from, ok
}

// ReturnPolicy makes a move task treat each message according to its origin. A message of unknown origin is treated as
// if it came from the task's Target. A ReturnPolicy is immutable.
type ReturnPolicy struct {
	// Prefix is empty if each message goes back to its origin. Otherwise the task moves only selected messages, and all of
	// them go to its Target. A message is selected if its origin is in the Target's account, and the origin's name begins
	// with Prefix.
	Prefix string
	// Excluded are the origins whose messages the task skips, at most ExcludedMax, sorted by CompareExclusions.
	Excluded []Exclusion
}

// Exclusion excludes the messages of one origin from a task, up to the sequence number ThroughSeq. The task tries later
// messages again, because they may come from a new queue with the same name.
type Exclusion struct {
	Origin     Target
	ThroughSeq uint64
}

// AllMessages is the ThroughSeq that excludes all messages of an origin.
const AllMessages = math.MaxUint64

// CompareExclusions orders by the origin's name, and then by its account.
func CompareExclusions(a, b Exclusion) int {
	return cmp.Or(strings.Compare(a.Origin.Name, b.Origin.Name), strings.Compare(a.Origin.Account, b.Origin.Account))
}

// Fields implements msgpack.Record.
func (r *ReturnPolicy) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.String(&r.Prefix, NameBytesMax)
	f.Records(&r.Excluded, ExcludedMax)
}

// Fields implements msgpack.Record.
func (b *Exclusion) Fields(f *msgpack.Fields) {
	f.Begin(3)
	b.Origin.fields(f)
	f.Uint64(&b.ThroughSeq)
}

// targetFor returns the queue to which task t moves the message, or false if the message stays.
func (m *message) targetFor(t *TaskState) (Target, bool) {
	hasTarget := t.Target != Target{}
	sourceARN := m.content.sourceARN()
	if t.policy == nil { // a plain SQS task
		if hasTarget {
			return t.Target, true
		}
		return ParseARN(sourceARN)
	}

	from, known := OriginOf(sourceARN, m.content.SenderID)
	return t.policy.targetOf(t.Target, from, known, m.seq)
}

// TargetFor returns the queue to which a task with this policy and the given target would move a message, or false if
// the message would stay. from and known are the results of OriginOf.
func (r *ReturnPolicy) TargetFor(target, from Target, known bool) (Target, bool) {
	return r.targetOf(target, from, known, AllMessages)
}

func (r *ReturnPolicy) targetOf(target, from Target, known bool, seq uint64) (Target, bool) {
	if !known {
		if target == (Target{}) {
			return Target{}, false
		}
		from = target
	}
	at, listed := slices.BinarySearchFunc(r.Excluded, Exclusion{Origin: from}, CompareExclusions)
	if listed && seq <= r.Excluded[at].ThroughSeq {
		return Target{}, false
	}
	if r.Prefix != "" {
		selected := from.Account == target.Account && strings.HasPrefix(from.Name, r.Prefix)
		return target, selected
	}
	return from, true
}

// returnsToOrigins reports whether the task has a ReturnPolicy that sends each message back to its origin.
func (t *TaskState) returnsToOrigins() bool { return t.policy != nil && t.policy.Prefix == "" }

// selectsByOrigin reports whether the task has a ReturnPolicy that selects messages for the task's Target.
func (t *TaskState) selectsByOrigin() bool { return t.policy != nil && t.policy.Prefix != "" }

// tryExcludeOrigin is called when a move was cancelled because its target queue no longer exists. If the running task
// returns messages to their origins, it adds that queue to the excluded origins, so that the task can continue. It
// returns false if the task must fail instead.
func (p *partition) tryExcludeOrigin(missing Exclusion) bool {
	t := p.runningTask()
	if t == nil || !t.returnsToOrigins() {
		return false
	}
	list := slices.Clone(t.policy.Excluded)
	at, known := slices.BinarySearchFunc(list, missing, CompareExclusions)
	switch {
	case known:
		list[at].ThroughSeq = max(list[at].ThroughSeq, missing.ThroughSeq)
	case len(list) == ExcludedMax:
		return false
	default:
		list = slices.Insert(list, at, missing)
	}
	p.changeTask(func(t *TaskState) {
		t.policy = &ReturnPolicy{Excluded: list}
		t.creditMilli += milliPerMove // a cancelled move does not count against the rate limit
	})
	return true
}

// skipFailure returns the reason to report for a task that fails because it has skipped messages.
func (t *TaskState) skipFailure() string {
	// An origin that was excluded when the task started has the ThroughSeq AllMessages. Any other origin was added by
	// tryExcludeOrigin, because its queue was missing.
	foundMissing := func(b Exclusion) bool { return b.ThroughSeq != AllMessages }
	if t.returnsToOrigins() && slices.ContainsFunc(t.policy.Excluded, foundMissing) {
		return failureNoQueue
	}
	return failureNoSource
}
