package main

import (
	"maps"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"chasqui/sim/scenario"
	"chasqui/sim/teaching/experiments"
)

func TestALinkWithAScenarioLeadsIntoThePlaygroundIfTheSiteHasOne(t *testing.T) {
	source := fstest.MapFS{"docs/a.md": {Data: []byte(`[Run it](b.md "playground: mine")`)}, "docs/b.md": {}}
	scenarios := map[string]string{"mine": "# é+&lt;5%\n"}
	for link, menu := range map[string][]entry{
		"../docs/b.html": nil,
		"../playground/playground.html?length=12#%23%20%C3%A9%2B%26lt%3B5%25%0A": {playground},
	} {
		s := site{source: source, out: t.TempDir(), pages: map[string]bool{}, menu: menu, scenarios: scenarios}
		require.NoError(t, s.write("docs/a.md"))
		page, err := os.ReadFile(filepath.Join(s.out, "docs", "a.html"))
		require.NoError(t, err)
		require.Contains(t, string(page), `<a href="`+link+`">Run it`)

		s.pages, s.scenarios = map[string]bool{}, map[string]string{"other": ""}
		require.ErrorContains(t, s.write("docs/a.md"), `docs/a.md links to the unknown scenario "mine"`)
	}
}

// Package experiments tests that the scenario with each name is the one that it measures.
func TestEachLinkIntoThePlaygroundHasTheScenarioThatItNames(t *testing.T) {
	source := os.DirFS("../..")
	scenarios, err := experiments.Scenarios(source)
	require.NoError(t, err)
	s := site{source: source, out: t.TempDir(), pages: map[string]bool{}, menu: []entry{playground}, scenarios: scenarios}
	require.NoError(t, s.write(manualIndex))

	titles := regexp.MustCompile(`\]\(\S+ "playground: ([^"]*)"\)`)
	links := regexp.MustCompile(`href="([^"?]*)\?length=(\d+)#([^"]*)"`)
	unlinked := maps.Clone(scenarios)
	for document := range s.pages {
		if path.Ext(document) != ".md" {
			continue
		}
		markdown, err := os.ReadFile(filepath.Join("../..", document))
		require.NoError(t, err)
		page, err := os.ReadFile(filepath.Join(s.out, pageOf(document)))
		require.NoError(t, err)
		named := titles.FindAllStringSubmatch(string(markdown), -1)
		found := links.FindAllStringSubmatch(string(page), -1)
		require.Len(t, found, len(named), document)
		for i, link := range found {
			name := named[i][1]
			require.Equal(t, playground.File, path.Join(path.Dir(document), link[1]), name)
			text, err := url.PathUnescape(link[3]) // like decodeURIComponent, it leaves "+" as it is
			require.NoError(t, err, name)
			require.Equal(t, scenarios[name], text, name)
			require.Equal(t, strconv.Itoa(len(text)), link[2], name)
			require.Regexp(t, `^# .+\n# .+\n`, text, "%s needs a title and a description", name)
			_, err = scenario.ReadText(strings.NewReader(text))
			require.NoError(t, err, name)
			delete(unlinked, name)
		}
	}
	require.Empty(t, slices.Sorted(maps.Keys(unlinked)), "no document links to these scenarios")
}
