package reach

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path"
	"path/filepath"
	"strings"
)

// function is a function or a method with a body.
type function struct {
	name          string // such as partition.send
	line, endLine int
}

func readFunctions(path string) (functions []function, err error) {
	set := token.NewFileSet()
	tree, err := parser.ParseFile(set, path, nil, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	for _, declaration := range tree.Decls {
		d, ok := declaration.(*ast.FuncDecl)
		if !ok || d.Body == nil {
			continue
		}
		name := d.Name.Name
		if d.Recv != nil {
			receiver, _, _ := strings.Cut(types.ExprString(d.Recv.List[0].Type), "[")
			name = strings.TrimPrefix(receiver, "*") + "." + name
		}
		functions = append(functions, function{name, set.Position(d.Pos()).Line, set.Position(d.End()).Line})
	}
	return functions, nil
}

// entered reports whether a block of a function has run.
func (f *file) entered(fn function) bool {
	for i, b := range f.blocks {
		if f.ran[i] != 0 && fn.line <= b.line && b.line <= fn.endLine {
			return true
		}
	}
	return false
}

func (f *file) folder() string { return path.Dir(f.name) }

// ExcusesFile has the functions that seeds need not enter. Its first lines describe its form.
const ExcusesFile = "sim/reach/never-entered.txt"

// symbol names a function in the whole product.
type symbol struct{ folder, name string }

// excuse is a group of functions that seeds need not enter, and the tests that run them instead.
type excuse struct {
	reason           string
	tests, functions []symbol
}

func readExcuses(source string) ([]excuse, error) {
	text, err := os.ReadFile(filepath.Join(source, ExcusesFile))
	if err != nil {
		return nil, err
	}
	excuses, err := parseExcuses(string(text))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", ExcusesFile, err)
	}
	return excuses, nil
}

func parseExcuses(text string) (excuses []excuse, err error) {
	for paragraph := range strings.SplitSeq(strings.TrimSpace(text), "\n\n") {
		var e excuse
		for line := range strings.Lines(paragraph) {
			switch test, isTest := strings.CutPrefix(strings.TrimSpace(line), "Test: "); {
			case line[0] == '#':
			case isTest:
				name, folder, ok := strings.Cut(test, " in ")
				if !ok || !strings.HasPrefix(name, "Test") {
					return nil, fmt.Errorf("the line %q is not of the form Test: TestName in FOLDER", line)
				}
				e.tests = append(e.tests, symbol{folder, name})
			case line[0] == '\t':
				folder, names, ok := strings.Cut(line[1:], ": ")
				if !ok {
					return nil, fmt.Errorf("the line %q is not of the form FOLDER: NAME NAME", line)
				}
				for name := range strings.FieldsSeq(names) {
					e.functions = append(e.functions, symbol{folder, name})
				}
			default:
				e.reason += line
			}
		}
		switch {
		case e.reason != "" && e.tests != nil && e.functions != nil:
			excuses = append(excuses, e)
		case e.reason != "" || e.tests != nil || e.functions != nil:
			return nil, fmt.Errorf("this group lacks its reason, its test or its functions:\n%s", paragraph)
		}
	}
	return excuses, nil
}
