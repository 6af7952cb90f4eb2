// Package experiments measures what the design interview and the design review say.
//
// An experiment runs a scenario in the simulator once for each of its sides, reads figures from the runs, and checks
// that they still support a conclusion. A page shows the figures as a table, or quotes them in sentences.
//
//	experiment.go  defines an experiment, and runs it
//	choices.go     the experiments of the design interview; two larger ones are in distance.go and replay.go
//	questions.go   the experiments of the design review
//	figures.go     reads figures from the history of a run
//	claim.go       reads figures from the table of "sim replay", for a sentence
//	results.go     checks the figures, and writes them into a page
//	links.go       lets readers repeat an experiment in the playground
package experiments

import (
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strings"

	"chasqui/linearizability"
	"chasqui/sim"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
)

// Experiment compares the sides of a design choice, or of a question, under the same load.
type Experiment struct {
	Name string
	// text is a scenario as scenario.ReadText reads it. If it is empty, examples/what-if has a file with the Name.
	text  string
	sides []side

	// An experiment with figures shows them as a table, between its setting and its finding. holds checks the finding,
	// and gets the values by side and figure. Without figures, each side has a claim.
	figures          []figure
	setting, finding string
	holds            func(values [][]float64) bool
	// compare tells the reader where the playground's table shows the finding.
	compare string

	// needs names what the experiment needs beyond a text, which keeps it out of the playground. Only such an experiment
	// may have a load, a guest, or sides with a change or with patches.
	needs string
	// load changes the cluster and the clients of text.
	load func(*scenario.Scenario)
	// guest is a client that does what no plan can say, and records it.
	guest func(g *sim.Guest, record func(linearizability.Operation))
}

// side is one alternative in an Experiment. Sides that differ only in their queue share one run.
type side struct {
	title string
	// queue limits the figures to one queue, if it is set.
	queue string
	// edit changes the text of the experiment, and setting describes the result in the playground.
	edit    edit
	setting string
	// change makes another cluster, and planted names patches of package bugs that make another binary.
	change  func(*scenario.Scenario)
	planted []string
	claim   claim
}

func (s *side) hasOwnRun() bool { return s.edit != edit{} || s.change != nil || s.planted != nil }

// edit replaces every occurrence of from with to. If from is empty, it adds to as lines.
type edit struct{ from, to string }

func adding(lines string) edit       { return edit{to: lines} }
func replacing(from, to string) edit { return edit{from, to} }

// Set is a list of experiments.
type Set []Experiment

// Names returns the names of the experiments.
func (s Set) Names() (names []string) {
	for i := range s {
		names = append(names, s[i].Name)
	}
	return names
}

// Named returns the experiments with these names, or all if there is no name.
func (s Set) Named(names ...string) (named Set, err error) {
	if len(names) == 0 {
		return s, nil
	}
	for _, name := range names {
		i := slices.Index(s.Names(), name)
		if i < 0 {
			return nil, fmt.Errorf("unknown experiment %q; the experiments are: %s", name, strings.Join(s.Names(), ", "))
		}
		named = append(named, s[i])
	}
	return named, nil
}

// Run is one run of an experiment.
type Run struct {
	// Side is the number of the first side that uses the run, from 1.
	Side     int
	Scenario *scenario.Scenario
	// Planted names the patches of package bugs that the binary must have.
	Planted []string
	// Guest is sim.Options.Guest.
	Guest func(*sim.Guest)
}

// Measure runs all sides with simulate.
func (e *Experiment) Measure(repository fs.FS, simulate func(Run) (*outcome.Result, error)) (*Results, error) {
	results := &Results{experiment: e}
	var shared *sample
	for i := range e.sides {
		one := &e.sides[i]
		measured := shared
		if measured == nil || one.hasOwnRun() {
			var err error
			measured, err = e.run(i, repository, simulate)
			if err != nil {
				return nil, fmt.Errorf("%s, side %d: %w", e.Name, i+1, err)
			}
		}
		if !one.hasOwnRun() {
			shared = measured
		}
		results.sides = append(results.sides, e.read(one, measured))
	}
	return results, nil
}

func (e *Experiment) run(side int, repository fs.FS, simulate func(Run) (*outcome.Result, error)) (*sample, error) {
	s, err := e.scenarioOf(&e.sides[side], repository)
	if err != nil {
		return nil, err
	}
	run := Run{Side: side + 1, Scenario: s, Planted: e.sides[side].planted}
	var ofGuest []linearizability.Operation
	if e.guest != nil {
		run.Guest = func(g *sim.Guest) {
			e.guest(g, func(o linearizability.Operation) { ofGuest = append(ofGuest, o) })
		}
	}
	result, err := simulate(run)
	if err != nil {
		return nil, err
	}
	cells, err := cellsOf(result)
	return &sample{result: result, operations: slices.Concat(result.History, result.Network, ofGuest), cells: cells}, err
}

// scenarioOf returns what happens to a side.
func (e *Experiment) scenarioOf(one *side, repository fs.FS) (*scenario.Scenario, error) {
	text, err := e.textOf(one, repository)
	if err != nil {
		return nil, err
	}
	s, err := scenario.ReadText(strings.NewReader(text))
	if err != nil {
		return nil, err
	}
	s.Name = e.Name
	for _, change := range []func(*scenario.Scenario){e.load, one.change} {
		if change != nil {
			change(s)
		}
	}
	return s, s.Validate()
}

var commentLine = regexp.MustCompile(`(?m)^#.*\n`)

func (e *Experiment) file() string { return "examples/what-if/" + e.Name + ".txt" }

// textOf returns the text of the experiment with the edit of a side.
func (e *Experiment) textOf(one *side, repository fs.FS) (text string, err error) {
	text = e.text + "\n"
	if e.text == "" {
		text, err = readFile(repository, e.file())
	}
	if err != nil || one.edit == (edit{}) {
		return text, err
	}

	text = commentLine.ReplaceAllString(text, "") // the comments describe the run without the edit
	if one.edit.from == "" {
		return text + one.edit.to + "\n", nil
	}
	if !strings.Contains(text, one.edit.from) {
		return "", fmt.Errorf("the scenario does not contain %q, which the experiment replaces", one.edit.from)
	}
	return strings.ReplaceAll(text, one.edit.from, one.edit.to), nil
}

// readFile returns the lines of a file, each with "\n" at its end.
func readFile(repository fs.FS, name string) (string, error) {
	data, err := fs.ReadFile(repository, name)
	if err != nil {
		return "", fmt.Errorf("%w: run this command in the root of the repository", err)
	}
	text := strings.ReplaceAll(strings.TrimPrefix(string(data), "\ufeff"), "\r\n", "\n")
	return strings.TrimSuffix(text, "\n") + "\n", nil
}
