//go:build !wasip1

package releases_test

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/app"
	"chasqui/node/metrics"
)

// releasedFile has what programs and scripts rely on since the last release, from flags to metrics and exported Go
// names. Each line has a name and facts about it, between tabs. releasedvalues.json has what its commands print.
//
// Programs and scripts work with the next version as they are, so a test fails if any of it is gone. docs/releasing.md
// says how to record a release.
const releasedFile = "testdata/released.txt"

var release = flag.Bool("release", false, "write "+releasedFile+" anew, for a release")

// corrected has what is not as it was released, on purpose: what the test below calls missing, and the reason. Tell
// users in docs/changelog.md.
var corrected = map[string]string{
	"chasqui schedule ls --control":                  "it was hidden, and had no effect",
	"chasqui schedule rm --control":                  "it was hidden, and had no effect",
	"chasqui status -o json: .not_examined[] string": "it was printed only during an upgrade from level 12",
}

// needs ends the names of lines that say what must be given. It may become less, and not more.
const needs = " needs"

// TestWhatWasReleasedIsStillThere compares the last release with the program as it is.
func TestWhatWasReleasedIsStillThere(t *testing.T) {
	now := interfaces(t)
	if *release {
		var text strings.Builder
		for _, name := range slices.Sorted(maps.Keys(now)) {
			fmt.Fprintln(&text, strings.Join(append([]string{name}, now[name]...), "\t"))
		}
		require.NoError(t, os.WriteFile(releasedFile, []byte(text.String()), 0o644))
	}
	text, err := os.ReadFile(releasedFile)
	require.NoError(t, err)
	released := map[string][]string{}
	for line := range strings.Lines(string(text)) {
		facts := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		released[facts[0]] = facts[1:]
	}
	missing := missingFrom(now, released)
	for _, what := range missing {
		if corrected[what] == "" {
			t.Errorf("released, and missing now: %s", what)
		}
	}
	for what := range corrected {
		require.Contains(t, missing, what, "it is as released: take it out of the variable corrected")
	}
}

// Package chaos types the commands at each step of an upgrade. Those that start hosts are upgraded there and in the
// simulator.
func TestEveryCommandIsTriedDuringAnUpgrade(t *testing.T) {
	const file = "../../../chaos/testdata/commands.txt"
	script, err := os.ReadFile(file)
	require.NoError(t, err)
	parser, err := app.NewParser(new(app.CommandLine), func(int) {})
	require.NoError(t, err)
	hosts := []string{"dev", "up", "serve", "metadata", "manager", "backend", "frontend", "tls", "balancer"}
	for _, command := range parser.Model.Leaves(false) {
		name := strings.Join(app.WordsOf(command), " ")
		if !slices.Contains(hosts, name) && !regexp.MustCompile(`\n`+name+`\s`).Match(script) {
			t.Errorf("%s lacks the command %s", file, name)
		}
	}
}

// missingFrom returns what was released and does not hold now.
func missingFrom(now, released map[string][]string) (missing []string) {
	for _, name := range slices.Sorted(maps.Keys(released)) {
		facts, present := released[name], now[name]
		if _, found := now[name]; !found {
			missing = append(missing, name)
			continue
		}
		how := ": "
		if strings.HasSuffix(name, needs) {
			facts, present, how = present, facts, " more: "
		}
		for _, fact := range facts {
			if !slices.Contains(present, fact) {
				missing = append(missing, name+how+fact)
			}
		}
	}
	return missing
}

func TestWhatIsMissingFromARelease(t *testing.T) {
	flag := []string{"default 1", "CHASQUI_B"}
	released := map[string][]string{"a --b": flag, "a needs": {"--b"}, "c": nil}
	for _, c := range []struct {
		name    string
		now     map[string][]string
		missing []string
	}{
		{"nothing", released, nil},
		{"additions", map[string][]string{"a --b": append(flag, "-b"), "a needs": nil, "c": {"d"}, "e": nil}, nil},
		{"a default", map[string][]string{"a --b": {"default 2", "CHASQUI_B"}, "a needs": {"--b"}, "c": nil},
			[]string{"a --b: default 1"}},
		{"a name", map[string][]string{"a --b": flag, "a needs": {"--b"}}, []string{"c"}},
		{"more is needed", map[string][]string{"a --b": flag, "a needs": {"--b", "--f"}, "c": nil},
			[]string{"a needs more: --f"}},
	} {
		require.Equal(t, c.missing, missingFrom(c.now, released), c.name)
	}
}

// interfaces returns facts about everything that programs and scripts can rely on, by its name.
func interfaces(t *testing.T) map[string][]string {
	parser, err := app.NewParser(new(app.CommandLine), func(int) {})
	require.NoError(t, err)
	code := readSource(t, "../../../linearizability")
	facts := map[string][]string{}
	addCommand(facts, parser.Model.Node, code)
	for _, m := range metrics.Table {
		facts["metric "+m.Name] = append([]string{string(m.Kind)}, m.Labels...)
	}
	code.addCodes(facts)
	code.addRoutes(facts)
	code.addExported(facts)
	return facts
}

// addCommand adds a command, its arguments and flags, with their variables and defaults, and all commands below it.
func addCommand(facts map[string][]string, n *kong.Node, code *source) {
	name := strings.Join(append([]string{"chasqui"}, app.WordsOf(n)...), " ")
	facts[name] = n.Aliases
	facts[name+needs] = nil
	need := func(what string, required bool) {
		if required {
			facts[name+needs] = append(facts[name+needs], what)
		}
	}
	for i, argument := range n.Positional {
		what := fmt.Sprintf("argument %d", i+1)
		facts[name+" "+what] = factsOf(argument)
		need(what, argument.Required)
	}
	for _, f := range n.Flags {
		what := "--" + f.Name
		facts[name+" "+what] = append(factsOf(f.Value), f.Envs...)
		if f.Short != 0 {
			facts[name+" "+what] = append(facts[name+" "+what], "-"+string(f.Short))
		}
		need(what, f.Required)
	}
	isOutput := func(f *kong.Flag) bool { return f.Name == "output" }
	if n.Leaf() && slices.ContainsFunc(slices.Concat(n.AllFlags(false)...), isOutput) {
		facts[name+" -o json"] = code.output(n)
	}
	for _, child := range n.Children {
		addCommand(facts, child, code)
	}
}

// factsOf returns what holds for the value of an argument or a flag.
func factsOf(v *kong.Value) (facts []string) {
	if !v.IsBool() {
		facts = append(facts, "takes a value")
	}
	if v.IsCumulative() {
		facts = append(facts, "takes several")
	}
	if v.Enum != "" {
		facts = append(facts, v.EnumSlice()...)
	}
	return append(facts, strings.TrimSpace("default "+v.Default))
}
