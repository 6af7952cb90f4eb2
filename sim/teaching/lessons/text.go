package lessons

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// This file parses a lesson's Markdown page, which has this format:
//
//	# Lesson 1: TITLE
//	BACKGROUND
//	## The question
//	QUESTION
//	## What happened
//	1. STEP
//	   <!-- shows: PHRASE; PHRASE | PHRASE IN THE SECOND RUN -->
//	   <!-- caption: CAPTION OF THE FIRST RUN | CAPTION OF THE SECOND RUN -->
//	## The mistake
//	MISTAKE
//	## Quiz
//	<details><summary>QUESTION</summary> ANSWER </details>
//
// Each step is a column of the timeline. It shows the first recorded scene after that of the previous step which
// contains all the step's phrases: in a sentence, or as "NAME: LABEL" of a host or a row. A single caption applies to
// all runs. Other sections and the generated parts are skipped.
//
// A number of a run is written as <data value="2: slowest send">3.0 s</data>: the run, from 1 on, and a name of
// report.Quantities. The text between the tags is generated.

// Text is what a lesson's page says, without Markdown syntax.
type Text struct {
	Title string
	// Background defines the terms, and Question is what the reader should think about before looking.
	Background, Question string
	// Steps say what happens, in order.
	Steps []Step
	// Mistake says what the injected mistake does, and what the real code does instead.
	Mistake string
	// Quiz has questions for afterwards.
	Quiz []Quiz
}

// Step is one numbered step of the explanation.
type Step struct {
	Text string
	// Shows has the phrases that the step's scene must contain, for each of the first runs.
	Shows [][]string
	// Captions label the step in the timeline: one for each run, or one for all runs.
	Captions []string
}

// Quiz is a question with its answer.
type Quiz struct{ Ask, Answer string }

var (
	titleLine    = regexp.MustCompile(`^# Lesson \d+: (.+)\n`)
	stepNumber   = regexp.MustCompile(`(?m)^\d+\. `)
	sceneComment = regexp.MustCompile(`(?s)^(.+)<!-- shows: (.+) -->\s*<!-- caption: (.+) -->\s*$`)
	foldedAnswer = regexp.MustCompile(`(?s)<details>\s*<summary>(.+?)</summary>(.+?)</details>`)
	markdownLink = regexp.MustCompile(`\[([^\]]+)\]\([^)]+\)`)
	inlineMarks  = strings.NewReplacer("`", "", "*", "")
)

func parse(page string) (Text, error) {
	title := titleLine.FindStringSubmatch(page)
	if title == nil {
		return Text{}, errors.New(`the first line is not "# Lesson N: TITLE"`)
	}
	parts := strings.Split(generatedPart.ReplaceAllString(page[len(title[0]):], ""), "\n## ")
	sections := map[string]string{}
	for _, part := range parts[1:] {
		heading, body, _ := strings.Cut(part, "\n")
		sections[heading] = body
	}
	for _, heading := range []string{"The question", "What happened", "Quiz"} {
		if strings.TrimSpace(sections[heading]) == "" {
			return Text{}, fmt.Errorf("the section %q is missing", heading)
		}
	}
	steps, err := parseSteps(sections["What happened"])
	if err != nil {
		return Text{}, err
	}
	text := Text{
		Title:      title[1],
		Background: plain(parts[0]),
		Question:   plain(sections["The question"]),
		Steps:      steps,
		Mistake:    plain(sections["The mistake"]),
	}
	for _, found := range foldedAnswer.FindAllStringSubmatch(sections["Quiz"], -1) {
		text.Quiz = append(text.Quiz, Quiz{Ask: plain(found[1]), Answer: plain(found[2])})
	}
	return text, nil
}

func parseSteps(section string) ([]Step, error) {
	var steps []Step
	for i, item := range stepNumber.Split(section, -1)[1:] {
		found := sceneComment.FindStringSubmatch(item)
		if found == nil {
			return nil, fmt.Errorf("step %d does not end with <!-- shows: ... --> and <!-- caption: ... -->", i+1)
		}
		step := Step{Text: plain(found[1]), Captions: strings.Split(plain(found[3]), " | ")}
		for phrases := range strings.SplitSeq(plain(found[2]), "|") {
			step.Shows = append(step.Shows, strings.Split(strings.TrimSpace(phrases), "; "))
		}
		steps = append(steps, step)
	}
	if len(steps) == 0 {
		return nil, errors.New("there are no numbered steps")
	}
	return steps, nil
}

// plain returns Markdown as one line of text, without links and emphasis.
func plain(markdown string) string {
	text := quotedNumber.ReplaceAllString(markdown, "$3")
	text = inlineMarks.Replace(markdownLink.ReplaceAllString(text, "$1"))
	return strings.Join(strings.Fields(text), " ")
}
