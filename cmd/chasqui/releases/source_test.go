//go:build !wasip1

package releases_test

import (
	"cmp"
	"go/ast"
	"go/constant"
	"go/types"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"
	"github.com/stretchr/testify/require"
	"golang.org/x/tools/go/packages"
)

// source is what the compiler knows of the packages of the commands, and of those that programs of others use.
type source struct {
	commands, others []*packages.Package
	functions        map[string]function // by names such as status.Command.Run
}

// function is a function of a command's package.
type function struct {
	*ast.FuncDecl
	of *types.Info
}

// readSource reads the packages of the commands, and others in the given folders.
func readSource(t *testing.T, folders ...string) *source {
	s := &source{functions: map[string]function{}}
	load := func(folders ...string) []*packages.Package {
		loaded, err := packages.Load(&packages.Config{Mode: packages.LoadSyntax}, folders...)
		require.NoError(t, err)
		for _, p := range loaded {
			require.Empty(t, p.Errors, p.PkgPath)
		}
		return loaded
	}
	s.commands = load("../app", "../daemon", "../commands/...", "../export", "../repair", "../status", "../cli",
		"../adminserver", "../../../node/real", "../../../node/health")
	s.others = load(folders...)
	for _, p := range s.commands {
		for _, file := range p.Syntax {
			for _, declared := range file.Decls {
				if f, ok := declared.(*ast.FuncDecl); ok {
					s.functions[nameOf(p.TypesInfo.Defs[f.Name].(*types.Func))] = function{f, p.TypesInfo}
				}
			}
		}
	}
	return s
}

// nameOf returns the name of a function with its package and its type.
func nameOf(f *types.Func) string {
	name := f.Name()
	if receiver := f.Signature().Recv(); receiver != nil {
		name = strings.TrimPrefix(types.TypeString(receiver.Type(), types.RelativeTo(f.Pkg())), "*") + "." + name
	}
	return f.Pkg().Name() + "." + name
}

// output returns the fields that a command prints with -o json, such as "queues[].name string".
func (s *source) output(command *kong.Node) []string {
	fields := map[string]bool{}
	if command.Target.IsValid() {
		s.addOutput(fields, strings.TrimPrefix(command.Target.Type().String(), "*")+".Run", map[string]bool{})
	}
	return slices.Sorted(maps.Keys(fields))
}

// addOutput adds what a function prints as JSON, and the functions that it names. A function with a parameter called
// value that can be anything prints that.
func (s *source) addOutput(fields map[string]bool, name string, seen map[string]bool) {
	f, known := s.functions[name]
	if !known || seen[name] {
		return
	}
	seen[name] = true
	ast.Inspect(f.Body, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.Ident:
			if used, ok := f.of.Uses[n].(*types.Func); ok && used.Pkg() != nil {
				s.addOutput(fields, nameOf(used), seen)
			}
		case *ast.CallExpr:
			signature, ok := f.of.TypeOf(n.Fun).Underlying().(*types.Signature)
			for i := 0; ok && i < signature.Params().Len(); i++ {
				if p := signature.Params().At(i); p.Name() == "value" && types.IsInterface(p.Type()) {
					addValue(fields, "", n.Args[i], f.of)
				}
			}
		}
		return true
	})
}

// addValue adds the fields of an expression that is printed below the name at.
func addValue(fields map[string]bool, at string, value ast.Expr, info *types.Info) {
	object, ok := value.(*ast.CompositeLit)
	if _, isMap := info.TypeOf(value).Underlying().(*types.Map); !ok || !isMap {
		addType(fields, at, info.TypeOf(value))
		return
	}
	for _, element := range object.Elts {
		pair, name := element.(*ast.KeyValueExpr), "*"
		if known := info.Types[pair.Key].Value; known != nil {
			name = constant.StringVal(known)
		}
		addValue(fields, at+"."+name, pair.Value, info)
	}
}

