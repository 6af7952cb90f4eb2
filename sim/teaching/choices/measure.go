// Package choices measures the choices of the classic design of a distributed message queue: each side of a choice has
// the same load and the same fault. The pages in docs/interview show the tables.
//
// choices.go has the experiments, figures.go what is read from their histories, and table.go how it is shown.
// links.go lets readers repeat an experiment in the playground.
package choices

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"chasqui/linearizability"
	"chasqui/sim"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/wasi"
)

// Choice is a decision of the design, and an experiment that shows what it costs.
type Choice struct {
	Name string
	// Seed decides all that is left to chance. 0 is the seed of the page.
	Seed uint64
	// Setting describes the load and the fault. Finding says what the figures show, and holds checks that.
	Setting, Finding string
	holds            func(sides [][]float64) bool
	sides            []side
	figures          []figure
	// text is a scenario as scenario.ReadText reads it. The playground shows it under title, and compare tells the reader
	// where the playground's table shows the Finding.
	text, title, compare string

	// needs names what the experiment needs beyond a text, which keeps it out of the playground. Only such a choice may
	// have a load, a guest, or sides with a change or with patches.
	needs string
	// load changes the cluster and the clients of text.
	load func(*scenario.Scenario)
	// guest is a client that does what no plan can say, and records it.
	guest func(g *sim.Guest, record func(linearizability.Operation))
}

// side is one answer to a Choice. Sides that differ only in their queue share one run.
type side struct {
	title string
	// queue limits the figures to one queue, if it is set.
	queue string
	// lines are added to the text of the choice, for a run of its own.
	lines string
	// change makes another cluster, and planted names patches of package bugs that make another program.
	change  func(*scenario.Scenario)
	planted []string
}

// Named returns the choices of these names, or all if there is no name.
func Named(names ...string) ([]Choice, error) {
	var chosen []Choice
	for _, name := range names {
		i := slices.IndexFunc(all, func(c Choice) bool { return c.Name == name })
		if i < 0 {
			return nil, fmt.Errorf("unknown choice %q; the choices are: %s", name, strings.Join(Names(), ", "))
		}
		chosen = append(chosen, all[i])
	}
	if len(names) == 0 {
		return slices.Clone(all), nil
	}
	return chosen, nil
}

// Names returns the names of all choices, in the order of the page.
func Names() (names []string) {
	for i := range all {
		names = append(names, all[i].Name)
	}
	return names
}

// scenarioOf returns what happens to a side.
func (c *Choice) scenarioOf(one *side) (*scenario.Scenario, error) {
	s, err := scenario.ReadText(strings.NewReader(c.textOf(one)))
	if err != nil {
		return nil, err
	}
	s.Name, s.Seed = c.Name, cmp.Or(c.Seed, s.Seed)
	for _, change := range []func(*scenario.Scenario){c.load, one.change} {
		if change != nil {
			change(s)
		}
	}
	return s, s.Validate()
}

// Programs returns the product with some patches of package bugs, or as it is. stop frees what it takes.
type Programs func(planted []string) (program *wasi.Program, stop func(), err error)

// Measure runs all sides. ran is told of each run, with the number of its first side, from 1.
func (c *Choice) Measure(programs Programs, ran func(side int, result *outcome.Result) error) (*Table, error) {
	t := &Table{Choice: c}
	var shared *sample
	for i := range c.sides {
		one := &c.sides[i]
		whole, own := shared, one.lines != "" || one.change != nil || one.planted != nil
		if whole == nil || own {
			var err error
			if whole, err = c.run(one, programs); err == nil {
				err = ran(i+1, whole.result)
			}
			if err == nil && one.planted == nil {
				err = c.keptPromises(whole.result)
			}
			if err != nil {
				return nil, fmt.Errorf("%s, %s: %w", c.Name, one.title, err)
			}
		}
		if !own {
			shared = whole
		}
		var row []float64
		for _, f := range c.figures {
			row = append(row, f.of(whole.only(one.queue)))
		}
		t.rows = append(t.rows, row)
	}
	return t, nil
}

func (c *Choice) run(one *side, programs Programs) (*sample, error) {
	s, err := c.scenarioOf(one)
	if err != nil {
		return nil, err
	}
	program, stop, err := programs(one.planted)
	if err != nil {
		return nil, err
	}
	defer stop()
	var options sim.Options
	var operations []linearizability.Operation
	if c.guest != nil {
		options.Guest = func(g *sim.Guest) {
			c.guest(g, func(o linearizability.Operation) { operations = append(operations, o) })
		}
	}
	result, err := sim.Run(s, program, options)
	if err != nil {
		return nil, err
	}
	return &sample{result, slices.Concat(result.History, result.Network, operations)}, nil
}

// keptPromises returns an error if a run has broken a rule. A run that ends with its load cannot drain, and is a storm.
// The rules that count requests know nothing of those of a guest.
func (c *Choice) keptPromises(result *outcome.Result) error {
	for _, v := range result.Violations {
		overloaded := result.Scenario.Recovery == noRecovery && (v.Rule == outcome.RuleDrains || v.Rule == outcome.RuleStorm)
		miscounted := c.guest != nil && slices.Contains([]string{outcome.RuleMetrics, "past-true", "miscounted"}, v.Rule)
		if !overloaded && !miscounted {
			return fmt.Errorf("%s: %s", v.Rule, v.Text)
		}
	}
	return nil
}
