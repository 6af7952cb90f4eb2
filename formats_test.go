//go:build lint

package chasqui_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// positionalOptionals is how many optional positional values the records of the released formats have.
const positionalOptionals = 118

// A record's optional values are the further arguments of msgpack.Fields.Begin. Only that of HasTagged may be added.
func TestNewFieldsHaveTags(t *testing.T) {
	found := 0
	count := func(node ast.Node) bool {
		if begin := callOf(node, "Begin"); begin != nil && len(begin.Args) > 1 {
			for _, optional := range begin.Args[1:] {
				if callOf(optional, "HasTagged") == nil {
					found++
				}
			}
		}
		return true
	}
	for _, top := range []string{"backend", "cmd/chasqui", "frontend", "metadata", "node"} {
		require.NoError(t, filepath.WalkDir(top, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
			if err == nil {
				ast.Inspect(file, count)
			}
			return err
		}))
	}
	require.Equal(t, positionalOptionals, found,
		"give a new field a tag (msgpack.Tags); if you have removed a record, lower the constant")
}

// callOf returns node if it calls a method with this name, and otherwise nil.
func callOf(node ast.Node, method string) *ast.CallExpr {
	call, _ := node.(*ast.CallExpr)
	if call == nil {
		return nil
	}
	if selector, ok := call.Fun.(*ast.SelectorExpr); ok && selector.Sel.Name == method {
		return call
	}
	return nil
}