// addType adds the fields that encoding/json makes of a type.
func addType(fields map[string]bool, at string, of types.Type) {
	if method, _, _ := types.LookupFieldOrMethod(of, true, nil, "MarshalJSON"); method != nil {
		fields[at] = true
		return
	}
	switch t := of.Underlying().(type) {
	case *types.Pointer:
		addType(fields, at, t.Elem())
	case *types.Slice:
		addType(fields, at+"[]", t.Elem())
	case *types.Map:
		addType(fields, at+".*", t.Elem())
	case *types.Struct:
		for i := range t.NumFields() {
			name, _, _ := strings.Cut(reflect.StructTag(t.Tag(i)).Get("json"), ",")
			switch f := t.Field(i); {
			case name == "-" || !f.Exported() && !f.Embedded():
			case name == "" && f.Embedded():
				addType(fields, at, f.Type())
			default:
				addType(fields, at+"."+cmp.Or(name, f.Name()), f.Type())
			}
		}
	case *types.Basic:
		kind := "string"
		switch {
		case t.Info()&types.IsNumeric != 0:
			kind = "number"
		case t.Info()&types.IsBoolean != 0:
			kind = "bool"
		}
		fields[at+" "+kind] = true
	}
}

// addCodes adds the constants that are exit codes, and those that are codes of problems.
func (s *source) addCodes(facts map[string][]string) {
	for _, p := range s.commands {
		scope := p.Types.Scope()
		for _, name := range scope.Names() {
			code, ok := scope.Lookup(name).(*types.Const)
			switch {
			case !ok:
			case strings.HasPrefix(strings.ToLower(name), "exit"):
				facts["exit code "+code.Val().String()] = append(facts["exit code "+code.Val().String()], name)
			case typeName(code.Type()) == "health.Code":
				facts["problem "+constant.StringVal(code.Val())] = nil
			}
		}
	}
}

// addRoutes adds the patterns of the pages for those who run a system: they are arguments of methods called handle or
// Handle.
func (s *source) addRoutes(facts map[string][]string) {
	for _, p := range s.commands {
		for _, file := range p.Syntax {
			ast.Inspect(file, func(n ast.Node) bool {
				call, ok := n.(*ast.CallExpr)
				if !ok {
					return true
				}
				method, ok := call.Fun.(*ast.SelectorExpr)
				if ok && strings.EqualFold(strings.TrimSuffix(method.Sel.Name, "Public"), "handle") {
					if pattern := p.TypesInfo.Types[call.Args[0]].Value; pattern != nil {
						facts["admin "+constant.StringVal(pattern)] = nil
					}
				}
				return true
			})
		}
	}
}

// addExported adds what the packages for others export.
func (s *source) addExported(facts map[string][]string) {
	for _, p := range s.others {
		for _, name := range p.Types.Scope().Names() {
			object := p.Types.Scope().Lookup(name)
			if !object.Exported() {
				continue
			}
			name = "go " + p.Name + "." + name
			switch object := object.(type) {
			case *types.Const:
				facts[name] = []string{typeName(object.Type()), object.Val().ExactString()}
			case *types.TypeName:
				addMembers(facts, name, object.Type())
			default:
				facts[name] = []string{typeName(object.Type())}
			}
		}
	}
}

// addMembers adds the exported fields and methods of a type. Types of others must have all methods of an interface.
func addMembers(facts map[string][]string, name string, of types.Type) {
	facts[name] = nil
	methods := types.NewMethodSet(types.NewPointer(of))
	switch t := of.Underlying().(type) {
	case *types.Struct:
		for field := range t.Fields() {
			if field.Exported() {
				facts[name] = append(facts[name], field.Name()+" "+typeName(field.Type()))
			}
		}
	case *types.Interface:
		methods = types.NewMethodSet(of)
		for method := range t.Methods() {
			facts[name+needs] = append(facts[name+needs], method.Name())
		}
	default:
		facts[name] = append(facts[name], typeName(t))
	}
	for method := range methods.Methods() {
		if method.Obj().Exported() {
			facts[name] = append(facts[name], method.Obj().Name()+" "+typeName(method.Type()))
		}
	}
}

// typeName returns a type without the names of parameters, on which no program depends.
func typeName(t types.Type) string {
	if f, ok := t.(*types.Signature); ok {
		t = types.NewSignatureType(nil, nil, nil, withoutNames(f.Params()), withoutNames(f.Results()), f.Variadic())
	}
	return types.TypeString(t, (*types.Package).Name)
}

func withoutNames(list *types.Tuple) *types.Tuple {
	var all []*types.Var
	for v := range list.Variables() {
		all = append(all, types.NewParam(0, nil, "", v.Type()))
	}
	return types.NewTuple(all...)
}
