package linearizability

import (
	"bytes"
	"fmt"
	"html"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/anishathalye/porcupine"
)

// This file renders one window of a history, a small part that porcupine checks for linearizability by itself, with
// porcupine's HTML visualizer.

// Annotation is an event of the run, such as a fault, that Picture draws next to the operations.
type Annotation struct {
	// From and To are nanoseconds since the beginning of the run.
	From, To int64
	// Who names the row in which the event is drawn, and Text is its label.
	Who, Text string
}

// Picture writes porcupine's timeline of one window of the history h to w, as an HTML page. It returns a title that
// says which window is shown. If the history has no window, it writes nothing and returns "".
//
// It shows the first window that is not linearizable, or else the first in which the search hit its limit. If all
// windows are linearizable, it shows a sample. wanted lists the IDs of operations of interest, and the sample is the
// window that has most of them. Among equals it picks the largest.
//
// The bytes of the page may differ between calls, because porcupine iterates over maps.
func Picture(w io.Writer, h []Operation, options Options, annotations []Annotation,
	wanted []int) (title string, err error) {
	window, worst := chooseWindow(windowsOf(h, tracksOf(h, &options), &options), wanted)
	if window == nil {
		return "", nil
	}

	model, _ := window.limitedModel() // with the same limit on steps as in the check
	operations := window.operations()
	for i := range operations {
		operations[i].Metadata = operations[i].Input // for the tooltip
	}
	_, info := porcupine.CheckOperationsVerbose(model, operations, noTimeout)
	info.AddAnnotations(window.annotationsWithin(annotations))

	var page bytes.Buffer
	if err := porcupine.Visualize(window.modelForDrawing(), info, &page); err != nil {
		return "", fmt.Errorf("draw the window of %s: %w", window.title, err)
	}

	title = window.title
	switch worst {
	case legal:
		title += " (a linearizable sample)"
	case undecided:
		title += " (porcupine gave up)"
	}
	escaped := html.EscapeString(title)
	caption := `<p style="position: fixed; bottom: 0; left: 10px; margin: 8px 0">` + escaped + `</p>`
	additions := strings.NewReplacer("<title>Porcupine</title>", "<title>Porcupine: "+escaped+"</title>",
		`<div id="calc">`, caption+`<div id="calc">`,
		"</body>", pictureScript+"</body>")
	_, err = additions.WriteString(w, page.String())
	return title, err
}

// modelForDrawing returns a model that describes the window's steps and states for the page.
func (w *window) modelForDrawing() porcupine.Model {
	unlimited := func() bool { return true } // this model runs no search
	model := w.specification.model(unlimited)
	describeOperation := model.DescribeOperation
	describeState := model.DescribeState
	// Each box on the page is as wide as its label, so the label is brief and the full text is in the tooltip.
	model.DescribeOperation = func(input, output any) string { return abbreviate(describeOperation(input, output)) }
	// Porcupine inserts labels as plain text, but tooltips and states as HTML, so those must be escaped.
	model.DescribeOperationMetadata = func(input any) string { return html.EscapeString(describeOperation(input, nil)) }
	model.DescribeState = func(state any) string { return html.EscapeString(describeState(state)) }
	return model
}

// chooseWindow returns the window that Picture shows, or nil, and the result of the search in it: legal (linearizable),
// illegal, or undecided.
func chooseWindow(windows []window, wanted []int) (*window, decision) {
	var shown *window
	worst := legal
	mostWanted := 0
	for w, result := range decideAll(windows) {
		if result == illegal {
			return w, illegal
		}
		if worst == undecided {
			continue // only an illegal window can replace it
		}
		if result == undecided {
			shown = w
			worst = undecided
			continue
		}
		count := w.countSteps(wanted)
		larger := shown != nil && len(w.history) > len(shown.history)
		if shown == nil || count > mostWanted || (count == mostWanted && larger) {
			shown = w
			mostWanted = count
		}
	}
	return shown, worst
}

// pictureScript scrolls to the first operation that cannot be linearized, because the page can be a hundred screens
// wide.
const pictureScript = `<script>
      const jump = document.querySelector('#jump-link')
      if (!jump.classList.contains('inactive')) jump.dispatchEvent(new Event('click'))
    </script>`

// abbreviate shortens the description of a step: it removes the times, and abbreviates message IDs.
func abbreviate(text string) string {
	text, _, _ = strings.Cut(text, ", called at ")
	return longID.ReplaceAllString(text, "$1...")
}

// longID matches a message ID, which is a UUID.
var longID = regexp.MustCompile(`\b([0-9a-f]{8})-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}\b`)

// countSteps counts the window's steps that belong to one of the operations with the given IDs.
func (w *window) countSteps(operations []int) int {
	n := 0
	for _, e := range w.history {
		if e.op != nil && slices.Contains(operations, e.op.ID) {
			n++
		}
	}
	return n
}

// annotationsWithin returns the annotations that overlap the window's period, clipped to that period.
func (w *window) annotationsWithin(annotations []Annotation) []porcupine.Annotation {
	from := forever
	to := int64(0)
	for _, e := range w.history {
		from = min(from, e.from)
		to = max(to, e.to)
	}
	var drawn []porcupine.Annotation
	for _, a := range annotations {
		if a.From > to || a.To < from {
			continue
		}
		drawn = append(drawn, porcupine.Annotation{
			Tag: a.Who, Start: max(a.From, from), End: min(a.To, to), Description: a.Text,
			Details: fmt.Sprintf("%s, from %s to %s", a.Text, at(a.From), at(a.To)), BackgroundColor: "#ffd9b3",
		})
	}
	return drawn
}
