// Package review measures the answers of docs/design-review.md.
//
// A question runs a scenario file of examples/what-if twice: as it is, and with one change. Each run has a claim,
// which is a sentence that quotes cells of the table of "sim replay", with a range for each cell.
//
//	questions.go  the questions and their claims
//	review.go     runs a question, and writes its answer into the page
//	texts.go      the scenarios of a question, which are both measured and linked
//	claim.go      reads and checks the cells
package review

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"chasqui/sim/outcome"
	"chasqui/sim/report"
	"chasqui/sim/scenario"
	"chasqui/sim/teaching/playlink"
)

// Page shows the answers. Its path begins at the root of the repository.
const Page = "docs/design-review.md"

// Question is an entry of the checklist.
type Question struct {
	// Name is the name of the scenario file, without its directory and extension.
	Name string
	// The change replaces every occurrence of from with to. If from is empty, it adds to as a line.
	from, to string
	// changedSetting describes the scenario with the change, as the comment in the file describes it without.
	changedSetting    string
	original, changed claim
}

// Names returns the names of all questions.
func Names() []string {
	var names []string
	for _, q := range all {
		names = append(names, q.Name)
	}
	return names
}

// Named returns the questions with these names, or all questions if there are no names.
func Named(names ...string) ([]Question, error) {
	if len(names) == 0 {
		return slices.Clone(all), nil
	}
	var found []Question
	for _, name := range names {
		i := slices.Index(Names(), name)
		if i < 0 {
			return nil, fmt.Errorf("unknown question %q; the questions are: %s", name, strings.Join(Names(), ", "))
		}
		found = append(found, all[i])
	}
	return found, nil
}

// marker is the line of the page after which the answer begins.
func (q *Question) marker() string { return "<!-- bin/sim review " + q.Name + " -->" }

// Runner runs a scenario in the simulator.
type Runner func(*scenario.Scenario) (*outcome.Result, error)

// Answer has the results of the two runs of a question.
type Answer struct {
	question          *Question
	original, changed results
}

// Ask runs the question's scenario without and with its change.
func (q *Question) Ask(repository fs.FS, run Runner) (*Answer, error) {
	original, changed, err := q.texts(repository)
	if err != nil {
		return nil, err
	}
	a := &Answer{question: q}
	a.original, err = measure(original, run)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", q.file(), err)
	}
	a.changed, err = measure(changed, run)
	if err != nil {
		return nil, fmt.Errorf("%s with its change: %w", q.file(), err)
	}
	return a, nil
}

func measure(text string, run Runner) (results, error) {
	s, err := scenario.ReadText(strings.NewReader(text))
	if err != nil {
		return results{}, err
	}
	result, err := run(s)
	if err != nil {
		return results{}, err
	}
	var table strings.Builder
	if err := report.Table(&table, result, ""); err != nil {
		return results{}, err
	}
	return results{verdict: result.Verdict(), cells: readTable(table.String())}, nil
}

// Check returns an error that names each result that contradicts a claim.
func (a *Answer) Check() error {
	q := a.question
	return errors.Join(q.original.check(q.Name, a.original), q.changed.check(q.Name+" with its change", a.changed))
}

// Markdown returns the answer as the page shows it.
func (a *Answer) Markdown() string {
	q := a.question
	change := fmt.Sprintf("Replace `%s` with `%s`", q.from, q.to)
	if q.from == "" {
		change = fmt.Sprintf("Add the line `%s`", q.to)
	}
	return fmt.Sprintf("- **Answer** ([%s.txt](../%s)): %s\n  %s.\n- **Change it:** %s. %s\n  %s.\n", q.Name, q.file(),
		q.original.sentence(a.original), playlink.Markdown("Run it", q.originalName(), ""),
		change, q.changed.sentence(a.changed), playlink.Markdown("Run it with the change", q.changedName(), ""))
}

// Into returns the text of the page with this answer in place of the old answer.
func (a *Answer) Into(page string) (string, error) {
	const end = "<!-- end -->"
	begin := a.question.marker()
	before, rest, _ := strings.Cut(page, begin)
	old, after, found := strings.Cut(rest, end)
	if !found || strings.Contains(old, "<!--") {
		return "", fmt.Errorf("%s lacks the lines %s and %s", Page, begin, end)
	}
	return before + begin + "\n" + a.Markdown() + end + after, nil
}
