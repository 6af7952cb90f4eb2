package review

import (
	"io/fs"
	"maps"
	"math"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/linearizability"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
)

var repository = os.DirFS("../../..")

func readPage(t *testing.T) string {
	t.Helper()
	page, err := fs.ReadFile(repository, Page)
	require.NoError(t, err)
	return string(page)
}

// recorded reads the results of a question back from the page.
func recorded(t *testing.T, page string, q *Question) *Answer {
	t.Helper()
	_, block, _ := strings.Cut(page, "<!-- bin/sim review "+q.Name+" -->")
	read := func(c claim) results {
		pattern := strings.NewReplacer("%s", `([\d.]+(?: ms| s|/s)?)`, "%%", "%").Replace(regexp.QuoteMeta(c.text))
		found := regexp.MustCompile(pattern).FindStringSubmatch(block)
		require.Len(t, found, 1+len(c.quotes), "%s: run make review", q.Name)
		r := results{verdict: outcome.Pass, cells: map[cell]string{}}
		for i, quoted := range c.quotes {
			r.cells[quoted.cell] = found[1+i]
		}
		return r
	}
	return &Answer{q, read(q.original), read(q.changed)}
}

func TestPageFilesAndCodeHaveTheSameQuestions(t *testing.T) {
	var onPage, files []string
	for _, found := range regexp.MustCompile(`<!-- bin/sim review (\S+) -->`).FindAllStringSubmatch(readPage(t), -1) {
		onPage = append(onPage, found[1])
	}
	require.Equal(t, Names(), onPage)
	for _, q := range all {
		files = append(files, q.file())
	}
	existing, err := fs.Glob(repository, "examples/what-if/*.txt")
	require.NoError(t, err)
	require.ElementsMatch(t, files, existing)
}

func TestEachChangeGivesAnotherValidScenario(t *testing.T) {
	for _, q := range all {
		original, changed, err := q.texts(repository)
		require.NoError(t, err)
		before, err := scenario.ReadText(strings.NewReader(original))
		require.NoError(t, err, q.Name)
		after, warnings, err := scenario.CheckText(strings.NewReader(changed), &scenario.Organisation{})
		require.NoError(t, err, q.Name)
		require.Empty(t, warnings, q.Name)
		require.NotEqual(t, before, after, q.Name)
	}
}

func TestEachRunHasALinkToTheScenarioThatIsMeasured(t *testing.T) {
	page := readPage(t)
	scenarios, err := Scenarios(repository)
	require.NoError(t, err)
	for _, q := range all {
		var measured []*scenario.Scenario
		_, err := q.Ask(repository, func(s *scenario.Scenario) (*outcome.Result, error) {
			measured = append(measured, s)
			return &outcome.Result{Scenario: s}, nil
		})
		require.NoError(t, err)
		_, block, _ := strings.Cut(page, q.marker())
		block, _, _ = strings.Cut(block, "<!-- end -->")
		for i, name := range []string{q.originalName(), q.changedName()} {
			require.Contains(t, block, `"playground: `+name+`")`)
			linked, err := scenario.ReadText(strings.NewReader(scenarios[name]))
			require.NoError(t, err, name)
			require.Equal(t, measured[i], linked, name)
		}
		require.NotEmpty(t, q.changedSetting, q.Name)

		file, err := fs.ReadFile(repository, q.file())
		require.NoError(t, err)
		replayed, err := scenario.ReadText(strings.NewReader(string(file)))
		require.NoError(t, err)
		require.Equal(t, measured[0], replayed, q.Name)
	}
}

func TestAScenarioBeginsWithItsQuestionAndDescribesItself(t *testing.T) {
	const page = "### 1. Other?\n\n### 2. Why?\n\n<!-- bin/sim review a -->\n"
	for _, file := range []string{"# zone-1 dies.\n10s power zone-1\n", "\ufeff# zone-1 dies.\r\n10s power zone-1"} {
		files := fstest.MapFS{Page: {Data: []byte(page)}, "examples/what-if/a.txt": {Data: []byte(file)}}
		q := Question{Name: "a", from: "zone-1", to: "zone-2", changedSetting: "Another zone dies."}
		original, changed, err := q.texts(files)
		require.NoError(t, err)
		require.Equal(t, "# Why?\n# zone-1 dies.\n10s power zone-1\n", original)
		require.Equal(t, "# Why?\n# Another zone dies.\n"+
			"# The change: \"zone-1\" was replaced with \"zone-2\".\n10s power zone-2\n", changed)

		q.from, q.to = "", "slots 1"
		_, changed, err = q.texts(files)
		require.NoError(t, err)
		require.Equal(t, "# Why?\n# Another zone dies.\n"+
			"# The change: the line \"slots 1\" was added.\n10s power zone-1\nslots 1\n", changed)
	}
}

