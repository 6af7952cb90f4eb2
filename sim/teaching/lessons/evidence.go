package lessons

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"chasqui/sim/outcome"
	"chasqui/sim/report"
	"chasqui/sim/scenario"
)

// This file ties a lesson's text to its runs. Each step needs a scene that shows it, and each number is the run's own.

// quotedNumber matches a number of a run in a page: the run, the number's name and its text.
var quotedNumber = regexp.MustCompile(`<data value="(\d+): ([^"]+)">([^<]*)</data>`)

// Show returns the pictures and the numbers of a lesson's runs.
func (l *Lesson) Show(results ...*outcome.Result) *Shown {
	shown := &Shown{Pictures: report.Illustrate(l.Details, results...)}
	for _, result := range results {
		shown.Quantities = append(shown.Quantities, report.Quantities(result))
		if l.Sides != nil {
			shown.Costs = append(shown.Costs, report.Cost(result))
		}
	}
	return shown
}

// Check returns an error if the runs lack an event or a number of the lesson's text.
func (l *Lesson) Check(shown *Shown) error {
	_, sceneErr := l.scenes(shown)
	_, numberErr := withNumbers(l.page, shown)
	return errors.Join(sceneErr, numberErr)
}

// scenes returns the index of the scene that shows each step.
func (l *Lesson) scenes(shown *Shown) ([]int, error) {
	var indexes []int
	next := 0
	for i, step := range l.Steps {
		found := slices.IndexFunc(shown.Pictures.Steps[next:], func(scenes []report.Scene) bool {
			return step.shownBy(scenes, shown.Pictures.Hosts)
		})
		if found < 0 {
			return nil, fmt.Errorf("no scene shows step %d, which needs %q", i+1, step.Shows)
		}
		indexes = append(indexes, next+found)
		next += found + 1
	}
	return indexes, nil
}

// shownBy reports whether the scenes of the runs at one moment contain all phrases of the step.
func (s *Step) shownBy(scenes []report.Scene, hosts [][]report.PicturedHost) bool {
	if len(s.Shows) > len(scenes) {
		return false
	}
	for run, phrases := range s.Shows {
		text := describe(scenes[run], hosts[run])
		if slices.ContainsFunc(phrases, func(phrase string) bool { return !strings.Contains(text, phrase) }) {
			return false
		}
	}
	return true
}

// describe returns all that a scene says and shows, with one line for each fact.
func describe(scene report.Scene, hosts []report.PicturedHost) string {
	var lines []string
	for _, said := range scene.Says {
		lines = append(lines, said[0]+" "+said[1])
	}
	for _, host := range hosts {
		for _, label := range labels(scene, host) {
			lines = append(lines, host.Name+": "+label)
		}
	}
	for _, row := range scene.Rows {
		for _, cell := range row.Cells {
			lines = append(lines, row.Name+": "+cell.Text)
		}
	}
	return strings.Join(lines, "\n")
}

// copyLabels say where a host has the message that the lesson follows.
var copyLabels = map[string]string{"disk": "● on disk", "memory": "○ in memory"}

// labels describe the state of a host in a scene.
func labels(scene report.Scene, host report.PicturedHost) (all []string) {
	look := scene.Hosts[host.Name]
	switch {
	case look.Note != "":
		all = append(all, look.Note)
	case look.Flag && host.Role == scenario.RoleBalancer:
		all = append(all, "has the virtual IP")
	}
	if look.Fault != "" {
		all = append(all, look.Fault)
	}
	if look.Apart {
		all = append(all, "partitioned")
	} else if others := unreachable(scene, host); len(others) > 0 {
		all = append(all, "no link to "+strings.Join(others, ", "))
	}
	if look.Copy != "" {
		all = append(all, copyLabels[look.Copy])
	}
	if len(all) == 0 {
		return []string{"up"}
	}
	return all
}

// unreachable returns the hosts to which a host's links are cut.
func unreachable(scene report.Scene, host report.PicturedHost) (others []string) {
	for _, cut := range scene.Cuts {
		if i := slices.Index(cut[:], host.Name); i >= 0 {
			others = append(others, cut[1-i])
		}
	}
	return others
}

// withNumbers returns a page that quotes the numbers of some runs.
func withNumbers(page string, shown *Shown) (string, error) {
	for _, found := range quotedNumber.FindAllStringSubmatch(page, -1) {
		run, err := strconv.Atoi(found[1])
		if err != nil || run < 1 || run > len(shown.Quantities) {
			return "", fmt.Errorf("there are no numbers of run %s", found[1])
		}
		value, known := shown.Quantities[run-1][found[2]]
		if !known {
			return "", fmt.Errorf("run %d has no number %q", run, found[2])
		}
		page = strings.ReplaceAll(page, found[0], fmt.Sprintf(`<data value="%d: %s">%s</data>`, run, found[2], value))
	}
	return page, nil
}
