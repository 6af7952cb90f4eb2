package app

import (
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/alecthomas/kong"

	"chasqui/cmd/chasqui/cli"
)

// A flag of a server (a command with the tag server) can also be given by an environment variable or by the file that
// --config names. Other commands act on queues and messages, and only the command line decides what they do: a
// variable must not make "msg receive" delete. Their settings are the exception: flags that say whom to ask and as
// whom, which have one of these groups, and flags that say what is shown: --output, and those whose tag env names a
// variable.
var settingGroups = []kong.Group{
	{Key: "connection", Title: "Connection (can also be set with the variables in parentheses, or in the --config file):"},
	{Key: "general", Title: "General:"},
}

// nameVariables gives the flags of n and of the commands below it the names of their variables: those of the tag env,
// else CHASQUI_ and the flag's name. Flags that only the command line may give get none.
func nameVariables(n *kong.Node, server bool) {
	server = server || n.Tag != nil && n.Tag.Has("server")
	for _, flag := range n.Flags {
		if len(flag.Tag.Envs) == 0 && (server || flag.Group != nil || flag.Name == "output") {
			flag.Tag.Envs = []string{variableOf(flag.Name)}
		}
	}
	for _, child := range n.Children {
		nameVariables(child, server)
	}
}

// variableOf returns the name of the variable for a flag.
func variableOf(flag string) string {
	return cli.VariablePrefix + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// isSetting reports whether a flag can be given by a variable or a file.
func isSetting(flag *kong.Flag) bool { return len(flag.Envs) > 0 }

// readVariables leaves in the tags of flags, from which kong reads them, only variables that count. flag.Envs keeps
// all.
func readVariables(n *kong.Node) {
	for _, flag := range n.Flags {
		flag.Tag.Envs = nil
		for _, name := range flag.Envs {
			if value, set := os.LookupEnv(name); !set || counts(flag, value, isServer(n)) {
				flag.Tag.Envs = append(flag.Tag.Envs, name)
			}
		}
	}
	for _, child := range n.Children {
		readVariables(child)
	}
}

// counts reports whether a variable's value is meant for a flag. An empty one is as good as none: compose files and
// unit files leave such behind. "up" has flags --metadata and --frontends that are numbers, where other commands have
// addresses. CHASQUI_OUTPUT may be a variable of the user's own, if it is no form of output.
func counts(flag *kong.Flag, value string, server bool) bool {
	if !server && flag.Group == nil {
		possible := flag.Enum == "" || slices.Contains(flag.EnumSlice(), value)
		return value != "" && possible && tryValue(flag, value) == nil
	}
	if flag.Target.Type() == reflect.TypeFor[[]cli.Address]() {
		if _, err := strconv.Atoi(value); err == nil {
			return false
		}
	}
	return value != ""
}

// helpWithVariables returns the help of a flag with all its variables, whatever their values are.
func helpWithVariables(value *kong.Value) string {
	if value.Flag == nil {
		return value.Help
	}
	shown, tag := *value, *value.Tag
	tag.Envs = value.Flag.Envs
	shown.Tag = &tag
	return kong.DefaultHelpValueFormatter(&shown)
}
