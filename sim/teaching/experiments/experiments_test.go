package experiments

import (
	"errors"
	"io/fs"
	"maps"
	"math"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/linearizability"
	"chasqui/sim/bugs"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
)

const root = "../../../"

var (
	repository = os.DirFS(root)
	all        = slices.Concat(Choices, Questions)
)

// readPages returns the text of the design interview and of all pages with results.
func readPages(t *testing.T) (text string) {
	for _, name := range append([]string{"docs/design-interview.md"}, pages...) {
		page, err := readFile(repository, name)
		require.NoError(t, err)
		text += page
	}
	return text
}

// recorded reads the results of an experiment back from its page. ".ci/long choices" measures them again.
func recorded(t *testing.T, e *Experiment) *Results {
	t.Helper()
	place, err := e.blockIn(repository)
	require.NoError(t, err)
	results := &Results{experiment: e}
	for _, one := range e.sides {
		pattern := regexp.QuoteMeta(one.claim.text)
		if e.figures != nil {
			pattern = `\| ` + regexp.QuoteMeta(one.title) + ` +\|` + strings.Repeat(` +([\d.]+)[^|]*\|`, len(e.figures))
		}
		pattern = strings.NewReplacer("%s", `([\d.]+(?: ms| s|/s)?)`, "%%", "%").Replace(pattern)
		found := regexp.MustCompile(pattern).FindStringSubmatch(place.results)
		require.Len(t, found, 1+len(e.figures)+len(one.claim.quotes), "%s: measure it with --write", e.Name)

		read := sideResults{cells: map[cell]string{}}
		for i, quoted := range one.claim.quotes {
			read.cells[quoted.cell] = found[1+i]
		}
		for i := range e.figures {
			value, err := strconv.ParseFloat(found[1+i], 64)
			require.NoError(t, err)
			read.values = append(read.values, value)
		}
		results.sides = append(results.sides, read)
	}
	return results
}

func TestPagesFilesAndCodeHaveTheSameExperiments(t *testing.T) {
	onPages := map[string][]string{}
	for _, found := range regexp.MustCompile(`<!-- bin/sim (\w+) (\S+) -->`).FindAllStringSubmatch(readPages(t), -1) {
		onPages[found[1]] = append(onPages[found[1]], found[2])
	}
	require.ElementsMatch(t, Choices.Names(), onPages["choices"])
	require.Equal(t, Questions.Names(), onPages["review"])
	require.Len(t, slices.Compact(slices.Sorted(slices.Values(all.Names()))), len(all), "names must be unique")

	var files []string
	for _, e := range Questions {
		files = append(files, e.file())
	}
	existing, err := fs.Glob(repository, "examples/what-if/*.txt")
	require.NoError(t, err)
	require.ElementsMatch(t, files, existing)
}

func TestEachSideCanRun(t *testing.T) {
	for _, e := range all {
		unedited, err := e.scenarioOf(&side{}, repository)
		require.NoError(t, err, e.Name)
		for _, one := range e.sides {
			s, err := e.scenarioOf(&one, repository)
			require.NoError(t, err, e.Name)
			require.NoError(t, s.Workload.Validate(), e.Name)
			_, err = bugs.Overlay(root, t.TempDir(), one.planted...)
			require.NoError(t, err, e.Name)
			if one.edit != (edit{}) && e.figures == nil {
				require.NotEqual(t, unedited, s, e.Name)
				require.NotEmpty(t, one.setting, e.Name)
			}
		}
	}
}

func TestTheRecordedResultsHold(t *testing.T) {
	for _, e := range all {
		results := recorded(t, &e)
		require.NoError(t, results.Check())
		name, updated, err := results.UpdatedPage(repository)
		require.NoError(t, err)
		page, err := readFile(repository, name)
		require.NoError(t, err)
		require.True(t, updated == page, "%s: measure it with --write", e.Name)
	}
}

// If the sides made no difference, all would have the same results. Then a conclusion must fail.
func TestEachConclusionCanFail(t *testing.T) {
	for _, e := range all {
		for i, one := range e.sides {
			results := recorded(t, &e)
			for k := range results.sides {
				results.sides[k].values = results.sides[i].values
				maps.Copy(results.sides[k].cells, results.sides[i].cells)
			}
			require.Error(t, results.Check(), "%s with the results of side %d", e.Name, i+1)

			results = recorded(t, &e)
			results.sides[i].violation = errors.New("a message was lost")
			mayViolate := one.planted != nil || one.claim.exceedsGuarantees
			require.Equal(t, mayViolate, results.Check() == nil, e.Name)
		}
	}
}

