package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/extension"
	"chasqui/frontend/peek"
	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// This file is the part of a take (take.go) that moves messages. It finds the destination of each message,
// checks that the caller may send there, and changes the message if the take asks for that.

// destination is a queue to which a take moves messages. It may be the internal queue of a topic's subscription.
type destination struct {
	record *catalog.Queue
	// copies is true if the partitions cannot move messages there, so that the frontend must send copies.
	copies bool
	// refusal says why no message can move there, or is nil. record may then be nil.
	refusal error
	// capBytes is 0 unless the take must respect a cap (caps.go). storedBytes includes the take's own moves.
	capBytes, storedBytes int64
}

// getsCopies returns false if d is nil.
func (d *destination) getsCopies() bool { return d != nil && d.copies }

func (d *destination) target() queue.Target {
	return queue.Target{Account: d.record.Account, Name: d.record.Name}
}

// describe adds the destination to the outcome of a message, which has the given ID there. d may be nil.
func (d *destination) describe(outcome *peek.Outcome, id protocol.MessageID) {
	if d == nil {
		return
	}
	outcome.To = peek.OriginName(d.target())
	outcome.ID = id.String()
	if !catalog.BelongsToTopic(d.record.Name) {
		outcome.Queue = d.record.Name
	}
}

// moveRoutes has what a take has looked up about its destinations.
type moveRoutes struct {
	destinations map[queue.Target]*destination
	// origins is nil until the take needs it.
	origins *deadLetterOrigins
}

// deadLetterOrigins are the queues and subscriptions whose dead-letter queue the take's queue is.
type deadLetterOrigins struct {
	queues        []string // the first ones
	subscriptions map[queue.Target]extension.Origin
	// route says to which subscriptions the caller may move messages. It is nil if there are none, or if refusal is set.
	route   *extension.MoveRoute
	refusal error
}

// prepareMove sets the destination and the replacement of a message, or returns why it does not move.
func (t *taker) prepareMove(ctx context.Context, item *takeItem) error {
	change := t.request.Change
	content := item.Fields()
	switch {
	case item.Locked && (change.Where != nil || change.Set != nil):
		return errLocked
	case change.Where != nil && !content.Meets(*change.Where):
		return errSkipped
	case item.State == queue.StateDelayed:
		return peek.Refusal("the message is delayed")
	case t.stoppedGroups[t.request.SequenceOf(item.Group, item.SourceARN)]:
		return peek.Refusal("an earlier message of its group cannot move")
	}

	d, err := t.destinationOf(ctx, item)
	if err != nil {
		return err
	}
	item.destination = d
	if d.record.FIFO && item.Group == "" && change.Set == nil {
		name := peek.OriginName(d.target())
		return peek.Refusal("the message has no message group, which FIFO queue " + name + " requires")
	}
	if change.Set == nil && !d.copies {
		return nil
	}
	if item.Locked {
		return errLocked
	}

	if _, err := change.Apply(content); err != nil {
		return peek.Refusal("the message cannot be changed: " + err.Error())
	}
	item.setFields(content)
	outgoing, err := item.toOutgoing()
	if err != nil {
		return err
	}
	if err := t.frontend.Rules.CheckEntry(d.record, outgoing); err != nil || d.copies {
		return err
	}
	encrypter, err := t.frontend.Keys().Encrypter(ctx, d.record)
	if err != nil {
		return err
	}
	outgoing.Sender = item.SenderID // a subscription recognizes its dead letters by their sender
	send := t.frontend.Queues("operator").Encode(d.record, encrypter, "", outgoing)
	send.MessageID = item.MessageID
	send.Extras = item.Extras
	send.DelayMs = 0
	item.replacement = &send
	return nil
}

const errLocked peek.Refusal = "the frontend has no key to decrypt the message"

// toOutgoing returns a decrypted message as a producer would send it to the item's destination.
func (item *takeItem) toOutgoing() (*protocol.OutgoingMessage, error) {
	system, err := protocol.DecodeAttributes(item.SystemAttributes)
	outgoing := &protocol.OutgoingMessage{Body: item.Body, Attributes: item.Attributes, SystemAttributes: system}
	if item.Group != "" {
		outgoing.GroupID = protocol.Some(item.Group)
	}
	// With its first deduplication ID, the queue would take a copy for a duplicate. The message ID stays the same if the
	// copy is sent again.
	if to := item.destination.record; to.FIFO || to.Attributes.Delivery == catalog.DeliverExactlyOnce {
		outgoing.DeduplicationID = protocol.Some(protocol.MessageID(item.MessageID).String())
	}
	return outgoing, err
}

