package bugs

import (
	"cmp"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path/filepath"
	"slices"
)

// SwitchVariable is the environment variable that names the bugs which a program of BuildSwitched has, with commas
// between them. Of several bugs that change one function, only one has an effect there.
const SwitchVariable = "PLANTED_BUG"

// switchFile goes into each package that has a bug. It needs the names of the package and of the variable.
const switchFile = `package %s
import ("os"; "strings")
var plantedBugs = func() map[string]bool {
	on := map[string]bool{}
	for name := range strings.SplitSeq(os.Getenv(%q), ",") { on[name] = true }
	return on
}()
`

// errNoSwitch means that a patch changes more than imports and the bodies of functions.
var errNoSwitch = errors.New("a bug of a group may change only imports and the bodies of functions")

// BuildSwitched is like Build, but each bug is off unless SwitchVariable names it. So one build serves all of them, and
// they may change the same lines.
func BuildSwitched(source, workDir, out string, names ...string) error {
	overlay, err := switchedOverlay(source, workDir, names)
	if err != nil {
		return err
	}
	return CompileForSimulator(source, out, overlay)
}

// insertion is text that goes into a file before a byte.
type insertion struct {
	at   int
	text string
}

// switchedOverlay is Overlay with the Aids, and with bugs behind switches. A function that a bug changes begins with
//
//	if plantedBugs["NAME"] { return func() RESULTS { THE CHANGED BODY }() }
func switchedOverlay(moduleDir, workDir string, names []string) (overlayJSON string, err error) {
	o, err := newOverlay(moduleDir, workDir, Aids())
	if err != nil {
		return "", err
	}
	insertions := map[string][]insertion{} // by path
	for _, name := range names {
		bug, err := among(o.all, name)
		if err == nil {
			err = o.findSwitches(&bug, insertions)
		}
		if err != nil {
			return "", fmt.Errorf("bug %s: %w", name, err)
		}
	}
	for _, path := range slices.Sorted(maps.Keys(insertions)) {
		if err := o.insert(path, insertions[path]); err != nil {
			return "", err
		}
	}
	return o.write()
}

// findSwitches adds what a bug needs to the insertions.
func (o *overlay) findSwitches(bug *Bug, insertions map[string][]insertion) error {
	changed := map[string]string{} // the text of each file with the bug
	for _, hunk := range bug.Hunks {
		path, err := o.pathOf(hunk)
		if err == nil && changed[path] == "" {
			changed[path], err = o.read(path)
		}
		if err == nil {
			changed[path], err = replaceOnce(path, changed[path], hunk.Old, hunk.New)
		}
		if err != nil {
			return err
		}
	}
	for path, wrong := range changed {
		right, err := o.read(path)
		if err != nil {
			return err
		}
		more, err := switches(bug.Name, right, wrong)
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		for _, one := range more {
			if !slices.Contains(insertions[path], one) { // two bugs may add one import
				insertions[path] = append(insertions[path], one)
			}
		}
	}
	return nil
}

// insert changes a file, and gives its package the variable plantedBugs.
func (o *overlay) insert(path string, insertions []insertion) error {
	text, err := o.read(path)
	if err != nil {
		return err
	}
	file, err := parseGo(text)
	if err != nil {
		return err
	}
	slices.SortStableFunc(insertions, func(a, b insertion) int { return cmp.Compare(b.at, a.at) })
	for _, one := range insertions {
		text = text[:one.at] + one.text + text[one.at:]
	}
	variable := fmt.Sprintf(switchFile, file.Name, SwitchVariable)
	return errors.Join(o.replace(path, text), o.replace(filepath.Join(filepath.Dir(path), "plantedbug.go"), variable))
}

// switches returns what makes the right file behave as the wrong one if the bug is on.
func switches(name, right, wrong string) (insertions []insertion, err error) {
	before, err := parseGo(right)
	if err != nil {
		return nil, err
	}
	after, err := parseGo(wrong)
	if err != nil {
		return nil, err
	}
	for _, added := range after.Imports {
		known := func(old *ast.ImportSpec) bool { return before.of(old) == after.of(added) }
		if !slices.ContainsFunc(before.Imports, known) {
			insertions = append(insertions, insertion{offset(before.Name.End()), "; import " + after.of(added)})
		}
	}
	if len(before.Decls) != len(after.Decls) {
		return nil, errNoSwitch
	}
	for i := range before.Decls {
		if before.of(before.Decls[i]) == after.of(after.Decls[i]) {
			continue
		}
		old, was := before.Decls[i].(*ast.FuncDecl)
		changed, is := after.Decls[i].(*ast.FuncDecl)
		if !was || !is || before.of(old.Type) != after.of(changed.Type) || hidesResultType(changed.Type) {
			return nil, errNoSwitch
		}
		call := fmt.Sprintf("func() %s(); return", after.of(changed.Body))
		if results := changed.Type.Results; results != nil {
			call = fmt.Sprintf("return func() %s %s()", after.of(results), after.of(changed.Body))
		}
		insertions = append(insertions, insertion{offset(old.Body.Lbrace) + 1,
			fmt.Sprintf(" if plantedBugs[%q] { %s };", name, call)})
	}
	return insertions, nil
}

// hidesResultType reports whether a parameter or a result has a name that the type of a result uses, as in
// "(result result)". The body of such a function cannot repeat its results.
func hidesResultType(signature *ast.FuncType) (hides bool) {
	if signature.Results == nil {
		return false
	}
	declared := map[string]bool{}
	for _, field := range slices.Concat(signature.Params.List, signature.Results.List) {
		for _, name := range field.Names {
			declared[name.Name] = true
		}
	}
	for _, field := range signature.Results.List {
		for n := range ast.Preorder(field.Type) {
			name, ok := n.(*ast.Ident)
			hides = hides || ok && declared[name.Name]
		}
	}
	return hides
}

// goFile is a parsed file. Its Decls lack the imports.
type goFile struct {
	*ast.File
	text string
}

func parseGo(text string) (goFile, error) {
	file, err := parser.ParseFile(token.NewFileSet(), "", text, parser.SkipObjectResolution)
	if err != nil {
		return goFile{}, fmt.Errorf("read a changed file: %w", err)
	}
	file.Decls = slices.DeleteFunc(file.Decls, func(d ast.Decl) bool {
		general, ok := d.(*ast.GenDecl)
		return ok && general.Tok == token.IMPORT
	})
	return goFile{file, text}, nil
}

// of returns the text of a part of the file.
func (f goFile) of(n ast.Node) string { return f.text[offset(n.Pos()):offset(n.End())] }

// offset returns where a position is in the only file of a token.FileSet.
func offset(p token.Pos) int { return int(p) - 1 }
