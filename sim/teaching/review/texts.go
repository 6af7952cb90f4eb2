package review

import (
	"fmt"
	"io/fs"
	"regexp"
	"strings"
)

var (
	questionHeading = regexp.MustCompile(`(?m)^### \d+\. (.+)$`)
	commentLine     = regexp.MustCompile(`(?m)^#.*\n`)
)

// Scenarios returns the texts of all runs, by the names that the page's links to the playground use.
func Scenarios(repository fs.FS) (map[string]string, error) {
	scenarios := map[string]string{}
	for _, q := range all {
		original, changed, err := q.texts(repository)
		if err != nil {
			return nil, err
		}
		scenarios[q.originalName()] = original
		scenarios[q.changedName()] = changed
	}
	return scenarios, nil
}

func (q *Question) originalName() string { return "review " + q.Name }
func (q *Question) changedName() string  { return q.originalName() + " changed" }
func (q *Question) file() string         { return "examples/what-if/" + q.Name + ".txt" }

// texts returns the scenario without and with the change. Each begins with comments that the playground shows: the
// question, and then what happens in the run.
func (q *Question) texts(repository fs.FS) (original, changed string, err error) {
	file, err := readFile(repository, q.file())
	if err != nil {
		return "", "", err
	}
	lines := commentLine.ReplaceAllString(file, "") // the file's comment describes the run without the change
	switch {
	case q.from == "":
		lines += q.to + "\n"
	case strings.Contains(lines, q.from):
		lines = strings.ReplaceAll(lines, q.from, q.to)
	default:
		return "", "", fmt.Errorf("%s does not contain %q, which the question changes", q.file(), q.from)
	}
	heading, err := q.heading(repository)
	if err != nil {
		return "", "", err
	}
	original = fmt.Sprintf("# %s\n%s", heading, file)
	changed = fmt.Sprintf("# %s\n# %s\n# %s\n%s", heading, q.changedSetting, q.changeComment(), lines)
	return original, changed, nil
}

func (q *Question) changeComment() string {
	if q.from == "" {
		return fmt.Sprintf("The change: the line %q was added.", q.to)
	}
	return fmt.Sprintf("The change: %q was replaced with %q.", q.from, q.to)
}

// heading returns the question as the page asks it.
func (q *Question) heading(repository fs.FS) (string, error) {
	page, err := readFile(repository, Page)
	if err != nil {
		return "", err
	}
	before, _, found := strings.Cut(page, q.marker())
	headings := questionHeading.FindAllStringSubmatch(before, -1)
	if !found || headings == nil {
		return "", fmt.Errorf("%s lacks a numbered heading followed by the line %s", Page, q.marker())
	}
	return headings[len(headings)-1][1], nil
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
