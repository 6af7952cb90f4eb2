package tour

import (
	"bytes"
	"cmp"
	_ "embed"
	"fmt"
	"html/template"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"chasqui/frontend/services/console/page"
)

//go:embed tour.html
var pageHTML string

//go:embed tour.css
var style string

var pageTemplate = template.Must(template.New("tour").Parse(pageHTML))

// IndexFile is the page with the way of a message. Those of the other situations have their names.
const IndexFile = "index.html"

// shortLines is the length of a function that only delegates, including its first and last line.
const shortLines = 7

// part is a piece of a page with its functions.
type part struct {
	Number, Title, Role string
	Text                template.HTML
	Cards               []*card
	functions           []*function
}

// link is that to the page of a situation, with what it runs more than the way of a message.
type link struct {
	Situation
	File             string
	Lines, Functions int
	Here             bool
}

// Write makes a page for each situation in the folder out.
func Write(source, out string, recorded map[string][]Block) error {
	c := &code{source: source, files: map[string][]*function{}}
	for _, s := range Situations {
		if err := c.add(s.Name, recorded[s.Name]); err != nil {
			return err
		}
	}
	if err := os.MkdirAll(out, 0o755); err != nil {
		return fmt.Errorf("create the directory of the pages: %w", err)
	}
	first := Situations[0].Name
	links, parts := make([]link, len(Situations)), make([][]part, len(Situations))
	for i, s := range Situations {
		links[i] = link{Situation: s, File: s.Name + ".html"}
		if sections[s.Name] != "" {
			var err error
			if parts[i], err = c.way(s.Name, recorded[s.Name]); err != nil {
				return err
			}
		} else {
			parts[i] = c.differences(s.Name, first)
		}
		if i == 0 {
			links[i].File = IndexFile
			for _, p := range parts[i] {
				links[i].count(p.functions, s.Name, "")
			}
			continue
		}
		links[i].count(c.changed(s.Name, first), s.Name, first)
	}
	for i, s := range Situations {
		p := &deck{situation: s.Name, cards: map[*function]*card{}}
		if i > 0 {
			p.baseline = first
		}
		p.fill(parts[i])
		text, marks, err := c.linked(s.Text)
		if at := slices.IndexFunc(marks, func(f *function) bool { return !p.isInMainColumn(f) }); at >= 0 {
			err = fmt.Errorf("its page does not show %s", marks[at].Name)
		}
		if err != nil {
			return fmt.Errorf("correct the text of %q: %w", s.Title, err)
		}
		here := slices.Clone(links)
		here[i].Here = true
		var filled bytes.Buffer
		if err := pageTemplate.Execute(&filled, map[string]any{
			"Style": template.CSS(page.Style("colours.css") + style), "Situation": here[i], "Text": text, "First": i == 0,
			"Situations": here, "Parts": parts[i], "Asides": p.asides(),
		}); err != nil {
			return fmt.Errorf("make a page: %w", err)
		}
		if err := os.WriteFile(filepath.Join(out, links[i].File), filled.Bytes(), 0o644); err != nil {
			return fmt.Errorf("write a page: %w", err)
		}
	}
	return nil
}

// count adds functions, and their lines that a situation runs and another does not.
func (l *link) count(functions []*function, name, without string) {
	l.Functions += len(functions)
	for _, f := range functions {
		l.Lines += f.added(0, name, without)
	}
}

// changed returns the functions with lines that a situation runs and another does not, in the order in which they
// began.
func (c *code) changed(name, without string) (found []*function) {
	for _, all := range c.files {
		for _, f := range all {
			if f.added(min(f.body+1, len(f.Text)-1), name, without) > 0 {
				found = append(found, f)
			}
		}
	}
	slices.SortFunc(found, func(a, b *function) int {
		return cmp.Or(cmp.Compare(a.seen[name].at, b.seen[name].at), cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line))
	})
	return found
}

// added counts the lines, from one on, that a situation runs and another does not.
func (f *function) added(from int, name, without string) (n int) {
	for line := from; line < len(f.Text); line++ {
		if f.shows(line, name, without) {
			n++
		}
	}
	return n
}

// way returns the steps with their functions: the marks, and all functions that led to them.
func (c *code) way(name string, ran []Block) (parts []part, err error) {
	steps, err := c.steps(sections[name])
	if err != nil {
		return nil, err
	}
	known := map[*function]bool{}
	for i, step := range steps {
		one := part{Number: fmt.Sprint(i + 1), Title: step.Title, Text: step.Text}
		for _, mark := range step.marks {
			stack, role, err := c.reach(mark, ran, known)
			if err != nil {
				return nil, err
			}
			if stack == nil {
				return nil, fmt.Errorf("%s did not run: correct step %d of %q in %s", mark.Name, i+1, sections[name], designFile)
			}
			one.Role = role
			for _, f := range stack {
				if !known[f] && f.runs(name) && (f == mark || !f.isHelper()) {
					one.functions = append(one.functions, f)
				}
				known[f] = true
			}
		}
		parts = append(parts, one)
	}
	return parts, nil
}

// reach returns the stack with which a function was reached, the outermost first. If there are several, it is the one
// with most functions that are known already: the message comes from there.
func (c *code) reach(mark *function, ran []Block, known map[*function]bool) (best []*function, role string, err error) {
	most := -1
	for _, b := range ran {
		if f, _, err := c.at(b.File, b.From[0]); err != nil || f != mark {
			continue
		}
		for _, w := range b.Ways {
			var stack []*function
			shared := 0
			for _, line := range slices.Backward(w.Stack) {
				f, _, err := c.place(line)
				if err != nil {
					return nil, "", err
				}
				if f == nil {
					continue
				}
				stack = append(stack, f)
				if known[f] {
					shared++
				}
			}
			if shared > most {
				most, best, role = shared, stack, w.Role
			}
		}
	}
	return best, role, nil
}

// isHelper reports whether a function is shown only on demand: short ones, and those that carry something without
// looking into it.
func (f *function) isHelper() bool {
	return f.isShort() || strings.HasPrefix(f.Name, "rpc.") || f.Name == "node.Tasks.Go"
}

func (f *function) isShort() bool { return len(f.Text)-f.body <= shortLines }

// isGeneral reports whether a function serves everything: other data takes another way through it.
func (f *function) isGeneral() bool {
	folders := []string{"node/", "backend/queue/sorted/", "frontend/protocol/", "frontend/connlimit/"}
	return !strings.HasPrefix(f.File, "node/replication/") && !strings.HasPrefix(f.File, "node/wal/") &&
		slices.ContainsFunc(folders, func(folder string) bool { return strings.HasPrefix(f.File, folder) })
}

// differences shows where a situation parts from the way of a message. What only those places call, and general
// functions that take another way with other data, open on a click.
func (c *code) differences(name, without string) []part {
	changed := c.changed(name, without)
	called := map[*function]bool{}
	for _, f := range changed {
		for _, one := range f.seen[name].calls {
			if f.shows(one.line, name, without) {
				called[one.to] = true
			}
		}
	}
	return []part{{functions: slices.DeleteFunc(changed, func(f *function) bool {
		return f.seen[without] != nil && f.isGeneral() || !f.runs(without) && called[f]
	})}}
}