// ".ci/long choices" measures the answers again.
func TestTheRecordedAnswersHold(t *testing.T) {
	page := readPage(t)
	for _, q := range all {
		answer := recorded(t, page, &q)
		require.NoError(t, answer.Check())
		again, err := answer.Into(page)
		require.NoError(t, err)
		require.True(t, again == page, "%s: run make review", q.Name)
	}
}

// If the change had no effect, both runs would have the same results. Then one of the claims must fail.
func TestEachConclusionCanFail(t *testing.T) {
	page := readPage(t)
	overwritten := func(r, with results) results {
		r.cells = maps.Clone(r.cells)
		maps.Copy(r.cells, with.cells)
		return r
	}
	for _, q := range all {
		a := recorded(t, page, &q)
		require.Error(t, (&Answer{&q, overwritten(a.original, a.changed), a.changed}).Check(), q.Name)
		require.Error(t, (&Answer{&q, a.original, overwritten(a.changed, a.original)}).Check(), q.Name)

		a.original.verdict = outcome.Safety
		require.Equal(t, q.original.mustPass, a.Check() != nil, q.Name)
	}
}

func TestCellsAreReadFromTheTableOfAReplay(t *testing.T) {
	oneSend := func(s *scenario.Scenario) (*outcome.Result, error) {
		send := linearizability.Operation{Kind: linearizability.Send, Queue: "jobs", Body: "a",
			Outcome: linearizability.OK, Call: int64(7 * time.Second), Return: int64(7*time.Second + 4*time.Millisecond)}
		later := send
		later.Body, later.Call, later.Return = "b", int64(8*time.Second), int64(9500*time.Millisecond)
		return &outcome.Result{Scenario: s, History: []linearizability.Operation{send, later}}, nil
	}
	r, err := measure("queue jobs", oneSend)
	require.NoError(t, err)
	require.Equal(t, "4.0 ms", r.cells[cell{sendDuring.row, "no fault"}])
	require.Equal(t, "no end", r.cells[cell{pause.row, "no fault"}]) // the run ends with the second send
	for _, q := range all {
		for _, quoted := range slices.Concat(q.original.quotes, q.changed.quotes) {
			require.Contains(t, r.cells, cell{quoted.row, "no fault"}, q.Name)
		}
	}
}

func TestOnlyNumbersAreInARange(t *testing.T) {
	for text, want := range map[string]float64{"39": 39, "19.5/s": 19.5, "559 ms": 559, "1.5 s": 1500} {
		require.Equal(t, want, valueOf(text), text)
	}
	for _, text := range []string{"", "-", "no end"} {
		require.False(t, pause.between(0, math.Inf(1)).allows(text), text)
	}
}

func TestMistakesAreNamed(t *testing.T) {
	_, err := Named("none")
	require.ErrorContains(t, err, "leader-dies")

	q := &all[0]
	_, err = q.Ask(fstest.MapFS{}, nil)
	require.ErrorContains(t, err, "root of the repository")
	_, err = q.Ask(fstest.MapFS{q.file(): {Data: []byte("slots 1")}}, nil)
	require.ErrorContains(t, err, "does not contain")
	_, err = q.Ask(fstest.MapFS{q.file(): {Data: []byte("queue jobs")}, Page: {Data: []byte(q.marker())}}, nil)
	require.ErrorContains(t, err, "lacks a numbered heading")

	withoutEnd := "<!-- bin/sim review leader-dies -->\n<!-- bin/sim review split-brain -->\n<!-- end -->"
	_, err = (&Answer{question: q}).Into(withoutEnd)
	require.ErrorContains(t, err, "lacks the lines")
}
