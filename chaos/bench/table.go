package bench

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// figures are what a phase came to, in the order of columns. Times are in seconds, and 0 stands for what was not
// measured.
type figures [len(columns)]float64

const (
	rate = iota
	median
	tail
	farTail
	slowest
	processor
	generator
	failures // the part of the requests
	memory   // of the servers at the end, in bytes
	instructions
	allocations
	allocated
	systemCalls
	syncs
	written
)

var columns = [...]string{
	rate: "messages per second", median: "median time", tail: "99th percentile", farTail: "99.9th percentile",
	slowest: "slowest", processor: "CPU time per message", generator: "CPU time of the load generator per message",
	failures: "failed requests", memory: "memory of the servers",
	instructions: "instructions per message", allocations: "allocations per message",
	allocated: "allocated bytes per message", systemCalls: "system calls per message", syncs: "syncs per message",
	written: "written bytes per message",
}

// write writes a table in the form that documents have. One system has a column for each figure. Several have a table
// for each figure instead, with the first system divided by each of the others: the median over the rounds, and the
// range.
func write(out io.Writer, systems []System, phases []phase) error {
	if len(systems) == 1 {
		table := [][]string{{""}}
		for _, p := range phases {
			table = append(table, []string{p.name})
		}
		for column, name := range columns {
			if slices.ContainsFunc(phases, func(p phase) bool { return slices.Max(values(p.of[0], column)) > 0 }) {
				table[0] = append(table[0], name)
				for i, p := range phases {
					table[1+i] = append(table[1+i], showRounds(column, p.of[0]))
				}
			}
		}
		return writeTable(out, table)
	}
	for column, name := range columns {
		head := []string{name, systems[0].Name}
		for _, other := range systems[1:] {
			head = append(head, other.Name, "ratio")
		}
		table := [][]string{head}
		for _, p := range phases {
			first := values(p.of[0], column)
			if middle(first) == 0 {
				continue
			}
			row := []string{p.name, showRounds(column, p.of[0])}
			for _, other := range p.of[1:] {
				row = append(row, showRounds(column, other), ratio(first, values(other, column)))
			}
			table = append(table, row)
		}
		if len(table) == 1 {
			continue
		}
		if err := writeTable(out, table); err != nil {
			return err
		}
	}
	return writeLead(out, systems, phases)
}

// writeLead writes the first system's rates divided by those of the better peer in the same round, and the geometric
// mean of these rows. It writes nothing if there is no peer.
func writeLead(out io.Writer, systems []System, phases []phase) error {
	table := [][]string{{"messages per second", "ratio to the better peer"}}
	var logSum float64
	for _, p := range phases {
		own := values(p.of[0], rate)
		best := make([]float64, len(own))
		for i, system := range systems {
			for round := range best {
				if system.IsPeer {
					best[round] = max(best[round], p.of[i][round][rate])
				}
			}
		}
		if middle(own) > 0 && middle(best) > 0 {
			table = append(table, []string{p.name, ratio(own, best)})
			logSum += math.Log(middle(quotients(own, best)))
		}
	}
	rows := len(table) - 1
	if rows == 0 {
		return nil
	}
	return writeTable(out, append(table, []string{"geometric mean", fmt.Sprintf("%.2f", math.Exp(logSum/float64(rows)))}))
}

// values returns one figure of all rounds.
func values(rounds []figures, column int) []float64 {
	var all []float64
	for _, f := range rounds {
		all = append(all, f[column])
	}
	return all
}

// middle returns the median.
func middle(of []float64) float64 {
	sorted := slices.Sorted(slices.Values(of))
	return (sorted[(len(of)-1)/2] + sorted[len(of)/2]) / 2
}

// quotients divides round by round.
func quotients(of, by []float64) []float64 {
	var all []float64
	for round := range of {
		all = append(all, of[round]/by[round])
	}
	return all
}

// ratio renders the median of the quotients, and their range.
func ratio(of, by []float64) string {
	if middle(by) == 0 {
		return ""
	}
	all := quotients(of, by)
	if len(all) == 1 {
		return fmt.Sprintf("%.2f", all[0])
	}
	return fmt.Sprintf("%.2f (%.2f to %.2f)", middle(all), slices.Min(all), slices.Max(all))
}

// showRounds renders the median of a figure, and its range if the rounds differ.
func showRounds(column int, rounds []figures) string {
	all := values(rounds, column)
	least, most := show(column, slices.Min(all)), show(column, slices.Max(all))
	if least == most {
		return least
	}
	return fmt.Sprintf("%s (%s to %s)", cmp.Or(show(column, middle(all)), "0"), cmp.Or(least, "0"), most)
}

// show renders a figure with three digits.
func show(column int, value float64) string {
	digits := func(value float64) string {
		short, _ := strconv.ParseFloat(strconv.FormatFloat(value, 'g', 3, 64), 64) // which undoes the exponent
		return strconv.FormatFloat(short, 'f', -1, 64)
	}
	switch isTime := median <= column && column <= generator; {
	case value == 0:
		return ""
	case column == failures:
		return digits(value*100) + " %"
	case column == memory:
		return digits(value/1e6) + " MB"
	case isTime && value < 0.001:
		return digits(value*1e6) + " µs"
	case isTime:
		return digits(value*1000) + " ms"
	case value < 999.5:
		return digits(value)
	}
	text := digits(value)
	return text[:len(text)-3] + "," + text[len(text)-3:]
}

// writeTable writes rows in Markdown, the first one as the head.
func writeTable(out io.Writer, rows [][]string) error {
	widths := make([]int, len(rows[0]))
	for _, row := range rows {
		for i, cell := range row {
			widths[i] = max(widths[i], utf8.RuneCountInString(cell))
		}
	}
	var text strings.Builder
	for number, row := range rows {
		for i, cell := range row {
			space := strings.Repeat(" ", widths[i]-utf8.RuneCountInString(cell))
			if i == 0 {
				text.WriteString("| " + cell + space)
			} else {
				text.WriteString(" | " + space + cell)
			}
		}
		text.WriteString(" |\n")
		if number == 0 {
			text.WriteString("|---" + strings.Repeat("|--:", len(row)-1) + "|\n")
		}
	}
	_, err := fmt.Fprintln(out, text.String())
	return err
}