// destinationOf returns where a message moves.
func (t *taker) destinationOf(ctx context.Context, item *takeItem) (*destination, error) {
	origin, hasOrigin := queue.OriginOf(item.SourceARN, item.SenderID)
	target, err := t.targetOf(ctx, origin, hasOrigin)
	if err != nil {
		return nil, err
	}
	d, err := t.knownDestination(ctx, target)
	if err != nil {
		return nil, err
	}

	switch {
	case d.refusal != nil:
		return nil, d.refusal
	case t.request.To == "" && hasOrigin && partitions.IsNewerThanDeadLetter(d.record, item.ArrivedMs):
		return nil, peek.Refusal("the message came from an earlier queue with the name " + peek.OriginName(target) +
			": specify a destination")
	case d.record.IsLog() && (!hasOrigin || origin != target):
		// A move would reach only the log's own consumers, but a new message is for all its consumer groups.
		return &destination{record: d.record, copies: true}, nil
	case t.isOnlyInLog(item) && d.record.LogID == 0 && !catalog.BelongsToTopic(target.Name):
		return &destination{record: d.record, copies: true}, nil
	case t.isOnlyInLog(item):
		return nil, peek.Refusal("a message of a log is moved as a copy, which cannot be sent to just one consumer group " +
			"or subscription")
	case d.copies && (d.record.LogID != 0 || catalog.BelongsToTopic(target.Name)):
		return nil, peek.Refusal("a copy cannot be sent to just one consumer group or subscription, and " + t.record.Name +
			" cannot move messages, because it is leaderless")
	}
	return d, nil
}

func (t *taker) isOnlyInLog(item *takeItem) bool { return t.record.LogID != 0 && item.IsOnlyInLog() }

// targetOf returns the name of a message's destination. If that is a subscription, the caller may move messages there.
func (t *taker) targetOf(ctx context.Context, origin queue.Target, hasOrigin bool) (target queue.Target, err error) {
	to := t.request.To
	toSubscription := t.config.Subscriptions.IsTarget(to)
	switch {
	case strings.Contains(to, "/"):
		target.Account, target.Name, err = t.caller.ParseQueueURL(to)
		return target, err
	case to != "" && !toSubscription && !t.frontend.Rules.IsQueueName(to):
		return target, peek.Refusal(fmt.Sprintf("%q is not the name of a queue", to))
	case to != "" && !toSubscription:
		return queue.Target{Account: t.record.Account, Name: to}, nil
	case to == "" && hasOrigin && !catalog.BelongsToTopic(origin.Name):
		return origin, nil
	}

	origins, err := t.lookUpOrigins(ctx)
	switch {
	case err != nil:
		return target, err
	case to == "" && !hasOrigin && len(origins.queues) == 1 && len(origins.subscriptions) == 0:
		return queue.Target{Account: t.record.Account, Name: origins.queues[0]}, nil
	case origins.refusal != nil:
		return target, origins.refusal
	case origins.route == nil && toSubscription:
		return target, extension.ErrNoDeadLetterQueue
	}

	if origins.route != nil {
		target, ok := origins.route.Returns.TargetFor(origins.route.Target, origin, hasOrigin)
		if _, known := origins.subscriptions[target]; ok && known {
			return target, nil
		}
	}
	switch {
	case toSubscription:
		return target, peek.Refusal("the message is a dead letter of another subscription or of a queue")
	case !hasOrigin:
		return target, peek.Refusal("the message did not come from a queue or subscription: specify a destination")
	default:
		return target, peek.Refusal("the subscription from which the message came does not take it back, or you have " +
			"no permission sns:Publish for its topic: specify a destination")
	}
}

func (t *taker) lookUpOrigins(ctx context.Context) (*deadLetterOrigins, error) {
	if t.routes.origins != nil {
		return t.routes.origins, nil
	}
	const firstPage, limit = "", 20 // the take must only know whether there are none, one or more
	queues, _, err := t.frontend.Catalog.ListSources(ctx, t.record.Account, t.record.Name, firstPage, limit)
	if err != nil {
		return nil, err
	}
	queues = slices.DeleteFunc(queues, func(name string) bool { return name == t.record.Name })
	origins := &deadLetterOrigins{queues: queues}
	subscriptions := t.config.Subscriptions
	origins.subscriptions, err = subscriptions.Origins(ctx, t.record)
	if err != nil {
		return nil, err
	}
	origins.route, err = subscriptions.Route(ctx, t.caller.Caller, t.record, t.request.To, len(queues) > 0)
	if err != nil && !t.isRefusal(err) {
		return nil, err
	}
	origins.refusal = err
	t.routes.origins = origins
	return origins, nil
}

