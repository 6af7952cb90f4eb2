package operator

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"time"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/apierror"
	"chasqui/frontend/extension"
	"chasqui/frontend/fields"
	"chasqui/frontend/peek"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

// A take deletes or moves messages that a scan has found, even while a consumer holds them. This file reads the
// messages at the given addresses, decides about each, and sends the partitions one command for each batch.
// move.go finds the destinations of moves, and remove.go has the checks and the audit records.

const (
	// takePatience is the time after which a take begins no further batch. A batch may wait a second for its moves.
	takePatience = 2 * time.Second
	// takeBatchBytes bounds the messages that one command moves, unless it moves only one. It is the size of a segment.
	takeBatchBytes = 192 << 10
)

// taker executes one take.
type taker struct {
	*Service
	// caller is nil for an operator's RPC.
	caller  *extension.ActionCaller
	actor   *catalog.Actor
	client  *partitions.Client
	record  *catalog.Queue
	request *peek.Take

	states queue.StateSet
	began  time.Time
	// outcomes has the outcome of each address. It is Postponed until the take has reached the message.
	outcomes map[peek.Address]*peek.Outcome
	routes   moveRoutes
	// stoppedGroups are the FIFO message groups of which a message cannot move.
	stoppedGroups map[peek.Sequence]bool
}

// takeItem is a message that the take will act on.
type takeItem struct {
	*Peeked
	outcome *peek.Outcome
	// destination and replacement are for a move; see move.go.
	destination *destination
	replacement *queue.Send
}

// failureOfTake returns the cause of the dead letters that a take makes. by names its caller.
func failureOfTake(take *peek.Take, by string) string {
	if take.Action != peek.DeadLetter {
		return ""
	}
	return "moved to the dead-letter queue by " + by
}

// run executes the take. After an error, it has changed nothing.
func (t *taker) run(ctx context.Context) (*peek.Taken, error) {
	if t.request.Action == peek.EraseAll {
		return t.eraseAll(ctx)
	}
	if err := t.check(); err != nil {
		return nil, err
	}
	t.began = t.frontend.Host.Clock.Now()
	t.stoppedGroups = map[peek.Sequence]bool{}
	t.outcomes = map[peek.Address]*peek.Outcome{}
	byPartition := map[int][]peek.Address{}
	for _, address := range t.request.Addresses {
		if t.outcomes[address] != nil {
			return nil, peek.Refusal("message " + address.ID.String() + " is listed twice")
		}
		t.outcomes[address] = &peek.Outcome{Status: peek.Postponed}
		byPartition[address.Partition] = append(byPartition[address.Partition], address)
	}

	takeAll := t.takeWaiting
	if t.states == queue.OnlyDeleted {
		takeAll = t.takeKept
	}
	if err := takeAll(ctx, byPartition); err != nil {
		if !t.hasChangedSomething() {
			return nil, err
		}
		t.failRest(err)
	}
	t.confirmDestinations(ctx)

	taken := &peek.Taken{}
	for _, address := range t.request.Addresses {
		taken.Outcomes = append(taken.Outcomes, *t.outcomes[address])
	}
	return taken, nil
}

func (t *taker) check() (err error) {
	request := t.request
	switch {
	case len(request.Addresses) < 1 || len(request.Addresses) > peek.TakeMax:
		return peek.Refusal(fmt.Sprintf("a take needs 1 to %d addresses", peek.TakeMax))
	case !slices.Contains([]peek.Action{peek.Delete, peek.DeadLetter, peek.Move}, request.Action):
		return peek.Refusal(fmt.Sprintf("%q is not an action", request.Action))
	case request.Action != peek.Move && (request.To != "" || request.Change != fields.Change{}):
		return peek.Refusal("only a move has a destination or a change")
	case request.State == peek.Scheduled:
		return errIsSchedule
	}
	t.states, err = statesOf(request.State)
	if t.states == queue.OnlyDeleted {
		return t.checkKept()
	}
	return err
}

// authorize returns an error unless the policies let the caller execute an action of SQS on a queue.
func (t *taker) authorize(action string, record *catalog.Queue) error {
	if !needsAuthorization(t.caller) {
		return nil
	}
	return t.caller.Authorize(nil, action, record)
}

func (t *taker) hasChangedSomething() bool {
	for _, outcome := range t.outcomes {
		if outcome.Status == peek.Done || outcome.Status == peek.Unknown {
			return true
		}
	}
	return false
}

// failRest gives the messages that the take has not reached the error that has ended it.
func (t *taker) failRest(err error) {
	for _, outcome := range t.outcomes {
		if outcome.Status == peek.Postponed {
			*outcome = peek.Outcome{Status: peek.Failed, Reason: t.reasonOf(err)}
		}
	}
}

// reasonOf returns what a user may know of an error.
func (t *taker) reasonOf(err error) string {
	if refusal, ok := errors.AsType[peek.Refusal](err); ok {
		return string(refusal)
	}
	return t.frontend.Rules.ErrorOf(err).Message
}

