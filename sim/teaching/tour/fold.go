package tour

import (
	"fmt"
	"html/template"
	"regexp"
	"slices"
	"strings"
)

// A card shows the lines of a function that ran, with the conditions and loops around them. It folds the others.

// row is a line of code, or a text behind which some lines are folded.
type row struct {
	Indent int
	Code   template.HTML
	New    bool // the line runs in the page's situation, and not in its baseline
	Folded []row
	// isGuard is set for an if statement whose condition was false and calls nothing of interest.
	isGuard bool
}

var (
	// bracePair matches two lines of which the first opens a block, and the second is "}", "})" or "} else {".
	bracePair = regexp.MustCompile(`{( //.*)?\n\t*[})]+,?$|{\n\t*} else {$`)
	hasLink   = regexp.MustCompile(`<a |<button `)
)

// rows returns the rows of a function's card.
func (d *deck) rows(f *function) []row {
	isShown := d.shownLines(f)
	var rows []row
	for line := 0; line < len(f.Text); {
		next := line + 1 // the next line that is shown
		for !isShown[next] {
			next++
		}
		switch {
		case next == line+1:
			rows = append(rows, d.row(f, line, ""))
		case next < len(f.Text) && bracePair.MatchString(f.Text[line]+"\n"+f.Text[next]):
			rows = append(rows, d.foldedBlock(f, line, next))
			next++
		default:
			rows = append(rows, d.row(f, line, ""), d.foldedLines(f, line+1, next))
		}
		line = next
	}
	return foldGuards(rows)
}

// shownLines says for each line whether it stays unfolded. One more element, which is true, marks the end.
func (d *deck) shownLines(f *function) []bool {
	last := len(f.Text) - 1
	isShown := make([]bool, len(f.Text)+1)
	isShown[0], isShown[last], isShown[last+1] = true, true, true
	for line := range f.Text {
		if !f.shows(line, d.situation, d.baseline) {
			continue
		}
		isShown[line] = true
		// Also show the statements that enclose the line.
		depth := indent(f.Text[line])
		for above := line - 1; above > 0 && depth > 0; above-- {
			if strings.TrimSpace(f.Text[above]) != "" && indent(f.Text[above]) < depth {
				isShown[above] = true
				depth = indent(f.Text[above])
			}
		}
	}
	// A function that was already blocked when the recording began has no coverage for its first lines. Show them anyway.
	for line := f.body + 1; d.baseline == "" && !isShown[line]; line++ {
		isShown[line] = true
	}
	return isShown
}

func indent(text string) int { return len(text) - len(strings.TrimLeft(text, "\t")) }

// foldedBlock returns one row, such as "if err != nil { … }", for a block that did not run.
func (d *deck) foldedBlock(f *function, opening, closing int) row {
	block := d.row(f, opening, " … "+strings.TrimSpace(f.Text[closing]))
	code := string(block.Code)
	block.isGuard = strings.HasPrefix(code, "<b>if</b> ") && !hasLink.MatchString(code)
	block.Folded = d.unfolded(f, opening+1, closing+1)
	return block
}

// foldedLines returns one row for the lines from start to before end.
func (d *deck) foldedLines(f *function, start, end int) row {
	text := fmt.Sprintf("… %d lines", end-start)
	if end-start == 1 {
		text = "… 1 line"
	}
	return row{Indent: indent(f.Text[start]), Code: template.HTML(text), Folded: d.unfolded(f, start, end)}
}

// unfolded returns a row for each line from start to before end.
func (d *deck) unfolded(f *function, start, end int) (rows []row) {
	for line := start; line < end; line++ {
		rows = append(rows, d.row(f, line, ""))
	}
	return rows
}

// foldGuards replaces each run of several guards with one row.
func foldGuards(rows []row) (folded []row) {
	for len(rows) > 0 {
		guards := slices.IndexFunc(rows, func(r row) bool { return !r.isGuard }) // the last row is never a guard
		if guards > 1 {
			text := template.HTML(fmt.Sprintf("… %d conditions that do not hold", guards))
			folded = append(folded, row{Indent: rows[0].Indent, Code: text, Folded: slices.Clip(rows[:guards])})
			rows = rows[guards:]
		} else {
			folded = append(folded, rows[0])
			rows = rows[1:]
		}
	}
	return folded
}
