package rights

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node/rpc"
	"chasqui/node/secure"
)

// TestEveryMethodSaysWhoMayCallIt looks for constants of the type rpc.Method in the product's source.
func TestEveryMethodSaysWhoMayCallIt(t *testing.T) {
	known := map[rpc.Method]string{rpc.MethodEcho: "rpc.MethodEcho"} // its type has no package name
	others := []string{"chaos", "sim", "bin", ".git"}
	err := fs.WalkDir(os.DirFS("../../.."), ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (slices.Contains(others, name) || path.Base(name) == "testdata"):
			return fs.SkipDir // experiments have methods of their own
		case entry.IsDir() || path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go"):
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), path.Join("../../..", name), nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		ast.Inspect(file, func(n ast.Node) bool {
			spec, ok := n.(*ast.ValueSpec)
			if !ok || len(spec.Values) != 1 {
				return true
			}
			if kind, ok := spec.Type.(*ast.SelectorExpr); ok && kind.Sel.Name == "Method" {
				number, err := strconv.Atoi(spec.Values[0].(*ast.BasicLit).Value)
				require.NoError(t, err)
				require.Empty(t, known[rpc.Method(number)], "method %d has two names", number)
				known[rpc.Method(number)] = path.Dir(name) + "." + spec.Names[0].Name
			}
			return true
		})
		return nil
	})
	require.NoError(t, err)
	for method, name := range known {
		require.NotEmpty(t, callers[method], "say in rights.go which roles may call %s, method %d", name, method)
	}
	require.Len(t, callers, len(known), "there are methods in rights.go that nobody else knows")
}

func TestRights(t *testing.T) {
	const unknown = 19
	for _, c := range []struct {
		role, server string
		method       rpc.Method
		allowed      bool
	}{
		{"backend", "backend", 1, true},
		{"metadata", "metadata", 1, true},
		{"metadata", "backend", 1, false},
		{"frontend", "backend", 1, false},
		{"operator", "metadata", 2, false},
		{"frontend", "backend", 60, true},
		{"balancer", "backend", 60, false},
		{"frontend", "metadata", 20, true},
		{"frontend", "metadata", 112, false},
		{"backend", "metadata", 20, false},
		{"backend", "metadata", 23, true},
		{"frontend", "metadata", 23, false},
		{"metadata", "metadata", 23, true},
		{"manager", "manager", 23, true},
		{"manager", "metadata", 23, false},
		{"metadata", "manager", 23, false},
		{"operator", "metadata", 112, true},
		{"backend", "frontend", 110, false},
		{"operator", "metadata", unknown, false},
		{"same", "same", 20, false},
		{"all", "frontend", 128, false},
		{secure.TiebreakerRoles, secure.FounderRoles, 128, false},
		{"frontend", "backend+frontend+balancer", 128, false},
		{"backend+frontend+balancer", "metadata+backend+frontend+balancer+operator", 128, true},
		{"backend+frontend+balancer", "metadata+backend+frontend+balancer+operator", 112, false},
		{"backend+frontend+balancer", "backend", 1, true},
		{"frontend", "backend+frontend+balancer", 1, false},
		{"metadata", "backend+frontend+balancer", 1, false},
		{"metadata+backend+frontend+balancer+operator", "metadata", 112, true},
	} {
		require.Equal(t, c.allowed, Guard{Self: rpc.Peer{Role: c.server}}.Allows(rpc.Peer{Role: c.role, ID: "x"}, c.method),
			"%+v", c)
	}
}

func TestEveryMethodHasANameInMetrics(t *testing.T) {
	names := map[string]bool{}
	for method := range callers {
		require.NotEmpty(t, methods[method].name, "name method %d in rights.go", method)
		names[methods[method].name] = true
	}
	require.Len(t, names, len(methods))
}