// isOver reports whether the take must begin no further batch. The first batch is always begun.
func (t *taker) isOver() bool {
	return node.Since(t.frontend.Host.Clock, t.began) >= takePatience && t.hasChangedSomething()
}

// takeWaiting takes messages that are not deleted.
func (t *taker) takeWaiting(ctx context.Context, byPartition map[int][]peek.Address) error {
	// A split moves message groups to partitions with higher numbers. So in ascending order, the older messages of each
	// group are taken first.
	for _, partition := range slices.Sorted(maps.Keys(byPartition)) {
		if t.isOver() {
			return nil
		}
		incomplete := false
		for page, err := range t.pages(ctx, partition, byPartition[partition]) {
			if err != nil {
				return err
			}
			for batch := range t.batches(page.items) {
				if t.isOver() {
					return nil
				}
				if err := t.execute(ctx, batch); err != nil {
					return err
				}
			}
			incomplete = incomplete || page.incomplete
		}
		t.settleUnfound(byPartition[partition], incomplete)
	}
	return nil
}

// takePage has those messages of one page of a scan that the take acts on.
type takePage struct {
	items []takeItem
	// incomplete is true if some messages could not be read.
	incomplete bool
}

// pages finds the messages whose addresses name one partition. They may have left it in a split. The caller must stop
// at the first error.
func (t *taker) pages(ctx context.Context, partition int, addresses []peek.Address) iter.Seq2[takePage, error] {
	query := queue.ScanQuery{Limit: queue.ScanMax, Follow: true, NoBodies: !t.needsBodies()}
	if t.states == queue.OnlyDeleted {
		query.States = queue.OnlyDeleted
	}
	for _, address := range addresses {
		query.Seqs = append(query.Seqs, address.Seq)
	}
	return func(yield func(takePage, error) bool) {
		cursor := partitions.PartitionCursor(t.record, partition)
		for done := false; !done; {
			stored, err := t.client.Scan(ctx, t.record, cursor, query)
			if errors.Is(err, partitions.ErrBadCursor) { // the queue has no such partition
				return
			}
			if err != nil {
				yield(takePage{}, err)
				return
			}
			items, err := t.decideAll(ctx, partition, stored.Messages)
			if !yield(takePage{items: items, incomplete: stored.Incomplete}, err) {
				return
			}
			cursor, _, done = stored.After(len(stored.Messages))
		}
	}
}

// needsBodies reports whether the take may have to change or copy its messages.
func (t *taker) needsBodies() bool {
	return t.request.Action == peek.Move && t.states != queue.OnlyDeleted
}

// settleUnfound sets the outcomes of those addresses that a complete take has not found.
func (t *taker) settleUnfound(addresses []peek.Address, incomplete bool) {
	for _, address := range addresses {
		switch outcome := t.outcomes[address]; {
		case outcome.Status != peek.Postponed:
		case incomplete:
			*outcome = peek.Outcome{Status: peek.Failed, Reason: queue.ErrUnreadable.Error()}
		default:
			outcome.Status = peek.Gone
		}
	}
}

// decideAll returns those of the stored messages that the take acts on, and sets the outcomes of the others. partition
// is the one in their addresses.
func (t *taker) decideAll(ctx context.Context, partition int, stored []partitions.Peeked) ([]takeItem, error) {
	opener, err := t.openerFor(ctx, t.record, stored, t.needsBodies())
	if err != nil {
		return nil, err
	}

	var items []takeItem
	for i := range stored {
		outcome := t.outcomes[peek.Address{Partition: partition, Seq: stored[i].Seq, ID: stored[i].MessageID}]
		isOtherKept := t.states == queue.OnlyDeleted && stored[i].Partition != partition // no split moves kept messages
		if outcome == nil || outcome.Status != peek.Postponed || isOtherKept {
			continue
		}
		m, err := opener.open(&stored[i])
		if err != nil {
			return nil, err
		}
		item := takeItem{Peeked: &m, outcome: outcome}
		err = t.decide(ctx, &item)
		switch {
		case err == nil:
			items = append(items, item)
		case errors.Is(err, errSkipped):
			outcome.Status = peek.Skipped
		case t.isRefusal(err):
			*outcome = peek.Outcome{Status: peek.Refused, Reason: t.reasonOf(err)}
			t.stoppedGroups[t.request.SequenceOf(m.Group, m.SourceARN)] = t.record.FIFO
		default:
			return nil, err
		}
	}
	return items, nil
}

// errSkipped means that a message does not meet the conditions of a take.
var errSkipped = errors.New("the message is not selected")

// isRefusal reports whether an error is about the request, so that a retry would fail too.
func (t *taker) isRefusal(err error) bool {
	if errors.As(err, new(peek.Refusal)) {
		return true
	}
	fault := t.frontend.Rules.ErrorOf(err).Fault()
	return fault.Sender && !fault.Temporary
}

