package bugs

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// parse reads a patch. The package comment describes its form.
func parse(name, text string) (Bug, error) {
	bug := Bug{Name: name}
	lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	diff := slices.IndexFunc(lines, func(line string) bool {
		return strings.HasPrefix(line, "--- ") || strings.HasPrefix(line, "diff ")
	})
	if diff < 0 {
		return bug, errors.New("there is no diff")
	}
	if err := bug.readHeader(strings.Join(lines[:diff], "\n")); err != nil {
		return bug, err
	}
	return bug, bug.readDiff(lines[diff:])
}

func (b *Bug) readHeader(header string) error {
	paragraphs := strings.Split(strings.TrimSpace(header), "\n\n")
	if len(paragraphs) < 2 {
		return errors.New("the header needs two paragraphs: what the patch breaks, and its fields")
	}
	b.Description = strings.ReplaceAll(paragraphs[0], "\n", " ")
	for line := range strings.Lines(paragraphs[len(paragraphs)-1]) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
		switch key {
		case "Needs one of":
			for kind := range strings.SplitSeq(value, ", ") {
				if group, ok := faultGroups[kind]; ok {
					b.Needs = append(b.Needs, group...)
				} else {
					b.Needs = append(b.Needs, kind)
				}
			}
		case "Needs all of":
			b.Features = strings.Split(value, ", ")
		case "Group":
			b.Group = value
		case "Seeds":
			if b.Seeds = value; value != "small" && value != "storm" {
				return fmt.Errorf("the header has the Seeds %q, want small or storm", value)
			}
		case "Scenario":
			b.Scenario = value
		case "Rule":
			b.Rule = value
		case "Test":
			b.Test, b.Package, _ = strings.Cut(value, " in ")
		case "Also":
			b.Also = strings.Split(value, ", ")
		case "Compiles":
			b.Compiles = strings.Split(value, ", ")
		default:
			return fmt.Errorf("the header has the field %q, want Group, Needs one of, Needs all of, Scenario, Rule, Also, "+
				"Seeds, Test or Compiles", key)
		}
	}
	switch {
	case b.Rule == "" && b.Test == "":
		return errors.New("the header has no Rule and no Test")
	case b.Group == "" && b.Rule != "" && b.Test != "":
		return errors.New("the header has a Rule and a Test, and no Group")
	case b.Group != "" && b.Scenario != "":
		return errors.New("a bug of a Group is searched for with random seeds, so it cannot have a Scenario")
	case b.Rule == "none":
		b.Rule = ""
	}
	return nil
}

// readDiff reads a unified diff of files of Go. It takes for the head of a file what could be a line of a hunk in
// another language, such as "--- a comment".
func (b *Bug) readDiff(lines []string) error {
	from, file := "", ""
	var hunk *Hunk // nil between hunks
	for _, line := range lines {
		switch {
		case strings.HasPrefix(line, "diff "): // and what git says of the file's versions and mode
			hunk = nil
		case strings.HasPrefix(line, "--- "):
			from, hunk = strings.TrimPrefix(line, "--- a/"), nil
		case strings.HasPrefix(line, "+++ "):
			if file = strings.TrimPrefix(line, "+++ b/"); file != from {
				return fmt.Errorf("the diff turns %s into %s, want one path", from, file)
			}
		case strings.HasPrefix(line, "@@ "):
			b.Hunks = append(b.Hunks, Hunk{File: file})
			hunk = &b.Hunks[len(b.Hunks)-1]
		case hunk == nil:
		case line == "": // an editor has removed the space
			hunk.Old, hunk.New = hunk.Old+"\n", hunk.New+"\n"
		case line[0] == ' ':
			hunk.Old, hunk.New = hunk.Old+line[1:]+"\n", hunk.New+line[1:]+"\n"
		case line[0] == '-':
			hunk.Old += line[1:] + "\n"
		case line[0] == '+':
			hunk.New += line[1:] + "\n"
		default:
			return fmt.Errorf("a hunk of %s has the line %q, want it to begin with a space, - or +", file, line)
		}
	}
	if len(b.Hunks) == 0 {
		return errors.New("the diff has no hunks")
	}
	return nil
}
