package main

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"chasqui/node/nodetest/browsertest"
)

var (
	addresses = regexp.MustCompile(`(?:href|src)="([^"]*)"`)
	names     = regexp.MustCompile(`id="([^"]*)"`)
)

// TestAllPagesAreThere follows every link of every page, and looks for documents that no link leads to.
func TestAllPagesAreThere(t *testing.T) {
	t.Chdir("../..")
	out := t.TempDir()
	require.NoError(t, run(out))
	pages := map[string]string{}
	require.NoError(t, filepath.WalkDir(out, func(file string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(file)
		pages[filepath.ToSlash(strings.TrimPrefix(file, out+string(filepath.Separator)))] = string(content)
		return err
	}))
	anchorsByPage := map[string][]string{}
	anchors := func(page string) []string {
		if anchorsByPage[page] == nil {
			for _, name := range names.FindAllStringSubmatch(pages[page], -1) {
				anchorsByPage[page] = append(anchorsByPage[page], name[1])
			}
		}
		return anchorsByPage[page]
	}
	require.Contains(t, pages["docs/design-interview.html"], `<svg xmlns="http://www.w3.org/2000/svg" class="design"`)
	for name, content := range pages {
		if path.Ext(name) == ".svg" { // its links are relative to the page that embeds it
			continue
		}
		for _, address := range addresses.FindAllStringSubmatch(content, -1) {
			if strings.Contains(address[1], "://") || strings.HasPrefix(address[1], "data:") {
				continue
			}
			file, anchor, _ := strings.Cut(address[1], "#")
			if page, _, hasScenario := strings.Cut(file, "?length="); hasScenario {
				file, anchor = page, ""
			}
			target := name
			if file != "" {
				target = path.Join(path.Dir(name), file)
			}
			_, exists := pages[target]
			require.True(t, exists, "%s links to %s, which does not exist", name, target)
			if anchor != "" {
				require.Contains(t, anchors(target), anchor, "%s links to it in %s", name, target)
			}
		}
	}
	for _, pattern := range []string{"*.md", "docs/*.md", "docs/*/*.md"} {
		documents, err := filepath.Glob(pattern)
		require.NoError(t, err)
		for _, document := range documents {
			require.Contains(t, pages, pageOf(filepath.ToSlash(document)), "no link leads to %s", document)
		}
	}
}

func TestALessonHasItsTimelineAndLeadsToItsInteractiveVersion(t *testing.T) {
	source := fstest.MapFS{
		"docs/a.md":           {Data: []byte("[Lesson 2](lessons/02.md)")},
		"docs/lessons/02.md":  {Data: []byte("![Timeline](02.svg)")},
		"docs/lessons/02.svg": {Data: []byte("<svg></svg>")},
	}
	s := site{source: source, out: t.TempDir(), pages: map[string]bool{}}
	require.NoError(t, s.write("docs/a.md"))
	page, err := os.ReadFile(filepath.Join(s.out, "docs", "lessons", "02.html"))
	require.NoError(t, err)
	require.Contains(t, string(page), `<a href="../../lessons/lesson-2/index.html">`)
	require.Contains(t, string(page), "<svg></svg>")
}

// A reader types words on a page in a folder, and the first link that appears leads to the section about them.
func TestReadersFindASection(t *testing.T) {
	browser := browsertest.Start(t)
	t.Chdir("../..")
	out := t.TempDir()
	require.NoError(t, run(out))
	require.NoError(t, chromedp.Do(browser, chromedp.Navigate("file://"+out+"/docs/tutorial/README.html")))
	for words, link := range map[string]string{
		"Schedules delays": "docs/schedules.html#long-delays-and-schedules",
		"leader  DIES":     "DESIGN.html#when-a-leader-dies",
		"sensitive help":   "docs/reference/commands.html#flags-of-all-commands",
		"breaker opened":   "docs/reference/metrics.html#frontends",
		"xyzzy":            "",
	} {
		found, err := chromedp.Run(browser, chromedp.Evaluate[string](`(() => {
			const field = document.querySelector('input[type=search]');
			field.value = `+strconv.Quote(words)+`;
			field.dispatchEvent(new Event('input'));
			return document.querySelector('#found a')?.href ?? '' })()`))
		require.NoError(t, err)
		require.Equal(t, link, strings.TrimPrefix(found, "file://"+out+"/"))
	}
}
