package lessons

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "rewrite the generated parts and the timelines in docs/lessons")

const pagesDir = "../../../docs/lessons"

func readPage(t *testing.T, name string) string {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(pagesDir, name))
	require.NoError(t, err)
	return string(content)
}

func TestGeneratedPartsAreCurrent(t *testing.T) {
	eachLesson(t, func(t *testing.T, lesson *Lesson, shown *Shown) {
		number := slices.IndexFunc(All(), func(other Lesson) bool { return other.Title == lesson.Title }) + 1
		page, err := Refresh(number, readPage(t, MarkdownFile(number)), shown)
		require.NoError(t, err)
		image, err := Timeline(lesson, shown)
		require.NoError(t, err, "lesson %d", number)
		for name, want := range map[string]string{MarkdownFile(number): page, TimelineFile(number): image} {
			if *update {
				require.NoError(t, os.WriteFile(filepath.Join(pagesDir, name), []byte(want), 0o644))
			} else if readPage(t, name) != want {
				t.Errorf("docs/lessons/%s is out of date: run go test ./sim/teaching/lessons -update", name)
			}
		}
	})
}

// measurement matches a number with a unit.
var measurement = regexp.MustCompile(`\b\d[\d,.]* ?(m?s|seconds?|operations|thousand|messages|queues|orders|times)\b`)

// Refresh computes the numbers in <data> from the recording. The parts about the runs must have no others.
func TestMeasurementsComeFromTheRecording(t *testing.T) {
	conditions := regexp.MustCompile(`<!-- shows: .* -->`)
	for i, lesson := range All() {
		page := conditions.ReplaceAllString(quotedNumber.ReplaceAllString(lesson.page, ""), "")
		for section := range strings.SplitSeq(page, "\n## ") {
			heading, body, _ := strings.Cut(section, "\n")
			if slices.Contains([]string{"The question", "What happened", "Measurements", "Quiz"}, heading) {
				typed := measurement.FindAllString(strings.Join(strings.Fields(body), " "), -1)
				require.Empty(t, typed, "docs/lessons/%s: %s", MarkdownFile(i+1), heading)
			}
		}
	}
}

func TestTheIndexListsEveryLesson(t *testing.T) {
	index := readPage(t, "README.md")
	for i, lesson := range All() {
		require.Contains(t, index, fmt.Sprintf("[%s](%s)", lesson.Title, MarkdownFile(i+1)))
	}
}

const examplePage = `# Lesson 1: Title

A *term*.

## The question

Why [this](a.md)
and that?

## What happened

<!-- generated: timeline -->
1. Skipped.
<!-- end -->

1. First
   <data value="1: name">step</data>.
   <!-- shows: a; b | c -->
   <!-- caption: left | right -->

## Quiz

<details>
<summary>Ask?</summary>

Answer.

</details>
`

func TestAPageIsParsedIntoPlainText(t *testing.T) {
	text, err := parse(examplePage)
	require.NoError(t, err)
	require.Equal(t, Text{
		Title: "Title", Background: "A term.", Question: "Why this and that?",
		Steps: []Step{{Text: "First step.", Shows: [][]string{{"a", "b"}, {"c"}}, Captions: []string{"left", "right"}}},
		Quiz:  []Quiz{{Ask: "Ask?", Answer: "Answer."}},
	}, text)
}

func TestAnIncompletePageIsRejected(t *testing.T) {
	for removed, problem := range map[string]string{
		"Lesson 1: ":               "the first line",
		"## Quiz":                  `"Quiz" is missing`,
		"<!-- shows: a; b | c -->": "step 1 does not end with",
	} {
		_, err := parse(strings.Replace(examplePage, removed, "", 1))
		require.ErrorContains(t, err, problem)
	}
	_, err := Refresh(14, examplePage, &Shown{Quantities: []map[string]string{{"name": "1"}}})
	require.ErrorContains(t, err, "lacks the markers <!-- generated: replay -->")
}
