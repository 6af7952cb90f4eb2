package lessons

import (
	"cmp"
	"fmt"
	"html"
	"slices"
	"strings"

	"chasqui/sim/report"
)

// This file draws a lesson's recorded runs as an SVG image. Each step of the text is a column, and each run is a group
// of lanes: the time, one lane for each host and for each row of the scenes, and the captions.

// Sizes in pixels.
const (
	imageWidth  = 910
	margin      = 12
	lanesLeft   = 112
	lanesWidth  = imageWidth - lanesLeft - margin
	lineHeight  = 15
	letterWidth = 7 // generous for 12 px text, so that captions fit in any font
)

// timelineStyle is scoped by a class, because the site inlines the image.
const timelineStyle = `<style>
@media (prefers-color-scheme: dark) {
  svg:root { --ground: #14171c; --raised: #1d2128; --ink: #e4e7ec; --soft: #98a1ae; --line: #363c46; --focus: #6cb2ff;
    --down: #ff7b72; --network: #b98aef; --disk: #e0a84a; --receive: #35b793; }
}
.lesson { max-width: 100%; height: auto; font: 12px system-ui, "DejaVu Sans", sans-serif; }
.lesson .ground { fill: var(--ground, #fff); }
.lesson text { fill: var(--ink, #1c2128); text-anchor: middle; }
.lesson .title { font-size: 15px; font-weight: 600; text-anchor: start; }
.lesson .name { text-anchor: start; }
.lesson .soft { fill: var(--soft, #5c6470); }
.lesson .delayed { fill: var(--disk, #9a6200); font-weight: 600; }
.lesson .wrong { fill: var(--down, #b3261e); font-weight: 600; }
.lesson .badge { fill: var(--focus, #0b63ce); }
.lesson .number { fill: var(--ground, #fff); font-weight: 600; }
.lesson .axis { fill: none; stroke: var(--soft, #5c6470); }
.lesson .bar { fill: var(--raised, #f5f6f8); stroke: var(--line, #d9dde3); }
.lesson .caption { fill: none; stroke: var(--line, #d9dde3); }
.lesson .leader { fill: var(--focus, #0b63ce); fill-opacity: .22; }
.lesson .down { fill: var(--down, #b3261e); fill-opacity: .25; }
.lesson .faulty { stroke: var(--disk, #9a6200); stroke-width: 2; }
.lesson .partitioned { stroke: var(--network, #7b3fb5); stroke-width: 2; stroke-dasharray: 5 3; }
.lesson .violated { stroke: var(--down, #b3261e); stroke-width: 2.5; }
.lesson .held { stroke: var(--receive, #1f9475); stroke-width: 2.5; }
</style>
`

// box is a bar of a lane, or a caption.
type box struct {
	class string
	lines []report.Cell
}

// timeline is an image that is being drawn from top to bottom.
type timeline struct {
	lesson    *Lesson
	pictures  *report.Pictures
	scenes    []int // of the steps
	svg       strings.Builder
	y         int
	hasCopies bool
}

