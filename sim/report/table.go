package report

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"chasqui/sim/outcome"
)

// Table writes what the clients of a queue, or of all for "", have experienced before, during and after the faults.
func Table(w io.Writer, r *outcome.Result, queue string) error {
	f := gather(r)
	g := f.figures(queue)
	return writeLines(w, slices.Concat(align(g.table(), 0), f.remarks(g), []string{""}))
}

// Compare writes the tables of two runs side by side.
func Compare(w io.Writer, names [2]string, results [2]*outcome.Result, queue string) error {
	var rows [][]string
	var below []string
	second := 0
	for i, r := range results {
		f := gather(r)
		g := f.figures(queue)
		table, letter := g.table(), string(rune('A'+i))
		for k := range g.periods {
			table[0][k+1] = letter + " " + table[0][k+1]
		}
		if i == 0 {
			rows, second = table, len(table[0])
		} else {
			for k := range rows {
				rows[k] = append(rows[k], table[k][1:]...)
			}
		}
		below = append(below, "", letter+" is "+oneLine(names[i])+". "+f.title()+".", f.cluster())
		below = slices.Concat(below, f.remarks(g), f.tellBeyond())
	}
	return writeLines(w, append(align(rows, second), below...))
}

func writeLines(w io.Writer, lines []string) error {
	if _, err := io.WriteString(w, strings.Join(lines, "\n")+"\n"); err != nil {
		return fmt.Errorf("write the table: %w", err)
	}
	return nil
}

// align puts the cells of a column below each other, and a bar before one column unless that is 0.
func align(rows [][]string, bar int) []string {
	lines := make([]string, len(rows))
	for column := range rows[0] {
		width, format := 0, "  %*s"
		for _, row := range rows {
			width = max(width, len(row[column]))
		}
		switch column {
		case 0:
			format = "%-*s"
		case bar:
			format = "  |  %*s"
		}
		for i, row := range rows {
			lines[i] += fmt.Sprintf(format, width, row[column])
		}
	}
	return lines
}

// remarks say what a reader might get wrong about the table.
func (f *facts) remarks(g *figures) (lines []string) {
	r, happened := f.result, f.faultsUnderLoad()
	if g.Load.Length() <= 0 {
		lines = append(lines, "No send was acknowledged.")
	}
	if slices.ContainsFunc(happened, func(s span) bool { return s.stays }) {
		lines = append(lines, `Some faults never end, so "after" shows how the cluster works with them.`)
	}
	missed := len(r.Scenario.Faults) - len(happened)
	for _, hits := range r.Aimed { // an aimed fault happens any number of times
		missed += hits
	}
	for _, fault := range r.Scenario.Faults {
		if fault.Aim != nil {
			missed--
		}
	}
	if missed > 0 && r.StoryCut == 0 && !r.Real {
		lines = append(lines, count(missed, "fault")+" did not happen: the targeted leader or holder did not exist at "+
			"that time, or the faults had already ended.")
	}
	if len(r.History) > 0 && g.InSeveralQueues > 0 {
		lines = append(lines, fmt.Sprintf(`Consumers received %s again from another queue, such as a dead-letter queue. `+
			`That counts as "received" there, and not as "repeated".`, count(g.InSeveralQueues, "message")))
	}
	if len(r.History) > 0 && len(r.Network) > 0 {
		lines = append(lines, "The table excludes topics, logs and pushes.")
	} else if len(r.Network) > 0 {
		lines = append(lines, "A message counts once for each of its destinations.")
	}
	if s := r.Scenario; s.Liveness != nil || s.Shortage != nil || len(s.Losses) > 0 || s.Sleeps > 0 || s.BackupEvery > 0 {
		lines = append(lines, "The table excludes the final phase, which begins after these clients have stopped.")
	}
	return lines
}