func TestEachExperimentHasLinksToWhatIsMeasuredOrElseACommand(t *testing.T) {
	scenarios, err := Scenarios(repository)
	require.NoError(t, err)
	for _, e := range all {
		place, err := e.blockIn(repository)
		require.NoError(t, err)
		changesInGo := slices.ContainsFunc(e.sides, func(one side) bool { return one.change != nil || one.planted != nil })
		require.Equal(t, changesInGo || e.load != nil || e.guest != nil, e.needs != "",
			"%s: needs must be set if, and only if, the text is not the whole experiment", e.Name)
		if e.needs != "" {
			require.Contains(t, place.results, "`make choices ONLY="+e.Name+"`")
			require.NotContains(t, scenarios, e.scenarioName(0))
			continue
		}
		require.Equal(t, e.figures != nil, e.compare != "", e.Name)
		for i, one := range e.sides {
			name := e.scenarioName(i)
			require.Contains(t, place.results, `"playground: `+name+`")`)
			linked, warnings, err := scenario.CheckText(strings.NewReader(scenarios[name]), &scenario.Organisation{})
			require.NoError(t, err, name)
			require.Empty(t, warnings, name)
			measured, err := e.scenarioOf(&one, repository)
			require.NoError(t, err, name)
			linked.Name = e.Name
			require.Equal(t, measured, linked, name)
		}
	}
}

func TestAScenarioBeginsWithItsHeadingAndDescribesItself(t *testing.T) {
	const page = "### 1. Other?\n\n### 2. Why?\n\n<!-- bin/sim review a -->\n<!-- end -->\n"
	for _, file := range []string{"# zone-1 dies.\n10s power zone-1\n", "\ufeff# zone-1 dies.\r\n10s power zone-1"} {
		files := fstest.MapFS{pages[0]: {Data: []byte(page)}, "examples/what-if/a.txt": {Data: []byte(file)}}
		for want, one := range map[string]side{
			"# Why?\n# zone-1 dies.\n10s power zone-1\n": {},
			"# Why?\n# Another.\n# The change: \"zone-1\" was replaced with \"zone-2\".\n10s power zone-2\n": {
				edit: replacing("zone-1", "zone-2"), setting: "Another.",
			},
			"# Why?: one\n# The change: the line \"slots 1\" was added.\n10s power zone-1\nslots 1\n": {
				edit: adding("slots 1"), title: "one",
			},
		} {
			text, err := (&Experiment{Name: "a"}).describedTextOf(&one, files)
			require.NoError(t, err)
			require.Equal(t, want, text)
		}
	}
}

func TestSidesShareARunUnlessTheyChangeIt(t *testing.T) {
	e := Experiment{Name: "a", text: "queue jobs", sides: []side{{}, {edit: adding("slots 1")}, {queue: "jobs"}}}
	var ran []int
	results, err := e.Measure(repository, func(run Run) (*outcome.Result, error) {
		ran = append(ran, run.Side)
		result := &outcome.Result{Scenario: run.Scenario}
		if run.Side == 2 {
			result.Violations = []outcome.Violation{{Rule: "lost", Text: "a message is missing"}}
		}
		return result, nil
	})
	require.NoError(t, err)
	require.Equal(t, []int{1, 2}, ran)
	require.EqualError(t, results.Check(), "a, side 2: lost: a message is missing")
}

