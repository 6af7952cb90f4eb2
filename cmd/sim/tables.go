package main

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"chasqui/linearizability"
	"chasqui/sim"
	"chasqui/sim/outcome"
	"chasqui/sim/report"
	"chasqui/sim/scenario"
	"chasqui/sim/spills"
)

// printTables prints how often each fault, rule, checker and exception has occurred in a batch: see --details.
//
//   - SEEDS and CHECKS are the seeds in which a checker had something to check, and its total number of checks. A
//     checker with 0 has shown nothing.
//   - The ledger checked a message strictly if it checked all arrivals and absences without an allowance (an exception
//     to its rules). After a restore, messages count again.
//   - For an allowance, COVERED counts the messages of which it demanded less. A bug can hide among these. EXCUSED
//     counts those that did come twice, late or not at all.
//   - For an excuse (an exception to a liveness rule), COVERED counts its cases, and EXCUSED those that are known to
//     have needed it. TIME is the sum of their intervals.
//   - AIMED FAULTS are the faults that hit a step of the operation.
//   - SPILLED counts the messages that have moved to disk, and EVICTED the bodies that have moved there alone.
//   - REACHED counts the features that have worked in a state, of the POSSIBLE ones (sim/scenario/states.go).
//   - A starved rule had something to check in fewer than one seed of 50.
func printTables(w io.Writer, s sim.Summary) error {
	fmt.Fprintf(w, "\n%d seeds in %v: ", s.Seeds, s.RealTime.Round(time.Second))
	for _, v := range []outcome.Verdict{outcome.Pass, outcome.Safety, outcome.Liveness, outcome.Crashed,
		outcome.Nondeterminism, outcome.Inconclusive} {
		fmt.Fprintf(w, "%d %s, ", s.Verdicts[v], v)
	}
	fmt.Fprintf(w, "%d simulator errors\n", s.Harness)
	hours := s.RealTime.Hours()
	fmt.Fprintf(w, "%d client operations, %d events, %v of virtual time; %.0f seeds per hour\n",
		s.Operations, s.Events, s.Virtual.Round(time.Second), float64(s.Seeds)/hours)
	fmt.Fprintf(w, "porcupine gave up on %d of %d windows\n\n", s.Undecided, s.Checked(linearizability.UndecidedWindows))
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "FAULT\tINJECTED\tHAPPENED\t\tRULE\tCHECKED")
	for i := range max(len(s.Faults), len(s.Rules)) {
		fault, rule := "\t\t", "\t"
		if i < len(s.Faults) {
			fault = fmt.Sprintf("%s\t%d\t%d", s.Faults[i].Kind, s.Faults[i].Injected, s.Faults[i].Happened)
		}
		if i < len(s.Rules) {
			rule = fmt.Sprintf("%s\t%d", s.Rules[i].Rule, s.Rules[i].Number)
		}
		fmt.Fprintf(table, "%s\t\t%s\n", fault, rule)
	}
	fmt.Fprintln(table, "\nCHECKER\tSEEDS\tCHECKS")
	for _, c := range s.Checkers {
		fmt.Fprintf(table, "%s\t%d\t%d\n", c.Checker, c.Runs, c.Checks)
	}
	fmt.Fprintf(table, "\nthe ledger checked %d messages, %d of them strictly\n", s.Ledger.Messages, s.Ledger.Strict)
	fmt.Fprintln(table, "ALLOWANCE\tCOVERED\tEXCUSED\tMANUAL")
	for _, a := range s.Ledger.Allowances {
		fmt.Fprintf(table, "%s\t%d\t%d\t%s\n", a.Name, a.Covered, a.Excused, a.Manual)
	}
	fmt.Fprintln(table, "\nEXCUSE\tRULE\tCOVERED\tEXCUSED\tTIME\tWHY")
	for _, e := range s.Excuses {
		fmt.Fprintf(table, "%s\t%s\t%d\t%d\t%v\t%s\n", e.Name, e.Rule, e.Covered, e.Excused, e.Time.Round(time.Second), e.Why)
	}
	fmt.Fprintln(table, "\nOPERATION\tAIMED FAULTS")
	for _, operation := range scenario.Operations() {
		fmt.Fprintf(table, "%s\t%d\n", operation, s.Aimed[operation])
	}
	fmt.Fprintln(table, "\nCAUSE OF SPILLS\tSEEDS\tSPILLED\tEVICTED")
	for _, cause := range spills.Causes() {
		total := s.Spills[cause]
		fmt.Fprintf(table, "%s\t%d\t%d\t%d\n", cause, total.Seeds, total.Spilled, total.Evicted)
	}
	printPairs(table, s.Pairs)
	var starved []string
	for _, rule := range s.Starved(report.RulesOfSeeds()) {
		starved = append(starved, fmt.Sprintf("%s (%d)", rule, s.RuleSeeds[rule]))
	}
	fmt.Fprintf(table, "\nstarved rules, with the number of seeds that they checked: %s\n",
		orNothing(strings.Join(starved, ", ")))
	return table.Flush()
}

// printPairs prints, for each state, how many features have worked in it, and which have not.
func printPairs(table io.Writer, reached map[scenario.State]map[string]int) {
	possible, missing := map[scenario.State]int{}, map[scenario.State][]string{}
	for _, pair := range scenario.StatePairs() {
		if pair.Impossible() != "" {
			continue
		}
		possible[pair.State]++
		if reached[pair.State][pair.Feature] == 0 {
			missing[pair.State] = append(missing[pair.State], pair.Feature)
		}
	}
	fmt.Fprintln(table, "\nSTATE\tREACHED\tPOSSIBLE\tMISSING FEATURES")
	for _, state := range scenario.States() {
		fmt.Fprintf(table, "%s\t%d\t%d\t%s\n", state, possible[state]-len(missing[state]), possible[state],
			orNothing(strings.Join(missing[state], " ")))
	}
}
