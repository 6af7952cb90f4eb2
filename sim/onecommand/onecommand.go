// Package onecommand lets a simulated process build the parser of its own command only. A seed starts some 50
// processes, and the parser of all commands would take a twelfth of its time. The patch one-command of package sim/bugs
// calls this package, and so does cmd/chasqui/drill for tests. The product itself does not.
package onecommand

import (
	"cmp"
	"os"
	"reflect"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// Variable must be set in the environment of a program. Otherwise the program knows all commands.
const Variable = "ONE_COMMAND"

// Only returns an option that leaves out the commands of a command line which the first argument does not name.
func Only[Line any]() kong.Option {
	if os.Getenv(Variable) == "" || len(os.Args) < 2 {
		return kong.IgnoreFields()
	}
	return Named[Line](os.Args[1])
}

// Named returns an option that leaves out all commands but the one that the first words of a command line name, such as
// "queue" and "create". It stops at the first word that is not the name of a command, and keeps all commands below.
func Named[Line any](words ...string) kong.Option {
	var patterns []string
	parent := reflect.TypeFor[Line]()
	for _, word := range words {
		others, named := otherCommands(parent, word)
		if named == nil {
			break
		}
		// kong ignores fields by name, so a command stays if a flag of its parent has the same name.
		flags := flagFields(parent)
		others = slices.DeleteFunc(others, func(name string) bool { return slices.Contains(flags, name) })
		patterns = append(patterns, "^"+parent.Name()+`\.(`+strings.Join(others, "|")+")$")
		parent = named
	}
	return kong.IgnoreFields(patterns...)
}

// otherCommands returns the fields of all commands but one, and the type of that one, which is nil if there is none.
func otherCommands(parent reflect.Type, command string) (others []string, named reflect.Type) {
	for field := range parent.Fields() {
		_, isCommand := field.Tag.Lookup("cmd")
		switch _, embedded := field.Tag.Lookup("embed"); {
		case embedded:
			more, among := otherCommands(field.Type, command)
			others = append(others, more...)
			named = cmp.Or(named, among)
		case isCommand && strings.EqualFold(cmp.Or(field.Tag.Get("name"), field.Name), command):
			named = field.Type
		case isCommand:
			others = append(others, field.Name)
		}
	}
	return others, named
}

// flagFields returns the fields of a command's own flags, which all commands below it have too.
func flagFields(line reflect.Type) (names []string) {
	for field := range line.Fields() {
		_, isCommand := field.Tag.Lookup("cmd")
		switch {
		case isCommand:
		case field.Anonymous && field.Type.Kind() == reflect.Struct:
			names = append(names, flagFields(field.Type)...)
		default:
			names = append(names, field.Name)
		}
	}
	return names
}

// Whole returns the commands of a parser if it knows all, and otherwise none. The variables of a command that was left
// out would look misspelt.
func Whole(app *kong.Node) *kong.Node {
	if os.Getenv(Variable) != "" {
		return &kong.Node{}
	}
	return app
}
