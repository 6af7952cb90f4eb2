//go:build lint

package chasqui_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// The tests of backend/queue are too slow for the race detector, so "make race" runs only the one in which a race is
// possible.
func TestOnlyOneFunctionOfTheQueueStartsAGoroutine(t *testing.T) {
	files, err := filepath.Glob("backend/queue/*.go")
	require.NoError(t, err)
	var starters []string
	for _, file := range files {
		syntax, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		for _, declaration := range syntax.Decls {
			if !slices.ContainsFunc(slices.Collect(ast.Preorder(declaration)), startsGoroutine) {
				continue
			}
			name := "a variable in " + file
			if function, ok := declaration.(*ast.FuncDecl); ok {
				name = function.Name.Name
			}
			starters = append(starters, name)
		}
	}
	require.Equal(t, []string{"TestASnapshotDoesNotChangeWhileItIsWritten"}, starters,
		`"make race" must run each test of backend/queue that starts a goroutine: change it, and this list`)
}

// startsGoroutine reports whether a node is a go statement, or a method such as sync.WaitGroup's Go.
func startsGoroutine(node ast.Node) bool {
	switch node := node.(type) {
	case *ast.GoStmt:
		return true
	case *ast.SelectorExpr:
		return node.Sel.Name == "Go"
	}
	return false
}
