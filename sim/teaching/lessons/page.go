package lessons

import (
	"embed"
	"encoding/json"
	"fmt"
	"html/template"
	"os"
	"path/filepath"
	"strings"

	"chasqui/frontend/services/console/page"
	"chasqui/sim/bugs"
	"chasqui/sim/report"
)

var (
	//go:embed page
	files embed.FS
	//go:embed recorded
	recorded embed.FS

	templates = template.Must(template.ParseFS(files, "page/*.html"))
)

// scripts are what the page of a lesson shares with others.
var scripts = []string{"template.js", "glossary.js", "cluster.js", "scene.js", "projector.js"}

// IndexFile is the page of a folder.
const IndexFile = "index.html"

// Shown is what the runs of a lesson have shown.
type Shown struct {
	Pictures *report.Pictures
	// Replays are the commands that run them again, and Costs say what clients had of their faults if the lesson has no
	// mistake.
	Replays []string
	Costs   [][]string `json:",omitempty"`
	// Quantities has the numbers of each run that the text may quote.
	Quantities []map[string]string
	// Whole are the addresses of the whole pictures, relative to the page. There may be none.
	Whole []string `json:"-"`
}

// Recorded returns what the lesson with a number, from 1 on, showed when it was recorded.
func Recorded(number int) (*Shown, error) {
	content, err := recorded.ReadFile("recorded/" + RecordedFile(number))
	if err != nil {
		return nil, fmt.Errorf("read the recording of lesson %d: %w", number, err)
	}
	shown := &Shown{}
	if err := json.Unmarshal(content, shown); err != nil {
		return nil, fmt.Errorf("read the recording of lesson %d: %w", number, err)
	}
	return shown, nil
}

// RecordedFile is the file in the directory recorded that Recorded reads.
func RecordedFile(number int) string { return fmt.Sprintf("%d.json", number) }

// Folder is where the page of a lesson is, beside those of the others.
func Folder(number int) string { return fmt.Sprintf("lesson-%d", number) }

// WriteAll makes an index and the pages of all lessons in a folder, from recorded runs. The page of a lesson that has
// run there stays, because it leads to the whole runs.
func WriteAll(dir string) error {
	type entry struct{ Title, Address string }
	var index []entry
	for i, lesson := range All() {
		index = append(index, entry{lesson.Title, Folder(i+1) + "/" + IndexFile})
		if runs, err := filepath.Glob(filepath.Join(dir, Folder(i+1), "*", report.TimelineFile)); err != nil ||
			len(runs) > 0 {
			continue
		}
		shown, err := Recorded(i + 1)
		if err != nil {
			return err
		}
		if err := Write(dir, i+1, shown); err != nil {
			return err
		}
	}
	return write(dir, "index.html", struct {
		Style   template.CSS
		Lessons []entry
	}{style(), index})
}

// Write makes the page of a lesson.
func Write(dir string, number int, shown *Shown) error {
	lesson, scenes, err := All()[number-1].about(shown)
	if err != nil {
		return fmt.Errorf("write lesson %d: %w", number, err)
	}
	data, err := json.Marshal(struct {
		*report.Pictures
		Titles []string `json:"titles"`
	}{shown.Pictures, lesson.Titles()})
	if err != nil {
		return fmt.Errorf("write lesson %d: %w", number, err)
	}
	fields := struct {
		*Lesson
		*Shown
		Number, Last, Next int   // Next is 0 after the last lesson
		Scenes             []int // the number of each step's scene; nil if the text is about other runs
		Changes            []change
		Style              template.CSS
		Script             template.JS
		Data               template.JS
	}{Lesson: lesson, Shown: shown, Number: number, Last: len(setups), Next: (number + 1) % (len(setups) + 1),
		Scenes: scenes, Style: style(), Data: template.JS(data)}
	if lesson.Bug != "" {
		bug, err := bugs.Named(lesson.Bug)
		if err != nil {
			return err
		}
		for _, hunk := range bug.Hunks {
			fields.Changes = append(fields.Changes, change{hunk.File, difference(hunk.Old, hunk.New)})
		}
	}
	fields.Script = template.JS(page.Script(scripts...) + read("lesson.js"))
	return write(filepath.Join(dir, Folder(number)), "lesson.html", fields)
}

// about returns the lesson with the numbers of some runs, and the number of each step's scene, from 1 on. If the runs
// do not show what the text says, it returns the lesson as it is, and no scenes.
func (l Lesson) about(shown *Shown) (*Lesson, []int, error) {
	scenes, sceneErr := l.scenes(shown)
	page, numberErr := withNumbers(l.page, shown)
	if sceneErr != nil || numberErr != nil {
		return &l, nil, nil
	}
	for i := range scenes {
		scenes[i]++
	}
	text, err := parse(page)
	l.Text = text
	return &l, scenes, err
}

func write(dir, name string, data any) error {
	var content strings.Builder
	if err := templates.ExecuteTemplate(&content, name, data); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return fmt.Errorf("create the directory of a lesson: %w", err)
	}
	if err := os.WriteFile(filepath.Join(dir, IndexFile), []byte(content.String()), 0o644); err != nil {
		return fmt.Errorf("write a lesson: %w", err)
	}
	return nil
}

func style() template.CSS {
	return template.CSS(page.Style("colours.css", "glossary.css", "cluster.css", "scene.css") + read("style.css"))
}

// read returns a part of the page. A name that is not there is a mistake in this package.
func read(name string) string {
	content, err := files.ReadFile("page/" + name)
	if err != nil {
		panic(err)
	}
	return string(content)
}

// change is one place that a mistake changes.
type change struct {
	File  string
	Lines []line
}

// line is a line of a change. Sign is "-" for what the program has, "+" for what the mistake has instead, and " " for
// what both have.
type line struct{ Sign, Text string }

// difference shows what turns old into new. Both are lines. Those that stay are there once: as many as possible.
func difference(old, new string) (lines []line) {
	was, is := strings.Split(strings.TrimSuffix(old, "\n"), "\n"), strings.Split(strings.TrimSuffix(new, "\n"), "\n")
	stay := make([][]int, len(was)+1) // how many lines stay from some places on
	for i := range stay {
		stay[i] = make([]int, len(is)+1)
	}
	for i := len(was) - 1; i >= 0; i-- {
		for k := len(is) - 1; k >= 0; k-- {
			stay[i][k] = max(stay[i+1][k], stay[i][k+1])
			if was[i] == is[k] {
				stay[i][k] = stay[i+1][k+1] + 1
			}
		}
	}
	i, k := 0, 0
	for i < len(was) || k < len(is) {
		switch {
		case i < len(was) && k < len(is) && was[i] == is[k]:
			lines = append(lines, line{" ", was[i]})
			i, k = i+1, k+1
		case k == len(is) || i < len(was) && stay[i+1][k] >= stay[i][k+1]:
			lines = append(lines, line{"-", was[i]})
			i++
		default:
			lines = append(lines, line{"+", is[k]})
			k++
		}
	}
	return lines
}
