package bugs

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestASwitchRunsTheChangedBody(t *testing.T) {
	const right = "package a\nconst c = 1\nfunc f(x int) (y int) { return x }\nfunc g() { f(1) }\n"
	for change, want := range map[[2]string][]insertion{
		{"return x", "return -x"}:        {{45, ` if plantedBugs["b"] { return func() (y int) { return -x }() };`}},
		{"f(1)", "f(2)"}:                 {{67, ` if plantedBugs["b"] { func() { f(2) }(); return };`}},
		{"a\n", "a\nimport \"io\"\n"}:    {{9, `; import "io"`}},
		{"c = 1", "c = 2"}:               nil,
		{"x int", "x, z int"}:            nil,
		{"func g", "var v\tint\nfunc g"}: nil,
	} {
		got, err := switches("b", right, strings.Replace(right, change[0], change[1], 1))
		require.Equal(t, want, got, change)
		require.Equal(t, want == nil, err != nil, "%q: %v", change, err)
	}
}

func TestEveryGroupFitsInOneProgram(t *testing.T) {
	groups := map[string][]string{}
	for _, bug := range catalogue(t) {
		groups[bug.Group] = append(groups[bug.Group], bug.Name)
	}
	delete(groups, "")
	for group, names := range groups {
		overlay, err := switchedOverlay(moduleDir, t.TempDir(), names)
		require.NoError(t, err, group)
		if !testing.Short() {
			output, err := compile(overlay, packages(t, names))
			require.NoError(t, err, "%s:\n%s", group, output)
		}
	}
}

// One program has the bugs of all nights here, because 14 builds would take too long.
func TestTheBugsOfANightFitInOneProgram(t *testing.T) {
	if testing.Short() {
		t.Skip("plants some 200 bugs, and compiles them")
	}
	var names []string
	for day := range uint64(Nights) {
		shared, err := SharedOn(moduleDir, t.TempDir(), day)
		require.NoError(t, err)
		require.NotEmpty(t, shared)
		for _, bug := range shared {
			require.Equal(t, day, bug.Night())
			names = append(names, bug.Name)
		}
	}
	t.Logf("%d bugs share the program of their night", len(names))
	overlay, err := switchedOverlay(moduleDir, t.TempDir(), names)
	require.NoError(t, err)
	output, err := compile(overlay, packages(t, names))
	require.NoError(t, err, "%s", output)
}