// decide returns nil if the take can act on a message.
func (t *taker) decide(ctx context.Context, item *takeItem) error {
	switch {
	case item.Schedule != "":
		return errIsSchedule
	case item.State == queue.StateMoving || !t.states.Allows(item.State):
		return errSkipped
	case t.request.Action == peek.DeadLetter:
		return t.checkDeadLetter(ctx, &item.Peeked.Peeked)
	case t.request.Action == peek.Move && item.State == queue.StateDeleted:
		return t.prepareReplay(ctx, item)
	case t.request.Action == peek.Move:
		return t.prepareMove(ctx, item)
	}
	return nil
}

// batches divides messages into runs that one command can take.
func (t *taker) batches(items []takeItem) iter.Seq[[]takeItem] {
	size := func(item *takeItem) int {
		switch {
		case item.replacement != nil:
			return item.Bytes + len(item.replacement.Body) + len(item.replacement.Attributes)
		case item.destination != nil, t.record.Attributes.KeepDeleted > 0: // the command may carry the body
			return item.Bytes
		default:
			return 0
		}
	}
	return func(yield func([]takeItem) bool) {
		for len(items) > 0 {
			n, bytes := 1, size(&items[0])
			for n < len(items) && mayJoin(items[:n], &items[n]) && bytes+size(&items[n]) <= takeBatchBytes {
				bytes += size(&items[n])
				n++
			}
			if !yield(items[:n]) {
				return
			}
			items = items[n:]
		}
	}
}

// mayJoin reports whether one command can take a message together with a batch.
func mayJoin(batch []takeItem, next *takeItem) bool {
	first := &batch[0]
	if next.Partition != first.Partition {
		return false
	}
	if first.destination.getsCopies() || next.destination.getsCopies() {
		// Copies are sent in one batch of the SQS API, to one queue.
		return next.destination == first.destination && len(batch) < queue.BatchMax
	}
	return true
}

// execute takes one batch up to the first message whose destination is at its cap, and sets the outcomes.
func (t *taker) execute(ctx context.Context, batch []takeItem) error {
	batch, capErr := reserveSpace(batch)
	if len(batch) > 0 {
		if err := t.takeBatch(ctx, batch); err != nil {
			return err
		}
	}
	return capErr
}

func (t *taker) takeBatch(ctx context.Context, batch []takeItem) error {
	if err := t.auditAttempts(ctx, batch); err != nil {
		return err
	}
	defer t.auditOutcomes(ctx, batch)
	if batch[0].destination.getsCopies() {
		return t.copyAndDelete(ctx, batch)
	}
	if !t.record.HasLeader() {
		return t.removeOneByOne(ctx, batch)
	}

	actions := map[peek.Action]queue.TakeAction{
		peek.Delete: queue.TakeDelete, peek.DeadLetter: queue.TakeDeadLetter, peek.Move: queue.TakeMove,
	}
	take := &queue.Take{Action: actions[t.request.Action], States: t.states}
	for _, item := range batch {
		chosen := queue.Chosen{Seq: item.Seq, MessageID: item.MessageID, Replacement: item.replacement}
		if item.destination != nil {
			chosen.Target = item.destination.target()
		}
		take.Messages = append(take.Messages, chosen)
	}
	codes, err := t.client.Take(ctx, t.record, batch[0].Partition, take)
	for i := range batch {
		t.setOutcome(&batch[i], codes[i], err)
	}
	return err
}

// setOutcome records the result of the command that takes a message.
func (t *taker) setOutcome(item *takeItem, code queue.Code, err error) {
	switch {
	case err != nil && t.frontend.Rules.ErrorOf(err) == apierror.ErrUnknownOutcome:
		*item.outcome = peek.Outcome{Status: peek.Unknown, Reason: t.reasonOf(err)}
	case err != nil: // the take ends, and fails the messages that it has not reached
	case code == queue.OK:
		*item.outcome = peek.Outcome{Status: peek.Done}
		item.destination.describe(item.outcome, item.MessageID)
	case code == queue.NotInFlight:
		item.outcome.Status = peek.Gone
	default:
		item.outcome.Status = peek.Skipped
	}
}

// removeOneByOne deletes messages of a leaderless queue, which has no queue.KindTake.
func (t *taker) removeOneByOne(ctx context.Context, batch []takeItem) error {
	for i := range batch {
		item := &batch[i]
		code, err := t.removeOne(ctx, item)
		t.setOutcome(item, code, err)
		if err != nil {
			return err
		}
	}
	return nil
}

func (t *taker) removeOne(ctx context.Context, item *takeItem) (queue.Code, error) {
	handle := partitions.Handle{Partition: item.Partition, Handle: item.ToDelete}
	if item.State == queue.StateInFlight {
		handle.Handle = item.Handle() // only the consumer's own handle deletes a message in flight
	}
	codes, err := t.client.Delete(ctx, t.record, []partitions.Handle{handle})
	return codes[0], err
}
