// Package docs has the project's documents. Its tests check that every link resolves, and that every file and
// identifier that a document names exists.
package docs

import (
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"unicode"

	"github.com/stretchr/testify/require"
)

// root is the project's folder, seen from this package.
const root = ".."

// tree is the project as documents may name it.
type tree struct {
	files     map[string]bool // files and folders, from the project's folder
	names     map[string]bool // files without their folders
	words     map[string]bool // identifiers in Go code and scripts, also behind the name of their folder: queue.Send
	documents []string
}

// sharedTree reads the project once for all tests, which must not change the result.
var sharedTree = sync.OnceValues(walkTree)

// readTree returns the project without what .gitignore leaves out.
func readTree(t *testing.T) *tree {
	t.Helper()
	tr, err := sharedTree()
	require.NoError(t, err)
	return tr
}

func walkTree() (*tree, error) {
	ignored, err := os.ReadFile(filepath.Join(root, ".gitignore"))
	if err != nil {
		return nil, err
	}
	skip := map[string]bool{".git": true}
	for line := range strings.FieldsSeq(string(ignored)) {
		skip[strings.Trim(line, "/")] = true
	}
	tr := &tree{files: map[string]bool{}, names: map[string]bool{}, words: map[string]bool{}}
	err = fs.WalkDir(os.DirFS(root), ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case skip[name] && entry.IsDir():
			return fs.SkipDir
		}
		tr.files[name], tr.names[path.Base(name)] = true, true
		switch path.Ext(name) {
		case ".md":
			if !strings.Contains(name, "/testdata/") {
				tr.documents = append(tr.documents, name)
			}
		case ".go", ".txt":
			if name == "docs/docs_test.go" {
				return nil
			}
			code, err := os.ReadFile(filepath.Join(root, name))
			for _, word := range strings.FieldsFunc(comments.ReplaceAllString(string(code), ""), func(r rune) bool {
				return r != '_' && !unicode.IsLetter(r) && !unicode.IsDigit(r)
			}) {
				tr.words[word], tr.words[path.Base(path.Dir(name))+"."+word] = true, true
			}
			return err
		}
		return nil
	})
	return tr, err
}

var (
	comments   = regexp.MustCompile(`(?m)^\s*//.*$`)
	links      = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	headings   = regexp.MustCompile(`(?m)^#+ (.+)$`)
	fences     = regexp.MustCompile("(?ms)^```.*?^```$")
	spans      = regexp.MustCompile("`([^`\n]+)`")
	fileNames  = regexp.MustCompile(`^[\w*.-]+\.(go|md|txt)$`)
	identifier = regexp.MustCompile(`^[A-Za-z]\w*(\.[A-Za-z]\w*)?$`)
	qualified  = regexp.MustCompile(`\b[A-Za-z]\w*\.[A-Za-z]\w*\b`)
	targets    = regexp.MustCompile(`\bmake ([a-z][a-z-]*)`)
)

func TestLinksResolve(t *testing.T) {
	tr := readTree(t)
	anchorsOf := map[string]map[string]bool{}
	for _, document := range tr.documents {
		anchorsOf[document] = anchors(read(t, document))
	}
	for _, document := range tr.documents {
		for _, link := range links.FindAllStringSubmatch(read(t, document), -1) {
			if strings.Contains(link[1], "://") {
				continue
			}
			file, anchor, _ := strings.Cut(link[1], "#")
			target := document
			if file != "" {
				target = path.Join(path.Dir(document), file)
			}
			if !tr.files[target] {
				t.Errorf("%s links to %s, which does not exist", document, link[1])
			} else if anchor != "" && !anchorsOf[target][anchor] {
				t.Errorf("%s links to %s, and there is no such heading", document, link[1])
			}
		}
	}
}

// A link whose text is the name of a function leads to the file that has the function.
func TestLinkedFunctionsAreInTheirFiles(t *testing.T) {
	linked := regexp.MustCompile("\\[`(?:(\\w+)\\.)?(\\w+)`\\]\\(([\\w./]+\\.go)\\)")
	found := 0
	for _, document := range readTree(t).documents {
		for _, link := range linked.FindAllStringSubmatch(read(t, document), -1) {
			qualifier, name, file := link[1], link[2], path.Join(path.Dir(document), link[3])
			declaration := `(func|type) `
			if qualifier != "" && qualifier != path.Base(path.Dir(file)) { // a type, and not the package
				declaration = `func \(\w+ \*?` + qualifier + `\) `
			}
			if !regexp.MustCompile(`(?m)^` + declaration + name + `\b`).MatchString(read(t, file)) {
				t.Errorf("%s has the link %s, but the file does not declare that name", document, link[0])
			}
			found++
		}
	}
	require.Positive(t, found)
}

