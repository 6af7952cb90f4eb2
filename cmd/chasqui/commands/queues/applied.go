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
	"chasqui/frontend/consequence"
)

// States of a declared queue.
const (
	stateSame    = "as declared"
	stateCreate  = "to create"
	stateChange  = "to change"
	stateCreated = "created"
	stateChanged = "changed"
	stateKept    = "kept"    // because a starting server has left out all its differences
	stateRefused = "refused" // by the service
	stateUnknown = "unknown" // because no answer came
	stateUntried = "untried" // because no answer came about another queue
)

// appliedQueue is a declared queue, topic, user or role, and what became of it.
type appliedQueue struct {
	Name    string                 `json:"name"`
	State   string                 `json:"state"`
	Changes []queuefile.Difference `json:"changes,omitempty"`
	Error   string                 `json:"error,omitempty"`
	// Undeclared names the subscriptions or policies that stay, although the file lacks them.
	Undeclared []string `json:"undeclared,omitempty"`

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
	// removedTags are the keys of the tags that only its previous declaration has.
	removedTags []string
	// resetsDeadLetter says that only its previous declaration has a dead-letter queue.
	resetsDeadLetter bool
	// planned has the changes of a topic that may have consequences. setsSecret says that it gets a secret, which is no
	// difference, because it cannot be compared.
	planned    []consequence.Change
	setsSecret bool
	// skipped has a sentence for each difference that a starting server leaves out.
	skipped []string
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

// applied is what a file declares, and what became of it.
type applied struct {
	Queues []appliedQueue `json:"queues"`
	Topics []appliedQueue `json:"topics,omitempty"`
	Users  []appliedQueue `json:"users,omitempty"`
	Roles  []appliedQueue `json:"roles,omitempty"`
}

// appliedSection is one of the lists of applied.
type appliedSection struct {
	plural string
	prefix string // of the names in a table
	items  []appliedQueue
}

// sections returns the lists that are not empty, or else that of the queues.
func (a *applied) sections() []appliedSection {
	all := []appliedSection{
		{queuefile.Section, "", a.Queues}, {queuefile.TopicSection, "topic ", a.Topics},
		{queuefile.UserSection, "user ", a.Users}, {queuefile.RoleSection, "role ", a.Roles},
	}
	used := slices.DeleteFunc(slices.Clone(all), func(s appliedSection) bool { return len(s.items) == 0 })
	if len(used) == 0 {
		return all[:1]
	}
	return used
}

// hasDrift reports whether anything differs from the file, or is undeclared.
func (a *applied) hasDrift() bool {
	differs := func(q appliedQueue) bool { return q.State != stateSame || len(q.Undeclared) > 0 }
	return slices.ContainsFunc(slices.Concat(a.Queues, a.Topics, a.Users, a.Roles), differs)
}

// show shows what was done. If not all is as declared, the error has an advice.
func (a *applied) show(ctx context.Context, g *cli.Global, form, advice string) error {
	var rows [][]string
	var plurals []string
	counts, all := map[string]int{}, 0
	for _, section := range a.sections() {
		rows = append(rows, section.rows()...)
		plurals = append(plurals, section.plural)
		for i := range section.items {
			counts[section.items[i].State]++
		}
		all += len(section.items)
	}
	if err := cli.Show(g.Stdout, form, a, nil, rows); err != nil {
		return err
	}
	what := plurals[len(plurals)-1]
	if others := plurals[:len(plurals)-1]; len(others) > 0 {
		what = strings.Join(others, ", ") + " and " + what
	}
	left := counts[stateRefused] + counts[stateUnknown] + counts[stateUntried]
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

// rows has a row for each item that differs or has undeclared parts, and a summary.
func (s *appliedSection) rows() (rows [][]string) {
	counts, undeclared := map[string]int{}, 0
	for i := range s.items {
		item := &s.items[i]
		counts[item.State]++
		if item.State != stateSame {
			row := item.row()
			row[1] = s.prefix + row[1]
			rows = append(rows, row)
		}
		if len(item.Undeclared) > 0 {
			rows = append(rows, []string{"undeclared", s.prefix + item.Name, cli.Printable(someOf(item.Undeclared))})
			undeclared += len(item.Undeclared)
		}
	}
	text := s.plural + ": " + summary(counts)
	switch {
	case undeclared > 0 && s.plural == queuefile.TopicSection:
		text += "; queue apply --prune removes the undeclared subscriptions"
	case undeclared > 0:
		text += "; queue apply --prune removes the undeclared policies"
	case counts[stateSame] == len(s.items):
		text = fmt.Sprintf("%s: nothing to change, %d as declared", s.plural, len(s.items))
	}
	return append(rows, []string{text})
}

// summary says how many items are in which state.
func summary(counts map[string]int) string {
	var parts []string
	for _, state := range []string{stateCreate, stateChange, stateCreated, stateChanged, stateKept, stateRefused,
		stateUnknown, stateUntried, stateSame} {
		if n := counts[state]; n > 0 {
			parts = append(parts, fmt.Sprint(n, " ", state))
		}
	}
	return strings.Join(parts, ", ")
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
		} else if change.IsRemoval {
			from, to = "", "removed"
		} else if len(from+to) > shownMax && change.What != "policy "+queuefile.GrantsPolicy {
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
