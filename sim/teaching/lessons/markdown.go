package lessons

import (
	"fmt"
	"regexp"
	"strings"

	"chasqui/sim/bugs"
)

// repositoryRoot is the root of the repository, seen from a lesson's page.
const repositoryRoot = "../../"

// generatedPart matches a part of a page that Refresh writes, with its markers.
var generatedPart = regexp.MustCompile(`(?s)<!-- generated: (\w+) -->\n.*?<!-- end -->\n`)

// TimelineFile is the name of a lesson's timeline in docs/lessons.
func TimelineFile(number int) string { return fmt.Sprintf("%02d.svg", number) }

// Refresh returns the Markdown page of a lesson with its numbers and its generated parts up to date.
func Refresh(number int, page string, shown *Shown) (string, error) {
	lesson := &All()[number-1]
	page, err := withNumbers(page, shown)
	if err != nil {
		return "", fmt.Errorf("lesson %d: %w", number, err)
	}
	parts := map[string]string{
		"timeline": fmt.Sprintf("![Timeline of the recorded run. The list below describes each step.](%s)\n",
			TimelineFile(number)),
		"replay": replayPart(number, shown),
	}
	if lesson.Bug != "" {
		bug, err := bugs.Named(lesson.Bug)
		if err != nil {
			return "", err
		}
		parts["patch"] = patchPart(bug.Name, bug.Hunks)
	}
	for _, found := range generatedPart.FindAllStringSubmatch(page, -1) {
		name := found[1]
		content, known := parts[name]
		if !known {
			return "", fmt.Errorf("lesson %d has an unexpected generated part %q", number, name)
		}
		page = strings.Replace(page, found[0], "<!-- generated: "+name+" -->\n\n"+content+"\n<!-- end -->\n", 1)
		delete(parts, name)
	}
	for name := range parts {
		return "", fmt.Errorf("lesson %d lacks the markers <!-- generated: %s --> and <!-- end -->", number, name)
	}
	return page, nil
}

// patchPart shows a mistake as one diff for each file that it changes.
func patchPart(name string, hunks []bugs.Hunk) string {
	var part strings.Builder
	fmt.Fprintf(&part, "[The patch](%ssim/bugs/patches/%s.patch) removes the lines with `-` from the correct code, "+
		"and adds those with `+`.\n", repositoryRoot, name)
	for i, hunk := range hunks {
		if i > 0 && hunks[i-1].File == hunk.File {
			part.WriteString(" ...\n")
		} else {
			fmt.Fprintf(&part, "\nIn %s:\n\n```diff\n", fileLink(hunk.File))
		}
		for _, line := range difference(hunk.Old, hunk.New) {
			part.WriteString(strings.TrimRight(line.Sign+line.Text, " ") + "\n")
		}
		if i == len(hunks)-1 || hunks[i+1].File != hunk.File {
			part.WriteString("```\n")
		}
	}
	return part.String()
}

// fileLink links to a file of this repository. A file of a dependency is only named.
func fileLink(file string) string {
	if dependency, ok := strings.CutPrefix(file, "github.com/"); ok {
		return dependency
	}
	return fmt.Sprintf("[%s](%s%s)", file, repositoryRoot, file)
}

// replayPart has the commands that repeat a lesson's runs, and the link to the index.
func replayPart(number int, shown *Shown) string {
	var part strings.Builder
	fmt.Fprintf(&part, "After `make sim-build`, `bin/sim lesson %d` runs this lesson and writes an interactive page. "+
		"Its numbers\ndiffer from this page if the code has changed since the recording. To replay a single run:\n\n", number)
	for _, command := range shown.Replays {
		fmt.Fprintf(&part, "    %s\n", command)
	}
	part.WriteString("\nContinue on [the path through the lessons](README.md#the-path).\n")
	return part.String()
}
