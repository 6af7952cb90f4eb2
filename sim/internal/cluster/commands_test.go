package cluster

import (
	"go/ast"
	gobuild "go/build"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// untyped says why no simulated operator types some commands. Each key is a regular expression.
var untyped = map[string]string{
	`.* (ls|show)|status|top|audit|usage|dns-records|man|version|completion|(config )?check|` +
		`queue export|move status|msg tail|console`: "it changes nothing",
	`context .*|host key|keyring create`: "it changes only files, which no running host has",
	`keyring save`:                       "no simulated operator deletes the keyring of a running host. Drills run it",
	`exam`:                               "it needs real processes",
	`test (advance|reset)`:               "only dev accepts it, and the simulator has its own clock. Drills run it",
	`msg remove`:                         "the judges know only the deletes of clients. Drills in cmd/chasqui run it",
	`msg (send|receive|delete|cancel|replay)`: "it is a client of SQS. Simulated clients call the actions themselves",
	`queue (create|set|pause|resume|purge|delete)|bench|log seek|topic set-subscription|` +
		`topic (create|subscribe|unsubscribe|publish|webhook|delete)|dlq cancel|schedule (create|rm)`: "it " +
		"is a client of SQS or SNS that the simulated program lacks. Simulated clients call the actions themselves",
}

// TestEveryCommandHasACaller compares the program's table of commands with what simulated operators type. Each such
// command must be in the table of their mistakes too, unless it only looks, or runs on the host that it changes.
func TestEveryCommandHasACaller(t *testing.T) {
	var lines []string
	for _, pattern := range []string{"../*/*.go", "../workloads/*/*.go", "../../workload/*.go"} {
		names, err := filepath.Glob(pattern)
		require.NoError(t, err)
		for _, name := range names {
			if !strings.HasSuffix(name, "_test.go") {
				text, err := os.ReadFile(name)
				require.NoError(t, err)
				lines = append(lines, strings.Split(string(text), "\n")...)
			}
		}
	}
	all, used := commandsOf(t, "../../../cmd/chasqui/app", "CommandLine"), map[string]bool{}
	require.Subset(t, all, []string{"status", "move start", "host drain", "key delete"}, "the table has another form")
	for _, command := range all {
		reasons := 0
		for pattern := range untyped {
			if regexp.MustCompile("^(" + pattern + ")$").MatchString(command) {
				reasons, used[pattern] = reasons+1, true
			}
		}
		_, listed := changes[command]
		if reasons > 0 {
			require.False(t, listed, "%q has a caller and a reason", command)
			continue
		}
		quoted := `"` + strings.ReplaceAll(command, " ", `", "`) + `"`
		call := regexp.MustCompile(`([{(]|"chasqui", |\w, |}, )` + quoted)
		isCalled := slices.ContainsFunc(lines, func(line string) bool {
			return strings.Contains(line, quoted) && call.MatchString(line) // the expression alone takes seconds
		})
		require.True(t, isCalled, "%q needs either a simulated caller or a reason", command)
		looks := command == "msg peek" || command == "msg trace" || command == "export" || command == "host may-stop"
		require.True(t, listed || looks || command == "repair", "%q is not in the table of mistakes.go", command)
	}
	for command := range changes {
		require.Contains(t, all, command)
	}
	require.Len(t, used, len(untyped), "a reason is for no command")
}

func sourcesIn(t *testing.T, folder string) (names []string) {
	found, err := gobuild.ImportDir(folder, 0)
	require.NoError(t, err)
	for _, name := range found.GoFiles {
		names = append(names, filepath.Join(folder, name))
	}
	return names
}

// commandsOf returns the commands below a type of the command line, without those that run a server. It reads the
// source, so that this test need not link the whole product.
func commandsOf(t *testing.T, program, root string) []string {
	type declared struct {
		fields []*ast.Field
		file   *ast.File
	}
	packages := map[string]map[string]declared{}
	find := func(folder, name string) declared {
		if packages[folder] == nil {
			packages[folder] = map[string]declared{}
			for _, source := range sourcesIn(t, folder) {
				file, err := parser.ParseFile(token.NewFileSet(), source, nil, parser.SkipObjectResolution)
				require.NoError(t, err)
				for n := range ast.Preorder(file) {
					if spec, ok := n.(*ast.TypeSpec); ok {
						if s, ok := spec.Type.(*ast.StructType); ok {
							packages[folder][spec.Name.Name] = declared{s.Fields.List, file}
						}
					}
				}
			}
		}
		return packages[folder][name]
	}
	var below func(folder string, in *ast.File, of ast.Expr) []string
	below = func(folder string, in *ast.File, of ast.Expr) (commands []string) {
		if other, ok := of.(*ast.SelectorExpr); ok {
			for _, i := range in.Imports {
				if path := strings.Trim(i.Path.Value, `"`); filepath.Base(path) == other.X.(*ast.Ident).Name {
					folder, of = filepath.Join("../../..", strings.TrimPrefix(path, "chasqui/")), other.Sel
				}
			}
		}
		found := find(folder, of.(*ast.Ident).Name)
		for _, field := range found.fields {
			if field.Tag == nil {
				continue
			}
			tag := reflect.StructTag(strings.Trim(field.Tag.Value, "`"))
			has := func(key string) bool { _, ok := tag.Lookup(key); return ok }
			if has("embed") {
				commands = append(commands, below(folder, found.file, field.Type)...)
			}
			if !has("cmd") || has("server") {
				continue
			}
			name := tag.Get("name")
			if name == "" {
				name = strings.ToLower(regexp.MustCompile(`([a-z])([A-Z])`).ReplaceAllString(field.Names[0].Name, "$1-$2"))
			}
			children := below(folder, found.file, field.Type)
			for _, child := range children {
				commands = append(commands, name+" "+child)
			}
			if children == nil {
				commands = append(commands, name)
			}
		}
		return commands
	}
	return below(program, nil, ast.NewIdent(root))
}
