package tour

import (
	"context"
	"encoding/json"
	"html/template"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"chasqui/node/nodetest/browsertest"
	"chasqui/sim/teaching/tour/recorder"
	"chasqui/sim/wasi"
)

// TestAMessageTakesTheSteps fails when a function of the steps is not run any more, or is hidden by what runs in the
// background. "make tour" does the same for all situations.
func TestAMessageTakesTheSteps(t *testing.T) {
	if testing.Short() || os.Getenv("CI") != "" {
		t.Skip("takes minutes; CI makes all pages after each push")
	}
	source, err := filepath.Abs("../../..")
	require.NoError(t, err)
	work := t.TempDir()
	file := filepath.Join(work, "chasqui.wasm")
	require.NoError(t, Build(source, work, file))
	wasm, err := os.ReadFile(file)
	require.NoError(t, err)
	engine, err := wasi.NewEngine(t.Context(), "")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, engine.Close(context.Background())) })
	program, err := engine.Compile(wasm)
	require.NoError(t, err)
	recorded, err := record(program, 1, func(string) {})
	require.NoError(t, err)
	c := &code{source: source, files: map[string][]*function{}}
	require.NoError(t, c.add("send", recorded["send"]))
	steps, err := c.way("send", recorded["send"])
	require.NoError(t, err)
	require.Greater(t, len(steps), 5)
}

// TestTheStepsNameFunctions fails when a function was renamed.
func TestTheStepsNameFunctions(t *testing.T) {
	c := &code{source: "../../..", files: map[string][]*function{}}
	steps, err := c.steps(sections["send"])
	require.NoError(t, err)
	require.Greater(t, len(steps), 5)
	require.Contains(t, steps[0].Text, `<a href="#frontend/balancer-Balancer.connect"><code>Balancer.connect</code></a>`)
	death, err := c.steps(sections["election"])
	require.NoError(t, err)
	require.Len(t, death, 6)
	for _, s := range Situations {
		_, _, err := c.linked(s.Text)
		require.NoError(t, err)
	}
}

// example is a function with the lines that ran, each marked.
const example = `func (s *Server) a(b int) error {
	if b > 9 {
		return errLarge
	}
	if b < 0 { // it is rare
		return errSmall
	}
	if c := c(""); c != nil { // ran
		return c
	}
	switch b { // ran
	case 1: // ran
		c("<") // ran
	case 2: // rare
		d()
	}
	s.count++ // ran
	log()
	return nil
}`

// TestWhatDidNotRunIsFolded holds that comments, cases and brackets go with the code around them, that conditions that
// did not hold are one line if they called nothing, and that what is folded is on the page.
func TestWhatDidNotRunIsFolded(t *testing.T) {
	text := strings.Split(example, "\n")
	f := &function{Name: "server.Server.a", File: "backend/server/a.go", Text: text, Line: 1, seen: map[string]*view{}}
	var blocks []Block
	for i, line := range text {
		if i == 1 || i == 4 || strings.HasSuffix(line, "// ran") && !strings.HasPrefix(line, "\tcase") {
			place := [2]int{i + 1, indent(line) + 1}
			blocks = append(blocks, Block{Block: recorder.Block{From: place, To: [2]int{i + 2, 1}}, Ran: because})
		}
	}
	called := &function{Name: "server.c", File: "backend/server/c.go", Text: []string{"func c(string) {}"}}
	called.seen = map[string]*view{"send": {lines: []ran{because}}}
	f.seen["send"] = &view{lines: f.lines(blocks), calls: []call{{7, called}, {12, called}}}
	p := &deck{situation: "send", cards: map[*function]*card{}}
	var shown []string
	var show func(rows []row, fold string)
	show = func(rows []row, fold string) {
		for _, r := range rows {
			code := regexp.MustCompile(`<.*?>`).ReplaceAllString(string(r.Code), "")
			shown = append(shown, fold+strings.Repeat("\t", r.Indent)+code)
			show(r.Folded, fold+"| ")
		}
	}
	rows := p.rows(f)
	require.Contains(t, string(rows[2].Code), "</b> c := <button", "a variable is no call")
	show(rows, "")
	require.Equal(t, []string{
		"func (s *Server) a(b int) error {",
		"\t… 2 conditions that do not hold",
		"| \tif b &gt; 9 { … }", "| | \t\treturn errLarge", "| | \t}",
		"| \tif b &lt; 0 { … } // it is rare", "| | \t\treturn errSmall", "| | \t}",
		"\tif c := c(&#34;&#34;); c != nil { … } // ran", "| \t\treturn c", "| \t}",
		"\tswitch b { // ran", "\tcase 1: // ran", "\t\tc(&#34;&lt;&#34;) // ran",
		"\t… 2 lines", "| \tcase 2: // rare", "| \t\td()",
		"\t}", "\ts.count++ // ran",
		"\t… 2 lines", "| \tlog()", "| \treturn nil",
		"}",
	}, shown)
	require.Equal(t, []*function{called, called}, p.buttons, "a call opens what it calls")
	require.Len(t, p.asides(), 1)
	require.Contains(t, p.link(called, "c"), "<button", "a later call opens it too")
}

