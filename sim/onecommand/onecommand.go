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

// Named returns an option that leaves out all top-level commands but one. It leaves out nothing if no command has the
// name.
func Named[Line any](command string) kong.Option {
	line := reflect.TypeFor[Line]()
	others, found := otherCommands(line, command)
	if !found {
		return kong.IgnoreFields()
	}
	// kong ignores fields by name, so a command stays if a global flag has the same name.
	flags := flagFields(line)
	others = slices.DeleteFunc(others, func(name string) bool { return slices.Contains(flags, name) })
	return kong.IgnoreFields("^" + line.Name() + `\.(` + strings.Join(others, "|") + ")$")
}

// otherCommands returns the fields of all commands but one, and whether that one exists.
func otherCommands(line reflect.Type, command string) (others []string, found bool) {
	for field := range line.Fields() {
		_, isCommand := field.Tag.Lookup("cmd")
		switch _, embedded := field.Tag.Lookup("embed"); {
		case embedded:
			more, among := otherCommands(field.Type, command)
			others, found = append(others, more...), found || among
		case isCommand && strings.EqualFold(cmp.Or(field.Tag.Get("name"), field.Name), command):
			found = true
		case isCommand:
			others = append(others, field.Name)
		}
	}
	return others, found
}

// flagFields returns the fields of the flags that all commands have.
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
