package playground

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"chasqui/sim"
	"chasqui/sim/bugs"
	"chasqui/sim/outcome"
	"chasqui/sim/report"
	"chasqui/sim/scenario"
	"chasqui/sim/wasi"
)

// waitMax bounds the time until the page is where a test waits for it.
const waitMax = 10 * time.Minute

// site is a built playground, with the same programs for runs outside of the browser.
type site struct {
	url      string
	programs map[string]*wasi.Program // by mistake
}

func buildSite(t *testing.T) *site {
	t.Helper()
	file := filepath.Join(t.TempDir(), "program.wasm")
	command := exec.Command("go", "build", "-trimpath", "-ldflags=-s", "-o", file, "../../../cmd/playground")
	command.Env = append(os.Environ(), bugs.ForSimulator...)
	text, err := command.CombinedOutput()
	require.NoError(t, err, "%s", text)
	built := func(name string) Program {
		wasm, err := os.ReadFile(file)
		require.NoError(t, err)
		return Program{name, wasm}
	}
	programs := []Program{built("playground")}

	engine, err := wasi.NewEngine(t.Context(), "")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, engine.Close(context.Background())) })
	s := &site{programs: map[string]*wasi.Program{}}
	add := func(name string, mistakes ...string) {
		require.NoError(t, bugs.Build("../../..", t.TempDir(), file, mistakes...))
		product := built(name)
		programs = append(programs, product)
		s.programs[strings.Join(mistakes, "")], err = engine.Compile(product.Wasm)
		require.NoError(t, err)
	}
	add("chasqui")
	for _, mistake := range Mistakes() {
		add(mistake, mistake)
	}

	dir := t.TempDir()
	require.NoError(t, Write(dir, "lessons/index.html", programs...))
	server := httptest.NewServer(http.FileServer(http.Dir(dir)))
	t.Cleanup(server.Close)
	s.url = server.URL + "/"
	return s
}

// tab is a reader's browser.
type tab struct {
	*testing.T
	*site
	ctx context.Context
}

func (p *tab) open(address string) {
	p.Helper()
	require.NoError(p, chromedp.Do(p.ctx, chromedp.Navigate("about:blank"), chromedp.Navigate(p.url+address)))
}

func (p *tab) do(statements string) {
	p.Helper()
	require.NoError(p, chromedp.Do(p.ctx, chromedp.Evaluate[chromedp.Void]("{"+statements+"}")), statements)
}

func (p *tab) ask(expression string) string {
	p.Helper()
	answer, err := chromedp.Run(p.ctx, chromedp.Evaluate[string](expression))
	require.NoError(p, err, expression)
	return answer
}

// text returns what an element says, or "" if there is none.
func (p *tab) text(selector string) string {
	p.Helper()
	return p.ask(fmt.Sprintf("document.querySelector(%q)?.innerText ?? ''", selector))
}

// until waits for a condition, and fails if the run does.
func (p *tab) until(condition string) {
	p.Helper()
	state := "(" + condition + ") ? 'done' : document.querySelector('#verdict [role=alert]')?.innerText ?? ''"
	for deadline := time.Now().Add(waitMax); time.Now().Before(deadline); time.Sleep(100 * time.Millisecond) {
		answer, err := chromedp.Run(p.ctx, chromedp.Evaluate[string](state))
		if err == nil && answer != "" { // there is an error while the browser loads another page
			require.Equal(p, "done", answer, condition)
			return
		}
	}
	p.Fatalf("%s is still false. The page says: %s", condition, p.text("body"))
}

func (p *tab) untilThereIs(selector string) {
	p.Helper()
	p.until(fmt.Sprintf("document.querySelector(%q)", selector))
}

// click clicks the first button whose text begins so, as soon as it is enabled.
func (p *tab) click(text string) {
	p.Helper()
	const button = "[...document.querySelectorAll('button')].find((b) => b.textContent.startsWith(%q) && !b.disabled)"
	p.until("((button) => { button?.click(); return button; })(" + fmt.Sprintf(button, text) + ")")
}

// choose picks an option, as soon as its list is enabled.
func (p *tab) choose(selector, value string) {
	p.Helper()
	p.untilThereIs(selector + ":enabled")
	p.do(fmt.Sprintf("const list = document.querySelector(%q); list.value = %q; "+
		"list.dispatchEvent(new Event('change'));", selector, value))
}

const (
	speedList       = "#speeds select"
	paused, fastest = "0", "1000"
)

// breakHost chooses a host in the diagram, and clicks one of its buttons.
func (p *tab) breakHost(host, button string) {
	p.Helper()
	const name = "[...document.querySelectorAll('.host .name')].find((name) => name.textContent === %q)"
	p.do(fmt.Sprintf(name, host) + ".parentElement.dispatchEvent(new MouseEvent('click'))")
	p.click(button)
}

// column returns the sum of a column in the table of the queues.
func (p *tab) column(name string) (sum int) {
	p.Helper()
	cells := p.ask(fmt.Sprintf("(([head, ...rows]) => rows.map((row) => row.cells[[...head.cells].findIndex((cell) => "+
		"cell.textContent === %q)].textContent).join(' '))(document.querySelector('#numbers table').rows)", name))
	for cell := range strings.FieldsSeq(cells) {
		n, err := strconv.Atoi(cell)
		require.NoError(p, err)
		sum += n
	}
	return sum
}

// verdict waits for the verdict, and repeats the run outside of the browser. It requires that this is the same run, and
// that the page's sentences and tables agree with it and with each other.
func (p *tab) verdict(mistake string) *outcome.Result {
	p.Helper()
	p.untilThereIs("#hash")
	s, err := scenario.ReadText(strings.NewReader(p.text("#controls pre")))
	require.NoError(p, err)
	result, err := sim.Run(s, p.programs[mistake], sim.Options{})
	require.NoError(p, err)
	require.Equal(p, fmt.Sprintf("%016x", result.Hash), p.text("#hash"), p.text("#controls pre"))

	var table strings.Builder
	require.NoError(p, report.Table(&table, result, ""))
	oneLine := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	require.Contains(p, oneLine(table.String()), oneLine(p.text("#results table")))
	summary := report.Summarize(result)
	require.Equal(p, summary.Headline, p.text(".verdict h2"))
	require.Equal(p, summary.Messages, p.text("#fates"))
	require.Equal(p, summary.Queues[""].Lost, p.column("lost"))
	require.Equal(p, summary.Queues[""].Unavailable, p.column("unavailable"))
	require.Contains(p, summary.Messages, fmt.Sprintf("Of %d acknowledged", p.column("sent")))
	require.Equal(p, p.column("sent"), p.column("received")+p.column("unavailable")+p.column("lost"))
	return result
}
