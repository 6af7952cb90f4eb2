package messages

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/frontend/peek"
	"chasqui/node"
)

// filteredRedrive scans a dead-letter queue once, oldest first, and takes the chosen messages of each page. The scan
// does not cover messages that fail again meanwhile.
type filteredRedrive struct {
	queue taker
	name  string
	clock node.Clock
	// take is the request for each batch, without its addresses.
	take peek.Take
	// want bounds the messages that move. rate bounds them per second, unless it is 0.
	want, rate int
	// mayOvertake lets a message of a FIFO queue move although the redrive passes over an earlier one of its group.
	mayOvertake bool
	show        func(moved, examined int) error

	scanned peek.Progress
	moved   int
	// reached has the destinations of the moved messages, with true for queues and false for subscriptions.
	reached map[string]bool
	// latest are the last messages that have moved to queues.
	latest []movedMessage
	// refused counts the chosen messages that stay, by their reasons.
	refused map[string]int
	// stopped are the sequences of a FIFO queue of which a message stays, so that the later ones must stay too.
	stopped map[peek.Sequence]bool
	// order is nil unless overtaking must be prevented. heldBack counts the chosen messages that stay because of it.
	order    *groupOrder
	heldBack int
	// futile counts the latest takes in a row in which all messages were refused.
	futile int
	// nextBatch is when the rate allows the next take.
	nextBatch time.Time
}

const (
	// reasonsMax bounds filteredRedrive.refused, and stoppedMax bounds filteredRedrive.stopped and groupOrder.passed.
	reasonsMax = 10
	stoppedMax = 1_000_000
	// batchesPerSecond spreads the messages of a redrive with a rate over each second.
	batchesPerSecond = 10
	// futileMax ends a redrive whose count or rate allows only small takes. It would need hours for a long queue in which
	// no message can move.
	futileMax = 20
)

// run moves messages until there are no more, enough have moved, or ctx ends.
func (r *filteredRedrive) run(ctx context.Context) error {
	r.reached = map[string]bool{}
	r.refused = map[string]int{}
	r.stopped = map[peek.Sequence]bool{}
	filter := peek.Filter{Where: r.take.Change.Where, State: r.take.State}
	request := peek.Scan{Filter: filter, Limit: peek.ScanMax, Brief: true}
	if r.keepsOrder() {
		r.order = newGroupOrder(r.take)
		request = r.order.scan()
	}
	for !r.scanned.Done && r.moved < r.want {
		chosen, err := r.nextPage(ctx, &request, &r.scanned)
		if err != nil {
			return err
		}
		if r.order != nil {
			var heldBack []peek.Message
			chosen, heldBack, err = r.order.divide(chosen)
			if err != nil {
				return err
			}
			r.heldBack += len(heldBack)
		}
		if err := r.moveAll(ctx, chosen); err != nil {
			return err
		}
	}
	if gaps := gapsOf(&r.scanned); gaps != nil && r.moved < r.want {
		return cli.Incomplete("%w", gaps)
	}
	return nil
}

// nextPage continues a scan, and adds its progress to sum.
func (r *filteredRedrive) nextPage(ctx context.Context, request *peek.Scan,
	sum *peek.Progress) ([]peek.Message, error) {
	page, err := r.queue.Scan(ctx, request)
	if ctx.Err() != nil {
		return nil, errInterrupted
	}
	if err != nil {
		return nil, err
	}
	sum.Add(page.Progress)
	if request.Where == nil && !request.Brief { // the command compares these messages itself
		sum.Locked += countLocked(page.Messages)
	}
	if err := r.show(r.moved, sum.Examined); err != nil {
		return nil, err
	}
	if gaps := gapsOf(sum); gaps != nil && r.isFIFO() { // later messages would overtake the unread ones
		return nil, cli.Incomplete("the redrive has stopped, to keep the order of messages: %w", gaps)
	}
	return page.Messages, nil
}

func countLocked(messages []peek.Message) (locked int) {
	for i := range messages {
		if messages[i].Locked {
			locked++
		}
	}
	return locked
}

