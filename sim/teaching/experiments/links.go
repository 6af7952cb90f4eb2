package experiments

import (
	"cmp"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strings"

	"chasqui/sim/teaching/playlink"
)

// Scenarios returns the texts of all runs that the playground can repeat, by the names that links use.
func Scenarios(repository fs.FS) (map[string]string, error) {
	scenarios := map[string]string{}
	for _, e := range slices.Concat(Choices, Questions) {
		if e.needs != "" {
			continue
		}
		for i := range e.sides {
			text, err := e.describedTextOf(&e.sides[i], repository)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", e.Name, err)
			}
			scenarios[e.scenarioName(i)] = text
		}
	}
	return scenarios, nil
}

// scenarioName names the run of a side. Sides that share a run have the same name.
func (e *Experiment) scenarioName(side int) string {
	if !e.sides[side].hasOwnRun() {
		return e.Name
	}
	return fmt.Sprintf("%s %d", e.Name, side+1)
}

// heading matches the heading of a section, and leaves out its number.
var heading = regexp.MustCompile(`(?m)^##+ (?:\d+\. )?(.+)$`)

// describedTextOf returns the scenario of a side after the comments that the playground shows. The first is the heading
// under which the page has the experiment. The others say what happens in the run.
func (e *Experiment) describedTextOf(one *side, repository fs.FS) (string, error) {
	place, err := e.blockIn(repository)
	if err != nil {
		return "", err
	}
	headings := heading.FindAllStringSubmatch(place.before, -1)
	if headings == nil {
		return "", fmt.Errorf("%s lacks a heading above the results", place.page)
	}
	title := headings[len(headings)-1][1]
	if one.hasOwnRun() && one.title != "" {
		title += ": " + one.title
	}

	var comments strings.Builder
	for _, comment := range []string{title, cmp.Or(one.setting, e.setting), cmp.Or(e.compare, one.edit.comment())} {
		if comment != "" {
			fmt.Fprintf(&comments, "# %s\n", comment)
		}
	}
	text, err := e.textOf(one, repository)
	return comments.String() + text, err
}

// comment describes the edit in the edited scenario. It is empty for the zero edit.
func (e edit) comment() string {
	switch {
	case e.from != "":
		return fmt.Sprintf("The change: %q was replaced with %q.", e.from, e.to)
	case e.to != "":
		return fmt.Sprintf("The change: the line %q was added.", e.to)
	}
	return ""
}

// instruction tells the reader of a page how to make the edit.
func (e edit) instruction() string {
	if e.from == "" {
		return fmt.Sprintf("Add the line `%s`.", e.to)
	}
	return fmt.Sprintf("Replace `%s` with `%s`.", e.from, e.to)
}

// howToRun returns Markdown for a page in docs/interview: links to the playground, or else the command.
func (e *Experiment) howToRun() string {
	const toDocs = "../"
	if e.needs != "" {
		return fmt.Sprintf("**Run it** with `make choices ONLY=%s`.\n%s\n", e.Name,
			wrapped("The playground cannot run it, because it needs "+e.needs+"."))
	}
	if !e.sides[0].hasOwnRun() {
		return playlink.Markdown("Run it in the playground", e.scenarioName(0), toDocs) + ".\n" + wrapped(e.compare) + "\n"
	}
	var links []string
	for i, one := range e.sides {
		links = append(links, playlink.Markdown(one.title, e.scenarioName(i), toDocs))
	}
	return "Run it in the playground:\n" + strings.Join(links, ";\n") + ".\n" + wrapped(e.compare) + "\n"
}
