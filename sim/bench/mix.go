package bench

import (
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"chasqui/node/real"
	"chasqui/sim"
	"chasqui/sim/bugs"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/wasi"
)

// Mix measures how much CPU time a batch with a mix of seeds needs to find injected bugs.
//
// A search runs the seeds as "sim run" does: it skips none, and includes the second runs. It ends at the first seed
// that fails with the bug and passes without it. That control run does not count, and neither does the loading of
// programs. Seeds run one at a time, because CPU time is measured for the whole process.
type Mix struct {
	// Program has the Bugs behind switches: see bugs.BuildSwitched.
	Program *wasi.Program
	Bugs    []bugs.Bug
	Seeds   scenario.Mix
	// Each bug gets one search in each of the Rounds. First is the first seed of the first search.
	Rounds int
	First  uint64
	// CPU is the CPU time after which a search gives up.
	CPU   time.Duration
	Stuck func(seed uint64, host string)
	// Log gets a line for each search, and for each seed that also fails without the bug.
	Log io.Writer
}

// Each search has a first seed of its own, so that one lucky seed does not count for many bugs.
const bugGap, roundGap = 10_000, 1_000_000

// tally sums up some seeds.
type tally struct {
	seeds, finds int
	cpu          time.Duration
}

func (t *tally) add(other tally) {
	t.seeds += other.seeds
	t.finds += other.finds
	t.cpu += other.cpu
}

// perFind returns the CPU seconds for each find. Without a find, the CPU time so far is a lower bound.
func (t tally) perFind() string {
	if t.finds == 0 {
		return fmt.Sprintf(">%.0f", t.cpu.Seconds())
	}
	return fmt.Sprintf("%.0f", t.cpu.Seconds()/float64(t.finds))
}

// search is what one search has run, by the size of the seeds.
type search map[scenario.Size]tally

func (s search) total() (sum tally) {
	for _, t := range s {
		sum.add(t)
	}
	return sum
}

// Run measures, and prints the result.
func (m *Mix) Run(w io.Writer) error {
	searches := make([][]search, len(m.Bugs))
	for round := range m.Rounds {
		for i, bug := range m.Bugs {
			first := m.First + uint64(round)*roundGap + uint64(i)*bugGap
			s, err := m.search(bug.Name, first, m.runSeed)
			if err != nil {
				return fmt.Errorf("%s: %w", bug.Name, err)
			}
			searches[i] = append(searches[i], s)
		}
	}
	return m.print(w, searches)
}

// seedRunner runs a seed with a bug, or with none if bug is empty. It returns the rules that the run has violated.
type seedRunner func(bug string, seed uint64) (violated []string, cpu time.Duration, err error)

func (m *Mix) search(bug string, first uint64, run seedRunner) (search, error) {
	s := search{}
	for place := uint64(0); s.total().cpu < m.CPU; place++ {
		seed := m.Seeds.Seed(first, place)
		violated, cpu, err := run(bug, seed)
		if err != nil {
			return nil, err
		}
		size := scenario.SizeOf(seed)
		t := s[size]
		t.add(tally{seeds: 1, cpu: cpu})
		s[size] = t
		if len(violated) == 0 {
			continue
		}
		control, _, err := run("", seed)
		if err != nil {
			return nil, err
		}
		if len(control) > 0 {
			fmt.Fprintf(m.Log, "seed %d violates %v without a bug, and does not count\n", seed, control)
			continue
		}
		t.finds++
		s[size] = t
		fmt.Fprintf(m.Log, "%s from seed %d: found after %.1f s, by seed %d: %v\n",
			bug, first, s.total().cpu.Seconds(), seed, violated)
		return s, nil
	}
	fmt.Fprintf(m.Log, "%s from seed %d: not found after %.1f s\n", bug, first, s.total().cpu.Seconds())
	return s, nil
}

func (m *Mix) runSeed(bug string, seed uint64) (violated []string, cpu time.Duration, err error) {
	program := *m.Program
	program.Env = []string{bugs.SwitchVariable + "=" + bug}
	if version := scenario.Draw(seed).Versions; version != "" {
		program.Other(version)
	}
	batch := sim.Batch{First: seed, Seeds: 1, FailFast: true, Stuck: m.Stuck}
	if bug == "" {
		batch.Repeat = sim.RepeatNone
	}
	started := real.ProcessorTime()
	batch.Run(&program, func(_ uint64, result *outcome.Result, failure error) {
		if err = failure; err == nil {
			violated = result.Rules()
		}
	})
	return violated, real.ProcessorTime() - started, err
}

// print prints the CPU seconds of each search, and what each size of seeds has contributed.
func (m *Mix) print(w io.Writer, searches [][]search) error {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprint(table, "BUG\tPART")
	for round := range m.Rounds {
		fmt.Fprintf(table, "\tROUND %d", round+1)
	}
	fmt.Fprintln(table, "\tCPU S PER FIND")
	for i, bug := range m.Bugs {
		fmt.Fprintf(table, "%s\t%s", bug.Name, bug.Part())
		var sum tally
		for _, s := range searches[i] {
			fmt.Fprintf(table, "\t%s", s.total().perFind())
			sum.add(s.total())
		}
		fmt.Fprintf(table, "\t%s\n", sum.perFind())
	}
	fmt.Fprintln(table, "\nSIZE\tSEEDS\tCPU S\tFINDS")
	for _, size := range scenario.Sizes() {
		var sum tally
		for _, ofBug := range searches {
			for _, s := range ofBug {
				sum.add(s[size])
			}
		}
		fmt.Fprintf(table, "%s\t%d\t%.0f\t%d\n", size, sum.seeds, sum.cpu.Seconds(), sum.finds)
	}
	fmt.Fprintln(table, "\nTimes are CPU seconds until the first find. > marks a search that gave up.")
	return table.Flush()
}
