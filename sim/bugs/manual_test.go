package bugs

import (
	"bytes"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// manualSection returns the text below a heading of the simulator's manual, up to the next heading.
func manualSection(t *testing.T, heading string) string {
	manual, err := os.ReadFile(moduleDir + "/docs/simulator.md")
	require.NoError(t, err)
	_, rest, found := strings.Cut(string(manual), "\n### "+heading+"\n")
	require.True(t, found, "the manual has no heading %q", heading)
	section, _, _ := strings.Cut(rest, "\n#")
	return section
}

// submatches returns what the first group of a regular expression matches in a text, each time.
func submatches(pattern, text string) (all []string) {
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		all = append(all, match[1])
	}
	return all
}

func TestTheManualListsThePatchesOfEachBuild(t *testing.T) {
	require.ElementsMatch(t, Aids(), submatches(`(?m)^\| \[([a-z-]+)\]`, manualSection(t, "Patches")))
}

func TestTheManualListsTheCodeThatIsNotSimulated(t *testing.T) {
	source, err := filepath.Abs(moduleDir)
	require.NoError(t, err)
	simulated, err := Sources(source)
	require.NoError(t, err)
	native, err := sourcesFor(source, []string{"GOOS=linux", "GOARCH=amd64"})
	require.NoError(t, err)

	var allLines, allLeftOut int
	leftOut := map[string]int{} // lines, by package
	var asksForSystem []string  // packages
	for _, file := range native {
		text, err := os.ReadFile(filepath.Join(source, file))
		require.NoError(t, err)
		lines := bytes.Count(text, []byte("\n"))
		allLines += lines
		if !slices.Contains(simulated, file) {
			leftOut[path.Dir(file)] += lines
			allLeftOut += lines
		} else if bytes.Contains(text, []byte(`"wasm"`)) || bytes.Contains(text, []byte(`"wasip1"`)) {
			asksForSystem = append(asksForSystem, path.Dir(file))
		}
	}

	section := manualSection(t, "Code that is left out")
	assertAbout := func(stated string, lines int, what string) {
		number, err := strconv.Atoi(strings.ReplaceAll(stated, ",", ""))
		require.NoError(t, err)
		assert.InEpsilon(t, lines, number, 0.2, "the manual says %s lines for %s, but there are %d", stated, what, lines)
	}
	totals := regexp.MustCompile(`about ([\d,]+) of ([\d,]+) lines`).FindStringSubmatch(section)
	require.NotNil(t, totals)
	assertAbout(totals[1], allLeftOut, "all that is left out")
	assertAbout(totals[2], allLines, "the Linux binary")

	var listed []string
	for _, row := range regexp.MustCompile(`(?m)^\|[^|]+\| ([\d,]+) \|([^|]+)\|`).FindAllStringSubmatch(section, -1) {
		lines := 0
		for _, name := range submatches("`([^`]+)`", row[2]) {
			listed = append(listed, name)
			lines += leftOut[name]
		}
		assertAbout(row[1], max(lines, 1), row[2])
	}
	assert.ElementsMatch(t, slices.Collect(maps.Keys(leftOut)), listed)

	_, paragraph, _ := strings.Cut(section, "ask whether they run in WebAssembly")
	paragraph, _, _ = strings.Cut(paragraph, "\n\n")
	assert.ElementsMatch(t, slices.Compact(asksForSystem), submatches("`([^`]+)`", paragraph))
}
