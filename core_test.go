//go:build lint

package chasqui_test

import (
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// classicPackages implement the classic design, and the simulator and checkers that test it. Students read them.
var classicPackages = []string{
	"frontend", "frontend/balancer", "frontend/protocol", "frontend/auth", "frontend/bulkhead",
	"metadata", "metadata/catalog", "metadata/placement", "metadata/server",
	"backend", "backend/partitions", "backend/queue", "backend/server", "backend/slot",
	"node/replication", "node/rpc", "node/wal",
	"sim", "sim/internal/kernel", "sim/wasi", "sim/world", "linearizability",
}

// checkedPackages have their comments and conditions checked: the classic design, and the parts of a slot.
var checkedPackages = slices.Concat(classicPackages, []string{
	"backend/segmentkeeper", "backend/reservation", "backend/moves", "backend/stoppedslot", "backend/applylog",
})

// packagesWithFeatures have so many files that their package comments list them by feature.
var packagesWithFeatures = []string{
	"backend/queue", "backend/slot", "backend/segmentkeeper", "node/replication", "frontend", "metadata/catalog",
}

// sourceFiles returns the paths of a package's Go files, without its tests.
func sourceFiles(t *testing.T, directory string) []string {
	files, err := filepath.Glob(filepath.Join(directory, "*.go"))
	require.NoError(t, err)
	require.NotEmpty(t, files, directory)
	return slices.DeleteFunc(files, func(file string) bool { return strings.HasSuffix(file, "_test.go") })
}

func TestPackageCommentsListTheirFiles(t *testing.T) {
	fileName := regexp.MustCompile(`[\w/]+\.go\b`)
	for _, directory := range packagesWithFeatures {
		comment, err := os.ReadFile(filepath.Join(directory, "doc.go"))
		require.NoError(t, err)
		listed := append(fileName.FindAllString(string(comment), -1), "doc.go")
		for _, file := range sourceFiles(t, directory) {
			assert.True(t, slices.Contains(listed, filepath.Base(file)), "%s/doc.go does not list %s", directory, file)
		}
	}
}

func TestCommentsNameFilesThatExist(t *testing.T) {
	// A name without a directory is in the package of the comment.
	fileName := regexp.MustCompile(`(?:^|[\s(])([a-z][\w/]*\.go)\b`)
	for _, directory := range checkedPackages {
		for _, file := range sourceFiles(t, directory) {
			syntax, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ParseComments)
			require.NoError(t, err)
			for _, comment := range syntax.Comments {
				for _, match := range fileName.FindAllStringSubmatch(comment.Text(), -1) {
					_, inPackage := os.Stat(filepath.Join(directory, match[1]))
					_, inProject := os.Stat(match[1])
					assert.True(t, inPackage == nil || inProject == nil, "%s names %s", file, match[1])
				}
			}
		}
	}
}

func TestConditionsHideNoAssignments(t *testing.T) {
	require.Equal(t, []int{4, 5}, hiddenAssignments(t, []byte(`package a
		func f() {
			if err := g(); err != nil {}
			if n++; n > 1 {}
			switch a = b; c {}
		}`)))
	for _, directory := range checkedPackages {
		for _, file := range sourceFiles(t, directory) {
			source, err := os.ReadFile(file)
			require.NoError(t, err)
			for _, line := range hiddenAssignments(t, source) {
				t.Errorf("%s:%d: move the statement before the condition to its own line", file, line)
			}
		}
	}
}

// hiddenAssignments returns the lines in which the header of an if or a switch has a statement that declares nothing.
// A reader who skims the conditions misses such a change of state.
func hiddenAssignments(t *testing.T, source []byte) (lines []int) {
	positions := token.NewFileSet()
	syntax, err := parser.ParseFile(positions, "", source, parser.SkipObjectResolution)
	require.NoError(t, err)
	for node := range ast.Preorder(syntax) {
		var header ast.Stmt
		switch statement := node.(type) {
		case *ast.IfStmt:
			header = statement.Init
		case *ast.SwitchStmt:
			header = statement.Init
		}
		assignment, isAssignment := header.(*ast.AssignStmt)
		declares := isAssignment && assignment.Tok == token.DEFINE
		if header != nil && !declares {
			lines = append(lines, positions.Position(header.Pos()).Line)
		}
	}
	return lines
}

// purposeOf returns the row of DESIGN.md's table that a Go file is counted in.
func purposeOf(t *testing.T, file string) string {
	directory := filepath.ToSlash(filepath.Dir(file))
	under := func(roots ...string) bool {
		return slices.ContainsFunc(roots, func(root string) bool { return strings.HasPrefix(directory+"/", root+"/") })
	}
	switch {
	case strings.HasSuffix(file, "_test.go"), strings.HasSuffix(directory, "test"),
		under("node/memdisk", "cmd/chasqui/drill"):
		return "tests"
	case under("sim", "linearizability", "chaos", "examples", "node/virtual"):
		return "simulator"
	case under("cmd/chasqui", "frontend/services/console"):
		return "operations"
	case under("cmd"):
		return "simulator"
	case slices.Contains(classicPackages, directory) && !hasFeaturePrefix(t, file):
		return "classic design"
	}
	return "further features"
}

// hasFeaturePrefix reports whether a file is called like spill_evict.go, or like spill.go beside such a file.
func hasFeaturePrefix(t *testing.T, file string) bool {
	prefix, _, _ := strings.Cut(strings.TrimSuffix(filepath.Base(file), ".go"), "_")
	return slices.ContainsFunc(sourceFiles(t, filepath.Dir(file)), func(other string) bool {
		return strings.HasPrefix(filepath.Base(other), prefix+"_")
	})
}

func TestTheMapOfTheCodeIsCurrent(t *testing.T) {
	counted := map[string]int{}
	roots := []string{"backend", "chaos", "cmd", "examples", "frontend", "linearizability", "metadata", "node", "sim"}
	for _, root := range roots {
		require.NoError(t, filepath.WalkDir(root, func(file string, _ fs.DirEntry, err error) error {
			if err != nil || filepath.Ext(file) != ".go" {
				return err
			}
			source, err := os.ReadFile(file)
			counted[purposeOf(t, file)] += bytes.Count(source, []byte("\n"))
			return err
		}))
	}
	design, err := os.ReadFile("DESIGN.md")
	require.NoError(t, err)
	for purpose, lines := range counted {
		row := regexp.MustCompile(`(?m)^\| ` + purpose + ` \| (\d+),000 \|`).FindSubmatch(design)
		require.NotNil(t, row, "DESIGN.md has no row for %q. All counts: %v", purpose, counted)
		thousands, err := strconv.Atoi(string(row[1]))
		require.NoError(t, err)
		assert.InEpsilon(t, lines, thousands*1000, 0.1, "%s has %d lines", purpose, lines)
	}
}