// TestNamesExist looks at what stands in backticks, and at drawings: files, folders, identifiers and make targets.
func TestNamesExist(t *testing.T) {
	tr := readTree(t)
	help, err := exec.Command("make", "--no-print-directory", "-C", root, "help").Output()
	require.NoError(t, err)
	for _, document := range tr.documents {
		text := read(t, document)
		for _, target := range targets.FindAllStringSubmatch(code(text), -1) {
			if !strings.Contains(string(help), "\n  make "+target[1]+" ") {
				t.Errorf("%s names make %s, which \"make help\" does not list", document, target[1])
			}
		}
		for _, name := range namesIn(text) {
			if !tr.has(name) {
				t.Errorf("%s names %s, which does not exist", document, name)
			}
		}
	}
}

// TestTheCourseBuildsItsPrograms: students follow its pages alone.
func TestTheCourseBuildsItsPrograms(t *testing.T) {
	start := read(t, "docs/build/README.md")
	for _, document := range readTree(t).documents {
		if path.Dir(document) != "docs/build" {
			continue
		}
		for _, program := range regexp.MustCompile(`\bbin/([a-z]+)`).FindAllStringSubmatch(read(t, document), -1) {
			if !regexp.MustCompile(`make ` + program[1] + `(-build)?\b`).MatchString(start) {
				t.Errorf("%s uses %s, which docs/build/README.md does not build", document, program[0])
			}
		}
	}
}

// TestPagesShowExamplesAsTheyAre compares the code that pages quote with its files.
func TestPagesShowExamplesAsTheyAre(t *testing.T) {
	_, test, found := strings.Cut(read(t, "examples/exam/test_shipping.py"), "\ndef test_")
	require.True(t, found)
	require.Contains(t, read(t, "docs/exam.md"), "```python\ndef test_"+test+"```\n")
	variables := regexp.MustCompile(`- \{name: AWS_.*\n`).FindAllString(read(t, "examples/pod.yaml"), -1)
	require.Contains(t, read(t, "docs/roles.md"), "```yaml\n"+strings.Join(variables, "")+"```\n")
}

// namesIn returns the contents of code spans, and the qualified names in drawings.
func namesIn(text string) []string {
	var names []string
	for _, block := range fences.FindAllString(text, -1) {
		if strings.HasPrefix(block, "```\n") {
			names = append(names, qualified.FindAllString(block, -1)...)
		}
	}
	for _, span := range spans.FindAllStringSubmatch(fences.ReplaceAllString(text, ""), -1) {
		names = append(names, span[1])
	}
	return names
}

// has reports whether a name exists in the project, or is of a kind that is not checked.
func (tr *tree) has(name string) bool {
	first, _, isPath := strings.Cut(name, "/")
	switch {
	case isPath && first != "." && tr.files[first] && !strings.ContainsAny(name, " ="):
		found, err := filepath.Glob(filepath.Join(root, name))
		if len(found) > 0 || err != nil {
			return err == nil
		}
		folder, _, _ := strings.Cut(name, ".") // backend/queue.Send
		return tr.files[folder] && tr.words[path.Base(name)]
	case fileNames.MatchString(name):
		return tr.names[name] || strings.Contains(name, "*")
	case identifier.MatchString(name) && strings.ToLower(name[1:]) != name[1:] && strings.ToUpper(name) != name:
		// no variable of the environment
		first, last, isQualified := strings.Cut(name, ".")
		if isQualified && tr.names[first] { // a package
			return tr.words[name]
		}
		return tr.words[first] && (!isQualified || tr.words[last])
	}
	return true
}

// code returns the code spans and blocks of a document, in which commands stand.
func code(text string) string {
	var b strings.Builder
	for line := range strings.SplitSeq(text, "\n") {
		if strings.HasPrefix(line, "    ") {
			b.WriteString(line + "\n")
		}
	}
	for _, span := range spans.FindAllString(text, -1) {
		b.WriteString(span + "\n")
	}
	return b.String()
}

// anchors returns the anchors that forges make of a document's headings.
func anchors(text string) map[string]bool {
	found := make(map[string]bool)
	for _, heading := range headings.FindAllStringSubmatch(text, -1) {
		found[strings.Map(func(r rune) rune {
			switch {
			case r == ' ':
				return '-'
			case r == '-' || r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r):
				return unicode.ToLower(r)
			}
			return -1
		}, heading[1])] = true
	}
	return found
}

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, name))
	require.NoError(t, err)
	return string(text)
}
