package experiments

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"

	"chasqui/sim/outcome"
	"chasqui/sim/report"
)

// cell is a position in the table that "sim replay" prints.
type cell struct{ row, column string }

var columnGap = regexp.MustCompile(` {2,}`)

// cellsOf returns the cells of a run's table. They are kept as text, so that a page has exactly the numbers that a
// reader gets from "sim replay".
func cellsOf(result *outcome.Result) (map[cell]string, error) {
	var table strings.Builder
	if err := report.Table(&table, result, ""); err != nil {
		return nil, err
	}
	lines := strings.Split(table.String(), "\n")
	header := columnGap.Split(lines[0], -1) // its first cell is empty
	cells := map[cell]string{}
	for _, line := range lines[1:] {
		row := columnGap.Split(line, -1)
		if len(row) != len(header) { // a remark below the table
			continue
		}
		for i := 1; i < len(row); i++ {
			cells[cell{row[0], header[i]}] = row[i]
		}
	}
	return cells, nil
}

// valueOf returns the number in a cell, with times in milliseconds. It is NaN if the cell has no number.
func valueOf(text string) float64 {
	number, unit, _ := strings.Cut(strings.TrimSuffix(text, "/s"), " ")
	value, err := strconv.ParseFloat(number, 64)
	if err != nil {
		return math.NaN()
	}
	if unit == "s" {
		return value * 1000
	}
	return value
}

// quote is a cell that a claim shows, with the range of values for which the claim is true.
type quote struct {
	cell
	least, most float64
}

func (c cell) between(least, most float64) quote { return quote{c, least, most} }
func (c cell) atLeast(least float64) quote       { return c.between(least, math.Inf(1)) }
func (c cell) atMost(most float64) quote         { return c.between(0, most) }
func (c cell) zero() quote                       { return c.between(0, 0) }

// localSendMs bounds the median time that a send spends within data centers and on disks.
const localSendMs = 6

// roundTrips is the formula of docs/sizing.md, for sends that need from fewest to most round trips between data
// centers. A send may also wait a quarter of a round trip for its log entry to start.
func (c cell) roundTrips(fewest, most, roundTripMs float64) quote {
	return c.between(fewest*roundTripMs, (most+0.25)*roundTripMs+localSendMs)
}

// allows reports whether a cell has a number in the range.
func (q quote) allows(text string) bool {
	value := valueOf(text)
	return value >= q.least && value <= q.most
}

// claim is what the page says about a run.
type claim struct {
	// text has a %s for each quote.
	text   string
	quotes []quote
	// exceedsGuarantees lets the simulator's checkers find problems, such as the loss of an acknowledged message.
	exceedsGuarantees bool
}

// survives is a claim about faults under which all guarantees must hold.
func survives(text string, quotes ...quote) claim { return claim{text, quotes, false} }

// breaks is a claim about faults that exceed the guarantees.
func breaks(text string, quotes ...quote) claim { return claim{text, quotes, true} }

func (c *claim) sentence(cells map[cell]string) string {
	var quoted []any
	for _, q := range c.quotes {
		quoted = append(quoted, cells[q.cell])
	}
	return fmt.Sprintf(c.text, quoted...)
}

func (c *claim) check(cells map[cell]string) error {
	var problems []error
	for _, q := range c.quotes {
		if !q.allows(cells[q.cell]) {
			problems = append(problems, fmt.Errorf("%q (%s) is %q, outside the range from %g to %g (times in ms)",
				q.row, q.column, cells[q.cell], q.least, q.most))
		}
	}
	return errors.Join(problems...)
}
