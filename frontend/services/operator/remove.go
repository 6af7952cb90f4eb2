package operator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/apierror"
	"chasqui/frontend/peek"
	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// A take (take.go) can delete a message or move it to the dead-letter queue even while a consumer holds it.
// This file has the checks and the audit records for that.

const errIsSchedule peek.Refusal = "the message is a schedule: delete it with chasqui schedule rm"

// checkDeadLetter returns a peek.Refusal if a take cannot move a message to the dead-letter queue.
func (t *taker) checkDeadLetter(ctx context.Context, m *partitions.Peeked) error {
	switch {
	case t.record.Attributes.RedrivePolicy == "":
		return peek.Refusal("the queue has no dead-letter queue")
	case m.Receive == 0:
		return peek.Refusal("no consumer has received the message, so it is not a dead letter")
	case !t.record.HasLeader():
		return peek.Refusal("this requires a queue with a leader. Lower the queue's maxReceiveCount instead")
	}
	return t.checkSafeToDeadLetter(ctx, m)
}

// auditAttempts logs a batch of a take before it begins, if the audit log is going to be its only record. After an
// error the batch must not begin.
func (t *taker) auditAttempts(ctx context.Context, batch []takeItem) error {
	if t.request.Action == peek.Move {
		return t.frontend.Audit.Attempt(ctx, t.eventOfMoves(batch))
	}
	for i := range batch {
		if err := t.frontend.Audit.RemovalAttempt(ctx, t.actor, t.record, t.removalOf(&batch[i])); err != nil {
			return err
		}
	}
	return nil
}

// auditOutcomes records the messages of a batch that have been taken, or may have been. Moves stay out of the audit
// trail, because a redrive would push all other events out of it.
func (t *taker) auditOutcomes(ctx context.Context, batch []takeItem) {
	var moved []takeItem
	someMoveIsUnknown := false
	for _, item := range batch {
		isUnknown := item.outcome.Status == peek.Unknown
		if item.outcome.Status != peek.Done && !isUnknown {
			continue
		}
		if t.request.Action == peek.Move {
			moved = append(moved, item)
			someMoveIsUnknown = someMoveIsUnknown || isUnknown
		} else {
			t.frontend.Audit.RemovalOutcome(ctx, t.actor, t.record, t.removalOf(&item), isUnknown)
		}
	}
	if len(moved) > 0 {
		t.frontend.Audit.Outcome(ctx, t.eventOfMoves(moved), someMoveIsUnknown)
	}
}

func (t *taker) removalOf(item *takeItem) catalog.Removal {
	return catalog.Removal{MessageID: item.MessageID, DeadLetter: t.request.Action == peek.DeadLetter}
}

// eventOfMoves returns the audit event of messages that a take moves. It names a changed field, but not its value.
func (t *taker) eventOfMoves(moved []takeItem) *catalog.Event {
	var ids, destinations []string
	for _, item := range moved {
		ids = append(ids, protocol.MessageID(item.MessageID).String())
		destinations = append(destinations, peek.OriginName(item.destination.target()))
	}
	slices.Sort(destinations)
	name := "MoveMessages"
	if t.states == queue.OnlyDeleted {
		name = "ReplayMessages"
	}
	changed := map[string]string{
		"messageIds": strings.Join(ids, ","), "destinations": strings.Join(slices.Compact(destinations), ","),
	}
	if set := t.request.Change.Set; set != nil {
		changed["field"] = apierror.Shorten(set.Name)
	}
	return t.frontend.Audit.Event(t.actor, t.record, name, changed)
}

// arrivalMargin is the least retention time that a message must have left when it arrives in the dead-letter queue.
const arrivalMargin = 10 * time.Second

// checkSafeToDeadLetter returns a peek.Refusal if moving a message to the dead-letter queue would lose it: because that
// queue does not exist, or because the message would expire there at once.
func (t *taker) checkSafeToDeadLetter(ctx context.Context, m *partitions.Peeked) error {
	arn, err := t.frontend.Rules.RedriveTarget(t.record.Attributes.RedrivePolicy)
	if err != nil {
		return err
	}
	name, _ := queue.ParseARN(arn) // validated when the policy was set
	target, err := t.frontend.Records.Renew(ctx, name.Account, name.Name)
	if errors.Is(err, metadata.ErrNoSuchQueue) {
		return peek.Refusal("the dead-letter queue " + name.Name + " does not exist: restore or create it first")
	}
	if err != nil {
		return peek.Refusal("the dead-letter queue cannot be looked up: " + err.Error())
	}

	retention := func(q *catalog.Queue) time.Duration {
		return time.Duration(q.RetentionMs(q.Attributes.MessageRetentionPeriod, queue.RetentionMsMax)) * time.Millisecond
	}
	age := t.frontend.Host.QueueClock().Now().Sub(time.UnixMilli(m.SentMs))

	// A FIFO dead-letter queue restarts the retention. A standard one counts it from the first send.
	restartsRetention := target.FIFO
	youngEnough := age+arrivalMargin < retention(target)
	// A message can be older than its queue's retention period, because the retention of a message with a long delay
	// begins late. The retention begins equally late in the dead-letter queue. So the message is also safe if the
	// dead-letter queue's retention period is at least as long as that of the message's current queue.
	//
	// This argument does not hold for a log queue or a consumer group (LogID is set). There, even an undelayed message can
	// be older than the retention period.
	keepsAsLong := t.record.LogID == 0 && retention(target) >= retention(t.record)
	if restartsRetention || youngEnough || keepsAsLong {
		return nil
	}
	return peek.Refusal(fmt.Sprintf("the message would expire on arrival: it was sent %v ago, and %s keeps messages for "+
		"%v from their first send. Raise the retention period first: chasqui queue set %[2]s MessageRetentionPeriod=14d",
		age.Round(time.Second), target.Name, retention(target)))
}
