package messages

import (
	"context"
	"errors"
	"fmt"

	"chasqui/cmd/chasqui/cli"
	"chasqui/frontend/peek"
)

// A filtered redrive of a FIFO queue may choose a message and pass over an earlier one of its group, which does not
// match or is in flight. Consumers would then get the two in the wrong order. So such a message moves only with the
// operator's consent. A scan with a filter would not show what it passes over, so the command scans all messages, and
// compares them itself.

// groupOrder follows a scan of all messages of a FIFO queue, oldest first.
type groupOrder struct {
	take peek.Take
	// passed are the sequences of which the redrive has passed over a message.
	passed map[peek.Sequence]bool
}

func newGroupOrder(take peek.Take) *groupOrder {
	return &groupOrder{take: take, passed: map[peek.Sequence]bool{}}
}

// scan returns the request for the first page.
func (o *groupOrder) scan() peek.Scan {
	return peek.Scan{Limit: peek.ScanMax, Brief: o.take.Change.Where == nil}
}

// divide returns the chosen messages of the next page: those that can move in order, and those that would overtake.
func (o *groupOrder) divide(page []peek.Message) (inOrder, overtaking []peek.Message, err error) {
	where := o.take.Change.Where
	for i := range page {
		m := &page[i]
		sequence := o.take.SequenceOf(m.Group, m.Source)
		switch state := peek.State(m.State); {
		case state == peek.Moving: // it arrives before any message that this redrive takes
		case state != o.take.State || (where != nil && !fieldsOf(m).Meets(*where)):
			o.passed[sequence] = true
		case o.passed[sequence]:
			overtaking = append(overtaking, *m)
		default:
			inOrder = append(inOrder, *m)
		}
	}
	if len(o.passed) > stoppedMax {
		return nil, nil, cli.Incomplete("the redrive has stopped, because it cannot keep the order of more than %d message "+
			"groups; add --yes to let the chosen messages overtake", stoppedMax)
	}
	return inOrder, overtaking, nil
}

// findOvertaking returns the first message that the redrive would hold back, or nil. It moves nothing.
func (r *filteredRedrive) findOvertaking(ctx context.Context) (*peek.Message, error) {
	order := newGroupOrder(r.take)
	request := order.scan()
	var sum peek.Progress
	for movable := 0; !sum.Done && movable < r.want; {
		page, err := r.nextPage(ctx, &request, &sum)
		if err != nil {
			return nil, err
		}
		for i := 0; i < len(page) && movable < r.want; i++ {
			inOrder, overtaking, err := order.divide(page[i : i+1])
			if err != nil {
				return nil, err
			}
			if len(overtaking) > 0 {
				return &overtaking[0], nil
			}
			movable += len(inOrder)
		}
	}
	return nil, nil
}

// askAboutOvertaking sets r.mayOvertake if a message would overtake, and a person agrees. clear removes the display of
// the progress.
func (r *filteredRedrive) askAboutOvertaking(ctx context.Context, ask func(question string) (bool, error),
	clear func() error) error {
	m, err := r.findOvertaking(ctx)
	if err := errors.Join(err, clear()); err != nil || m == nil {
		return err
	}
	r.mayOvertake, err = ask(fmt.Sprintf("message %s would overtake an earlier message of group %s, which stays in %s. "+
		"With no, only the messages that keep their order move. Let messages overtake? [y/N] ",
		m.ID, cli.Printable(m.Group), r.name))
	return err
}
