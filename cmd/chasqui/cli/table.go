package cli

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
	"unicode"
	"unicode/utf8"
)

// Show prints a value as JSON, or else as a table of rows below a header. With no header the rows stand alone.
func Show(w io.Writer, form string, value any, header []string, rows [][]string) error {
	if form == "json" {
		return WriteJSON(w, value, "  ")
	}
	if len(header) > 0 {
		rows = append([][]string{header}, rows...)
	}
	return WriteTable(w, rows)
}

// WriteTable prints rows, with the cells of a column below one another.
func WriteTable(w io.Writer, rows [][]string) error {
	table := tabwriter.NewWriter(w, 0, 0, columnGap, ' ', 0)
	for _, row := range rows {
		cells := make([]string, len(row))
		for i, text := range row {
			if cells[i] = Plain(text); len(row) > 1 && strings.Contains(text, "\n") {
				cells[i] = Printable(text) // it would look like another row
			}
		}
		if _, err := fmt.Fprintln(table, strings.Join(cells, "\t")); err != nil {
			return err
		}
	}
	return table.Flush()
}

// Table returns the lines of a table.
func Table(header []string, rows [][]string) []string {
	var text strings.Builder
	_ = WriteTable(&text, append([][]string{header}, rows...)) // a Builder takes everything
	return strings.Split(strings.TrimSuffix(text.String(), "\n"), "\n")
}

// Fit returns a table for a terminal with so many columns. If it is too wide, it has shorter titles, and as much of the
// names in its first column as there is room for.
func Fit(columns int, header, short []string, rows [][]string) ([]string, [][]string) {
	over := func(header []string) int {
		widest := 0
		for _, line := range Table(header, rows) {
			widest = max(widest, utf8.RuneCountInString(line))
		}
		return widest - columns
	}
	if over(header) <= 0 {
		return header, rows
	}
	longest := 0
	for _, row := range rows {
		longest = max(longest, utf8.RuneCountInString(row[0]))
	}
	room := max(nameColumns, longest-over(short))
	shown := make([][]string, len(rows))
	for i, row := range rows {
		shown[i] = slices.Clone(row)
		if name := []rune(row[0]); len(name) > room { // the ends of names differ as well as their beginnings
			shown[i][0] = string(name[:room-room/2]) + "…" + string(name[len(name)-room/2+1:])
		}
	}
	return short, shown
}

// nameColumns is the least that a table shows of a name.
const nameColumns = 12

// TimeFor returns a time as a table on w shows it: by the clock on the wall for people at a terminal, and in UTC for
// programs.
func TimeFor(w io.Writer, t time.Time) string { return TimeWith(w, t, "") }

// TimeWith is TimeFor with a fraction of the seconds, such as ".000".
func TimeWith(w io.Writer, t time.Time, fraction string) string {
	if _, _, ok := TerminalSize(w); ok {
		return t.Local().Format(time.DateTime + fraction)
	}
	return t.UTC().Format("2006-01-02T15:04:05" + fraction + "Z")
}

// columnGap is the number of blanks between columns.
const columnGap = 2

// Printable returns a text as it can stand in a table: as it is, or quoted if it would break the line, or nothing would
// be seen.
func Printable(text string) string {
	if text == "" || strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return strconv.Quote(text)
	}
	return text
}

// Say prints the result of a command: a value as JSON, or else a line of text.
func (g *Global) Say(form string, value any, text string) error {
	return Show(g.Stdout, form, value, nil, [][]string{{text}})
}
