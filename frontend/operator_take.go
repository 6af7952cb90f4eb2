package frontend

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/apierror"
	"chasqui/frontend/fields"
	"chasqui/frontend/peek"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

// A take deletes or moves messages that a scan has found, even while a consumer holds them. This file reads the
// messages at the given addresses, decides about each, and sends the partitions one command for each batch.
// operator_move.go finds the destinations of moves, and operator_remove.go has the checks and the audit records.

const (
	// takePatience is the time after which a take begins no further batch. A batch may wait a second for its moves.
	takePatience = 2 * time.Second
	// takeBatchBytes bounds the messages that one command moves, unless it moves only one. It is the size of a segment.
	takeBatchBytes = 192 << 10
)

// taker executes one take.
type taker struct {
	server *Server
	// caller is nil for an operator's RPC.
	caller  *caller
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
	// destination and replacement are for a move; see operator_move.go.
	destination *destination
	replacement *queue.Send
}

// run executes the take. After an error, it has changed nothing.
func (t *taker) run(ctx context.Context) (*peek.Taken, error) {
	if t.request.Action == peek.EraseAll {
		return t.eraseAll(ctx)
	}
	if err := t.check(); err != nil {
		return nil, err
	}
	t.began = t.server.host.Clock.Now()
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
			*outcome = peek.Outcome{Status: peek.Failed, Reason: reasonOf(err)}
		}
	}
}

// reasonOf returns what a user may know of an error.
func reasonOf(err error) string {
	if refusal, ok := errors.AsType[peek.Refusal](err); ok {
		return string(refusal)
	}
	return apiErrorOf(err).Message
}

// isOver reports whether the take must begin no further batch. The first batch is always begun.
func (t *taker) isOver() bool {
	return node.Since(t.server.host.Clock, t.began) >= takePatience && t.hasChangedSomething()
}

// takeWaiting takes messages that are not deleted.
func (t *taker) takeWaiting(ctx context.Context, byPartition map[int][]peek.Address) error {
	// A split takes messages to partitions with higher numbers, so this order keeps that of each message group.
	for _, partition := range slices.Sorted(maps.Keys(byPartition)) {
		isOver := t.isOver()
		if isOver {
			return nil
		}
		incomplete, err := t.eachPage(ctx, partition, byPartition[partition], func(items []takeItem) (bool, error) {
			for batch := range t.batches(items) {
				if t.isOver() {
					isOver = true
					return false, nil
				}
				if err := t.execute(ctx, batch); err != nil {
					return false, err
				}
			}
			return true, nil
		})
		if err != nil || isOver {
			return err
		}
		t.settleUnfound(byPartition[partition], incomplete)
	}
	return nil
}

// eachPage finds the messages whose addresses name one partition. They may have left it in a split. It calls visit with
// those of each page that the take acts on, until visit returns false or an error. incomplete is true if some messages
// could not be read.
func (t *taker) eachPage(ctx context.Context, partition int, addresses []peek.Address,
	visit func([]takeItem) (wantsMore bool, err error)) (incomplete bool, err error) {
	query := queue.ScanQuery{Limit: queue.ScanMax, Follow: true, NoBodies: !t.needsBodies()}
	if t.states == queue.OnlyDeleted {
		query.States = queue.OnlyDeleted
	}
	for _, address := range addresses {
		query.Seqs = append(query.Seqs, address.Seq)
	}
	cursor := partitions.PartitionCursor(t.record, partition)
	for done := false; !done; {
		page, err := t.client.Scan(ctx, t.record, cursor, query)
		if errors.Is(err, partitions.ErrBadCursor) { // the queue has no such partition
			break
		}
		if err != nil {
			return false, err
		}
		items, err := t.decideAll(ctx, partition, page.Messages)
		if err != nil {
			return false, err
		}
		if wantsMore, err := visit(items); !wantsMore || err != nil {
			return false, err
		}
		cursor, _, done = page.After(len(page.Messages))
		incomplete = incomplete || page.Incomplete
	}
	return incomplete, nil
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
	opener := &messageOpener{server: t.server, record: t.record, hasBodies: t.needsBodies()}
	if opener.hasBodies {
		var err error
		opener.decrypter, err = t.server.decrypterFor(ctx, t.record, stored)
		if err != nil {
			return nil, err
		}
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
		switch err := t.decide(ctx, &item); {
		case err == nil:
			items = append(items, item)
		case errors.Is(err, errSkipped):
			outcome.Status = peek.Skipped
		case isRefusal(err):
			*outcome = peek.Outcome{Status: peek.Refused, Reason: reasonOf(err)}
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
func isRefusal(err error) bool {
	if errors.As(err, new(peek.Refusal)) {
		return true
	}
	fault := apiErrorOf(err).Fault()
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
func (t *taker) batches(items []takeItem) func(func([]takeItem) bool) {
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
			first := &items[0]
			n, bytes := 1, size(first)
			for ; n < len(items) && items[n].Partition == first.Partition; n++ {
				bytes += size(&items[n])
				// Copies are sent in a batch of the SQS API, to one queue.
				copies := first.destination.getsCopies() || items[n].destination.getsCopies()
				if bytes > takeBatchBytes || (copies && (items[n].destination != first.destination || n == queue.BatchMax)) {
					break
				}
			}
			if !yield(items[:n]) {
				return
			}
			items = items[n:]
		}
	}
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
		batch[i].setOutcome(codes[i], err)
	}
	return err
}

// setOutcome records the result of the command that takes a message.
func (item *takeItem) setOutcome(code queue.Code, err error) {
	switch {
	case err != nil && (apiErrorOf(err) == apierror.ErrUnknownOutcome || errors.Is(err, partitions.ErrPartial)):
		*item.outcome = peek.Outcome{Status: peek.Unknown, Reason: reasonOf(err)}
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
		item.setOutcome(code, err)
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