func TestCellsAreReadFromTheTableOfAReplay(t *testing.T) {
	s, err := scenario.ReadText(strings.NewReader("queue jobs"))
	require.NoError(t, err)
	send := linearizability.Operation{Kind: linearizability.Send, Queue: "jobs", Body: "a",
		Outcome: linearizability.OK, Call: int64(7 * time.Second), Return: int64(7*time.Second + 4*time.Millisecond)}
	later := send
	later.Body, later.Call, later.Return = "b", int64(8*time.Second), int64(9500*time.Millisecond)
	cells, err := cellsOf(&outcome.Result{Scenario: s, History: []linearizability.Operation{send, later}})
	require.NoError(t, err)
	require.Equal(t, "4.0 ms", cells[cell{sendDuring.row, "no fault"}])
	require.Equal(t, "no end", cells[cell{pause.row, "no fault"}]) // the run ends with the second send
	for _, e := range all {
		for _, one := range e.sides {
			for _, quoted := range one.claim.quotes {
				require.Contains(t, cells, cell{quoted.row, "no fault"}, e.Name)
			}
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
	_, err := Questions.Named("none")
	require.ErrorContains(t, err, "leader-dies")

	e := &Questions[0]
	_, err = e.Measure(fstest.MapFS{}, nil)
	require.ErrorContains(t, err, "root of the repository")
	_, err = e.textOf(&e.sides[1], fstest.MapFS{e.file(): {Data: []byte("slots 1")}})
	require.ErrorContains(t, err, "does not contain")

	files := fstest.MapFS{}
	for _, page := range pages {
		files[page] = &fstest.MapFile{Data: []byte("<!-- bin/sim review leader-dies -->\n" +
			"<!-- bin/sim review split-brain -->\n<!-- end -->")}
	}
	_, _, err = (&Results{experiment: e, sides: make([]sideResults, 2)}).UpdatedPage(files)
	require.ErrorContains(t, err, "has the lines")
	_, err = Questions[1].describedTextOf(&side{}, files)
	require.ErrorContains(t, err, "lacks a heading")
}

func TestWhatThePageNamesExists(t *testing.T) {
	page := strings.ReplaceAll(readPages(t), "\n", " ")
	each := func(pattern string, least int, check func(found []string)) {
		found := regexp.MustCompile(pattern).FindAllStringSubmatch(page, -1)
		require.GreaterOrEqual(t, len(found), least, pattern)
		for _, one := range found {
			check(one[1:])
		}
	}
	each(`bin/sim replay ([\w-]+)`, 2, func(found []string) {
		_, err := scenario.Named(found[0])
		require.NoError(t, err)
	})
	each(`bin/sim bugs ([\w-]+)`, 1, func(found []string) {
		_, err := bugs.Named(found[0])
		require.NoError(t, err)
	})
	each(`(?:bin/sim choices|ONLY=)[ "]([a-z][a-z-]*(?: [a-z][a-z-]*)*)`, len(Choices), func(found []string) {
		_, err := Choices.Named(strings.Fields(found[0])...)
		require.NoError(t, err)
	})
}

func TestFiguresAreReadFromAHistory(t *testing.T) {
	s := &sample{result: &outcome.Result{Scenario: &scenario.Scenario{
		Faults: []scenario.Fault{{At: 10 * time.Second, For: 2 * time.Second}}}}}
	add := func(call, took time.Duration, o linearizability.Operation) {
		o.Call, o.Outcome = int64(call*time.Second), linearizability.OK
		o.Return = o.Call + int64(took*time.Millisecond)
		s.operations = append(s.operations, o)
	}
	for i, body := range []string{"twice", "again", "lost", "late"} {
		add(time.Duration(7+i), time.Duration(1+i*i*100),
			linearizability.Operation{Kind: linearizability.Send, Body: body, Client: body})
	}
	for i, m := range []linearizability.Message{{Body: "again", MessageID: "a"}, {Body: "again", MessageID: "a"},
		{Body: "twice", MessageID: "b"}, {Body: "twice", MessageID: "c"}, {Body: "late", MessageID: "d"}} {
		add(time.Duration(11+i), 0,
			linearizability.Operation{Kind: linearizability.Receive, Messages: []linearizability.Message{m}})
	}
	add(16, 0, linearizability.Operation{Kind: linearizability.Delete, MessageID: "a"})
	add(17, 0, linearizability.Operation{Kind: linearizability.Delete, MessageID: "c"})
	for _, c := range []struct {
		figure
		want float64
	}{
		{takes("median", sends, calm, 0.5), 101}, {takes("longest", sends, faulty, 1), 901},
		{perSecond("rate", sends, calm), 0.75}, {disturbed("waiting", sends, running), 50},
		{messages("lost", running, lost), 1}, {messages("unfinished", running, unfinished), 2},
		{messages("twice", running, storedTwice), 1}, {messages("again", running, deliveredAgain), 1},
		{reaches("way", running, 1), 6000}, {overtaken("overtaken", running), 25},
	} {
		require.Equal(t, c.want, c.of(s), c.title)
	}
	require.True(t, math.IsNaN(takes("nothing", settings, running, 0.5).of(s)))
}
