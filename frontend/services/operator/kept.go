package operator

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"chasqui/backend"
	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/consequence"
	"chasqui/frontend/fields"
	"chasqui/frontend/peek"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

// This file is the part of a take (take.go) that acts on kept messages, which a queue has kept after their
// delete (backend/queue/kept.go). A move replays them, and a delete erases them.

const (
	// settlePatience is how long a replay waits for the earlier moves of a FIFO queue, and settlePause how often it looks.
	settlePatience = 2 * time.Second
	settlePause    = 50 * time.Millisecond
)

// checkKept validates and authorizes a take of kept messages.
func (t *taker) checkKept() error {
	switch request := t.request; {
	case t.record.Attributes.KeepDeleted == 0:
		return errKeepsNothing(t.record)
	case request.Action == peek.DeadLetter:
		return peek.Refusal("a deleted message cannot be moved to the dead-letter queue")
	case request.Change != fields.Change{}:
		return peek.Refusal("a deleted message cannot be changed")
	}
	const toOtherQueue = false // prepareReplay knows the destination
	return t.checkErasure(toOtherQueue)
}

// checkErasure returns an error if the take erases kept messages, and may not do so.
func (t *taker) checkErasure(toOtherQueue bool) error {
	if !consequence.ErasesKept(t.request, toOtherQueue) {
		return nil
	}
	// A consumer may delete messages, but must not erase what it has deleted. This permission could turn keeping off.
	if err := t.authorize("SetQueueAttributes", t.record); err != nil {
		return err
	}
	if t.record.Attributes.DeletionProtection {
		return peek.Refusal("the queue is protected against deletion, so its deleted messages can only be replayed to " +
			"the queue itself: set its ChasquiDeletionProtection to false first")
	}
	return nil
}

func errKeepsNothing(record *catalog.Queue) error {
	return peek.Refusal("queue " + record.Name + " does not keep deleted messages, because ChasquiKeepDeleted is not set")
}

// eraseAll erases all kept messages of the queue.
func (t *taker) eraseAll(ctx context.Context) (*peek.Taken, error) {
	if len(t.request.Addresses) > 0 || t.request.State != peek.Deleted {
		return nil, peek.Refusal("only all deleted messages can be erased at once")
	}
	if err := t.checkKept(); err != nil {
		return nil, err
	}
	log := t.frontend.Audit
	event := log.Event(t.actor, t.record, "EraseDeletedMessages", nil)
	if err := log.Attempt(ctx, event); err != nil {
		return nil, err
	}
	err := t.client.EraseKept(ctx, t.record)
	isUnknown := err != nil // some partitions may have erased their messages
	log.Outcome(ctx, event, isUnknown)
	return &peek.Taken{}, err
}

// prepareReplay sets the destination of a kept message, or returns why it cannot go there.
func (t *taker) prepareReplay(ctx context.Context, item *takeItem) (err error) {
	target := queue.Target{Account: t.record.Account, Name: t.record.Name}
	if t.request.To != "" {
		if t.config.Subscriptions.IsTarget(t.request.To) {
			return peek.Refusal("deleted messages can be replayed only to a queue")
		}
		const hasOrigin = false
		target, err = t.targetOf(ctx, queue.Target{}, hasOrigin)
		if err != nil {
			return err
		}
	}
	d, err := t.knownDestination(ctx, target)
	switch {
	case err != nil:
		return err
	case d.refusal != nil:
		return d.refusal
	case d.copies || (d.record.LogID != 0 && d.record.ID != t.record.ID):
		return peek.Refusal("deleted messages cannot be replayed to another account, a leaderless queue or another log")
	case d.record.FIFO && item.Group == "":
		return peek.Refusal("the message has no message group, which FIFO queue " + d.record.Name + " requires")
	}
	item.destination = d
	return t.checkErasure(d.record.ID != t.record.ID)
}

// takeKept takes kept messages in the order of the request, as far as they belong to the same message group.
func (t *taker) takeKept(ctx context.Context, byPartition map[int][]peek.Address) error {
	var items []takeItem
	isIncomplete := map[int]bool{}
	for _, partition := range slices.Sorted(maps.Keys(byPartition)) {
		for page, err := range t.pages(ctx, partition, byPartition[partition]) {
			if err != nil {
				return err
			}
			items = append(items, page.items...)
			isIncomplete[partition] = isIncomplete[partition] || page.incomplete
		}
		if isIncomplete[partition] && t.record.FIFO { // later messages would overtake the unread ones
			return peek.Refusal(queue.ErrUnreadable.Error())
		}
	}

	place := map[peek.Address]int{}
	for i, address := range t.request.Addresses {
		place[address] = i
	}
	slices.SortFunc(items, func(a, b takeItem) int { return cmp.Compare(place[a.Address()], place[b.Address()]) })
	for len(items) > 0 {
		round := items[:t.independentPrefix(items)]
		items = items[len(round):]
		slices.SortStableFunc(round, func(a, b takeItem) int { return cmp.Compare(a.Partition, b.Partition) })
		for batch := range t.batches(round) {
			if t.isOver() {
				return nil
			}
			if err := t.awaitOtherPartitions(ctx, batch[0].Partition); err != nil {
				return err
			}
			if err := t.execute(ctx, batch); err != nil {
				return err
			}
		}
	}
	for partition, addresses := range byPartition {
		t.settleUnfound(addresses, isIncomplete[partition])
	}
	return nil
}

// independentPrefix returns how many of the first items can be taken partition by partition. After a split, a FIFO
// message group can have kept messages in two partitions.
func (t *taker) independentPrefix(items []takeItem) int {
	partitionOf := map[string]int{}
	for i := range items {
		if earlier, known := partitionOf[items[i].Group]; t.record.FIFO && known && earlier != items[i].Partition {
			return i
		}
		partitionOf[items[i].Group] = items[i].Partition
	}
	return len(items)
}

// awaitOtherPartitions waits until no other partition of a FIFO queue that has been split is moving messages. The moves
// of one partition arrive in order, but those of two can overtake each other.
func (t *taker) awaitOtherPartitions(ctx context.Context, partition int) error {
	if !t.record.FIFO || len(t.record.Grown) == 0 || t.request.Action != peek.Move {
		return nil
	}
	clock := t.frontend.Host.Clock
	query := queue.ScanQuery{Limit: queue.ScanMax, Follow: true, NoBodies: true, States: queue.States(queue.StateMoving)}
	isElsewhere := func(m partitions.Peeked) bool { return m.Partition != partition && m.Trail.IsDeleted() }
	for began := clock.Now(); node.Since(clock, began) < settlePatience; {
		moving, err := t.client.First(ctx, t.record, partitions.Cursor{}, query)
		if err != nil || (len(moving) < query.Limit && !slices.ContainsFunc(moving, isElsewhere)) {
			return err
		}
		if err := node.Wait(ctx, clock, settlePause); err != nil {
			return err
		}
	}
	return fmt.Errorf("%w: earlier messages of the replay have not arrived yet", backend.ErrUnavailable)
}