func (r *filteredRedrive) isFIFO() bool { return isFIFO(r.name) }

func (r *filteredRedrive) keepsOrder() bool { return r.isFIFO() && !r.mayOvertake }

func isFIFO(name string) bool { return strings.HasSuffix(name, ".fifo") }

// moveAll moves the messages of one page.
func (r *filteredRedrive) moveAll(ctx context.Context, pending []peek.Message) (err error) {
	for r.moved < r.want {
		pending = slices.DeleteFunc(pending, func(m peek.Message) bool {
			isStopped := r.stopped[r.take.SequenceOf(m.Group, m.Source)]
			if isStopped {
				r.noteRefusal("an earlier message of its group cannot move")
			}
			return isStopped
		})
		if len(pending) == 0 {
			return nil
		}
		if len(r.stopped) >= stoppedMax {
			return fmt.Errorf("the redrive has stopped, because messages of %d groups cannot move", len(r.stopped))
		}
		if wait := r.nextBatch.Sub(r.clock.Now()); ctx.Err() != nil || (wait > 0 && node.Wait(ctx, r.clock, wait) != nil) {
			return errInterrupted
		}

		most := min(peek.TakeMax, r.want-r.moved)
		if r.rate > 0 {
			most = min(most, max(1, r.rate/batchesPerSecond))
		}
		if most < peek.TakeMax && r.futile >= futileMax {
			return errors.New("the redrive has stopped, because too many messages in a row cannot move")
		}
		began, before := r.clock.Now(), r.moved
		r.futile++
		pending, err = takeFirst(ctx, r.queue, r.take, pending, most, func(m *peek.Message, outcome peek.Outcome) {
			r.note(m, outcome, began)
		})
		if r.rate > 0 {
			r.nextBatch = began.Add(time.Duration(r.moved-before) * time.Second / time.Duration(r.rate))
		}
		if err := errors.Join(err, r.show(r.moved, r.scanned.Examined)); err != nil {
			return err
		}
	}
	return nil
}

// note records the outcome of a message in a take that began at the given time. A message that is Gone or Skipped has
// been deleted or received since the scan.
func (r *filteredRedrive) note(m *peek.Message, outcome peek.Outcome, began time.Time) {
	if outcome.Status != peek.Refused {
		r.futile = 0
	}
	switch outcome.Status {
	case peek.Refused:
		r.noteRefusal(outcome.Reason)
		if r.isFIFO() {
			r.stopped[r.take.SequenceOf(m.Group, m.Source)] = true
		}
	case peek.Skipped:
		if r.keepsOrder() {
			r.stopped[r.take.SequenceOf(m.Group, m.Source)] = true
		}
	case peek.Done:
		r.moved++
		r.reached[outcome.To] = outcome.Queue != ""
		if id, isID := peek.ParseID(outcome.ID); isID && outcome.Queue != "" {
			// The middle of its stay in the dead-letter queue allows for the largest difference between the clocks.
			since := m.Arrived.Add(max(time.Millisecond, began.Sub(m.Arrived)/2))
			r.latest = append(r.latest, movedMessage{queue: outcome.Queue, id: id, since: since})
			r.latest = r.latest[max(0, len(r.latest)-followedMax):]
		}
	}
}

func (r *filteredRedrive) noteRefusal(reason string) {
	if r.refused[reason] == 0 && len(r.refused) >= reasonsMax {
		reason = "there are further reasons"
	}
	r.refused[reason]++
}

// left returns an error about the chosen messages that stay, or nil.
func (r *filteredRedrive) left() (err error) {
	for _, reason := range slices.Sorted(maps.Keys(r.refused)) {
		err = errors.Join(err, fmt.Errorf("%s left in %s: %s", cli.Count(r.refused[reason], "message"), r.name, reason))
	}
	if r.heldBack > 0 && r.moved < r.want {
		heldBack := cli.Count(r.heldBack, "message")
		err = errors.Join(err, cli.Incomplete("%s left in %s to keep the order, because an earlier message of the same "+
			"message group stays there; add --yes to let the chosen messages overtake", heldBack, r.name))
	}
	return err
}