// TestTheTrailOfLinksHasNoGap holds that each function on the way of a message is where an earlier one leads, also if a
// packet or a channel is between them, and that the menu shows how far the reader has come.
func TestTheTrailOfLinksHasNoGap(t *testing.T) {
	f := func(name string, calls ...call) *function {
		return &function{
			Name: "server." + name, File: "backend/server/a.go", Text: []string{"func " + name + "() {", "\tb()", "}"},
			seen: map[string]*view{"send": {lines: []ran{because, because, because}, calls: calls}},
		}
	}
	called, other := f("b"), f("c")
	back := f("d")
	parts := []part{
		{Number: "1", Role: "frontend", functions: []*function{f("a", call{1, called}, call{1, back}), called}},
		{Number: "2", Role: "backend", functions: []*function{other}},
		{Number: "3", Role: "frontend", functions: []*function{back}},
	}
	(&deck{situation: "send", cards: map[*function]*card{}}).fill(parts)
	goesOn := func(c *card) string { return string(c.Rows[len(c.Rows)-1].Code) }
	require.Equal(t, "}", goesOn(parts[0].Cards[0]), "the code has a link")
	require.Equal(t, `<i>continues in</i> <a href="#backend/server-c">c</a>`, goesOn(parts[0].Cards[1]))
	require.Equal(t, `<i>continues in</i> <a href="#backend/server-d">d</a>`, goesOn(parts[1].Cards[0]), "the answer")
	require.Equal(t, "}", goesOn(parts[2].Cards[0]), "the way ends")

	ctx := browsertest.Start(t)
	file, err := os.Create(filepath.Join(t.TempDir(), IndexFile))
	require.NoError(t, err)
	require.NoError(t, pageTemplate.Execute(file, map[string]any{
		"Style": template.CSS("section { height: 2000px }"), "Situation": link{}, "First": true, "Parts": parts,
	}))
	require.NoError(t, file.Close())
	for _, step := range []string{"#step-1", "#step-2"} {
		require.NoError(t, chromedp.Do(ctx, chromedp.Navigate("file://"+file.Name()+step)))
		marked := chromedp.Evaluate[string]("new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(() => "+
			"done(document.querySelector('nav [aria-current]').hash))))", chromedp.EvalAwaitPromise)
		here, err := chromedp.Run(ctx, marked)
		require.NoError(t, err)
		require.Equal(t, step, here)
	}
}

// TestWhatTakesTwoSecondsIsOneRound holds for elections: if the first one has no winner, the message is stored later.
func TestWhatTakesTwoSecondsIsOneRound(t *testing.T) {
	r := &recording{hits: map[int64][]hit{}, begun: map[int64]int64{7: 7, 8: 7}, ways: map[string][]*recorder.Way{}}
	for _, second := range []int64{7, 8, 9} {
		hits := []recorder.Hit{{Count: 1, After: time.Millisecond}}
		window := recorder.Window{Second: second, New: []recorder.Way{{}}, Hits: hits}
		text, err := json.Marshal(window)
		require.NoError(t, err)
		require.NoError(t, r.take("backend-1", text))
	}
	require.Len(t, r.hits, 1)
	require.Len(t, r.hits[7], 2)
	require.Equal(t, time.Second+time.Millisecond, r.hits[7][1].after)
}

// A function that sends heartbeats all the time belongs to a situation if the situation has made it call something.
func TestTheCallerOfWhatASituationCausedBelongsToIt(t *testing.T) {
	block := func(from, to int) recorder.Block {
		return recorder.Block{File: "a.go", From: [2]int{from}, To: [2]int{to}}
	}
	caller, other, callee := block(10, 12), block(13, 14), block(20, 21)
	r := &recording{hits: map[int64][]hit{}}
	var with, without []int64
	for round := range int64(rounds) {
		background := []hit{
			{Way: &recorder.Way{Block: caller, Stack: []string{"a.go:10"}}, role: "backend", count: 50},
			{Way: &recorder.Way{Block: other, Stack: []string{"a.go:13"}}, role: "backend", count: 50},
		}
		caused := hit{&recorder.Way{Block: callee, Stack: []string{"a.go:20", "a.go:11"}}, "backend", 1, time.Millisecond}
		with = append(with, 10+round)
		without = append(without, 20+round)
		r.hits[10+round] = append([]hit{caused}, background...)
		r.hits[20+round] = background
	}
	blocks := compare(r, with, without)
	require.Equal(t, Block{caller, because, time.Millisecond, []way{{"backend", []string{"a.go:11"}}}}, blocks[0])
	require.Equal(t, inAllRounds, blocks[1].Ran)
}