// Timeline draws the recorded runs of a lesson.
func Timeline(lesson *Lesson, shown *Shown) (string, error) {
	titles := lesson.Titles()
	scenes, err := lesson.scenes(shown)
	if err != nil {
		return "", err
	}
	for i, step := range lesson.Steps {
		if len(step.Captions) != 1 && len(step.Captions) != len(titles) {
			return "", fmt.Errorf("step %d has %d captions for %d runs", i+1, len(step.Captions), len(titles))
		}
	}
	t := &timeline{lesson: lesson, pictures: shown.Pictures, scenes: scenes, y: margin}
	for run, title := range titles {
		t.text("title", margin, t.y+lineHeight, title)
		t.y += 2 * lineHeight
		t.drawAxis(run)
		for _, host := range t.hosts(run) {
			t.drawHost(run, host)
		}
		for row := range t.scene(run, 0).Rows {
			t.drawRow(run, row)
		}
		t.drawCaptions(run)
	}
	legend := "Each column is one recorded moment, so time is not to scale."
	if t.hasCopies {
		legend += " ● and ○ mark the copies of one message."
	}
	t.text("name soft", margin, t.y, legend)
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" class="lesson" viewBox="0 0 %[1]d %[2]d" width="%[1]d"
     role="img" aria-label="Timeline of the recorded run. The list below describes each step.">
%[3]s<rect class="ground" width="%[1]d" height="%[2]d" rx="8"/>
%[4]s</svg>
`, imageWidth, t.y+margin, timelineStyle, t.svg.String()), nil
}

func (t *timeline) columnWidth() int { return lanesWidth / len(t.lesson.Steps) }

func (t *timeline) scene(run, step int) report.Scene { return t.pictures.Steps[t.scenes[step]][run] }

// hosts returns the hosts that get a lane: those of each role in which some host changes its state.
func (t *timeline) hosts(run int) []report.PicturedHost {
	changes := map[string]bool{}
	for _, host := range t.pictures.Hosts[run] {
		first := t.bar(t.pictures.Steps[0][run], host)
		for _, scenes := range t.pictures.Steps {
			if !slices.Equal(t.bar(scenes[run], host).lines, first.lines) {
				changes[host.Role] = true
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(t.pictures.Hosts[run]), func(host report.PicturedHost) bool {
		return !changes[host.Role]
	})
}

// drawAxis draws the number and the time of each step.
func (t *timeline) drawAxis(run int) {
	fmt.Fprintf(&t.svg, `<path class="axis" d="M%d %dH%dm-7 -4l7 4l-7 4"/>`+"\n", lanesLeft, t.y+5, imageWidth-margin)
	t.text("name soft", margin, t.y+9, "step")
	t.text("name soft", margin, t.y+30, "time")
	for i := range t.scenes {
		x := lanesLeft + i*t.columnWidth() + t.columnWidth()/2
		fmt.Fprintf(&t.svg, `<circle class="badge" cx="%d" cy="%d" r="10"/>`, x, t.y+5)
		t.text("number", x, t.y+9, fmt.Sprint(i+1))
		t.text("soft", x, t.y+30, fmt.Sprintf("%.2f s", float64(t.scene(run, i).AtMs)/1000))
	}
	t.y += 38
}

// drawHost draws the states of a host.
func (t *timeline) drawHost(run int, host report.PicturedHost) {
	var bars []box
	for step := range t.scenes {
		scene := t.scene(run, step)
		bars = append(bars, t.bar(scene, host))
		if scene.Hosts[host.Name].Copy != "" {
			t.hasCopies = true
		}
	}
	name := host.Name
	if cell := t.scene(run, 0).Hosts[host.Name].Cell; cell > 0 {
		name += fmt.Sprintf(" (cell%s%d)", noBreakSpace, cell)
	}
	t.drawLane(name, bars)
}

// drawRow draws the states of something other than a host.
func (t *timeline) drawRow(run, row int) {
	var bars []box
	for step := range t.scenes {
		bar := box{class: "caption"}
		for _, cell := range t.scene(run, step).Rows[row].Cells {
			bar.lines = append(bar.lines, t.lines(cell)...)
		}
		bars = append(bars, bar)
	}
	t.drawLane(t.scene(run, 0).Rows[row].Name, bars)
}

// drawLane draws one bar for each step. Consecutive steps with the same state share a bar.
func (t *timeline) drawLane(name string, bars []box) {
	names := wrap(name, lanesLeft)
	height := max(heightOf(bars), len(names)*lineHeight)
	for i, line := range names {
		t.text("name", margin, t.y+(height-len(names)*lineHeight)/2+i*lineHeight+12, line)
	}
	for from := 0; from < len(bars); {
		to := from + 1
		for to < len(bars) && slices.Equal(bars[to].lines, bars[from].lines) {
			to++
		}
		t.drawBox(bars[from], from, to, height)
		from = to
	}
	t.y += height + 5
}

// bar describes the state of a host in a scene.
func (t *timeline) bar(scene report.Scene, host report.PicturedHost) box {
	look := scene.Hosts[host.Name]
	bar := box{class: "bar"}
	switch {
	case look.State == "silent":
		bar.class += " down"
	case look.Leads, look.Flag:
		bar.class += " leader"
	}
	if look.Fault != "" {
		bar.class += " faulty"
	}
	if look.Apart || len(unreachable(scene, host)) > 0 {
		bar.class += " partitioned"
	}
	for _, label := range labels(scene, host) {
		bar.lines = append(bar.lines, t.lines(report.Cell{Text: label})...)
	}
	return bar
}

// drawCaptions draws what happens at each step. In a lesson with a mistake, the last scene has the checkers' verdict.
func (t *timeline) drawCaptions(run int) {
	var captions []box
	for i, step := range t.lesson.Steps {
		text, class := step.Captions[min(run, len(step.Captions)-1)], "caption"
		if t.scene(run, i).Broken {
			text, class = "✗ "+text, "caption violated"
		} else if t.lesson.Bug != "" && t.scenes[i] == len(t.pictures.Steps)-1 {
			text, class = "✓ "+text, "caption held"
		}
		captions = append(captions, box{class, t.lines(report.Cell{Text: text})})
	}
	height := heightOf(captions)
	t.y += 3
	t.text("name", margin, t.y+height/2+4, "events")
	for i, caption := range captions {
		t.drawBox(caption, i, i+1, height)
	}
	t.y += height + 24
}

// drawBox draws a box from one column up to, but not including, another.
func (t *timeline) drawBox(b box, from, to, height int) {
	x, width := lanesLeft+from*t.columnWidth()+2, (to-from)*t.columnWidth()-4
	fmt.Fprintf(&t.svg, `<rect class="%s" x="%d" y="%d" width="%d" height="%d" rx="4"/>`+"\n",
		b.class, x, t.y, width, height)
	top := t.y + (height-len(b.lines)*lineHeight)/2
	for i, line := range b.lines {
		t.text(cmp.Or(string(line.Tone), "label"), x+width/2, top+i*lineHeight+12, line.Text)
	}
}

func (t *timeline) text(class string, x, y int, text string) {
	fmt.Fprintf(&t.svg, `<text class="%s" x="%d" y="%d">%s</text>`+"\n", class, x, y, html.EscapeString(text))
}

// lines breaks a cell into lines that fit into a column.
func (t *timeline) lines(cell report.Cell) (lines []report.Cell) {
	width := t.columnWidth()
	if cell.Tone != "" { // it is bold
		width -= margin
	}
	for _, text := range wrap(cell.Text, width) {
		lines = append(lines, report.Cell{Text: text, Tone: cell.Tone})
	}
	return lines
}

const noBreakSpace = "\u00a0"

// wrap breaks a text into lines that fit into a width. A number stays on the line of its unit.
func wrap(text string, width int) []string {
	var words, lines []string
	for word := range strings.SplitSeq(text, " ") {
		unit := strings.TrimRight(word, ".,:;")
		if len(words) > 0 && (unit == "s" || unit == "ms") {
			words[len(words)-1] += noBreakSpace + word
		} else {
			words = append(words, word)
		}
	}
	for _, word := range words {
		last := len(lines) - 1
		if last >= 0 && len([]rune(lines[last]+word))*letterWidth < width-margin {
			lines[last] += " " + word
		} else {
			lines = append(lines, word)
		}
	}
	return lines
}

// heightOf returns the height of a row of boxes.
func heightOf(boxes []box) int {
	lines := 0
	for _, b := range boxes {
		lines = max(lines, len(b.lines))
	}
	return lines*lineHeight + 8
}