// knownDestination is lookUpDestination with a cache.
func (t *taker) knownDestination(ctx context.Context, target queue.Target) (*destination, error) {
	if d := t.routes.destinations[target]; d != nil {
		return d, nil
	}
	d, err := t.lookUpDestination(ctx, target)
	if err != nil {
		return nil, err
	}
	if t.routes.destinations == nil {
		t.routes.destinations = map[queue.Target]*destination{}
	}
	t.routes.destinations[target] = d
	return d, nil
}

func (t *taker) lookUpDestination(ctx context.Context, target queue.Target) (*destination, error) {
	record, err := t.caller.Lookup(ctx, target.Account, target.Name)
	switch {
	case errors.Is(err, metadata.ErrNoSuchQueue):
		return &destination{refusal: peek.Refusal(peek.OriginName(target) + " does not exist: restore or create it, " +
			"or specify another destination")}, nil
	case err != nil:
		return nil, err
	case record.ID == t.record.ID && t.states != queue.OnlyDeleted:
		return &destination{refusal: peek.Refusal("the destination is the queue itself: specify another one")}, nil
	}
	if !catalog.BelongsToTopic(target.Name) { // targetOf has authorized a subscription
		err := t.authorize("SendMessage", record)
		if err != nil && !t.isRefusal(err) {
			return nil, err
		}
		if err != nil {
			return &destination{refusal: err}, nil
		}
	}
	canMove := t.record.HasLeader() && record.HasLeader() && record.Account == t.record.Account
	d := &destination{record: record, copies: !canMove}
	if err := t.measureDestination(ctx, d); err != nil {
		return nil, err
	}
	return d, nil
}

// copyAndDelete sends copies of messages to their common destination, and then deletes the messages.
func (t *taker) copyAndDelete(ctx context.Context, batch []takeItem) error {
	d := batch[0].destination
	entries := make([]protocol.OutgoingMessage, len(batch))
	for i := range batch {
		outgoing, err := batch[i].toOutgoing()
		if err != nil {
			return err
		}
		entries[i] = *outgoing
		entries[i].ID = strconv.Itoa(i)
	}
	stored, err := t.caller.SendBatch(ctx, d.record, entries)
	if err != nil {
		for i := range batch {
			t.setOutcome(&batch[i], queue.OK, err)
		}
		return err
	}

	var deleteErr error
	for _, sent := range stored.Successful {
		item := &batch[slices.IndexFunc(entries, func(e protocol.OutgoingMessage) bool { return e.ID == sent.ID })]
		code := queue.OK
		if deleteErr == nil {
			code, deleteErr = t.deleteCopied(ctx, item)
		}
		mayBeLoaded := code == queue.NotInFlight && t.isOnlyInLog(item) // it would then have another address
		if deleteErr != nil || code == queue.HandleExpired || mayBeLoaded {
			*item.outcome = peek.Outcome{Status: peek.Unknown, Reason: "a copy was sent, but the message may still be here"}
			continue
		}
		*item.outcome = peek.Outcome{Status: peek.Done}
		d.describe(item.outcome, sent.MessageID)
	}
	if len(stored.Failed) > 0 {
		return peek.Refusal("a copy could not be sent: " + stored.Failed[0].Fault.Message)
	}
	return deleteErr
}

func (t *taker) deleteCopied(ctx context.Context, item *takeItem) (queue.Code, error) {
	if !t.record.HasLeader() {
		return t.removeOne(ctx, item)
	}
	take := &queue.Take{Action: queue.TakeDelete, Messages: []queue.Chosen{{Seq: item.Seq, MessageID: item.MessageID}}}
	codes, err := t.client.Take(ctx, t.record, item.Partition, take)
	return codes[0], err
}

// confirmDestinations corrects the outcomes if a destination has been deleted during the take. Its moves may then have
// been cancelled.
func (t *taker) confirmDestinations(ctx context.Context) {
	byName := func(a, b queue.Target) int {
		return cmp.Or(cmp.Compare(a.Account, b.Account), cmp.Compare(a.Name, b.Name))
	}
	for _, target := range slices.SortedFunc(maps.Keys(t.routes.destinations), byName) {
		if d := t.routes.destinations[target]; d.refusal != nil || d.copies {
			continue
		}
		_, err := t.frontend.Records.Renew(ctx, target.Account, target.Name)
		if !errors.Is(err, metadata.ErrNoSuchQueue) {
			continue
		}
		for _, outcome := range t.outcomes {
			if outcome.Status == peek.Done && outcome.To == peek.OriginName(target) {
				*outcome = peek.Outcome{Status: peek.Unknown, Reason: outcome.To + " has just been deleted, so the message " +
					"may still be here"}
			}
		}
	}
}
