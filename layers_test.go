package chasqui_test

import (
	_ "embed" // for layers.txt
	"fmt"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

//go:embed layers.txt
var layers string

// folders are the top-level folders, from top to bottom. A package cannot import from a folder above its own, wherever
// its line stands in layers.txt.
var folders = []string{
	"examples", "cmd", "chaos", "sim", "docs", "linearizability", "frontend", "backend", "metadata", "node",
}

// apart are packages that must not come along with others, however long the way.
var apart = []struct {
	with  []string
	never []string
	why   string
}{
	{
		with:  []string{"frontend", "backend/partitions", "backend", "metadata"},
		never: []string{"github.com/hashicorp/raft", "node/replication", "node/wal"},
		why:   "clients link neither raft nor the journal",
	},
	{
		with:  []string{"backend/queue", "metadata/catalog", "metadata/placement"},
		never: []string{"node", "net", "os", "log/slog"},
		why:   "state machines are pure",
	},
	{
		with:  []string{"cmd/chasqui"},
		never: []string{"frontend/frontendtest", "cmd/chasqui/drill"},
		why:   "the product links no helpers of tests",
	},
	{
		with:  []string{"cmd/chaos"},
		never: []string{"github.com/tetratelabs/wazero"},
		why:   "the chaos suite needs no wasm engine",
	},
}

func TestImportsFollowTheLayers(t *testing.T) {
	imports := readImports(t)
	require.Empty(t, breaches(layers, imports))
	require.Empty(t, upwardImports(imports))
	for _, rule := range apart {
		for _, name := range rule.with {
			for _, never := range rule.never {
				require.Empty(t, strings.Join(wayTo(imports, name, never), " imports "), rule.why)
			}
		}
	}
}

func TestBreachesOfTheLayersAreFound(t *testing.T) {
	const picture = "# Comment.\ntop: middle\n\tbottom\nmiddle: bottom\nbottom:\n"
	for _, c := range []struct {
		name    string
		imports map[string][]string
		found   []string
	}{
		{"as allowed", map[string][]string{"top": {"middle", "bottom", "fmt"}, "middle": {"bottom"}, "bottom": {}}, nil},
		{"upwards", map[string][]string{"top": {"middle", "bottom"}, "middle": {"bottom"}, "bottom": {"top"}},
			[]string{"bottom imports top: the layers do not allow it"}},
		{"unused", map[string][]string{"top": {"middle"}, "middle": {"bottom"}, "bottom": {}},
			[]string{"top may import bottom and does not: take it out of the layers"}},
		{"a new package", map[string][]string{"top": {"middle", "bottom"}, "middle": {"bottom"}, "bottom": {}, "side": {}},
			[]string{"package side is in no layer"}},
	} {
		require.Equal(t, c.found, breaches(picture, c.imports), c.name)
	}
	require.Equal(t, []string{"bottom may import top, which does not stand below it"},
		breaches("top:\nbottom: top\n", map[string][]string{"top": {}, "bottom": {"top"}}))
	require.Equal(t, []string{"there is no package top"}, breaches("top:\n", nil))
}

func TestImportsFromAHigherFolderAreFound(t *testing.T) {
	require.Equal(t, []string{
		"metadata/report imports backend/queue, which is in a higher folder",
		"package side is in an unknown folder",
	}, upwardImports(map[string][]string{
		"backend":         {"backend/queue", "metadata/report", "fmt"},
		"backend/queue":   {},
		"metadata/report": {"backend/queue"},
		"side":            {},
	}))
}

// upwardImports compares the imports of packages with the order of the folders.
func upwardImports(imports map[string][]string) []string {
	depth := func(name string) int {
		folder, _, _ := strings.Cut(name, "/")
		return slices.Index(folders, folder)
	}
	var found []string
	for _, name := range slices.Sorted(maps.Keys(imports)) {
		if depth(name) < 0 {
			found = append(found, fmt.Sprintf("package %s is in an unknown folder", name))
		}
		for _, imported := range imports[name] {
			if imports[imported] != nil && depth(imported) < depth(name) {
				found = append(found, fmt.Sprintf("%s imports %s, which is in a higher folder", name, imported))
			}
		}
	}
	return found
}

// breaches compares the imports of packages with the layers.
func breaches(text string, imports map[string][]string) []string {
	var found []string
	order, allowed := parseLayers(text)
	for _, name := range slices.Sorted(maps.Keys(imports)) {
		if !slices.Contains(order, name) {
			found = append(found, fmt.Sprintf("package %s is in no layer", name))
			continue
		}
		for _, imported := range imports[name] {
			if imports[imported] != nil && !slices.Contains(allowed[name], imported) {
				found = append(found, fmt.Sprintf("%s imports %s: the layers do not allow it", name, imported))
			}
		}
	}
	for i, name := range order {
		if imports[name] == nil {
			found = append(found, fmt.Sprintf("there is no package %s", name))
			continue
		}
		for _, other := range allowed[name] {
			if !slices.Contains(imports[name], other) {
				found = append(found, fmt.Sprintf("%s may import %s and does not: take it out of the layers", name, other))
			}
			if slices.Index(order, other) <= i {
				found = append(found, fmt.Sprintf("%s may import %s, which does not stand below it", name, other))
			}
		}
	}
	return found
}

// parseLayers returns the packages in their order, and what each may import.
func parseLayers(text string) (order []string, allowed map[string][]string) {
	allowed = map[string][]string{}
	for line := range strings.Lines(text) {
		switch {
		case strings.TrimSpace(line) == "" || line[0] == '#':
		case line[0] == '\t': // goes on with the package above
			last := order[len(order)-1]
			allowed[last] = append(allowed[last], strings.Fields(line)...)
		default:
			name, imports, _ := strings.Cut(line, ":")
			order, allowed[name] = append(order, name), strings.Fields(imports)
		}
	}
	return order, allowed
}

// readImports returns what each package of the module imports, on any system, tests excepted. Those of the module are
// named without its path.
func readImports(t *testing.T) map[string][]string {
	t.Helper()
	imports := map[string][]string{}
	err := fs.WalkDir(os.DirFS("."), ".", func(name string, entry fs.DirEntry, err error) error {
		base := path.Base(name)
		switch {
		case err != nil:
			return err
		case entry.IsDir() && name != "." && (base == "testdata" || base == "bin" || base[0] == '.'):
			return fs.SkipDir
		case entry.IsDir() || path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go"):
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ImportsOnly)
		if err != nil {
			return err
		}
		of := path.Dir(name)
		imports[of] = append([]string{}, imports[of]...)
		for _, spec := range file.Imports {
			imported, err := strconv.Unquote(spec.Path.Value)
			if err != nil {
				return err
			}
			if imported = strings.TrimPrefix(imported, "chasqui/"); !slices.Contains(imports[of], imported) {
				imports[of] = append(imports[of], imported)
			}
		}
		return nil
	})
	require.NoError(t, err)
	return imports
}

// wayTo returns the packages on a way of imports from one to another, or nil if there is none.
func wayTo(imports map[string][]string, from, to string) []string {
	if from == to {
		return []string{to}
	}
	for _, next := range imports[from] {
		if way := wayTo(imports, next, to); way != nil {
			return append([]string{from}, way...)
		}
	}
	return nil
}
