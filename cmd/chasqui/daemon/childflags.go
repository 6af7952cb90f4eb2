package daemon

import (
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/alecthomas/kong"

	"chasqui/cmd/chasqui/cli"
)

// argsFor returns the command line that gives another process the same flags. flags is a pointer to a struct of them.
func argsFor(flags any) (args []string) {
	parser, err := kong.New(flags, kong.NoDefaultHelp(), cli.Sizes())
	if err != nil {
		panic("flags for another process: " + err.Error()) // they are part of this program's own command line
	}
	for _, flag := range parser.Model.Flags {
		add := func(value any) { args = append(args, fmt.Sprintf("--%s=%v", flag.Name, value)) }
		switch value := flag.Target.Interface().(type) {
		case []string:
			for _, one := range value {
				add(one)
			}
		case map[string]string:
			for _, name := range slices.Sorted(maps.Keys(value)) {
				add(name + "=" + value[name])
			}
		default:
			if flag.Tag.Type == "path" && reflect.ValueOf(value).IsZero() {
				continue // an empty path would be the folder in which the process starts
			}
			add(value)
		}
	}
	return args
}
