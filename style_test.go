//go:build lint

package chasqui_test

import (
	"bytes"
	"go/scanner"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// habits are the conventions that scripts or tools depend on. CONTRIBUTING.md has the rest of the style.
var habits = []struct {
	never *regexp.Regexp
	but   string
}{
	// Operators search server logs for one key.
	{regexp.MustCompile(`"err", err\b`), `errors are logged as "error"`},
	// gofmt sorts them in another way when "make module" gives the project a longer name.
	{regexp.MustCompile(`(?m)^\t(\w+ )?"([^c"]|c[^h"])[^"]*"\n\t(\w+ )?"chasqui[/]|` +
		`^\t(\w+ )?"chasqui[/][^"]*"\n\t(\w+ )?"([^c"]|c[^h"])[^"]*"$`), "imports of the project have a paragraph of their own"},
}

// columns is where lines of Go end. A raw string may go on, and a word that is longer than half a line.
const columns = 120

func TestHabits(t *testing.T) {
	module, err := os.ReadFile("go.mod")
	require.NoError(t, err)
	name, _, _ := bytes.Cut(bytes.TrimPrefix(module, []byte("module ")), []byte("\n"))
	require.NoError(t, filepath.WalkDir(".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (path == "bin" || strings.HasPrefix(entry.Name(), ".") && path != "."):
			return filepath.SkipDir
		case !strings.HasSuffix(path, ".go") || path == "style_test.go":
			return nil
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		for _, habit := range habits {
			for _, found := range habit.never.FindAll(text, -1) {
				t.Errorf("%s: %q: %s", path, strings.TrimSpace(string(found)), habit.but)
			}
		}
		// "make module" gives the project a longer name.
		for _, line := range longLines(bytes.ReplaceAll(text, name, []byte("chasqui"))) {
			t.Errorf("%s:%d goes on after column %d", path, line, columns)
		}
		return nil
	}))
}

func TestLongLines(t *testing.T) {
	words, word := strings.Repeat("long ", columns/5), strings.Repeat("long", columns/4)
	for line, isLong := range map[string]bool{
		"// " + words + "ones":                     true,
		`const a = "` + words + `"`:                true,
		"const a = " + strings.Repeat("1 + ", 30):  true,
		"const a = `raw` + " + words:               true,
		"// " + words[:columns-4]:                  false,
		"// " + strings.Repeat("ä", columns-3):     false,
		"// " + word:                               false,
		`const a = "` + word + `"`:                 false,
		"const a = `" + words + "`":                false,
		"const a = `\n" + words + words + "\nraw`": false,
	} {
		require.Equal(t, isLong, len(longLines([]byte("package a\n"+line+"\n"))) > 0, line)
	}
}

// longLines returns the numbers of the lines that go on after their last column, and need not.
func longLines(source []byte) (numbers []int) {
	file := token.NewFileSet().AddFile("", -1, len(source))
	var tokens scanner.Scanner
	tokens.Init(file, source, func(token.Position, string) {}, 0)
	var raw [][2]int // where raw strings begin and end
	for pos, kind, text := tokens.Scan(); kind != token.EOF; pos, kind, text = tokens.Scan() {
		if kind == token.STRING && text[0] == '`' {
			raw = append(raw, [2]int{file.Offset(pos), file.Offset(pos) + len(text)})
		}
	}
	begin := 0
	for i, line := range bytes.Split(source, []byte("\n")) {
		if runes := []rune(string(line)); len(runes) > columns {
			last := begin + len(string(runes[:columns-3])) // a comma, a brace or a plus may follow a raw string
			for len(raw) > 0 && raw[0][1] <= last {
				raw = raw[1:]
			}
			word := strings.TrimLeft(string(runes[:columns]), "\t")
			word = word[strings.LastIndex(word, " ")+1:]
			if (len(raw) == 0 || raw[0][0] >= last) && len(word) < columns/2 {
				numbers = append(numbers, i+1)
			}
		}
		begin += len(line) + 1
	}
	return numbers
}
