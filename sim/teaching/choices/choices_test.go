package choices

import (
	"math"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/linearizability"
	"chasqui/sim/bugs"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
)

const root = "../../../"

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(root + name)
	require.NoError(t, err)
	return string(text)
}

func TestEachSideCanRun(t *testing.T) {
	for _, c := range all {
		for _, one := range c.sides {
			s, err := c.scenarioOf(&one)
			require.NoError(t, err, "%s, %s", c.Name, one.title)
			require.NoError(t, s.Workload.Validate(), "%s, %s", c.Name, one.title)
			_, err = bugs.Overlay(root, t.TempDir(), one.planted...)
			require.NoError(t, err, "%s, %s", c.Name, one.title)
		}
	}
	_, err := Named("none")
	require.ErrorContains(t, err, "replication")
}

// The figures are read back from the page. With them, each table must be as the code writes it, and show its finding.
// ".ci/long choices" measures them anew.
// readPages returns the text of the design interview, with all its pages.
func readPages(t *testing.T) string {
	text := read(t, "docs/design-interview.md")
	for _, page := range Pages {
		text += read(t, page)
	}
	return text
}

func TestThePageHasEachTable(t *testing.T) {
	page := readPages(t)
	for _, c := range all {
		table := &Table{Choice: &c}
		_, rest, _ := strings.Cut(page, "<!-- bin/sim choices "+c.Name+" -->")
		for _, one := range c.sides {
			_, rest, _ = strings.Cut(rest, "\n| "+one.title+" ")
			line, _, _ := strings.Cut(rest, "\n")
			var row []float64
			for _, number := range regexp.MustCompile(`[\d.]+`).FindAllString(line, -1) {
				value, err := strconv.ParseFloat(number, 64)
				require.NoError(t, err)
				row = append(row, value)
			}
			require.Len(t, row, len(c.figures), "run bin/sim choices %s --write", c.Name)
			table.rows = append(table.rows, row)
		}
		again, ok := table.Into(page)
		require.True(t, ok, c.Name)
		require.True(t, again == page, "run bin/sim choices %s --write", c.Name)
		require.True(t, table.Holds(), c.Name)

		same := &Table{Choice: &c, rows: slices.Repeat(table.rows[:1], len(c.sides))}
		require.False(t, same.Holds(), "%s: the finding must need sides that differ", c.Name)
	}
}

func TestEachChoiceHasLinksToWhatIsMeasuredOrElseACommand(t *testing.T) {
	page, scenarios := readPages(t), Scenarios()
	for _, c := range all {
		_, block, _ := strings.Cut(page, "<!-- bin/sim choices "+c.Name+" -->")
		block, _, _ = strings.Cut(block, "<!-- end -->")
		changesInGo := slices.ContainsFunc(c.sides, func(one side) bool { return one.change != nil || one.planted != nil })
		require.Equal(t, changesInGo || c.load != nil || c.guest != nil, c.needs != "",
			"%s: needs must be set if, and only if, the text is not the whole experiment", c.Name)
		if c.needs != "" {
			require.Contains(t, block, "`make choices ONLY="+c.Name+"`")
			require.NotContains(t, scenarios, c.scenarioName(0))
			continue
		}
		require.NotEmpty(t, c.compare, c.Name)
		require.Contains(t, page, "\n## "+c.title+"\n", c.Name)
		for i, one := range c.sides {
			name := c.scenarioName(i)
			require.Contains(t, block, `"playground: `+name+`")`)
			linked, warnings, err := scenario.CheckText(strings.NewReader(scenarios[name]), &scenario.Organisation{})
			require.NoError(t, err, name)
			require.Empty(t, warnings, name)
			measured, err := c.scenarioOf(&one)
			require.NoError(t, err, name)
			linked.Name = c.Name
			require.Equal(t, measured, linked, name)
		}
	}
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
	each(`(?:bin/sim choices|ONLY=)[ "]([a-z][a-z-]*(?: [a-z][a-z-]*)*)`, len(all), func(found []string) {
		_, err := Named(strings.Fields(found[0])...)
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
