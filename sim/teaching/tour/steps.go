package tour

import (
	"bytes"
	"errors"
	"fmt"
	"html/template"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/yuin/goldmark"
)

// designFile has a section with a list of steps for some Situations. The pages of the others show what differs.
const designFile = "DESIGN.md"

var sections = map[string]string{"send": "The path of a message", "election": "When a leader dies"}

// step is one of them.
type step struct {
	Title string
	Text  template.HTML
	// marks are the functions that it names. The page shows them, and all that were running when they began. So a new
	// function between them appears by itself, and a mark that does not run any more is an error.
	marks []*function
}

var (
	stepItem = regexp.MustCompile(`(?m)^\d+\. \*\*(.+?)\*\* `)
	mark     = regexp.MustCompile("\\[`([\\w.]+)`\\]\\(([\\w/]+\\.go)\\)")
	// otherLink is a link into the repository, which the pages of the tour do not have.
	otherLink = regexp.MustCompile(`\[([^\]]+)\]\([^#)][^)]*\)`)
)

// steps reads the list of a section.
func (c *code) steps(heading string) ([]step, error) {
	text, err := os.ReadFile(filepath.Join(c.source, designFile))
	if err != nil {
		return nil, fmt.Errorf("read steps: %w", err)
	}
	_, section, _ := strings.Cut(string(text), "## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	section, _, _ = strings.Cut(section, "\n\nReceiveMessage")
	titles, texts := stepItem.FindAllStringSubmatch(section, -1), stepItem.Split(section, -1)[1:]
	if len(titles) == 0 {
		return nil, fmt.Errorf("%s has no steps in %q", designFile, heading)
	}
	var all []step
	for i, text := range texts {
		s := step{Title: strings.TrimSuffix(titles[i][1], ".")}
		if s.Text, s.marks, err = c.linked(text); err != nil {
			return nil, fmt.Errorf("step %d in %s: %w", i+1, designFile, err)
		}
		if len(s.marks) == 0 {
			return nil, fmt.Errorf("step %d in %s names no function, as in [`Server.ServeHTTP`](frontend/handler.go)",
				i+1, designFile)
		}
		all = append(all, s)
	}
	return all, nil
}

// linked returns a text in Markdown as HTML, with links to the cards of the functions that it names.
func (c *code) linked(text string) (template.HTML, []*function, error) {
	var marks []*function
	for _, named := range mark.FindAllStringSubmatch(text, -1) {
		f, err := c.named(named[2], named[1])
		if err != nil {
			return "", nil, err
		}
		marks = append(marks, f)
		text = strings.Replace(text, named[0], fmt.Sprintf("[`%s`](#%s)", named[1], f.anchor()), 1)
	}
	text = otherLink.ReplaceAllString(text, "$1")
	var html bytes.Buffer
	err := goldmark.Convert([]byte(text), &html)
	return template.HTML(html.String()), marks, err
}

// named returns a function by its file and its name without the package.
func (c *code) named(file, name string) (*function, error) {
	all, err := c.read(file)
	for _, f := range all {
		if f.Name == path.Base(path.Dir(file))+"."+name {
			return f, nil
		}
	}
	return nil, errors.Join(err, fmt.Errorf("%s has no function %s", file, name))
}
