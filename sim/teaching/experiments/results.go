package experiments

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"chasqui/sim/outcome"
	"chasqui/sim/teaching/playlink"
)

// Results has what the runs of an Experiment have shown.
type Results struct {
	experiment *Experiment
	sides      []sideResults
}

type sideResults struct {
	values []float64       // of the experiment's figures
	cells  map[cell]string // from which a claim quotes
	// violation is nil if the simulator's checkers have found no problem.
	violation error
}

func (e *Experiment) read(one *side, measured *sample) sideResults {
	results := sideResults{cells: measured.cells, violation: e.violationIn(measured.result)}
	for _, f := range e.figures {
		results.values = append(results.values, f.of(measured.only(one.queue)))
	}
	return results
}

// violationIn returns an error if a run has broken a rule, or could not be checked. A run that ends with its load
// cannot drain, and is a storm. The rules that count requests know nothing of those of a guest.
func (e *Experiment) violationIn(result *outcome.Result) error {
	for _, v := range result.Violations {
		overloaded := result.Scenario.Recovery == noRecovery && (v.Rule == outcome.RuleDrains || v.Rule == outcome.RuleStorm)
		miscounted := e.guest != nil && slices.Contains([]string{outcome.RuleMetrics, "past-true", "miscounted"}, v.Rule)
		if !overloaded && !miscounted {
			return fmt.Errorf("%s: %s", v.Rule, v.Text)
		}
	}
	if len(result.Violations) == 0 && result.Verdict() != outcome.Pass {
		return fmt.Errorf("the verdict is %q", result.Verdict())
	}
	return nil
}

// Check returns an error that names each result that contradicts a conclusion.
func (r *Results) Check() error {
	e := r.experiment
	var problems []error
	var values [][]float64
	for i, results := range r.sides {
		one := &e.sides[i]
		problem := one.claim.check(results.cells)
		if one.planted == nil && !one.claim.exceedsGuarantees {
			problem = errors.Join(results.violation, problem)
		}
		if slices.ContainsFunc(results.values, math.IsNaN) {
			problem = errors.Join(problem, errors.New("a figure could not be measured"))
		}
		if problem != nil {
			problems = append(problems, fmt.Errorf("%s, side %d: %w", e.Name, i+1, problem))
		}
		values = append(values, results.values)
	}
	if e.figures != nil && !e.holds(values) {
		problems = append(problems, fmt.Errorf("%s: the figures do not show this: %s", e.Name, e.finding))
	}
	return errors.Join(problems...)
}

// Markdown returns the results as their page shows them. The columns of a table are aligned, for terminals.
func (r *Results) Markdown() string {
	e := r.experiment
	if e.figures != nil {
		return wrapped(e.setting) + "\n\n" + r.table() + "\n" + wrapped("**"+e.finding+"**") + "\n\n" + e.howToRun()
	}
	var b strings.Builder
	for i, one := range e.sides {
		lead, link := "**Change it:** "+one.edit.instruction(), "Run it with the change"
		if !one.hasOwnRun() {
			lead, link = fmt.Sprintf("**Answer** ([%s.txt](../%s)):", e.Name, e.file()), "Run it"
		}
		sentence := one.claim.sentence(r.sides[i].cells)
		fmt.Fprintf(&b, "- %s %s\n  %s.\n", lead, sentence, playlink.Markdown(link, e.scenarioName(i), ""))
	}
	return b.String()
}

func (r *Results) table() string {
	e := r.experiment
	header, alignment := []string{"side"}, []string{"---"}
	for _, f := range e.figures {
		header = append(header, f.title)
		alignment = append(alignment, "--:")
	}
	lines := [][]string{header, alignment}
	for i, results := range r.sides {
		line := []string{e.sides[i].title}
		for j, value := range results.values {
			line = append(line, strings.TrimSpace(rounded(value)+" "+e.figures[j].unit))
		}
		lines = append(lines, line)
	}

	widths := make([]int, len(header))
	for _, line := range lines {
		for j, text := range line {
			widths[j] = max(widths[j], utf8.RuneCountInString(text))
		}
	}
	var b strings.Builder
	for _, line := range lines {
		fmt.Fprintf(&b, "| %-*s |", widths[0], line[0])
		for j, text := range line[1:] {
			fmt.Fprintf(&b, " %*s |", widths[j+1], text)
		}
		b.WriteByte('\n')
	}
	return b.String()
}

// rounded shows a figure with at least two digits that count.
func rounded(value float64) string {
	if value >= 10 || value == math.Trunc(value) {
		return strconv.FormatFloat(value, 'f', 0, 64)
	}
	return strconv.FormatFloat(value, 'g', 2, 64)
}

const lineWidth = 120

// wrapped breaks a text into lines.
func wrapped(text string) string {
	lines := []string{""}
	for word := range strings.FieldsSeq(text) {
		if last := &lines[len(lines)-1]; len(*last)+len(word) < lineWidth {
			*last = strings.TrimSpace(*last + " " + word)
		} else {
			lines = append(lines, word)
		}
	}
	return strings.Join(lines, "\n")
}

// pages show the results. Each experiment is on one of them.
var pages = []string{
	"docs/design-review.md", "docs/interview/frontend.md", "docs/interview/backend.md", "docs/interview/consumers.md",
}

// block is the place of an experiment's results. before, results and after together are the text of the page.
type block struct{ page, before, results, after string }

// blockIn finds the lines between the experiment's two markers. The first marker names the command that writes them.
func (e *Experiment) blockIn(repository fs.FS) (block, error) {
	markers := regexp.MustCompile(`<!-- bin/sim \w+ ` + regexp.QuoteMeta(e.Name) + ` -->\n([^<]*)<!-- end -->`)
	for _, page := range pages {
		text, err := readFile(repository, page)
		if err != nil {
			return block{}, err
		}
		if at := markers.FindStringSubmatchIndex(text); at != nil {
			return block{page: page, before: text[:at[2]], results: text[at[2]:at[3]], after: text[at[3]:]}, nil
		}
	}
	return block{}, fmt.Errorf("none of %v has the lines <!-- bin/sim COMMAND %s --> and <!-- end -->", pages, e.Name)
}

// UpdatedPage returns the name of the experiment's page, and its text with these results in place of the old ones.
func (r *Results) UpdatedPage(repository fs.FS) (name, text string, err error) {
	old, err := r.experiment.blockIn(repository)
	return old.page, old.before + r.Markdown() + old.after, err
}
