package choices

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Pages are the documents that show the tables. Each table is on one of them.
var Pages = []string{"docs/interview/frontend.md", "docs/interview/backend.md", "docs/interview/consumers.md"}

// Table has the figures of a Choice.
type Table struct {
	*Choice
	rows [][]float64 // by side and figure
}

// Holds reports whether the figures show the Finding.
func (t *Table) Holds() bool {
	missing := func(row []float64) bool { return slices.ContainsFunc(row, math.IsNaN) }
	return !slices.ContainsFunc(t.rows, missing) && t.holds(t.rows)
}

// Markdown returns the Setting, the figures and the Finding. The columns are aligned, so it is also for terminals.
func (t *Table) Markdown() string {
	cells := [][]string{{"side"}, {"---"}}
	for _, f := range t.figures {
		cells[0], cells[1] = append(cells[0], f.title), append(cells[1], "--:")
	}
	for i, row := range t.rows {
		line := []string{t.sides[i].title}
		for j, value := range row {
			line = append(line, strings.TrimSpace(rounded(value)+" "+t.figures[j].unit))
		}
		cells = append(cells, line)
	}
	widths := make([]int, len(cells[0]))
	for _, line := range cells {
		for j, cell := range line {
			widths[j] = max(widths[j], utf8.RuneCountInString(cell))
		}
	}
	var b strings.Builder
	for _, line := range cells {
		fmt.Fprintf(&b, "| %-*s |", widths[0], line[0])
		for j, cell := range line[1:] {
			fmt.Fprintf(&b, " %*s |", widths[j+1], cell)
		}
		b.WriteByte('\n')
	}
	return wrapped(t.Setting) + "\n\n" + b.String() + "\n" + wrapped("**"+t.Finding+"**") + "\n"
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

// Into returns the text of a page with this table, and how to run it, in place of the old one. ok is false if the page
// has no such table.
func (t *Table) Into(page string) (updated string, ok bool) {
	const end = "<!-- end -->"
	begin := "<!-- bin/sim choices " + t.Name + " -->\n"
	before, rest, begins := strings.Cut(page, begin)
	_, after, ends := strings.Cut(rest, end)
	if !begins || !ends {
		return "", false
	}
	return before + begin + t.Markdown() + "\n" + t.howToRun() + end + after, true
}
