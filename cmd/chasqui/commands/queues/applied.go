package queues

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/queuefile"
)

// States of a declared queue.
const (
	stateSame    = "as declared"
	stateCreate  = "to create"
	stateChange  = "to change"
	stateCreated = "created"
	stateChanged = "changed"
	stateKept    = "kept"    // with a longer retention than the declared one
	stateRefused = "refused" // by the service
	stateUnknown = "unknown" // because no answer came
	stateUntried = "untried" // because no answer came about another queue
)

// appliedQueue is a declared queue and what became of it.
type appliedQueue struct {
	Name    string                 `json:"name"`
	State   string                 `json:"state"`
	Changes []queuefile.Difference `json:"changes,omitempty"`
	Error   string                 `json:"error,omitempty"`

	cause    error           // of Error
	source   string          // see queuefile.Queue
	left     queuefile.Queue // what differs from the declaration
	policies queuefile.Queue // what a new queue gets when its account is known
	arn      string          // "" for a new queue
	granted  bool            // its declared policy has got statements for topics
	retagged bool            // its policy changes only because of its new tags
	warnings []string        // about effects that the file does not name
	guarded  bool            // it is new, and createWithPolicy creates it
	url      *string         // nil while there is no such queue
	// hasImplicitRetention says that it is a new dead-letter queue without a declared retention.
	hasImplicitRetention bool
	// fetches has the attributes with which the queue begins to fetch messages. Dead letters find out where they can move
	// back to when they come, so all queues know their dead-letter queues first.
	fetches map[string]string
	// read has the attributes that the queue had when it was compared. adopted says that a move sets only missing ones.
	read    map[string]string
	adopted bool
	// extend, unless it is nil, returns the policy that the queue shall get if it has a certain policy now.
	extend func(ctx context.Context, present string) (string, error)
}

// applied are the declared queues and topics, and what became of them.
type applied struct {
	Queues []appliedQueue `json:"queues"`
	Topics []appliedQueue `json:"topics,omitempty"`
}

// show shows what was done. If not all is as declared, the error has an advice.
func (a *applied) show(ctx context.Context, g *cli.Global, form, advice string) error {
	counts, rows := map[string]int{}, [][]string(nil)
	for i := range a.Queues {
		q := &a.Queues[i]
		if counts[q.State]++; q.State != stateSame {
			rows = append(rows, q.row())
		}
	}
	if len(a.Queues) > 0 || len(a.Topics) == 0 {
		rows = append(rows, []string{summary("queues", counts, len(a.Queues))})
	}
	what := "queues"
	if len(a.Topics) > 0 {
		what = "queues and topics"
		ofTopics := map[string]int{}
		for i := range a.Topics {
			topic := &a.Topics[i]
			ofTopics[topic.State]++
			counts[topic.State]++
			if topic.State != stateSame {
				row := topic.row()
				row[1] = "topic " + row[1]
				rows = append(rows, row)
			}
		}
		rows = append(rows, []string{summary("topics", ofTopics, len(a.Topics))})
	}
	if err := cli.Show(g.Stdout, form, a, nil, rows); err != nil {
		return err
	}
	left, all := counts[stateRefused]+counts[stateUnknown]+counts[stateUntried], len(a.Queues)+len(a.Topics)
	switch {
	case left > 0 && errors.Is(ctx.Err(), context.Canceled):
		return errors.New("interrupted; run the command again to apply the remaining changes")
	case counts[stateUnknown] > 0:
		return cli.Unavailable("the service did not respond, so %d of %d %s may not be as declared; "+
			"run the command again to apply the remaining changes", left, all, what)
	case slices.ContainsFunc(a.Queues, func(q appliedQueue) bool { return errors.Is(q.cause, access.ErrDeletedRecently) }):
		return fmt.Errorf("%d of %d %s are not as declared: %w", left, all, what, access.ErrDeletedRecently)
	case left > 0:
		return fmt.Errorf("%d of %d %s are not as declared: %s", left, all, what, advice)
	}
	return nil
}

// summary says how many queues or topics are in which state.
func summary(what string, counts map[string]int, all int) string {
	if counts[stateSame] == all {
		return fmt.Sprintf("%s: nothing to change, %d as declared", what, all)
	}
	var parts []string
	for _, state := range []string{stateCreate, stateChange, stateCreated, stateChanged, stateKept, stateRefused,
		stateUnknown, stateUntried, stateSame} {
		if n := counts[state]; n > 0 {
			parts = append(parts, fmt.Sprint(n, " ", state))
		}
	}
	return what + ": " + strings.Join(parts, ", ")
}

// shownMax is how much is shown of a value. Policies are longer.
const shownMax = 60

// row says what is changed about a queue, and what went wrong.
func (q *appliedQueue) row() []string {
	var parts []string
	if q.source != "" {
		parts = append(parts, "the dead-letter queue of "+q.source)
	}
	for _, change := range q.Changes {
		from, to := "", cli.Printable(change.To)
		if change.From != "" {
			from = cli.Printable(change.From) + " -> "
		}
		if q.retagged && change.What == policyAttribute {
			from, to = "", "extended so that its topics can still send"
		} else if len(from+to) > shownMax {
			from, to = "", "as declared"
		}
		parts = append(parts, change.What+" "+from+to)
	}
	row := []string{q.State, q.Name}
	if text := strings.Join(parts, ", "); text != "" {
		row = append(row, text)
	}
	if q.Error != "" {
		row = append(row, q.Error)
	}
	return row
}
